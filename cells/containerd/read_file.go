package containerd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/containerd/containerd/v2/pkg/oci"
	"github.com/containerd/errdefs"
	"github.com/containerd/typeurl/v2"

	"lattice/app"
	"lattice/internal/safefs"
)

// ReadFile returns a file of a container whose process has ended, from the process's point of view: symbolic links are
// followed, and volumes are included. ReadFile first ends everything that is left of the container's task, so that
// nothing else uses the file system and all output is in the log.
func (r *Runtime) ReadFile(ctx context.Context, guid, path string, most int64) ([]byte, error) {
	ctx = r.context(ctx)
	data, err := r.readFile(ctx, guid, filepath.Clean("/"+path), most)
	switch {
	case isMissing(err):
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

	mounts, err := r.client.SnapshotService(r.snapshotter).Mounts(ctx, r.snapshotOf(ctx, guid))
	if err != nil {
		return nil, err
	}

	err = withMounted(ctx, mounts, func(root *safefs.Dir) error {
		data, err = readInContainer(root, volumes, path, most)
		return err
	})
	return data, err
}

// bindMounts returns the host directories that were mounted into the container.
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
		if m.Type == "bind" && m.Source != "/sys" { // the host's root could read more there than the container
			vols = append(vols, volume{path: m.Destination, dir: m.Source})
		}
	}
	return vols, nil
}

// readInContainer reads a file in root, or in a volume that was mounted over it. Other containers may be
// changing that volume.
func readInContainer(root *safefs.Dir, volumes []volume, path string, most int64) (data []byte, err error) {
	for i, v := range volumes {
		if name, err := root.Resolve(v.path); err == nil { // runc follows links to the mount point
			volumes[i].path = filepath.Join("/", name)
		}
	}

	resolved, err := safefs.Resolve(path, func(p string) (target string, err error) {
		err = inContainer(root, volumes, p, func(dir *safefs.Dir, name string) error {
			target, err = dir.LinkTarget(name)
			return err
		})
		return target, err
	})
	if err != nil {
		return nil, err
	}

	err = inContainer(root, volumes, resolved, func(dir *safefs.Dir, name string) error {
		data, err = dir.ReadFile(name, most)
		if errors.Is(err, safefs.ErrNotRegular) {
			return app.Invalid("%s is not a regular file", path)
		}

		if errors.Is(err, safefs.ErrTooLarge) {
			size := most + 1
			if info, err := dir.Lstat(name); err == nil {
				size = max(size, info.Size())
			}
			return app.Invalid("%s is too large: %d bytes (maximum %d)", path, size, most)
		}
		return err
	})
	return data, err
}

// inContainer calls f with the directory that holds an absolute path of a container, and the name in it.
func inContainer(root *safefs.Dir, volumes []volume, path string, f func(dir *safefs.Dir, name string) error) error {
	var covers volume
	for _, v := range volumes {
		if isBelow(path, v.path) && len(v.path) >= len(covers.path) {
			covers = v
		}
	}

	name := filepath.Join(".", strings.TrimPrefix(path, covers.path))
	if covers.dir == "" {
		return f(root, name)
	}

	return safefs.In(filepath.Dir(covers.dir), func(parent *safefs.Dir) error {
		if name == "." { // what is mounted may be a file
			return f(parent, filepath.Base(covers.dir))
		}
		dir, err := parent.OpenDir(filepath.Base(covers.dir))
		if err != nil {
			return err
		}
		defer dir.Close()
		return f(dir, name)
	})
}

// isBelow reports whether the clean, absolute path is dir or in it.
func isBelow(path, dir string) bool {
	return path == dir || dir == "/" || strings.HasPrefix(path, dir+"/")
}
