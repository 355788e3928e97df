package volumes

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"lattice/app"
	"lattice/cells/volumes/btrfs"
	"lattice/internal/atomicfile"
)

func (v *Volumes) desiredFile() string { return filepath.Join(v.dir, ".desired.json") }

// Desired is described in cells.VolumeImages.
func (v *Volumes) Desired() (all []app.DesiredVolume, saved bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.desired, !v.unsaved
}

// DesiredFor is described in cells.VolumeImages.
func (v *Volumes) DesiredFor(id string) (app.DesiredVolume, bool) {
	all, _ := v.Desired()
	i, ok := slices.BinarySearchFunc(all, id, func(d app.DesiredVolume, id string) int { return strings.Compare(d.ID, id) })
	if !ok {
		return app.DesiredVolume{}, false
	}
	return all[i], true
}

// underDesired calls f with what is desired for a volume, or the zero value. That doesn't change until f returns.
func (v *Volumes) underDesired(id string, f func(app.DesiredVolume) error) error {
	v.desiring.RLock()
	defer v.desiring.RUnlock()
	d, _ := v.DesiredFor(id)
	return f(d)
}

// SetDesired adopts CellDesiredState.Volumes, and saves any change. If saving fails, the new state applies anyway, and
// Run retries the save.
func (v *Volumes) SetDesired(listed []app.DesiredVolume) error {
	v.saving.Lock()
	defer v.saving.Unlock()

	v.mu.Lock()
	epochs := map[string]uint64{}
	for id, im := range v.images {
		epochs[id] = im.rec.Epoch
	}
	before := v.desired
	unsaved := v.unsaved
	v.mu.Unlock()

	all := mergeDesired(before, listed, epochs)
	if !unsaved && reflect.DeepEqual(all, before) {
		return nil
	}
	return v.saveDesired(all)
}

// saveDesired must be called with v.saving held.
func (v *Volumes) saveDesired(all []app.DesiredVolume) (err error) {
	if len(all) > 0 {
		err = atomicfile.WriteJSON(v.desiredFile(), all)
	} else if err = os.Remove(v.desiredFile()); err == nil || errors.Is(err, fs.ErrNotExist) {
		err = v.sync()
	}
	v.desiring.Lock()
	defer v.desiring.Unlock()
	v.update(func() { v.desired, v.unsaved = all, err != nil })
	return err
}

// mergeDesired returns what applies after the brain has listed some volumes, sorted by ID. epochs has the epoch of each image here.
// A brain whose store is lost or old may omit a volume, or list an epoch that is over: that changes nothing.
func mergeDesired(before, listed []app.DesiredVolume, epochs map[string]uint64) []app.DesiredVolume {
	old := map[string]app.DesiredVolume{}
	all := map[string]app.DesiredVolume{}
	for _, d := range before {
		old[d.ID] = d
		if _, isImage := epochs[d.ID]; isImage {
			all[d.ID] = d
		}
	}

	for _, d := range listed {
		switch o, known := old[d.ID]; {
		case !app.IsVolumeID(d.ID) || !d.IsValid():
		case d.Epoch >= max(o.Epoch, epochs[d.ID]):
			all[d.ID] = d
		case known:
			all[d.ID] = o
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b app.DesiredVolume) int { return strings.Compare(a.ID, b.ID) })
}

// isElsewhere reports whether d says that another cell has the volume.
func (v *Volumes) isElsewhere(d app.DesiredVolume) bool {
	return d.ID != "" && d.Primary != v.Cell && d.Primary != app.UnknownCell
}

// Ready returns nil if containers can use a volume in the given epoch or later, or else the reason to wait. Changed
// signals every change of the result.
func (v *Volumes) Ready(id string, epoch uint64) error {
	d, _ := v.DesiredFor(id)
	if v.isElsewhere(d) {
		return fmt.Errorf("it's on cell %s", d.Primary)
	}

	v.mu.Lock()
	im := v.images[id]
	problem := v.problems[id]
	var rec record
	var failed bool
	if im != nil {
		rec = im.rec
		failed = im.failed
	} else if shared := v.sharedImageLocked(id); shared != nil {
		failed = shared.failed
	}
	v.mu.Unlock()

	switch {
	case im == nil && failed:
		return v.failure()
	case im == nil, im.damaged != nil:
		return nil // Open knows what to do
	case failed:
		v.releaseReserve() // a user who starts a container may want to delete files
		return v.failure()
	case rec.Live && rec.Epoch >= max(epoch, d.Epoch):
		return nil
	case problem != "":
		return errors.New(problem)
	}

	return errors.New("it's being rolled back or moved")
}

// Converting is described in cells.Volumes.
func (v *Volumes) Converting(id string) bool {
	if d, _ := v.DesiredFor(id); d.Primary != v.Cell || !d.Policy.Snapshots {
		return false
	}
	_, isPlain, _ := v.findPlain(id) // Open reports the error
	v.mu.Lock()
	defer v.mu.Unlock()
	return isPlain && v.problems[id] == ""
}

// IsSuperseded is described in cells.Volumes.
func (v *Volumes) IsSuperseded(id string) bool {
	d, _ := v.DesiredFor(id)
	v.mu.Lock()
	defer v.mu.Unlock()
	im := v.images[id]
	return im != nil && im.rec.Live && im.rec.Epoch < d.Epoch && d.Base != "" && len(d.Witnesses) > 0
}

// CanSnapshot returns why this cell can't have volumes with snapshots, or nil.
func (v *Volumes) CanSnapshot() error { return btrfs.Check() }
