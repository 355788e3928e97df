package scheduler

import (
	"maps"
	"slices"
	"time"

	"lattice/app"
)

// EpochsFrom returns the epochs with which volumes go back to a snapshot, on their cells.
func EpochsFrom(volumes []app.StoredVolume, snapshot string) (all []NewEpoch) {
	for _, v := range volumes {
		all = append(all, NewEpoch{Volume: v, Cell: v.Cell, Base: snapshot})
	}
	return all
}

// A SnapshotVolume is a volume that its cell has reported as an image with live data.
type SnapshotVolume struct {
	app.StoredVolume
	Policy    app.VolumePolicy
	Snapshots []app.Snapshot // oldest first; must not be changed
	Busy      bool           // it's held, or its cell has yet to begin its epoch
}

// SnapshotVolumes returns the volumes of which snapshots can be taken, in order.
func (s *Scheduler) SnapshotVolumes() (all []SnapshotVolume) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for cell, r := range s.reports {
		for _, reported := range r.Volumes {
			if image := reported.Image; image != nil && image.Live {
				if v := s.volumes[reported.ID]; v.Cell == cell && !v.Removing {
					all = append(all, SnapshotVolume{v, s.volumePolicy(v), image.Snapshots, s.heldVolumes[v.ID] != "" || image.Epoch != v.Epoch})
				}
			}
		}
	}
	slices.SortFunc(all, func(a, b SnapshotVolume) int { return a.Compare(b.VolumeKey) })
	return all
}

// ReportedSnapshot returns a snapshot of a volume that isn't transient, by the cells that have reported it.
func (s *Scheduler) ReportedSnapshot(id, name string) map[string]app.Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[string]app.Snapshot{}
	for cell, r := range s.reports {
		for _, v := range r.Volumes {
			if v.ID != id || v.Image == nil {
				continue
			}
			for _, snapshot := range v.Image.Snapshots {
				if snapshot.Name == name && snapshot.Kind != app.SnapshotTransient {
					found[cell] = snapshot
				}
			}
		}
	}
	return found
}

// NeededSnapshots returns the names of the snapshots that instances would be compared with if an update failed, or have yet to be
// compared with, each with its app.
func (s *Scheduler) NeededSnapshots() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	needed := map[string]string{}
	for name, a := range s.apps {
		if r := a.Rollout; r != nil && r.Data.Snapshot != "" && (!r.Ended() || a.GuardsData()) {
			needed[r.Data.Snapshot] = name
		}
	}
	return needed
}

// AppsToRestore returns the apps that wait because a failed update has changed their data, and want it restored automatically.
func (s *Scheduler) AppsToRestore() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.apps)) {
		if a := s.apps[name]; a.RestoresData(time.Now()) {
			if _, waits := s.status(a, name).WaitsForData(); waits {
				names = append(names, name)
			}
		}
	}
	return names
}
