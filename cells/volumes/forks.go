package volumes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/volumes/btrfs"
	"lattice/internal/diskspace"
	"lattice/internal/safefs"
)

// A fork's volume can be a writable snapshot in another volume's image, at mnt/forks/ID. The image's record lists it. To the rest
// of Lattice it's a plain directory, without snapshots or epochs.
//
// An image that its own volume no longer needs is retired instead of deleted while it has forks: it stays mounted under the
// name of an old form. Locks are taken in this order: a fork, a volume, a retired image.

// A storedFork is a fork's volume in the record of an image.
type storedFork struct {
	ID  string        `json:"id"`
	Key app.VolumeKey `json:"key"`
}

func (d imageDir) forks() string             { return filepath.Join(d.mount(), "forks") }
func (d imageDir) fork(id string) string     { return filepath.Join(d.forks(), id) }
func (d imageDir) forkData(id string) string { return filepath.Join(d.fork(id), "data") }

func (r record) hasFork(id string) bool {
	return slices.ContainsFunc(r.Forks, func(f storedFork) bool { return f.ID == id })
}

func (r record) withoutFork(id string) record {
	r.Forks = slices.DeleteFunc(slices.Clone(r.Forks), func(f storedFork) bool { return f.ID == id })
	return r
}

func (r record) withFork(f storedFork) record {
	r.Forks = append(r.withoutFork(f.ID).Forks, f)
	return r
}

// isRetired reports whether a key of Volumes.images is that of a retired image.
func isRetired(name string) bool { return strings.Contains(name, oldInfix) }

// Fork is described in cells.VolumeImages.
func (v *Volumes) Fork(ctx context.Context, id, name, newID string, k app.VolumeKey) error {
	if !k.IsValid() || !app.IsVolumeID(newID) || newID == id {
		return app.Invalid("invalid volume %s with ID %q", k, newID)
	}
	if err := v.Disk.Need(ctx, v.dir, 8<<20); err != nil {
		return err
	}

	defer v.lock(newID)()
	if err := v.checkAbsent(newID); err != nil {
		return err
	}

	defer v.lock(id)()
	im, err := v.writable(id)
	if err != nil {
		return err
	}
	i := im.rec.snapshotIndex(name)
	if i < 0 {
		return fmt.Errorf("snapshot %s of volume %s is %w on cell %s", name, im.rec.Key, app.ErrNotFound, v.Cell)
	}

	forks, err := safefs.Make(im.dir.forks(), 0o700)
	if err != nil {
		return err
	}
	err = v.inOrder(
		forks.Close,
		func() error { return btrfs.Snapshot(im.dir.snapshot(im.rec.Snapshots[i]), im.dir.fork(newID), false) },
		func() error { return cells.RemoveArchiveDir(im.dir.forkData(newID)) },
		func() error { return safefs.SyncFS(im.dir.mount()) },
		func() error { return v.save(im, im.rec.withFork(storedFork{newID, k})) },
	)
	im.swept = im.swept && err == nil
	return err
}

// sharedImage returns the image that has a fork's volume, or nil.
func (v *Volumes) sharedImage(id string) *image {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.sharedImageLocked(id)
}

func (v *Volumes) sharedImageLocked(id string) *image {
	for _, im := range v.images {
		if im.rec.hasFork(id) {
			return im
		}
	}
	return nil
}

// SharesImage is described in cells.Volumes.
func (v *Volumes) SharesImage(id string) bool { return v.sharedImage(id) != nil }

// Spaces is described in cells.Volumes.
func (v *Volumes) Spaces(id string) []diskspace.Space {
	disk := diskspace.Measure(v.dir)
	im := v.sharedImage(id)
	if im == nil {
		return []diskspace.Space{disk}
	}

	unwritten := btrfs.Unwritten(im.dir.mount()) // it reaches the disk even if its writer is killed
	spaces := []diskspace.Space{disk, diskspace.Measure(im.dir.mount())}
	for i := range spaces {
		spaces[i].Free = max(0, spaces[i].Free-unwritten)
	}
	return spaces
}

// lockSharedImage locks the image that has a locked volume of a fork. For any other volume, both results are nil.
func (v *Volumes) lockSharedImage(id string) (_ *image, unlock func()) {
	for {
		im := v.sharedImage(id)
		if im == nil {
			return nil, nil
		}

		unlock := v.lock(im.id)
		_, _ = v.image(im.id) // ends a conversion, which may retire the image; the caller meets any error again
		if v.lookup(im.id) == im {
			return im, unlock
		}
		unlock()
	}
}

// openFork is Open for a volume in a locked image.
func (v *Volumes) openFork(im *image, f storedFork) (string, error) {
	if err := v.prepareFork(im, f); err != nil {
		return "", fmt.Errorf("open volume %s: %w", f.Key, err)
	}
	return im.dir.forkData(f.ID), nil
}

// prepareFork records a fork in its image, and limits its size.
func (v *Volumes) prepareFork(im *image, f storedFork) error {
	if _, err := v.writable(im.id); err != nil {
		return err
	}
	if !im.synced || !slices.Contains(im.rec.Forks, f) {
		if err := v.save(im, im.rec.withFork(f)); err != nil {
			return err
		}
	}
	return v.limitFork(im, f)
}

// forkLimitMB returns the size limit that a fork's volume should have; 0 is none.
func (v *Volumes) forkLimitMB(f storedFork) int {
	d, _ := v.DesiredFor(f.ID)
	return d.Policy.SizeMB
}

// limitFork sets the size limit of a volume in a locked, writable image. The limit is on all of the fork's files, whether they are
// shared or not. Otherwise the parent could push the fork over its limit by deleting files.
func (v *Volumes) limitFork(im *image, f storedFork) (err error) {
	mb := v.forkLimitMB(f)
	if have, known := im.forkLimits[f.ID]; known && have == mb {
		return nil
	}

	if mb > 0 {
		err = btrfs.SetLimit(im.dir.fork(f.ID), int64(mb)<<20)
	} else {
		err = btrfs.ClearLimit(im.dir.fork(f.ID))
	}
	if err != nil {
		return fmt.Errorf("set the size limit: %w", err)
	}

	if im.forkLimits == nil {
		im.forkLimits = map[string]int{}
	}
	im.forkLimits[f.ID] = mb
	return nil
}

// liftForkLimits removes the limits that the forks of a locked, writable image no longer have. Such forks have no goal.
func (v *Volumes) liftForkLimits(im *image) (err error) {
	for _, f := range im.rec.Forks {
		if v.forkLimitMB(f) == 0 {
			err = errors.Join(err, v.limitFork(im, f))
		}
	}
	return err
}

// tendFork is tend for a volume in a locked image.
func (v *Volumes) tendFork(im *image, g goal) error {
	if _, err := v.writable(im.id); err != nil {
		return err
	}
	if err := v.limitFork(im, storedFork{g.id, g.key}); err != nil {
		return err
	}
	if d, _ := v.DesiredFor(g.id); d.Policy.Snapshots { // the brain has lost the fork's record
		return errors.New("it was made for a fork, and can't have snapshots: back it up and restore it, or move it to another cell")
	}
	return checkUsage(im.dir.fork(g.id), g.key, im.forkLimits[g.id])
}

// forkBytes returns the most that the forks can take of a locked image that has a size limit.
func (im *image) forkBytes() (sum int64) {
	for _, f := range im.rec.Forks {
		bytes, _ := btrfs.Usage(im.dir.fork(f.ID)) // 0 if it's unknown
		sum += bytes
	}
	return sum
}

// removeFork deletes a volume from a locked image.
func (v *Volumes) removeFork(im *image, id string) error {
	v.releaseReserve() // the user may be trying to make room
	if err := v.save(im, im.rec.withoutFork(id)); err != nil {
		return err
	}

	if im.forkLimits[id] > 0 {
		im.limitMB = -1 // accounting may no longer be needed
	}
	delete(im.forkLimits, id)
	return v.sweepShared(im)
}

// sweepShared deletes what has left the record of a locked image, and the image itself if it's retired and empty.
func (v *Volumes) sweepShared(im *image) error {
	if isRetired(im.id) && len(im.rec.Forks)+len(im.rec.Snapshots) == 0 && !im.rec.Live {
		return v.removeImage(im)
	}

	im.swept = false
	if _, err := v.writable(im.id); err != nil {
		return nil // tend reports it, and sweeps later
	}
	return v.sweep(im)
}

// leftoverForks returns the paths of the forks that a locked, mounted image has, and its record doesn't.
func (im *image) leftoverForks() (paths []string, err error) {
	err = safefs.In(im.dir.forks(), func(dir *safefs.Dir) error {
		entries, err := dir.ReadDir(0)
		for _, e := range entries {
			if !im.rec.hasFork(e.Name()) {
				paths = append(paths, im.dir.fork(e.Name()))
			}
		}
		return err
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return paths, err
}

// loadRetired adds an old form to v.images if it may have forks.
func (v *Volumes) loadRetired(name string) {
	if im := v.loadImage(name, nil); len(im.rec.Forks) > 0 || im.damaged != nil {
		im.rec.Switching = false
		v.images[name] = im
	}
}

// retired returns what a locked image is once its directory has another name.
func (im *image) retired(dir string) *image {
	next := &image{id: imageName(dir), dir: imageDir(dir), rec: im.rec, failed: im.failed, limitMB: -1, former: im}
	next.rec.Switching = false
	return next
}

func imageName(dir string) string { return strings.TrimSuffix(filepath.Base(dir), imageSuffix) }

// removeOldForm deletes a former form of a volume, except for the forks in it.
func (v *Volumes) removeOldForm(dir string) error {
	defer v.lock(imageName(dir))()
	im := v.lookup(imageName(dir))
	switch {
	case im == nil:
		return removeTree(dir)
	case im.damaged != nil:
		return nil // it may have forks; Run reports it
	case im.rec.Live || len(im.rec.Snapshots) > 0:
		if err := v.save(im, record{Key: im.rec.Key, Epoch: im.rec.Epoch, Forks: im.rec.Forks}); err != nil {
			return err
		}
	}
	return v.sweepShared(im)
}

// listForks returns the volumes of forks that are in images.
func (v *Volumes) listForks() (all []app.ReportedVolume) {
	v.mu.Lock()
	defer v.mu.Unlock()

	for name, im := range v.images {
		for _, f := range im.rec.Forks {
			r := app.ReportedVolume{ID: f.ID, VolumeKey: f.Key, SharedImage: name}
			if im.failed {
				r.Problem = "the image that it shares with the original can't be written to: see 'ltc doctor'; removing the fork frees its space"
			}
			all = append(all, r)
		}
	}
	return all
}
