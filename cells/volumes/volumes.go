// Package volumes manages storage that outlives containers: named volumes, which are plain directories or btrfs images
// with snapshots, and mounts of NFS volumes. The agent, not this package, decides which instance may use a volume. A
// Volumes is safe for concurrent use.
package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/atomicfile"
	"lattice/internal/diskspace"
	"lattice/internal/du"
	"lattice/internal/notify"
	"lattice/internal/ratelimit"
	"lattice/internal/safefs"
)

// trashPrefix is the name prefix of directories that are being deleted.
const trashPrefix = ".trash-"

// Volumes manages the volumes of a cell. Set the exported fields before first use.
type Volumes struct {
	Cell     string            // the cell's ID
	Disk     *diskspace.Keeper // makes room for volumes that are received; may be nil
	Interval time.Duration     // the time between Run's checks of each volume; 0 means five seconds

	dir        string // contains the named volumes
	mounts     string // contains the NFS mounts
	beforeStep func() // lets tests crash between the steps of an operation; may be nil

	// Locks, in the order in which they are taken. The first three are by volume ID.
	working  ratelimit.Slots[string]   // held by a pass
	filling  ratelimit.Slots[string]   // held by Create
	locks    ratelimit.Slots[string]   // held while a volume is found, created, changed or deleted
	saving   sync.Mutex                // held while desired is replaced and saved
	desiring sync.RWMutex              // held for reading while desired must not change
	naming   sync.Mutex                // held by List, and while a volume is renamed, so that List misses none
	turns    ratelimit.Slots[nfsMount] // one caller at a time mounts or unmounts each

	changed notify.Broadcast

	// Reasons to test the disk.
	lockedSince sync.Map    // has a *time.Time as a key for each holder of locks
	writeFailed atomic.Bool // since the last probe

	mu       sync.Mutex // guards the fields below
	holders  map[nfsMount]map[string]bool
	images   map[string]*image   // by ID
	problems map[string]string   // by ID
	desired  []app.DesiredVolume // sorted by ID; never changed in place
	unsaved  bool                // desired isn't on the disk

	diskFault app.DiskFault
}

// Open returns the volumes in dir, which must survive a reboot. NFS volumes are
// mounted below the state directory, which doesn't have to.
func Open(dir, state string) (*Volumes, error) {
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the directory for volumes: %w", err)
	}

	v := &Volumes{
		dir:      dir,
		mounts:   MountDir(state),
		holders:  map[nfsMount]map[string]bool{},
		images:   map[string]*image{},
		problems: map[string]string{},
	}
	v.working.PerKey = 1
	v.filling.PerKey = 1
	v.locks.PerKey = 1
	v.turns.PerKey = 1

	entries, err := v.entries()
	if err != nil {
		return nil, err
	}

	for _, e := range entries {
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(e.Name(), prefix) }
		if slices.ContainsFunc([]string{trashPrefix, ".fill-", incomingPrefix, newPrefix}, hasPrefix) { // left over from a killed process
			if err := removeTree(filepath.Join(dir, e.Name())); err != nil {
				return nil, fmt.Errorf("delete the remains of a volume: %w", err)
			}
		} else if id, ok := strings.CutSuffix(e.Name(), imageSuffix); ok && app.IsVolumeID(id) {
			v.images[id] = v.loadImage(id, entries)
		} else if ok && isRetired(id) {
			v.loadRetired(id)
		}
	}

	switch err := atomicfile.ReadJSON(v.desiredFile(), &v.desired); {
	case errors.Is(err, atomicfile.ErrDamaged): // change nothing until the brain sends the desired state again
		v.desired = nil
	case err != nil:
		return nil, fmt.Errorf("read the desired state of volumes: %w", err)
	}
	return v, nil
}

func (v *Volumes) entries() (entries []fs.DirEntry, err error) {
	err = safefs.In(v.dir, func(root *safefs.Dir) (err error) {
		entries, err = root.ReadDir(0)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	return entries, nil
}

// findPlain returns the key in the name of a volume's plain directory.
func (v *Volumes) findPlain(id string) (k app.VolumeKey, found bool, err error) {
	entries, err := v.entries()
	for _, e := range entries {
		if other, k, ok := app.ParseVolumeDir(e.Name()); ok && other == id && e.IsDir() {
			return k, true, nil
		}
	}
	return k, false, err
}

// Open returns the directory of a named volume. A missing volume is created, unless must is set. A volume with a
// different key is renamed, which happens when the volume has been taken over by a project.
func (v *Volumes) Open(id string, k app.VolumeKey, must bool) (string, error) {
	if !k.IsValid() || !app.IsVolumeID(id) {
		return "", app.Invalid("invalid volume %s with ID %q", k, id)
	}
	defer v.lock(id)()
	if shared, unlock := v.lockSharedImage(id); shared != nil {
		defer unlock()
		return v.openFork(shared, storedFork{id, k})
	}

	im, err := v.image(id)
	if err != nil {
		return "", fmt.Errorf("open volume %s: %w", k, err)
	}
	if im != nil {
		return v.openImage(id, k)
	}

	root, err := safefs.Open(v.dir)
	if err != nil {
		return "", fmt.Errorf("open volume %s: %w", k, err)
	}
	defer root.Close()

	name := app.VolumeDir(id, k)
	dir := root.Path(name)
	switch info, err := root.Lstat(name); {
	case err == nil && !info.Mode().IsRegular():
		return dir, nil
	case err == nil: // the note of an image
		return "", fmt.Errorf("the image of volume %s is %w", k, app.ErrNotFound)
	case !errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("open volume %s: %w", k, err)
	}

	d, _ := v.DesiredFor(id)
	switch old, found, err := v.findPlain(id); {
	case err != nil:
		return "", err
	case found:
		if err := v.move(root.Path(app.VolumeDir(id, old)), dir); err != nil {
			return "", fmt.Errorf("rename volume %s: %w", old, err)
		}
		return dir, v.sync()
	case must, d.Base != "", v.isElsewhere(d):
		return "", fmt.Errorf("the directory of volume %s is %w", k, app.ErrNotFound)
	case d.Policy.SizeMB > 0, d.Policy.Snapshots && v.CanSnapshot() == nil: // otherwise Run says why it stays plain
		if err := v.createEmpty(context.Background(), id, record{Key: k, Epoch: d.Epoch, Live: true}); err != nil {
			return "", err
		}
		return v.openImage(id, k)
	}

	if err := root.Mkdir(name, 0o755); err != nil {
		return "", fmt.Errorf("create volume %s: %w", k, err)
	}
	return dir, v.sync()
}

// openImage is Open for a locked image.
func (v *Volumes) openImage(id string, k app.VolumeKey) (string, error) {
	im, err := v.prepareImage(id, k)
	if err != nil {
		return "", fmt.Errorf("open volume %s: %w", k, err)
	}

	v.setTrouble(im, trouble{unwritable: im.trouble.unwritable}) // a container is about to write
	return im.dir.data(), nil
}

// prepareImage returns the live image of a volume, after giving it its key and its size limit.
func (v *Volumes) prepareImage(id string, k app.VolumeKey) (*image, error) {
	im, err := v.live(id)
	if err != nil {
		return nil, err
	}
	if err := v.rename(im, k); err != nil {
		return nil, err
	}

	// An earlier process may have been killed before syncing the record that makes the image live.
	if !im.synced {
		if err := atomicfile.SyncDir(string(im.dir)); err != nil {
			return nil, err
		}
	}
	if d, ok := v.DesiredFor(id); ok {
		return im, v.limit(im, d.Policy.SizeMB)
	}
	return im, nil
}

// Dir is described in cells.VolumeImages.
func (v *Volumes) Dir(id string) (string, error) {
	defer v.lock(id)()
	if shared, unlock := v.lockSharedImage(id); shared != nil {
		defer unlock()
		_, err := v.mounted(shared.id)
		return shared.dir.forkData(id), err
	}

	im, err := v.image(id)
	if err != nil {
		return "", err
	}
	if im != nil && im.rec.Live {
		if _, err := v.mounted(id); err != nil {
			return "", err
		}
		return im.dir.data(), nil
	}

	k, found, err := v.findPlain(id)
	if err == nil && !found {
		err = fmt.Errorf("the directory of the volume is %w", app.ErrNotFound)
	}
	if err != nil {
		return "", err
	}
	return filepath.Join(v.dir, app.VolumeDir(id, k)), nil
}

// sync writes the list of volumes to the disk, before the brain is told about a change.
func (v *Volumes) sync() error { return atomicfile.SyncDir(v.dir) }

// List returns the named volumes sorted by app, name and index. Other files in the directory are ignored. List doesn't
// wait for operations on volumes.
func (v *Volumes) List() ([]app.ReportedVolume, error) {
	v.naming.Lock()
	defer v.naming.Unlock()

	entries, err := v.entries()
	if err != nil {
		return nil, err
	}

	byID := map[string]app.ReportedVolume{}
	for _, e := range entries {
		if id, k, ok := app.ParseVolumeDir(e.Name()); ok && e.IsDir() {
			byID[id] = app.ReportedVolume{ID: id, VolumeKey: k}
		}
	}

	v.mu.Lock()
	problems := maps.Clone(v.problems)
	records := map[string]record{}
	troubles := map[string]trouble{}
	for id, im := range v.images {
		records[id] = im.reported()
		troubles[id] = im.trouble
	}
	v.mu.Unlock()

	for id, rec := range records {
		if _, isPlain := byID[id]; rec.Key.IsValid() && !isRetired(id) && !(isPlain && rec.Switching) {
			byID[id] = app.ReportedVolume{ID: id, VolumeKey: rec.Key, Image: new(rec.describe(v.imageDir(id)))}
		}
	}

	for _, r := range v.listForks() {
		byID[r.ID] = r
	}

	all := []app.ReportedVolume{}
	for _, r := range byID {
		r.Problem = cmp.Or(r.Problem, problems[r.ID])
		r.Unwritable = troubles[r.ID].unwritable
		r.WritesEndedAt = troubles[r.ID].writesEndedAt
		if r.Image == nil || r.Image.Live {
			if r.Conflicts, err = cells.VolumeConflicts(v.dirOf(r)); err != nil { // the volume can be used all the same
				r.Conflicts = []string{err.Error()}
			}
		}
		all = append(all, r)
	}

	slices.SortFunc(all, func(a, b app.ReportedVolume) int {
		return cmp.Or(a.Compare(b.VolumeKey), strings.Compare(a.ID, b.ID))
	})
	return all, nil
}

// dirOf returns where the files of a listed volume are, if it's mounted.
func (v *Volumes) dirOf(r app.ReportedVolume) string {
	if r.SharedImage != "" {
		return v.imageDir(r.SharedImage).forkData(r.ID)
	}
	if r.Image != nil {
		return v.imageDir(r.ID).data()
	}
	return filepath.Join(v.dir, app.VolumeDir(r.ID, r.VolumeKey))
}

// Size returns the size of a named volume in bytes, excluding snapshots, by visiting every file. For a copy, Size
// returns the size of the image.
func (v *Volumes) Size(ctx context.Context, r app.ReportedVolume) (int64, error) {
	if have, ok := v.Image(r.ID); ok && !have.Live {
		return have.ImageBytes, nil
	}

	dir, err := v.Dir(r.ID)
	if errors.Is(err, app.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return du.Bytes(ctx, dir)
}

// Remove deletes a named volume with all its data, including snapshots and any data kept from before a conversion.
func (v *Volumes) Remove(id string) error {
	defer v.lock(id)()
	if shared, unlock := v.lockSharedImage(id); shared != nil {
		defer unlock()
		return v.removeFork(shared, id)
	}

	err := v.removeOldForms(func(of string, _ time.Time) bool { return of == id })
	if im := v.lookup(id); im != nil && err == nil {
		err = v.removeImage(im)
	}
	if err != nil {
		return fmt.Errorf("delete volume %s: %w", id, err)
	}
	if err := v.removePlain(id); err != nil {
		return fmt.Errorf("delete volume %s: %w", id, err)
	}
	return nil
}

func (v *Volumes) removePlain(id string) error {
	entries, err := v.entries()
	if err != nil {
		return err
	}

	gone := filepath.Join(v.dir, trashPrefix+id)
	for _, e := range entries {
		if other, _, ok := app.ParseVolumeDir(e.Name()); ok && other == id && (e.IsDir() || e.Type().IsRegular()) {
			dir := filepath.Join(v.dir, e.Name())
			// Renaming it first makes the deletion atomic.
			if err := errors.Join(safefs.RemoveAll(gone), v.move(dir, gone), v.sync(), removeBeside(dir)); err != nil {
				return err
			}
		}
	}
	return safefs.RemoveAll(gone)
}
