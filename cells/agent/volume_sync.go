package agent

import (
	"context"
	"reflect"
	"slices"
	"time"

	"lattice/app"
	"lattice/cells/agent/lifecycle"
	"lattice/internal/backoff"
)

// How often volumes are listed when nothing has changed, and measured.
const (
	volumeSyncInterval    = 5 * time.Second
	volumeMeasureInterval = time.Minute
	asleepMeasureInterval = 15 * time.Minute // while all of a volume's instances sleep; users can still copy files in
)

// syncVolumes deletes the volumes that are no longer wanted, and keeps the list
// of volumes and their sizes up to date.
func (a *Agent) syncVolumes(ctx context.Context) {
	for {
		a.deleteVolumes()
		a.renameDeletedVolumes()
		a.listVolumes()
		a.measureVolumes(ctx)
		select {
		case <-ctx.Done():
			return
		case <-a.volumeClaims.wake:
		case <-time.After(backoff.UntilTick(volumeSyncInterval)):
		}
	}
}

func (a *Agent) deleteVolumes() {
	const deletion = "removal" // never a placement ID
	s := a.volumeClaims
	s.mu.Lock()
	drop := slices.Clone(s.toDelete)
	s.mu.Unlock()

	for _, id := range drop {
		if !s.tryAcquire(claim{volume: id}, deletion) {
			continue // the volume is deleted once no longer in use
		}
		if err := a.removeVolume(id); err != nil {
			a.cfg.Log.Error("can't delete volume, will retry", "volume", id, "err", err)
		}
		s.dropClaims(deletion) // release would wake syncVolumes again for as long as the brain lists the volume
	}
}

// listVolumes updates the list of volumes, and reports whether it could.
func (a *Agent) listVolumes() bool {
	a.volumeClaims.listing.Lock()
	defer a.volumeClaims.listing.Unlock()

	all, err := a.cfg.Volumes.List()
	if err != nil {
		a.cfg.Log.Error("can't list volumes", "err", err)
		return false
	}

	s := a.volumeClaims
	s.mu.Lock()
	defer s.mu.Unlock()

	before := map[string]int64{}
	for _, v := range s.volumes {
		before[v.ID] = v.Bytes
	}

	for i := range all {
		all[i].Bytes = before[all[i].ID]
	}
	if !s.listed || !slices.EqualFunc(all, s.volumes, sameButForSize) {
		a.changed()
	}
	s.volumes = all
	s.listed = true
	return true
}

// sameButForSize ignores the size of an image, which may change all the time.
func sameButForSize(a, b app.ReportedVolume) bool {
	if a.Image != nil && b.Image != nil {
		a.Image = new(*a.Image)
		a.Image.ImageBytes = b.Image.ImageBytes
	}
	return reflect.DeepEqual(a, b)
}

// sizeIsDue reports whether a volume has to be measured. activeAt is when an instance of the volume last ran, or zero
// if there are no instances.
func sizeIsDue(measuredAt, activeAt, now time.Time) bool {
	if !activeAt.IsZero() && activeAt.Before(measuredAt) {
		return now.Sub(measuredAt) >= asleepMeasureInterval
	}
	return now.Sub(measuredAt) >= volumeMeasureInterval
}

// volumesActiveAt returns when an instance of each volume last ran, by volume ID.
func (a *Agent) volumesActiveAt(now time.Time) map[string]time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()

	last := map[string]time.Time{}
	for _, in := range a.instances {
		at := now
		s := in.state()
		if s.SleepsFrozen() || s.Phase == lifecycle.Dormant {
			at = s.Sleep.Since
		}

		for _, v := range s.Assignment.Volumes {
			if at.After(last[v.ID]) {
				last[v.ID] = at
			}
		}
	}

	return last
}

// measureVolumes updates the sizes that are due.
func (a *Agent) measureVolumes(ctx context.Context) {
	s := a.volumeClaims
	now := time.Now()
	activeAt := a.volumesActiveAt(now)
	for _, v := range s.list() {
		s.mu.Lock()
		due := sizeIsDue(s.measuredAt[v.ID], activeAt[v.ID], now)
		s.mu.Unlock()
		if !due {
			continue
		}

		walk, cancel := context.WithTimeout(ctx, diskScanTimeout)
		size, err := a.cfg.Volumes.Size(walk, v)
		cancel()

		s.mu.Lock()
		s.measuredAt[v.ID] = time.Now()
		if i := slices.IndexFunc(s.volumes, func(o app.ReportedVolume) bool { return o.ID == v.ID }); i >= 0 && err == nil {
			s.volumes[i].Bytes = size
		}
		s.mu.Unlock()

		if ctx.Err() != nil {
			return
		}
	}
}
