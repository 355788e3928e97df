package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/pkg/oci"
	continuity "github.com/containerd/continuity/fs"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"
	"golang.org/x/sys/unix"

	"lattice/app"
)

// ReadFile returns a file of a container whose process has ended, as the
// process saw it: symbolic links are followed, and volumes are included. It
// first ends everything that is left of the container's task, so that nothing
// else uses the file system and all output is in the log.
func (r *Runtime) ReadFile(ctx context.Context, guid, path string, most int64) ([]byte, error) {
	ctx = r.context(ctx)
	data, err := r.readFile(ctx, guid, filepath.Clean("/"+path), most)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ENOTDIR):
		return nil, fmt.Errorf("file %s %w", path, app.ErrNotFound)
	case errors.Is(err, app.ErrInvalid):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("read file %s of container %s: %w", path, guid, err)
	}
	return data, nil
}

func (r *Runtime) readFile(ctx context.Context, guid, path string, most int64) (data []byte, err error) {
	exit, err := r.Wait(ctx, guid)
	if err != nil {
		return nil, err
	}
	r.saveExit(ctx, guid, exit)
	if err := r.deleteTask(ctx, guid); err != nil {
		return nil, err
	}
	volumes, err := r.bindMounts(ctx, guid)
	if err != nil {
		return nil, err
	}
	mounts, err := r.client.SnapshotService(r.snapshotter).Mounts(ctx, guid)
	if err != nil {
		return nil, err
	}
	err = mount.WithReadonlyTempMount(ctx, mounts, func(root string) error {
		data, err = readInContainer(root, volumes, path, most)
		return err
	})
	return data, err
}

// bindMounts returns the host folders that were mounted into the container.
func (r *Runtime) bindMounts(ctx context.Context, guid string) ([]volume, error) {
	c, err := r.client.ContainerService().Get(ctx, guid)
	if errdefs.IsNotFound(err) {
		return nil, fmt.Errorf("container %s: %w", guid, app.ErrNotFound)
	}
	if err != nil {
		return nil, err
	}
	var spec oci.Spec
	if err := typeurl.UnmarshalTo(c.Spec, &spec); err != nil {
		return nil, err
	}
	var vols []volume
	for _, m := range spec.Mounts {
		if m.Type == "bind" {
			vols = append(vols, volume{path: m.Destination, dir: m.Source})
		}
	}
	return vols, nil
}

// readInContainer reads a file in root, or in the volume mounted over it. The
// files no longer change, so resolved links stay valid.
func readInContainer(root string, volumes []volume, path string, most int64) ([]byte, error) {
	full, err := continuity.RootPath(root, path)
	if err != nil {
		return nil, err
	}
	inside := "/" + strings.TrimPrefix(strings.TrimPrefix(full, root), "/")
	covers := ""
	for _, v := range volumes {
		rest, in := strings.CutPrefix(inside, v.path)
		if in && (rest == "" || rest[0] == '/') && len(v.path) > len(covers) {
			covers = v.path
			if full, err = continuity.RootPath(v.dir, rest); err != nil {
				return nil, err
			}
		}
	}
	return readRegularFile(full, path, most)
}

// readRegularFile reads a file that an app created: it could also be a pipe, a
// device or endless.
func readRegularFile(full, path string, most int64) ([]byte, error) {
	info, err := os.Lstat(full)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, app.Invalid("%s is not a regular file", path)
	}
	f, err := os.Open(full)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, most+1))
	if err == nil && int64(len(data)) > most {
		return nil, app.Invalid("%s has %d bytes, the limit is %d", path, max(info.Size(), int64(len(data))), most)
	}
	return data, err
}
