package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/volumes/btrfs"
	"lattice/internal/atomicfile"
	"lattice/internal/diskspace"
	"lattice/internal/safefs"
)

// A volume with snapshots has these files:
//
//	APP.NAME.INDEX.ID                    a note, where older versions would otherwise create an empty directory
//	ID.image/record.json                 lists the image's content; anything else is a leftover
//	ID.image/volume.btrfs                the image, mounted at mnt
//	ID.image/mnt/live/data               mounted by containers; live is a subvolume
//	ID.image/mnt/snapshots/DIR/NAME/data the same in a snapshot
//	ID.image/mnt/forks/OTHER/data        the volume of a fork; see forks.go
//
// Things are synced before entering the record, and deleted after leaving the record.
const (
	imageSuffix    = ".image"
	newPrefix      = ".new-"     // of an image that is being filled
	incomingPrefix = ".receive-" // of such a plain directory
)

// An image is a volume with snapshots. Its fields belong to the holder of the volume's lock.
type image struct {
	id      string
	dir     imageDir
	damaged error // why the record can't be read, in which case the image is left alone; constant

	// These are written with Volumes.mu held as well, so either lock is enough to read them.
	rec     record
	failed  bool // read-only until mounted again
	ruined  bool // a copy that couldn't be mounted again, to be replaced by the next stream
	trouble trouble

	synced  bool // rec is known to be on the disk
	swept   bool // the image has no leftovers
	limitMB int  // the limit that is in effect; -1: unknown

	slack     int64     // unused bytes that the image occupies on the disk, and that trim can't free
	hadRoomAt time.Time // when its disk was last seen not to be full
	changedIn uint64    // the last transaction that noteLateWrites has seen; 0 unless the disk is failing

	forkLimits map[string]int // the limits that are in effect, in MiB, by ID; a missing one is unknown

	pins   sync.Map // the keys are *pin; needs no lock
	former *image   // what a retired image was before, whose pins still count; may be nil; constant
}

// reported returns the record to report. A ruined copy offers no snapshots, so as not to pass for current. The caller
// holds Volumes.mu.
func (im *image) reported() record {
	rec := im.rec
	if im.ruined {
		rec.Snapshots = slices.DeleteFunc(slices.Clone(rec.Snapshots), func(s storedSnapshot) bool { return s.Kind != app.SnapshotStranded })
	}
	return rec
}

// An imageDir is the directory with an image and its record.
type imageDir string

func (d imageDir) file() string      { return filepath.Join(string(d), "volume.btrfs") }
func (d imageDir) record() string    { return filepath.Join(string(d), "record.json") }
func (d imageDir) mount() string     { return filepath.Join(string(d), "mnt") }
func (d imageDir) live() string      { return filepath.Join(d.mount(), "live") }
func (d imageDir) data() string      { return filepath.Join(d.live(), "data") }
func (d imageDir) snapshots() string { return filepath.Join(d.mount(), "snapshots") }

func (d imageDir) snapshot(s storedSnapshot) string {
	return filepath.Join(d.snapshots(), s.Dir, s.Name)
}

// bytes returns what the image takes of the disk.
func (d imageDir) bytes() int64 {
	info, err := os.Stat(d.file())
	if err != nil {
		return 0
	}
	return info.Sys().(*syscall.Stat_t).Blocks * 512
}

// removeTree deletes a directory that Lattice has made, which may be an imageDir. In a plain volume, mnt is the app's.
func removeTree(dir string) error {
	if strings.HasSuffix(dir, imageSuffix) {
		if err := btrfs.Unmount(imageDir(dir).mount()); err != nil {
			return err
		}
	}
	return safefs.RemoveAll(dir)
}

func (v *Volumes) imageDir(id string) imageDir { return imageDir(filepath.Join(v.dir, id+imageSuffix)) }

// loadImage reads the record of an image. entries lists v.dir.
func (v *Volumes) loadImage(id string, entries []fs.DirEntry) *image {
	im := &image{id: id, dir: v.imageDir(id), limitMB: -1}
	if im.rec, im.damaged = im.dir.readRecord(); im.damaged == nil {
		return im
	}

	for _, e := range entries {
		if other, k, ok := app.ParseVolumeDir(e.Name()); ok && other == id {
			im.rec.Key = k
		}
	}
	return im
}

// lock locks volumes, whether they exist or not, for an operation that doesn't take long.
func (v *Volumes) lock(ids ...string) (unlock func()) {
	release, _ := acquireAll(context.Background(), &v.locks, ids) // only a context can make it fail
	since := new(time.Now())
	v.lockedSince.Store(since, nil)
	return func() {
		v.lockedSince.Delete(since)
		release()
	}
}

// image returns the image of a locked volume, or nil if there is no image.
func (v *Volumes) image(id string) (*image, error) {
	im := v.lookup(id)
	switch {
	case im == nil:
		return nil, nil
	case im.damaged != nil:
		return nil, im.damaged
	case im.rec.Switching:
		if err := v.settle(im); err != nil {
			return nil, fmt.Errorf("finish its conversion: %w", err)
		}
		return v.lookup(id), nil
	}

	return im, nil
}

func (v *Volumes) lookup(id string) *image {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.images[id]
}

// mounted returns the image of a locked volume, which it mounts if necessary.
func (v *Volumes) mounted(id string) (*image, error) {
	im, err := v.image(id)
	if err != nil {
		return nil, err
	}
	if im == nil {
		return nil, fmt.Errorf("an image of volume %s is %w on cell %s", id, app.ErrNotFound, v.Cell)
	}

	if !btrfs.Mounted(im.dir.mount()) {
		if im.failed {
			return nil, v.failure()
		}
		err = btrfs.Mount(im.dir.file(), im.dir.mount())
	}

	// The kernel refuses to mount a failed file system that containers still have, and a damaged file system. Any error
	// will do for a copy.
	refused := (err != nil && !im.rec.Live) ||
		slices.ContainsFunc([]error{syscall.EINVAL, syscall.EBUSY, syscall.EIO, syscall.ENOSPC, syscall.EROFS},
			func(e error) bool { return errors.Is(err, e) })
	if !im.failed && (refused || (err == nil && btrfs.Failed(im.dir.mount()))) {
		v.update(func() { im.failed = true })
		v.noteFailedWrite(im)
		v.noteWritesEnded(im)
	}
	return im, err
}

// writable is mounted for an image that is about to be changed.
func (v *Volumes) writable(id string) (*image, error) {
	im, err := v.mounted(id)
	if err == nil && im.failed {
		err = v.failure()
	}
	return im, err
}

// update calls change while holding Volumes.mu, and notifies waiters.
func (v *Volumes) update(change func()) {
	v.mu.Lock()
	change()
	v.mu.Unlock()
	v.changed.Notify()
}

// save replaces the record of a locked image. After an error, either record may be on the disk.
func (v *Volumes) save(im *image, rec record) error {
	err := im.dir.writeRecord(rec)
	im.synced = err == nil
	if err != nil {
		return fmt.Errorf("save the record of volume %s: %w", rec.Key, err)
	}
	v.update(func() { im.rec = rec })
	return nil
}

// sweep deletes the subvolumes of a locked, mounted image that are neither recorded nor pinned.
func (v *Volumes) sweep(im *image) error {
	im.swept = false
	dirs, err := os.ReadDir(im.dir.snapshots())
	if err != nil {
		return err
	}

	dirs = slices.DeleteFunc(dirs, func(e fs.DirEntry) bool {
		return slices.ContainsFunc(im.rec.Snapshots, func(s storedSnapshot) bool { return s.Dir == e.Name() })
	})
	forks, err := im.leftoverForks()
	if err != nil {
		return err
	}

	_, noLive := os.Lstat(im.dir.live())
	dropLive := !im.rec.Live && noLive == nil
	if !im.synced && (len(dirs)+len(forks) > 0 || dropLive) {
		if err := v.save(im, im.rec); err != nil {
			return err
		}
	}

	var errs []error
	for _, path := range forks {
		errs = append(errs, btrfs.Delete(path))
	}
	if dropLive {
		errs = append(errs, btrfs.Delete(im.dir.live()))
	}

	pinned := false
	for _, e := range dirs {
		if im.isPinned(e.Name()) {
			pinned = true
			continue
		}
		errs = append(errs, removeSnapshotDir(filepath.Join(im.dir.snapshots(), e.Name())))
	}

	err = errors.Join(errs...)
	im.swept = err == nil && !pinned
	return err
}

// removeSnapshotDir deletes the directory of a snapshot, with whatever a stream has left in it.
func removeSnapshotDir(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			err = errors.Join(err, btrfs.Delete(filepath.Join(dir, e.Name())))
		}
	}

	if err := safefs.RemoveAll(dir); err == nil {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("can't delete %s", dir)
}

// imageSize returns the size of every image: as much as the disk can hold. Only what is written takes room.
func (v *Volumes) imageSize() int64 {
	const least, most = 1 << 30, 15 << 40 // ext4 has no files of 16 TiB
	total := diskspace.Measure(v.dir).Total
	return min(max(least, (total+least-1)/least*least), most)
}

// newImage creates and mounts an image under a temporary name, which the caller passes to publish or removeTree.
func (v *Volumes) newImage(ctx context.Context, live bool) (dir imageDir, err error) {
	if err := btrfs.Check(); err != nil {
		return "", fmt.Errorf("cell %s can't keep snapshots: %w", v.Cell, err)
	}
	if err := v.Disk.Need(ctx, v.dir, 8<<20); err != nil {
		return "", err
	}

	dir = imageDir(filepath.Join(v.dir, newPrefix+app.NewGUID()+imageSuffix))
	steps := []func() error{
		func() error { return os.Mkdir(string(dir), 0o700) },
		func() error { return btrfs.Format(ctx, dir.file(), v.imageSize()) },
		func() error { return btrfs.Mount(dir.file(), dir.mount()) },
		func() error { return os.Mkdir(dir.snapshots(), 0o700) },
	}

	if live {
		steps = append(steps, func() error { return btrfs.Create(dir.live()) }, func() error { return os.Mkdir(dir.data(), 0o755) })
	}
	if err := v.inOrder(steps...); err != nil {
		return "", errors.Join(err, removeTree(string(dir)))
	}
	return dir, nil
}

// inOrder runs steps until one fails.
func (v *Volumes) inOrder(steps ...func() error) error {
	for _, step := range steps {
		if v.beforeStep != nil {
			v.beforeStep()
		}
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// publish makes the result of newImage the image of a locked volume.
func (v *Volumes) publish(id string, temp imageDir, rec record) error {
	im := &image{id: id, dir: v.imageDir(id), rec: rec, synced: true, swept: true}
	return v.inOrder(
		func() error { return safefs.SyncFS(temp.mount()) },
		func() error { return temp.writeRecord(rec) },
		func() error {
			if err := os.Rename(string(temp), string(im.dir)); err != nil { // the mount moves along
				return err
			}
			defer v.update(func() { v.images[id] = im })
			return v.sync()
		},
		func() error { return v.writeNote(im) },
	)
}

// writeNote puts a file where a locked image would have its plain directory. Older versions fail on this file, instead
// of starting the app with an empty volume.
func (v *Volumes) writeNote(im *image) error {
	path := filepath.Join(v.dir, app.VolumeDir(im.id, im.rec.Key))
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.WriteFile(path, fmt.Appendf(nil,
		"This volume has snapshots. While Lattice runs, its files are in %s%s/mnt/live/data.\n",
		im.id, imageSuffix))
}

// removeNote undoes writeNote.
func (v *Volumes) removeNote(id string, k app.VolumeKey) error {
	path := filepath.Join(v.dir, app.VolumeDir(id, k))
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	return os.Remove(path)
}

// rename gives a locked image another key, if it differs.
func (v *Volumes) rename(im *image, k app.VolumeKey) error {
	if rec := im.rec; rec.Key != k {
		old := rec.Key
		rec.Key = k
		if err := errors.Join(v.save(im, rec), v.removeNote(im.id, old)); err != nil {
			return err
		}
	}
	return v.writeNote(im)
}

// Create is described in cells.VolumeImages.
func (v *Volumes) Create(ctx context.Context, id string, k app.VolumeKey, asImage bool, fill func(dir string) error) (err error) {
	if !k.IsValid() || !app.IsVolumeID(id) {
		return app.Invalid("invalid volume %s with ID %q", k, id)
	}

	unlock, err := acquireAll(ctx, &v.filling, []string{id})
	if err != nil {
		return err
	}
	defer unlock()

	if err := v.checkAbsent(id); err != nil {
		return err
	}

	t, err := v.newTarget(ctx, id, asImage)
	if err != nil {
		return fmt.Errorf("create volume %s: %w", k, err)
	}
	defer func() { err = errors.Join(err, v.discard(t)) }()

	if err := cmp.Or(fill(t.data), ctx.Err()); err != nil {
		return err
	}
	if err := safefs.SyncFS(t.data); err != nil {
		return err
	}
	defer v.lock(id)()

	if err := v.checkAbsent(id); err != nil {
		return err
	}
	if asImage {
		return v.publish(id, t.image, record{Key: k, Live: true})
	}
	return errors.Join(os.Rename(t.data, filepath.Join(v.dir, app.VolumeDir(id, k))), v.sync())
}

func (v *Volumes) checkAbsent(id string) error {
	_, found, err := v.findPlain(id)
	if found || v.lookup(id) != nil || v.SharesImage(id) {
		return app.Conflict("cell %s already has volume %s", v.Cell, id)
	}
	return err
}

// A target is the future form of a volume, while it's being filled.
type target struct {
	id    string
	data  string   // the directory for its files
	image imageDir // empty: it's a plain directory
}

func (v *Volumes) newTarget(ctx context.Context, id string, asImage bool) (target, error) {
	if asImage {
		dir, err := v.newImage(ctx, true)
		return target{id, dir.data(), dir}, err
	}
	// The name ends like the volume's name, so the neighboring files are the volume's. No ID can be mistaken for
	// imageSuffix.
	t := target{id: id, data: filepath.Join(v.dir, incomingPrefix+app.NewGUID()+"."+id)}
	return t, os.Mkdir(t.data, 0o755)
}

// discard deletes the remains of a target. A target that has become the volume has no remains.
func (v *Volumes) discard(t target) error {
	if t.image != "" {
		return removeTree(string(t.image))
	}
	_, found, err := v.findPlain(t.id)
	if err == nil && !found {
		err = removeBeside(t.data)
	}
	return errors.Join(err, removeTree(t.data))
}

// removeBeside deletes the files that Lattice keeps beside a plain volume.
func removeBeside(dir string) error {
	return errors.Join(safefs.RemoveAll(cells.VolumeContent(dir)), cells.RemoveVolumeFiles(dir))
}

// UnmountImages unmounts all images in a cell's directory for volumes, and waits until the images are detached from
// their loop devices. Nothing may use the images meanwhile.
func UnmountImages(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	errs := []error{err}
	for _, e := range entries {
		d := imageDir(filepath.Join(dir, e.Name()))
		if strings.HasSuffix(e.Name(), imageSuffix) {
			errs = append(errs, btrfs.Unmount(d.mount()), btrfs.AwaitDetached(d.file()))
		}
	}
	return errors.Join(errs...)
}
