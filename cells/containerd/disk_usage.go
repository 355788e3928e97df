package containerd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/errdefs"

	"lattice/app"
	"lattice/internal/du"
)

// DiskUsage returns the total size in bytes of the files that the container wrote: in the writable layer, the volumes,
// and the few files that lattice creates. Deleted files that are still open are not counted.
func (r *Runtime) DiskUsage(ctx context.Context, guid string) (int64, error) {
	key := r.snapshotOf(r.context(ctx), guid)
	dirs := []string{r.containerDir(guid)}
	if id, kept := strings.CutPrefix(key, keptPrefix); kept {
		dirs = append(dirs, r.keptDir(id))
	}

	layer, ofImage, err := r.writableLayer(r.context(ctx), key)
	if errdefs.IsNotFound(err) {
		return 0, fmt.Errorf("container %s: %w", guid, app.ErrNotFound)
	}

	total := -ofImage
	for _, dir := range append(dirs, layer) {
		if err != nil {
			break
		}
		var n int64
		n, err = du.Bytes(ctx, dir)
		total += n
	}
	if err != nil {
		return 0, fmt.Errorf("measure the disk usage of container %s: %w", guid, err)
	}
	return max(0, total), nil
}

// writableLayer returns the directory of a container's snapshot, and how
// many bytes in it belong to the image.
func (r *Runtime) writableLayer(ctx context.Context, key string) (dir string, ofImage int64, err error) {
	sn := r.client.SnapshotService(r.snapshotter)
	mounts, err := sn.Mounts(ctx, key)
	if err != nil {
		return "", 0, err
	}
	if dir = upperDir(mounts); dir == "" {
		return "", 0, errors.New("the root file system has no writable layer")
	}
	if r.snapshotter == overlayfs {
		return dir, 0, nil
	}

	info, err := sn.Stat(ctx, key)
	if err != nil || info.Parent == "" {
		return dir, 0, err
	}

	parent, err := sn.Usage(ctx, info.Parent) // was measured when it was created
	return dir, parent.Size, err
}

// upperDir returns the directory that receives all writes to the mounts, or "".
func upperDir(mounts []mount.Mount) string {
	for _, m := range mounts {
		for _, o := range m.Options {
			if dir, ok := strings.CutPrefix(o, "upperdir="); ok {
				return dir
			}
		}
		if m.Type == "bind" {
			return m.Source
		}
	}

	return ""
}
