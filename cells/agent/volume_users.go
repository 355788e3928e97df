package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/cells/agent/lifecycle"
)

// An instance keeps its claim on a volume between two containers, but only uses the volume while a container exists.
// Before a volume's directory is replaced, by a new epoch, a conversion or a new mount, the volume is recalled: the
// volume's users stop, and wait.

// errVolumeRecalled is why a container is stopped whose volume is recalled.
var errVolumeRecalled = &causedError{errors.New("stopping for a change to its volume"), app.CauseVolume, lifecycle.FailureRecalled}

// tryUse records that a holder uses all of the volumes, unless one is recalled.
func (c *volumeClaims) tryUse(holder string, ids []string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.ContainsFunc(ids, func(id string) bool { return c.recalled[id] > 0 }) {
		return false
	}
	if len(ids) > 0 {
		c.used[holder] = ids
	}
	return true
}

// endUse undoes tryUse.
func (c *volumeClaims) endUse(holder string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.used[holder]; ok {
		delete(c.used, holder)
		c.released.Notify()
	}
}

// recall adds n to the number of recalls of each volume.
func (c *volumeClaims) recall(ids []string, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range ids {
		c.recalled[id] += n
		if c.recalled[id] == 0 {
			delete(c.recalled, id)
		}
	}
	c.released.Notify()
}

// isRecalled reports whether the holder uses a volume that is recalled.
func (c *volumeClaims) isRecalled(holder string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.used[holder], func(id string) bool { return c.recalled[id] > 0 })
}

// holders returns who uses any of the volumes.
func (c *volumeClaims) holders(ids []string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.used)), func(holder string) bool {
		return !slices.ContainsFunc(c.used[holder], func(id string) bool { return slices.Contains(ids, id) })
	})
}

func volumeIDs(volumes []app.AssignedVolume) (ids []string) {
	for _, v := range volumes {
		ids = append(ids, v.ID)
	}
	return ids
}

// UseVolumes keeps the directories of volumes from being replaced until done is called, and first waits for any
// replacement in progress. UseVolumes is for callers that read a volume without a container; unlike containers, such
// readers aren't interrupted. done may be called more than once.
func (a *Agent) UseVolumes(ctx context.Context, ids []string) (done func(), err error) {
	holder := "reader " + app.NewGUID() // never a placement ID
	for {
		released := a.volumeClaims.released.Changed()
		if a.volumeClaims.tryUse(holder, ids) {
			return func() { a.volumeClaims.endUse(holder) }, nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// useVolumes waits until the instance may use all of its volumes. All volumes are taken at once, because holding some
// could block the recall that the instance is waiting for. The use ends when the container is removed.
func (in *instance) useVolumes(ctx context.Context) error {
	a := in.agent
	told := ""
	for {
		released := a.volumeClaims.released.Changed()
		changed := a.cfg.Volumes.Changed()
		assigned := in.changed.Changed()
		s := in.state()
		as := s.Assignment

		reason := ""
		for _, v := range as.Volumes {
			if err := a.cfg.Volumes.Ready(v.ID, v.Epoch); err != nil {
				reason = fmt.Sprintf("waiting for volume %s: %v", v.Name, err)
			} else if as.Update.Take && !s.Began && a.cfg.Volumes.Converting(v.ID) {
				reason = fmt.Sprintf("waiting for the conversion of volume %s, to take a snapshot before the update", v.Name)
			}
		}
		if reason == "" && a.volumeClaims.tryUse(as.ID, volumeIDs(as.Volumes)) {
			in.reportWait("", "")
			return nil
		}

		if reason == "" {
			reason = "waiting for a change to its volume"
		}
		if reason != told {
			told = reason
			in.reportWait(reason, app.CauseVolume)
		}

		select {
		case <-released:
		case <-changed:
		case <-assigned:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// isImage reports whether one of the instance's volumes is in an image.
func (in *instance) isImage(v app.Volume) bool {
	assigned, _, _ := assignedVolume(in.assignment(), v) // without one, the ID is empty
	_, ok := in.agent.cfg.Volumes.Image(assigned.ID)
	return ok || in.agent.cfg.Volumes.SharesImage(assigned.ID)
}

// watchVolumes returns errVolumeRecalled when the container has to be stopped for a recalled volume, or the error of
// ctx. Without volumes, watchVolumes returns nil at once.
func (in *instance) watchVolumes(ctx context.Context, s *lifecycle.State) error {
	as := s.Assignment
	if len(as.Volumes) == 0 {
		return nil
	}

	for c := in.agent.volumeClaims; ; {
		released := c.released.Changed()
		if c.isRecalled(as.ID) {
			return in.agent.recallError(as.Volumes)
		}
		select {
		case <-released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// stopVolumeUsers is a cells.StopUsers.
func (a *Agent) stopVolumeUsers(ctx context.Context, ids []string, force bool) (resume func(), err error) {
	c := a.volumeClaims
	if !force {
		if err := a.checkInterruptible(c.holders(ids)); err != nil {
			return nil, err
		}
	}

	c.recall(ids, 1)
	resume = func() { c.recall(ids, -1) }
	for {
		released := c.released.Changed()
		if len(c.holders(ids)) == 0 {
			break
		}

		select {
		case <-released:
		case <-ctx.Done():
			resume()
			return nil, ctx.Err()
		}
	}

	if a.hasUnknownContainers() || len(c.holders(ids)) > 0 { // one may just have been identified
		resume()
		return nil, errors.New("the record of an instance is damaged, and its container may be using the volume")
	}
	return resume, nil
}

// hasUnknownContainers reports whether the cell has containers whose volumes it doesn't know.
func (a *Agent) hasUnknownContainers() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.damaged) > 0 && len(a.unrecorded) > 0
}

// checkInterruptible returns an error unless all holders are instances that can be restarted now without harm.
func (a *Agent) checkInterruptible(holders []string) error {
	a.mu.Lock()
	defer a.mu.Unlock()

	for _, id := range holders {
		in := a.instances[id]
		if in == nil {
			return errors.New("it's being backed up or moved")
		}

		switch v := in.state().Status(); {
		case v.Task != nil:
			return fmt.Errorf("the task %s is using it", v.App)
		case v.State != app.Running:
			return fmt.Errorf("%s/%d is starting or stopping", v.App, v.Index)
		case v.Paused || v.PausedFor != "":
			return fmt.Errorf("%s/%d is paused", v.App, v.Index)
		}
	}

	return nil
}

// reportedVolumes returns the volumes for a report. The entries of volumes with snapshots are always current, because
// the brain chooses the base of a failover from the report that confirms the fence.
func (a *Agent) reportedVolumes() []app.ReportedVolume {
	if desired, _ := a.cfg.Volumes.Desired(); len(desired) > 0 && !a.listVolumes() {
		return nil
	}

	all := a.volumeClaims.list()
	for i, v := range all {
		if v.Image != nil {
			all[i].Image = new(*v.Image)
		}
	}

	if a.cfg.DescribeVolumes != nil {
		a.cfg.DescribeVolumes(all)
	}
	return all
}
