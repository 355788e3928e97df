package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/cells"
	"lattice/cells/volumes/btrfs"
	"lattice/internal/diskspace"
	"lattice/internal/safefs"
)

// The exported methods in this file are described in cells.VolumeImages.
var _ cells.VolumeImages = (*Volumes)(nil)

// A pin keeps a directory in imageDir.snapshots from being deleted.
type pin struct{ dir string }

// pin must be called with the volume locked. release may be called without the lock, and more than once.
func (im *image) pin(dir string) (release func()) {
	p := &pin{dir}
	im.pins.Store(p, nil)
	return func() { im.pins.Delete(p) }
}

// isPinned reports whether dir is pinned; with "", whether any is.
func (im *image) isPinned(dir string) bool {
	for p := range im.pins.Range {
		if dir == "" || p.(*pin).dir == dir {
			return true
		}
	}
	return im.former != nil && im.former.isPinned(dir)
}

// Image returns the state of a volume with snapshots.
func (v *Volumes) Image(id string) (app.VolumeImage, bool) {
	v.mu.Lock()
	im := v.images[id]
	if im == nil || im.rec.Switching {
		v.mu.Unlock()
		return app.VolumeImage{}, false
	}
	rec := im.reported()
	v.mu.Unlock()
	return rec.describe(im.dir), true
}

func (r record) describe(dir imageDir) app.VolumeImage {
	out := app.VolumeImage{Epoch: r.Epoch, Live: r.Live, ImageBytes: dir.bytes()}
	for _, s := range r.Snapshots {
		out.Snapshots = append(out.Snapshots, s.Snapshot)
	}
	return out
}

// Changed returns a channel that is closed by the next change of an image or of the desired state.
func (v *Volumes) Changed() <-chan struct{} { return v.changed.Changed() }

// live is writable for an image that isn't a copy.
func (v *Volumes) live(id string) (*image, error) {
	im, err := v.writable(id)
	if err == nil && !im.rec.Live {
		err = app.Conflict("cell %s only has a copy of volume %s", v.Cell, im.rec.Key)
	}
	return im, err
}

// Unchanged returns the snapshots that have the same content as the live data.
func (v *Volumes) Unchanged(id string) ([]string, error) {
	defer v.lock(id)()
	im, err := v.live(id)
	if err != nil {
		return nil, err
	}

	same, err := im.unchanged()
	var names []string
	for _, s := range same {
		names = append(names, s.Name)
	}
	return names, v.checkSynced(im, err)
}

// markReplayed makes changes count that btrfs has replayed after a crash, see btrfs.Touch. Otherwise a database's last commits would
// be neither copied nor stranded. It can fail at the size limit: then nothing may count as unchanged.
func (im *image) markReplayed() (ok bool) {
	live, err := btrfs.Stat(im.dir.live())
	if err == nil && live.Written != im.rec.Written && live.Changed <= im.rec.Written {
		err = btrfs.Touch(im.dir.live())
	}
	return err == nil
}

// withWritten returns rec with the current record.Written. If that is unknown, the old value errs on the safe side.
func (im *image) withWritten(rec record) record {
	if live, err := btrfs.Stat(im.dir.live()); err == nil {
		rec.Written = live.Written
	}
	return rec
}

func (im *image) unchanged() (same []storedSnapshot, err error) {
	if !im.markReplayed() {
		return nil, nil
	}
	if err := safefs.SyncFS(im.dir.mount()); err != nil { // buffered writes don't count until then
		return nil, fmt.Errorf("sync volume %s: %w", im.rec.Key, err)
	}

	live, err := btrfs.Stat(im.dir.live())
	if err != nil {
		return nil, err
	}

	for _, s := range im.rec.Snapshots {
		if info, err := btrfs.Stat(im.dir.snapshot(s)); err == nil && info.Changed == live.Changed {
			same = append(same, s)
		}
	}
	return same, nil
}

// Snapshot takes a snapshot of each volume under the same name.
func (v *Volumes) Snapshot(ids []string, s app.Snapshot) (app.Snapshot, func(), error) {
	defer v.lock(ids...)()
	var images []*image
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		im, err := v.live(id)
		if err != nil {
			return s, nil, err
		}

		d, _ := v.DesiredFor(id)
		if d.Epoch > im.rec.Epoch {
			return s, nil, app.Conflict("volume %s is being rolled back or moved", im.rec.Key)
		}
		if s.Kind == app.SnapshotManual || s.Kind == app.SnapshotScheduled {
			if err := checkRoomForSnapshot(im, d.Policy.SizeMB); err != nil {
				return s, nil, err
			}
		}
		images = append(images, im)
	}

	return v.snapshot(images, s)
}

// checkRoomForSnapshot keeps snapshots, which don't count towards a size limit, from being a way around it.
func checkRoomForSnapshot(im *image, limitMB int) error {
	space := diskspace.Measure(im.dir.mount())
	most := 2*int64(limitMB)<<20 + 1<<30
	if used := space.Total - space.Free; limitMB > 0 && used > most+im.forkBytes() {
		return fmt.Errorf("volume %s and its snapshots take %s, and its size limit allows %s: remove some snapshots, or raise the limit: %w",
			im.rec.Key, human.Size(used), human.Size(most), app.ErrConflict)
	}
	return nil
}

// snapshot is Snapshot for locked, live images.
func (v *Volumes) snapshot(images []*image, s app.Snapshot) (_ app.Snapshot, release func(), err error) {
	s.At = time.Now().UTC().Truncate(time.Millisecond)
	for _, im := range images {
		for _, other := range im.rec.Snapshots {
			if !s.At.After(other.At) { // the clock may have been set back
				s.At = other.At.Truncate(time.Millisecond).Add(time.Millisecond)
			}
		}
		s.Epoch = im.rec.Epoch
	}

	s.Name = cmp.Or(s.Name, app.SnapshotName(s.At))
	if err := checkName(s.Name); err != nil {
		return s, nil, err
	}

	lacking := slices.DeleteFunc(slices.Clone(images), func(im *image) bool { return im.rec.snapshotIndex(s.Name) >= 0 })
	stored := storedSnapshot{s, app.NewGUID()}
	var take, record []func() error
	for _, im := range lacking {
		path := im.dir.snapshot(stored)
		marked := im.markReplayed()
		take = append(take,
			func() error { return os.Mkdir(filepath.Dir(path), 0o700) },
			func() error { return btrfs.Snapshot(im.dir.live(), path, true) })

		record = append(record,
			func() error { return safefs.SyncFS(path) },
			func() error {
				stored.Epoch = im.rec.Epoch
				if !marked {
					return v.save(im, im.rec.with(stored))
				}
				return v.save(im, im.withWritten(im.rec.with(stored)))
			})
	}

	if err := v.inOrder(append(take, record...)...); err != nil {
		for _, im := range lacking {
			if !errors.Is(err, syscall.EDQUOT) {
				v.noteFailedWrite(im)
			}
			if im.rec.snapshotIndex(s.Name) >= 0 {
				err = errors.Join(err, v.save(im, im.rec.without(s.Name)))
			}
			_ = v.sweep(im) // Reconcile tries again, and reports it
		}
		return s, nil, fmt.Errorf("take a snapshot: %w", err)
	}

	var releases []func()
	for _, im := range images {
		releases = append(releases, im.pin(im.rec.Snapshots[im.rec.snapshotIndex(s.Name)].Dir))
	}
	return s, func() { callAll(releases) }, nil
}

func callAll(all []func()) {
	for _, f := range all {
		f()
	}
}

// Pin returns the directory with a snapshot's files.
func (v *Volumes) Pin(id, name string) (dir string, release func(), err error) {
	defer v.lock(id)()
	im, err := v.mounted(id)
	if err != nil {
		return "", nil, err
	}

	i := im.rec.snapshotIndex(name)
	if i < 0 {
		return "", nil, fmt.Errorf("snapshot %s of volume %s is %w on cell %s", name, im.rec.Key, app.ErrNotFound, v.Cell)
	}

	s := im.rec.Snapshots[i]
	return filepath.Join(im.dir.snapshot(s), "data"), im.pin(s.Dir), nil
}

// DeleteSnapshot deletes a snapshot, if it exists.
func (v *Volumes) DeleteSnapshot(id, name string) error {
	defer v.lock(id)()
	if im, err := v.image(id); im == nil || im.rec.snapshotIndex(name) < 0 {
		return err
	}

	v.releaseReserve() // the caller may be trying to make room
	im, err := v.writable(id)
	if err != nil {
		return err
	}

	s := im.rec.Snapshots[im.rec.snapshotIndex(name)]
	err = v.underDesired(id, func(d app.DesiredVolume) error {
		pending := d.Epoch > im.rec.Epoch && (im.rec.Live || d.Primary == v.Cell)
		fenced := d.Fence != 0 && !im.rec.Live && s.Kind != app.SnapshotStranded
		if (im.isPinned(s.Dir) && s.Kind.IsHidden()) || (pending && d.Base == name) || fenced {
			return app.Conflict("snapshot %s of volume %s is in use, so try again later", name, im.rec.Key)
		}
		return v.save(im, im.rec.without(name))
	})
	if err != nil {
		return err
	}
	return v.sweep(im)
}

// Strand changes the kind of a snapshot to app.SnapshotStranded.
func (v *Volumes) Strand(id, name string) error {
	defer v.lock(id)()
	im, err := v.image(id)
	if err != nil {
		return err
	}
	if im == nil || im.rec.snapshotIndex(name) < 0 {
		return fmt.Errorf("snapshot %s of volume %s is %w on cell %s", name, id, app.ErrNotFound, v.Cell)
	}

	s := im.rec.Snapshots[im.rec.snapshotIndex(name)]
	s.Kind = app.SnapshotStranded
	return v.save(im, im.rec.with(s))
}

// Send writes a snapshot as a stream.
func (v *Volumes) Send(ctx context.Context, id, name, parent string, w io.Writer) error {
	dir, release, err := v.Pin(id, name)
	if err != nil {
		return err
	}
	defer release()

	if parent != "" {
		data, release, err := v.Pin(id, parent)
		if err != nil {
			return err
		}
		defer release()
		parent = filepath.Dir(data)
	}
	return btrfs.Send(ctx, filepath.Dir(dir), parent, w)
}

// Receive adds a snapshot to this cell's copy.
func (v *Volumes) Receive(ctx context.Context, id, from string, epoch uint64, s app.Snapshot, r io.Reader) (err error) {
	if err := checkName(s.Name); err != nil {
		return err
	}

	stored := storedSnapshot{s, app.NewGUID()}
	im, release, err := v.beginReceive(ctx, id, from, epoch, stored)
	if err != nil {
		return err
	}

	err = v.receive(ctx, im.dir.snapshot(stored), r)
	defer v.lock(id)()

	release()
	if v.lookup(id) != im {
		return app.Conflict("the copy was deleted in the meantime")
	}

	finish := func(err error) error {
		_ = v.sweep(im) // Reconcile tries again, and reports it
		if err != nil && btrfs.Failed(im.dir.mount()) {
			return v.failure()
		}
		return err
	}
	if err != nil {
		return finish(err)
	}

	return finish(v.underDesired(id, func(d app.DesiredVolume) error {
		if err := v.acceptsStream(d, im.rec, from, epoch); err != nil {
			return err
		}
		rec := im.rec.with(stored)
		rec.Epoch = epoch
		return v.save(im, rec)
	}))
}

func checkName(name string) error {
	if name == "" || len(name) > 63 || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return app.Invalid("invalid snapshot name %.70q", name)
	}
	return nil
}

// acceptsStream returns an error unless a copy with the record rec may take a snapshot from a cell that is in an epoch.
func (v *Volumes) acceptsStream(d app.DesiredVolume, rec record, from string, epoch uint64) error {
	var why string
	switch {
	case d.ID == "" || d.Discard:
		why = "it keeps no copy of this volume"
	case d.Epoch != epoch || rec.Epoch > epoch:
		why = fmt.Sprintf("the volume is in epoch %d there, and the sender in epoch %d", max(d.Epoch, rec.Epoch), epoch)
	case d.Primary != from:
		why = fmt.Sprintf("the volume is on cell %s, not on %s", d.Primary, from)
	case d.Fence != 0:
		why = "the volume is failing over"
	case rec.Live || d.Primary == v.Cell:
		why = "it still has the volume itself"
	default:
		return nil
	}

	return app.Conflict("cell %s refuses the snapshot, because %s", v.Cell, why)
}

// beginReceive creates and pins the directory for a snapshot, and the copy if there is none.
func (v *Volumes) beginReceive(ctx context.Context, id, from string, epoch uint64, s storedSnapshot) (*image, func(), error) {
	defer v.lock(id)()
	d, _ := v.DesiredFor(id)
	im, err := v.image(id)
	if err != nil {
		return nil, nil, err
	}

	var rec record
	if im != nil {
		rec = im.rec
	}
	if err := v.acceptsStream(d, rec, from, epoch); err != nil {
		return nil, nil, err
	}
	if i := rec.snapshotIndex(s.Name); i >= 0 && rec.Snapshots[i].Kind == app.SnapshotStranded {
		return nil, nil, app.Conflict("cell %s has a stranded snapshot %s, which is never replaced", v.Cell, s.Name)
	}

	if im != nil && im.ruined && !rec.hasStranded() { // the sender has just shown that the volume is alive
		if err := v.retire(im, v.oldForm(id)+imageSuffix); err != nil {
			return nil, nil, err
		}
		im = nil
	}
	if im == nil {
		if err := v.createEmpty(ctx, id, record{Key: d.VolumeKey, Epoch: epoch}); err != nil {
			return nil, nil, err
		}
	}
	if im, err = v.writable(id); err == nil {
		err = os.Mkdir(filepath.Dir(im.dir.snapshot(s)), 0o700)
	}
	if err != nil {
		return nil, nil, err
	}
	return im, im.pin(s.Dir), nil
}

// createEmpty creates the image of a locked volume.
func (v *Volumes) createEmpty(ctx context.Context, id string, rec record) error {
	if err := v.checkAbsent(id); err != nil {
		return err
	}
	temp, err := v.newImage(ctx, rec.Live)
	if err != nil {
		return fmt.Errorf("create an image for volume %s: %w", rec.Key, err)
	}
	return errors.Join(v.publish(id, temp, rec), removeTree(string(temp)))
}

// receive creates the subvolume path from a stream, checks that the stream contained just that, and syncs it.
func (v *Volumes) receive(ctx context.Context, path string, r io.Reader) error {
	if err := btrfs.Receive(ctx, filepath.Dir(path), v.Disk.Reader(ctx, r, v.dir)); err != nil {
		return err
	}

	entries, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return err
	}

	info, err := btrfs.Stat(path)
	data, noData := os.Lstat(filepath.Join(path, "data"))
	if err != nil || len(entries) != 1 || !info.Received || !info.ReadOnly || noData != nil || !data.IsDir() {
		return app.Invalid("the stream isn't the complete snapshot %s", filepath.Base(path))
	}

	// Lattice reads its own files beside the data by their paths.
	if entries, err = os.ReadDir(path); err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !e.IsDir() && !e.Type().IsRegular() }) {
		return app.Invalid("snapshot %s has a link or a device beside its data", filepath.Base(path))
	}
	return safefs.SyncFS(path)
}

// Clone creates an image with the content of a snapshot.
func (v *Volumes) Clone(ctx context.Context, id, name, newID string, k app.VolumeKey) error {
	from, release, err := v.Pin(id, name)
	if err != nil {
		return err
	}
	defer release()

	return v.Create(ctx, newID, k, true, func(to string) error {
		c, err := v.newCopier(ctx, from, to)
		if err != nil {
			return err
		}
		defer c.close()
		return c.finish(ctx)
	})
}
