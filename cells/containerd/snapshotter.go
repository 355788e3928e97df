package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/plugins/snapshots/overlay/overlayutils"
)

// Names of containerd's snapshotters.
const (
	overlayfs = "overlayfs"
	native    = "native" // copies files; works everywhere
)

// pickSnapshotter returns overlayfs if it works in our directory, with id-mapped
// mounts, otherwise native.
func (r *Runtime) pickSnapshotter(ctx context.Context) (string, error) {
	err := r.checkOverlayfs(ctx)
	if err == nil || errors.Is(err, syscall.ENOSPC) { // a full disk says nothing about it
		return overlayfs, nil
	}

	r.cfg.Log.Warn("can't use overlayfs, so images are copied for each container", "err", err)
	if _, err := r.client.GetSnapshotterCapabilities(ctx, native); err != nil {
		return "", fmt.Errorf("no usable snapshotter: neither overlayfs nor native works: %w", err)
	}
	return native, nil
}

// checkOverlayfs returns the reason why overlayfs can't be used, if there is one.
func (r *Runtime) checkOverlayfs(ctx context.Context) error {
	caps, err := r.client.GetSnapshotterCapabilities(ctx, overlayfs)
	switch {
	case err != nil:
		return err
	case !slices.Contains(caps, "remap-ids"):
		return errors.New("overlayfs has no id-mapped mounts: this needs Linux 5.19")
	case r.client.SnapshotService(overlayfs) == nil:
		return errors.New("overlayfs does not support this file system")
	case r.server == nil:
		return nil
	}
	return errors.Join(overlayutils.Supported(r.cfg.Root), r.testIDMap(r.cfg.Root)) // containerd only tested another directory
}

// testIDMap temporarily creates an id-mapped mount below dir.
func (r *Runtime) testIDMap(dir string) (err error) {
	userns, err := r.newUserNamespace(idMappings(firstID), idMappings(firstID))
	if err != nil {
		return err
	}
	defer userns.Close()

	temp, err := os.MkdirTemp(dir, "try-")
	if err != nil {
		return fmt.Errorf("test id-mapped mounts: %w", err)
	}
	defer func() { err = errors.Join(err, os.Remove(temp)) }()

	if err := mount.IDMapMount(temp, temp, int(userns.Fd())); err != nil {
		return fmt.Errorf("the file system of %s does not support id-mapped mounts: %w", dir, err)
	}
	return mount.Unmount(temp, 0)
}
