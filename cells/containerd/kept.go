package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/snapshots"

	"lattice/cells"
	"lattice/internal/atomicfile"
	"lattice/internal/safefs"
)

// The files of cells.Spec.Kept consist of a snapshot that no garbage collection deletes, a directory for the writable
// files that are mounted, and the range of user IDs that own these files. Everything else belongs to a single start,
// and is named by that start's GUID.

const (
	keptPrefix = "kept-"      // before the ID, in the key of the snapshot and in idRanges
	ownerFile  = "owner.json" // in the directory, where the container can't see it
)

// A keptOwner says whose the kept files are.
type keptOwner struct {
	App    string `json:"app"`     // see idOwner
	IDBase uint32 `json:"id_base"` // first host user ID
}

func (r *Runtime) keptDir(id string) string { return filepath.Join(r.cfg.Root, "kept", id) }

// snapshotKey returns the key of a container's writable layer.
func snapshotKey(s cells.Spec) string {
	if s.Kept != "" {
		return keptPrefix + s.Kept
	}
	return s.GUID
}

// snapshotOf is snapshotKey for a container that exists. For others, it returns the GUID.
func (r *Runtime) snapshotOf(ctx context.Context, guid string) string {
	if c, err := r.client.ContainerService().Get(ctx, guid); err == nil {
		return c.SnapshotKey
	}
	return guid
}

// keepSnapshot is the option that protects the snapshot of s from garbage collection, if it is kept.
func keepSnapshot(s cells.Spec) snapshots.Opt {
	if s.Kept == "" {
		return func(*snapshots.Info) error { return nil }
	}
	return snapshots.WithLabels(map[string]string{"containerd.io/gc.root": time.Now().UTC().Format(time.RFC3339)})
}

// allocateKeptIDs is allocateIDs for a container whose files are kept: the container gets the IDs that own these files.
func (r *Runtime) allocateKeptIDs(s cells.Spec) (uint32, error) {
	var owner keptOwner
	file := filepath.Join(r.keptDir(s.Kept), ownerFile)
	if err := atomicfile.ReadJSON(file, &owner); err != nil {
		return 0, fmt.Errorf("the container's files are damaged, and 'ltc compose up --force-recreate' makes a new one: %w", err)
	}
	if owner.IDBase != 0 {
		return r.ids.allocateAt(owner.App, s.GUID, owner.IDBase)
	}

	base, err := r.allocateIDs(s)
	if err != nil {
		return 0, err
	}
	if err = atomicfile.MkdirAll(r.keptDir(s.Kept), 0o711); err == nil {
		err = atomicfile.WriteJSON(file, keptOwner{idOwner(s), base})
	}
	if err != nil {
		r.ids.release(s.GUID, r.removeCgroupParents)
		return 0, err
	}

	r.ids.restore(idOwner(s), keptPrefix+s.Kept, base)
	return base, nil
}

// restoreKeptIDs reserves the IDs that own kept files, so that no other app gets them.
func (r *Runtime) restoreKeptIDs(ctx context.Context) error {
	all, err := r.ListKept(ctx)
	for _, id := range all {
		var owner keptOwner
		if atomicfile.ReadJSON(filepath.Join(r.keptDir(id), ownerFile), &owner) == nil && owner.IDBase != 0 { // otherwise its start fails
			r.ids.restore(owner.App, keptPrefix+id, owner.IDBase)
		}
	}
	return err
}

// ownFile returns the path of a writable file or directory of a container, which create makes as name in containerDir. If the
// container's files are kept, that happens only once, and the result is moved to keptDir when it's complete and on the disk.
func (r *Runtime) ownFile(s cells.Spec, name string, create func() error) (string, error) {
	made := filepath.Join(r.containerDir(s.GUID), name)
	if s.Kept == "" {
		return made, create()
	}

	kept := filepath.Join(r.keptDir(s.Kept), name)
	if _, err := os.Lstat(kept); !errors.Is(err, fs.ErrNotExist) {
		return kept, err
	}

	err := create()
	if err != nil {
		return kept, err
	}
	if err := syncTree(made); err != nil {
		return kept, err
	}
	if err := os.Rename(made, kept); err != nil {
		return kept, err
	}
	err = atomicfile.SyncDir(filepath.Dir(kept))
	return kept, err
}

// syncTree writes a regular file, or a directory with everything in it, to the disk.
func syncTree(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return safefs.SyncFS(path)
	}
	return f.Sync()
}

// ListKept returns the IDs of all kept files.
func (r *Runtime) ListKept(context.Context) ([]string, error) {
	dirs, err := os.ReadDir(r.keptDir(""))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the files of stopped containers: %w", err)
	}
	ids := make([]string, len(dirs))
	for i, d := range dirs {
		ids[i] = d.Name()
	}
	return ids, nil
}

// RemoveKept deletes kept files.
func (r *Runtime) RemoveKept(ctx context.Context, id string) error {
	if id == "" || strings.ContainsAny(id, "./") {
		return fmt.Errorf("%q is not the ID of a container", id)
	}

	ctx = r.context(ctx)
	if err := r.deleteSnapshot(ctx, keptPrefix+id); err != nil {
		return fmt.Errorf("remove the files of container %s: %w", id, err)
	}
	if err := safefs.RemoveAll(r.keptDir(id)); err != nil { // last: as long as it's listed, the removal is retried
		return fmt.Errorf("remove the files of container %s: %w", id, err)
	}

	r.ids.release(keptPrefix+id, r.removeCgroupParents)
	return r.collectGarbage(ctx)
}
