package volumes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/fork"
)

// StagingKey returns the key under which a cell makes a volume for a fork. The cell renames the volume before anything can write
// to it. So a volume with such a key that is neither stored nor reserved is a leftover with nothing of its own, and is deleted.
func StagingKey(id string, key app.VolumeKey) app.VolumeKey {
	return app.VolumeKey{Project: app.ProjectOf(key.Owner()), Name: "forking-" + id}
}

// isStaged reports whether a cell's volume was made for a fork, and isn't stored.
func (s *State) isStaged(v app.ReportedVolume) bool {
	_, stored := s.records[v.ID]
	return !stored && v.VolumeKey == StagingKey(v.ID, v.VolumeKey)
}

// discardStaged adds to c the deletion of a staged volume, unless the fork is still being made.
func (s *State) discardStaged(c *app.StoreChange, cell string, v app.ReportedVolume) {
	if _, reserved := s.reserved[v.ID]; !reserved {
		c.PutVolumes = append(c.PutVolumes, app.StoredVolume{
			ID:          v.ID,
			VolumeKey:   v.VolumeKey,
			Cell:        cell,
			CreatedAt:   time.Now().UTC(),
			Provisioned: true,
			Removing:    true,
		})
	}
}

func (s *State) isInFork(v app.StoredVolume) bool { return s.projectOf(v.Owner()).Fork != nil }

// AwaitReported waits until the cells of volumes report them.
func (vc *Controller) AwaitReported(ctx context.Context, all []app.StoredVolume) error {
	return vc.await(ctx, func() string {
		for _, v := range all {
			if vc.state.reported[v.ID][v.Cell] == nil {
				return fmt.Sprintf("cell %s hasn't reported volume %s", v.Cell, v.VolumeKey)
			}
		}
		return ""
	})
}

// AddForked atomically deletes the volumes that the fork p has for p.Fork.Data, and stores made, which must be reserved. The error
// is app.ErrConflict if p is no longer being created or refreshed, or one of its volumes is busy.
func (vc *Controller) AddForked(ctx context.Context, p app.Project, made []app.StoredVolume) error {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	vc.cfg.Mu.Lock()
	c, err := vc.state.forkChange(p, made, vc.knownDatabases())
	vc.cfg.Mu.Unlock()
	if err != nil {
		return err
	}
	if err := vc.cfg.Writer.Commit(c); err != nil {
		return err
	}

	for _, v := range c.PutVolumes {
		if v.IsDeleted() {
			vc.cfg.EmitEvent(RemovedEvent(ctx, v))
		}
	}
	for _, v := range made {
		e := volumeEvent(app.EventVolumeCreated, v.VolumeKey, v.Cell, "volume %s was forked on cell %s", v.VolumeKey, v.Cell)
		e.Actor = app.ActorFromContext(ctx)
		vc.cfg.EmitEvent(e)
	}
	vc.state.cluster.RequestPlan()
	return nil
}

func (s *State) forkChange(p app.Project, made []app.StoredVolume, databases Databases) (c app.StoreChange, err error) {
	if f := s.project(p.Name).Fork; f == nil || (f.State != app.ForkCreating && f.State != app.ForkRefreshing) {
		return c, app.Conflict("the fork %s was changed or removed in the meantime", p.Name)
	}

	for _, v := range made {
		if old, exists := s.withKey(v.VolumeKey, app.StoreChange{}); exists && s.isInFork(old) {
			v = v.InPlaceOf(old)
		}
		c.PutVolumes = append(c.PutVolumes, asNewVolume(v))
	}

	for _, old := range s.records {
		hasSuccessor := slices.ContainsFunc(made, func(v app.StoredVolume) bool { return old.Is(v.VolumeKey) })
		if old.Removing || !hasSuccessor || !isReplacedInFork(p, old) { // if the parent has lost its volume, this may be the last copy
			continue
		}
		if s.held[old.ID] != "" || s.moves[old.ID] != "" {
			return c, app.Conflict("volume %s is being moved or restored: try again when that's done", old.VolumeKey)
		}

		// A refresh has already removed the volumes that weren't scrubbed.
		wasReadable := s.project(p.Name).Fork.State == app.ForkRefreshing
		c.PutVolumes = append(c.PutVolumes, s.afterRemoval(old, wasReadable, databases, time.Now()))
	}
	return c, nil
}

func isReplacedInFork(p app.Project, v app.StoredVolume) bool {
	return app.ProjectOf(v.Owner()) == p.Name && slices.ContainsFunc(p.Fork.Data, func(d app.ForkedData) bool { return v.Is(d.To) })
}

// checkForkSettings returns an app.ErrForbidden if r asks for more than a size limit in a fork.
func (s *State) checkForkSettings(r app.VolumeSettingsChange) error {
	projects := []app.Project{s.project(r.Project)}
	for _, id := range r.Volumes {
		projects = append(projects, s.projectOf(s.records[id].Owner()))
	}

	r.Set.SizeMB = nil
	for _, p := range projects {
		if p.Fork != nil && app.ResolveVolumeSettings(r.Set).Snapshots {
			return fork.Refusal(p, "volumes with snapshots, copies or failover")
		}
	}
	return nil
}

// forkDrains returns the groups of forks that have plain directories, on cells that an admin drains. A cell that only restarts
// isn't worth a full copy.
func (s *State) forkDrains() (all []Drain) {
	isPlain := func(v app.StoredVolume) bool { return s.ImageOf(v) == nil }
	isMissing := func(v app.StoredVolume) bool { return s.reportOf(v).ID == "" }
	for id, g := range s.groups() {
		v := s.records[id]
		if drain := s.view().Drains[v.Cell]; id != g.ids[0] || !drain.Draining || !drain.ByAdmin || !s.isInFork(v) {
			continue
		}
		if members := s.members(g); !slices.ContainsFunc(members, isPlain) || slices.ContainsFunc(members, isMissing) {
			continue
		}

		d := Drain{ID: id, From: v.Cell}
		d.To, d.Err = s.observedGroup(g, s.volumeCellStates()).FullCopyTarget()
		all = append(all, d)
	}
	return all
}
