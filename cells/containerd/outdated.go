package containerd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/containers"
	"github.com/containerd/errdefs"

	"lattice/cells"
	"lattice/internal/atomicfile"
	"lattice/internal/safefs"
)

// A container that a version before 0.4.0 has started can be stopped and removed, but may be unable to do more: it has another shim,
// and perhaps another kind of network. List reports it as outdated, and the agent replaces it. This file is all that knows them.

// predatesNamedVolumes reports whether a container may keep an app's data in its own directory, where today's have a named volume.
func predatesNamedVolumes(c containers.Container) bool { return c.Labels[labelIDOwner] == "" }

// findOutdated returns the GUIDs of the outdated containers.
func (r *Runtime) findOutdated(all []containers.Container) map[string]bool {
	oldShims := r.shimsThatSendEvents()
	outdated := map[string]bool{}
	for _, c := range all {
		shim, _ := shimAddressOf(filepath.Join(r.bundleDir(), c.ID)) // without a bundle, there is no shim
		if oldShims[shim] || predatesNamedVolumes(c) {
			outdated[c.ID] = true
		}
	}
	return outdated
}

// shimsThatSendEvents returns the addresses of the shims that expect a socket for their events, which no longer exists.
func (r *Runtime) shimsThatSendEvents() map[string]bool {
	if r.server == nil {
		return nil // an external containerd has that socket
	}

	found := map[string]bool{}
	for pid, id := range r.runningShims() {
		environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid)) // the shim may have ended
		address, err := r.server.shimAddress(id)
		if err == nil && bytes.Contains(environment, []byte("TTRPC_ADDRESS="+filepath.Dir(r.server.address))) {
			found[address] = true
		}
	}
	return found
}

// inheritedDir has what the last container of an instance wrote to the volumes of its image, until the next one has started.
func (r *Runtime) inheritedDir(app string, index int) string {
	return filepath.Join(r.cfg.Root, "inherited", fmt.Sprintf("%s.%d", url.PathEscape(app), index))
}

// bequeathVolumes moves the image's volumes of a container that has ended to inheritedDir, if it predatesNamedVolumes. Nobody has
// asked for its restart, so the restart must not cost that data.
func (r *Runtime) bequeathVolumes(ctx context.Context, guid string) error {
	record, err := r.client.ContainerService().Get(ctx, guid)
	if errdefs.IsNotFound(err) {
		return nil
	}
	if err != nil || !predatesNamedVolumes(record) {
		return err
	}

	c, _ := fromLabels(record) // the app and the index are all that counts here
	mounts, err := r.bindMounts(ctx, guid)
	if err != nil {
		return err
	}

	for _, m := range mounts {
		if isOwn, _ := filepath.Match("volume-*", filepath.Base(m.dir)); !isOwn || filepath.Dir(m.dir) != r.containerDir(guid) {
			continue
		}
		if err := moveVolume(ctx, m.dir, filepath.Join(r.inheritedDir(c.App, c.Index), url.PathEscape(m.path))); err != nil {
			return fmt.Errorf("keep the volume %s: %w", m.path, err)
		}
	}
	return nil
}

// moveVolume gives a directory another name, and its files the owners that the container has seen. An empty directory stays.
func moveVolume(ctx context.Context, from, to string) error {
	dir, err := safefs.Open(from)
	if errors.Is(err, fs.ErrNotExist) { // an earlier call has moved it
		return nil
	}
	if err != nil {
		return err
	}
	defer dir.Close()

	if isEmpty, err := dir.IsEmpty(); err != nil || isEmpty {
		return err
	}
	if err := errors.Join(chownTree(ctx, dir, 0), safefs.SyncFS(from), atomicfile.MkdirAll(filepath.Dir(to), 0o700)); err != nil {
		return err
	}

	// A container that was being replaced has the same app and index. Like a named volume, the directory that is there first stays.
	if err := os.Rename(from, to); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(to))
}

// openFirstContent opens what an empty volume at path gets a copy of: what the instance has inherited, or else what the image has
// there. The result is nil if there is neither.
func (r *Runtime) openFirstContent(s cells.Spec, image *safefs.Dir, path string) (*safefs.Dir, error) {
	dir, err := safefs.Open(filepath.Join(r.inheritedDir(s.App, s.Index), url.PathEscape(path)))
	if errors.Is(err, fs.ErrNotExist) {
		return openInImage(image, path)
	}
	return dir, err
}

// dropInherited deletes the inheritedDir of a container that has started with a copy.
func (r *Runtime) dropInherited(s cells.Spec) {
	dir := r.inheritedDir(s.App, s.Index)
	if _, err := os.Lstat(dir); err != nil {
		return
	}

	// With the rename, an interrupted deletion can't leave a part for the next container.
	gone := filepath.Join(r.containerDir(s.GUID), "inherited")
	if err := errors.Join(os.Rename(dir, gone), safefs.RemoveAll(gone)); err != nil {
		r.cfg.Log.Warn("can't delete the volumes of an instance's previous container", "dir", dir, "err", err)
	}
}
