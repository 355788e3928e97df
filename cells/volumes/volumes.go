// Package volumes manages storage that outlives containers: local directories for
// named volumes, and mounts of NFS volumes. It doesn't decide which instance
// may use a volume; that is up to the agent. A Volumes is safe for concurrent
// use.
package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/atomicfile"
	"lattice/internal/diskspace"
	"lattice/internal/du"
	"lattice/internal/ratelimit"
	"lattice/internal/safefs"
)

// trashPrefix is the name prefix of directories that are being deleted.
const trashPrefix = ".trash-"

// Volumes manages the volumes of a cell.
type Volumes struct {
	Disk *diskspace.Keeper // makes room for volumes that are received; may be nil

	dir    string // contains the named volumes
	mounts string // contains the NFS mounts

	opening sync.Mutex                // held while the directory of a named volume is found or created
	turns   ratelimit.Slots[nfsMount] // one caller at a time mounts or unmounts each

	mu      sync.Mutex // guards the fields below
	holders map[nfsMount]map[string]bool
}

// Open returns the volumes in dir, which must survive a reboot. NFS volumes are
// mounted below the state directory, which doesn't have to.
func Open(dir, state string) (*Volumes, error) {
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create the directory for volumes: %w", err)
	}
	root, err := safefs.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("open the directory for volumes: %w", err)
	}
	defer root.Close()
	entries, err := root.ReadDir(0)
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	v := &Volumes{dir: dir, mounts: MountDir(state), holders: map[nfsMount]map[string]bool{}, turns: ratelimit.Slots[nfsMount]{PerKey: 1}}
	for _, e := range entries {
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(e.Name(), prefix) }
		if slices.ContainsFunc([]string{trashPrefix, ".fill-", incomingPrefix}, hasPrefix) { // left over from a killed process
			if err := root.RemoveAll(e.Name()); err != nil {
				return nil, fmt.Errorf("delete the remains of a volume: %w", err)
			}
		}
	}
	return v, nil
}

// Open returns the directory of a named volume. It creates the directory if
// necessary, unless must is set. A directory with another name is renamed: the
// volume has become one of a project.
func (v *Volumes) Open(id string, k app.VolumeKey, must bool) (string, error) {
	if !k.IsValid() || !app.IsVolumeID(id) {
		return "", app.Invalid("invalid volume %s with ID %q", k, id)
	}
	v.opening.Lock()
	defer v.opening.Unlock()
	root, err := safefs.Open(v.dir)
	if err != nil {
		return "", fmt.Errorf("open volume %s: %w", k, err)
	}
	defer root.Close()
	name := app.VolumeDir(id, k)
	dir := root.Path(name)
	switch _, err := root.Lstat(name); {
	case err == nil:
		return dir, nil
	case !errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("open volume %s: %w", k, err)
	}
	all, err := v.List()
	if err != nil {
		return "", err
	}
	switch i := slices.IndexFunc(all, func(r app.ReportedVolume) bool { return r.ID == id }); {
	case i >= 0:
		if err := root.Rename(app.VolumeDir(id, all[i].VolumeKey), name); err != nil {
			return "", fmt.Errorf("rename volume %s: %w", all[i].VolumeKey, err)
		}
		return dir, v.sync()
	case must:
		return "", fmt.Errorf("the directory of volume %s is %w", k, app.ErrNotFound)
	}
	if err := root.Mkdir(name, 0o755); err != nil {
		return "", fmt.Errorf("create volume %s: %w", k, err)
	}
	return dir, v.sync()
}

// sync writes the list of volumes to the disk, before the brain is told about a change.
func (v *Volumes) sync() error { return atomicfile.SyncDir(v.dir) }

// List returns the named volumes sorted by app, name and index. Other files in
// the directory are ignored.
func (v *Volumes) List() ([]app.ReportedVolume, error) {
	var entries []fs.DirEntry
	err := safefs.In(v.dir, func(root *safefs.Dir) (err error) {
		entries, err = root.ReadDir(0)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	all := []app.ReportedVolume{}
	for _, e := range entries {
		if id, k, ok := app.ParseVolumeDir(e.Name()); ok && e.IsDir() {
			conflicts, err := cells.VolumeConflicts(filepath.Join(v.dir, e.Name()))
			if err != nil { // the volume can be used all the same
				conflicts = []string{err.Error()}
			}
			all = append(all, app.ReportedVolume{ID: id, VolumeKey: k, Conflicts: conflicts})
		}
	}
	slices.SortFunc(all, func(a, b app.ReportedVolume) int {
		return cmp.Or(a.Compare(b.VolumeKey), strings.Compare(a.ID, b.ID))
	})
	return all, nil
}

// Size returns the size of a named volume in bytes. It visits every file.
func (v *Volumes) Size(ctx context.Context, r app.ReportedVolume) (int64, error) {
	return du.Bytes(ctx, filepath.Join(v.dir, app.VolumeDir(r.ID, r.VolumeKey)))
}

// Remove deletes a named volume and everything in it.
func (v *Volumes) Remove(id string) error {
	all, err := v.List()
	if err != nil {
		return err
	}
	root, err := safefs.Open(v.dir)
	if err != nil {
		return fmt.Errorf("delete volume %s: %w", id, err)
	}
	defer root.Close()
	gone := trashPrefix + id
	for _, r := range all {
		if r.ID == id { // renaming it first makes the deletion atomic
			name := app.VolumeDir(id, r.VolumeKey)
			dir := root.Path(name)
			if err := errors.Join(root.Rename(name, gone), v.sync(),
				safefs.RemoveAll(cells.VolumeContent(dir)), cells.RemoveVolumeFiles(dir)); err != nil {
				return fmt.Errorf("delete volume %s: %w", r.VolumeKey, err)
			}
		}
	}
	if err := root.RemoveAll(gone); err != nil {
		return fmt.Errorf("delete volume %s: %w", id, err)
	}
	return nil
}
