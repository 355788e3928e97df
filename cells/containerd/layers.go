package containerd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/containerd/v2/core/mount"
	"golang.org/x/sys/unix"
)

// layersDir is the directory with all snapshots of the overlayfs snapshotter.
func (r *Runtime) layersDir() string {
	return filepath.Join(r.cfg.Root, "io.containerd.snapshotter.v1.overlayfs", "snapshots")
}

// mappedLayersDir is where mapLayers mounts layersDir for a container. Only the host's root may enter the directory
// above: all images belong to the container's root here, and that user may see the host's files.
func (r *Runtime) mappedLayersDir(guid string) string {
	return filepath.Join(r.cfg.State, "layers", guid)
}

// mapLayers mounts layersDir with the IDs of a container's user namespace, if any, and returns the path. The path is
// empty if there is nothing to map. removeHostMounts must be called once the root file system is mounted.
//
// The shim could do this too, but only after containerd has recorded the container.
func (r *Runtime) mapLayers(guid string, users userNamespace) (string, error) {
	if users.path == "" || r.snapshotter != overlayfs || r.server == nil {
		return "", nil
	}

	userns, err := users.open()
	if err != nil {
		return "", err
	}
	defer userns.Close()

	target := r.mappedLayersDir(guid)
	if err = os.MkdirAll(target, 0o700); err == nil {
		err = mount.IDMapMountWithAttrs(r.layersDir(), target, int(userns.Fd()), unix.MOUNT_ATTR_RDONLY, 0)
	}
	if err != nil {
		return "", fmt.Errorf("mount the image for the users of %s: %w", guid, err)
	}
	return target, nil
}

// useMappedLayers changes the overlays in rootfs to take their lower layers from mapped,
// the result of mapLayers.
func (r *Runtime) useMappedLayers(rootfs []mount.Mount, mapped string) {
	for i, m := range rootfs {
		if mapped == "" || m.Type != "overlay" { // an image without layers has none
			continue
		}

		options := slices.DeleteFunc(m.Options, func(o string) bool {
			return strings.HasPrefix(o, "uidmap=") || strings.HasPrefix(o, "gidmap=")
		})
		for j, o := range options {
			if strings.HasPrefix(o, "lowerdir=") {
				options[j] = strings.ReplaceAll(o, r.layersDir()+"/", mapped+"/")
			}
		}
		rootfs[i].Options = options
	}
}
