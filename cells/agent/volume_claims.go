package agent

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/internal/notify"
)

// volumeClaims records which instances use which data.
type volumeClaims struct {
	wake     notify.Signal // there may be something to do for syncVolumes
	released notify.Broadcast

	gotExpendable notify.Signal

	listing sync.Mutex // held during listVolumes

	mu         sync.Mutex          // guards the fields below
	held       map[string][]claim  // by placement ID or other holder
	retired    map[string]bool     // see Agent.retiredInstances
	frozen     map[string]bool     // volumes whose users are paused; no other instance can claim them
	used       map[string][]string // the volumes whose directories are in use, by placement ID or other holder
	recalled   map[string]int      // by volume; see volume_users.go
	toDelete   []string            // volume IDs, as requested by the brain
	expendable []app.ExpendableVolume
	volumes    []app.ReportedVolume
	listed     bool                 // volumes is valid
	measuredAt map[string]time.Time // when the size of each volume was last measured
}

func newVolumeClaims() *volumeClaims {
	return &volumeClaims{
		wake:          notify.NewSignal(),
		gotExpendable: notify.NewSignal(),
		held:          map[string][]claim{},
		frozen:        map[string]bool{},
		measuredAt:    map[string]time.Time{},
		used:          map[string][]string{},
		recalled:      map[string]int{},
	}
}

// setToDelete sets the volumes to be deleted as soon as no instance uses them.
func (c *volumeClaims) setToDelete(ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.toDelete, ids) {
		c.toDelete = ids
		c.wake.Notify()
	}
}

// setRetired sets the instances whose apps were removed or stopped, by placement ID.
func (c *volumeClaims) setRetired(retired map[string]bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !maps.Equal(c.retired, retired) {
		c.retired = retired
		c.released.Notify()
	}
}

// tryAcquire records a claim unless another placement has a conflicting claim.
func (c *volumeClaims) tryAcquire(want claim, placement string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.ContainsFunc(c.held[placement], want.isSame) {
		return true
	}
	if c.isFrozen(want.volume) {
		return false
	}

	for owner, claims := range c.held {
		for _, held := range claims {
			if owner != placement && held.blocks(want, c.retired[owner]) {
				return false
			}
		}
	}
	c.held[placement] = append(c.held[placement], want)
	return true
}

// freeze reserves volumes for their current users, and returns the users' placement IDs. freeze waits while any of the
// volumes is already frozen.
func (c *volumeClaims) freeze(ctx context.Context, volumes []string) (users map[string]bool, err error) {
	for {
		released := c.released.Changed()
		c.mu.Lock()
		if !slices.ContainsFunc(volumes, c.isFrozen) {
			break
		}
		c.mu.Unlock()

		select {
		case <-released:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	defer c.mu.Unlock()

	for _, volume := range volumes {
		c.frozen[volume] = true
	}
	return c.usersLocked(volumes), nil
}

// users returns the owners of the claims on any of the volumes.
func (c *volumeClaims) users(volumes []string) map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.usersLocked(volumes)
}

func (c *volumeClaims) usersLocked(volumes []string) map[string]bool {
	users := map[string]bool{}
	for _, volume := range volumes {
		for owner, claims := range c.held {
			if slices.ContainsFunc(claims, func(held claim) bool { return overlaps(held.volume, volume) }) {
				users[owner] = true
			}
		}
	}
	return users
}

// isFrozen reports whether a volume, or any part of a directory, is frozen. The caller holds c.mu.
func (c *volumeClaims) isFrozen(volume string) bool {
	for frozen := range c.frozen {
		if overlaps(frozen, volume) {
			return true
		}
	}
	return false
}

// overlaps reports whether a and b are the same volume, or paths of which one contains the other.
func overlaps(a, b string) bool {
	return strings.HasPrefix(a, "/") == strings.HasPrefix(b, "/") && app.PathsOverlap(a, b)
}

// unfreeze undoes freeze.
func (c *volumeClaims) unfreeze(volumes []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, volume := range volumes {
		delete(c.frozen, volume)
	}
	c.released.Notify()
}

// acquire waits until no other instance has a claim that conflicts. waiting is called once if there is a wait.
func (c *volumeClaims) acquire(ctx context.Context, want claim, placement string, waiting func()) error {
	for waited := false; ; {
		released := c.released.Changed()
		if c.tryAcquire(want, placement) {
			return nil
		}
		if !waited {
			waited = true
			waiting()
		}

		select {
		case <-released:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// keepOnly releases the claims of an instance that aren't among wanted. The instance must have no container.
func (c *volumeClaims) keepOnly(placement string, wanted []claim) {
	c.mu.Lock()
	defer c.mu.Unlock()

	isStale := func(held claim) bool { return !slices.ContainsFunc(wanted, held.isSame) }
	if slices.ContainsFunc(c.held[placement], isStale) {
		c.held[placement] = slices.DeleteFunc(c.held[placement], isStale)
		c.released.Notify()
		c.wake.Notify()
	}
}

// release releases all claims of an instance.
func (c *volumeClaims) release(placement string) {
	c.endUse(placement)
	if c.dropClaims(placement) {
		c.wake.Notify()
	}
}

// dropClaims removes the claims of a holder without waking syncVolumes, and reports whether there were any.
func (c *volumeClaims) dropClaims(holder string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, holds := c.held[holder]
	if holds {
		delete(c.held, holder)
		c.released.Notify()
	}
	return holds
}

// list returns the volumes to report, or nil if they are not known yet.
func (c *volumeClaims) list() []app.ReportedVolume {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.listed {
		return nil
	}
	return append([]app.ReportedVolume{}, c.volumes...)
}

// prepareVolumes returns the mounts of the instance, sorted by their path in
// the container so that nested mounts come later. It waits for the previous
// container of the instance, which may still be stopping.
func (in *instance) prepareVolumes(ctx context.Context) ([]cells.Mount, error) {
	as := in.assignment()
	volumes := as.App.MountedVolumes()
	slices.SortFunc(volumes, func(a, b app.Volume) int { return strings.Compare(a.Path, b.Path) })

	in.agent.volumeClaims.keepOnly(as.ID, claimsOf(as)) // a volume may have been replaced since the last container
	for _, c := range claimsOf(as) {
		err := in.agent.volumeClaims.acquire(ctx, c, as.ID, func() {
			in.reportWait("waiting for the previous instance to release "+c.data.String(), app.CauseVolume)
		})
		if err != nil {
			return nil, err
		}
	}

	if err := in.useVolumes(ctx); err != nil {
		return nil, err
	}

	var mounts []cells.Mount
	for _, v := range volumes {
		if v.IsHostPath() {
			continue // see hostMounts
		}

		m := cells.Mount{
			Path:     v.Path,
			ReadOnly: v.ReadOnly,
			Shared:   v.Shared,
			NFS:      !v.IsNamed(),
			Subpath:  v.Subpath,
			NoCopy:   v.NoCopy,
		}
		var err error
		if v.IsNamed() {
			err = in.openWithFiles(ctx, v, &m)
		} else {
			m.Dir, err = in.agent.cfg.Volumes.Mount(ctx, v, as.ID)
		}
		if err != nil {
			return nil, err
		}

		m.Btrfs = in.isImage(v)
		mounts = append(mounts, m)
	}

	if len(as.Volumes) > 0 {
		in.agent.volumeClaims.wake.Notify()
	}
	return mounts, nil
}

// assignedVolume returns the brain's assignment for a named volume of the instance.
func assignedVolume(as wire.Assignment, v app.Volume) (app.AssignedVolume, app.VolumeKey, error) {
	key := v.Key(as.App.Name, as.Index)
	i := slices.IndexFunc(as.Volumes, func(o app.AssignedVolume) bool { return o.Name == v.Source })
	if i < 0 || !app.IsVolumeID(as.Volumes[i].ID) || !key.IsValid() {
		return app.AssignedVolume{}, key, fmt.Errorf("the brain has assigned no directory to volume %s", key)
	}
	return as.Volumes[i], key, nil
}

func (in *instance) openVolume(v app.Volume) (dir string, err error) {
	as := in.assignment()
	assigned, key, err := assignedVolume(as, v)
	if err != nil {
		return "", err
	}

	dir, err = in.agent.cfg.Volumes.Open(assigned.ID, key, assigned.MustExist)
	if errors.Is(err, app.ErrNotFound) {
		desired, _ := in.agent.cfg.Volumes.Desired()
		if slices.ContainsFunc(desired, func(d app.DesiredVolume) bool { return d.ID == assigned.ID && len(d.Copies) > 0 }) {
			return "", fmt.Errorf("volume %s is missing on cell %s: 'ltc volume failover %[1]s' switches to a copy", key, in.agent.cfg.ID)
		}
		return "", fmt.Errorf("volume %s is missing on cell %s: 'ltc volume restore --lost' restores its backup; without a backup, "+
			"restore its directory (docs/guides/volumes.md), or start with an empty one: ltc stop %s, ltc volume remove %s, ltc start %s",
			key, in.agent.cfg.ID, as.App.Name, key, as.App.Name)
	}
	return dir, err
}

// restoreVolumeClaims registers the volumes of an instance that an earlier
// process started.
func (a *Agent) restoreVolumeClaims(as wire.Assignment) {
	a.volumeClaims.mu.Lock()
	a.volumeClaims.used[as.ID] = volumeIDs(as.Volumes) // also if they are recalled
	if claims := claimsOf(as); len(claims) > 0 {
		a.volumeClaims.held[as.ID] = claims
	}
	a.volumeClaims.mu.Unlock()

	for _, v := range as.App.MountedVolumes() {
		if !v.IsNamed() && !v.IsHostPath() {
			a.cfg.Volumes.RestoreMount(v, as.ID)
		}
	}
}

// releaseVolumes releases the volumes of an instance whose container is gone.
func (a *Agent) releaseVolumes(placement string) {
	a.volumeClaims.release(placement)
	if err := a.cfg.Volumes.Release(placement); err != nil {
		a.cfg.Log.Warn("volume is still mounted", "err", err)
	}
}
