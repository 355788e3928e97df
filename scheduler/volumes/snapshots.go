package volumes

import (
	"slices"

	"lattice/app"
)

// A SnapshotVolume is a volume that its cell has reported as an image with live data.
type SnapshotVolume struct {
	app.StoredVolume
	Policy    app.VolumePolicy
	Snapshots []app.Snapshot // oldest first; must not be changed
	Busy      bool           // the volume is held, or the cell has yet to begin the volume's epoch
}

// WithSnapshots returns the volumes of which snapshots can be taken, in order.
func (vc *Controller) WithSnapshots() (all []SnapshotVolume) {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	for cell, r := range vc.state.view().Reports {
		for _, reported := range r.Volumes {
			if image := reported.Image; image != nil && image.Live {
				if v := vc.state.records[reported.ID]; v.Cell == cell && !v.Removing && !vc.state.isInFork(v) {
					all = append(all, SnapshotVolume{v, vc.state.Policy(v), image.Snapshots, vc.state.held[v.ID] != "" || image.Epoch != v.Epoch})
				}
			}
		}
	}

	slices.SortFunc(all, func(a, b SnapshotVolume) int { return a.Compare(b.VolumeKey) })
	return all
}

// ReportedSnapshot returns a visible snapshot of a volume, keyed by the cells that report the snapshot.
func (vc *Controller) ReportedSnapshot(id, name string) map[string]app.Snapshot {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	found := map[string]app.Snapshot{}
	for cell, r := range vc.state.view().Reports {
		for _, v := range r.Volumes {
			if v.ID != id || v.Image == nil {
				continue
			}
			for _, snapshot := range v.Image.Snapshots {
				if snapshot.Name == name && !snapshot.Kind.IsHidden() {
					found[cell] = snapshot
				}
			}
		}
	}

	return found
}
