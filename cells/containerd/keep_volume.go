package containerd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/safefs"
)

// KeepVolume ends a container's process, and moves the data that the container wrote to a volume declared by the image
// into dir. Nothing is moved unless dir is empty.
func (r *Runtime) KeepVolume(ctx context.Context, guid, path, dir string) error {
	ctx = r.context(ctx)
	vols, err := r.bindMounts(ctx, guid)
	if errors.Is(err, app.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}

	i := slices.IndexFunc(vols, func(v volume) bool { return v.path == path && filepath.Dir(v.dir) == r.containerDir(guid) })
	to, err := safefs.Open(dir)
	if err != nil {
		return err
	}
	defer to.Close()

	if empty, err := to.IsEmpty(); err != nil || !empty || i < 0 {
		return err
	}
	if err := r.deleteTask(ctx, guid); err != nil {
		return err
	}
	if err := stageImageVolume(ctx, to, vols[i].dir); err != nil {
		return fmt.Errorf("keep volume %s of container %s: %w", path, guid, err)
	}
	return moveContent(to)
}

// stageImageVolume moves a container's directory to the staging place of moveContent, or makes a copy if that place is
// on another file system.
func stageImageVolume(ctx context.Context, volume *safefs.Dir, path string) error {
	from, err := safefs.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // an earlier call has moved it
		return nil
	}
	if err != nil {
		return err
	}
	defer from.Close()

	if err := errors.Join(chownTree(ctx, from, 0), safefs.SyncFS(path)); err != nil {
		return err
	}
	if err := os.Rename(path, cells.VolumeContent(volume.Path("."))); !errors.Is(err, unix.EXDEV) {
		return err
	}
	return stageContent(volume, from)
}
