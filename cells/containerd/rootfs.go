package containerd

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/containerd/containerd/v2/core/mount"
	"golang.org/x/sys/unix"
)

// detachRootfs removes the root file system of a created container from the host's mounts: the container has a separate
// copy. runc and the shim read the list of mounts a dozen times for each start, so the list must stay short.
func (r *Runtime) detachRootfs(guid string, pid uint32) error {
	if r.server == nil {
		return nil // the mount belongs to an external containerd
	}
	r.pinRootfs(guid, pid)
	return mount.Unmount(filepath.Join(r.bundleDir(), guid, "rootfs"), unix.MNT_DETACH)
}

// pinRootfs keeps the root file system of a container in use until unpinRootfs. The last user of an
// overlay waits until the whole disk is synced. If that were the container, its exit would be
// noticed that much later.
func (r *Runtime) pinRootfs(guid string, pid uint32) {
	if root, err := openRoot(int(pid)); err == nil { // otherwise it has ended
		r.pinnedRoots.Store(guid, root)
	}
}

// unpinRootfs undoes pinRootfs, if that was called.
func (r *Runtime) unpinRootfs(guid string) {
	if root, ok := r.pinnedRoots.LoadAndDelete(guid); ok {
		root.(*os.File).Close()
	}
}

// openRoot opens the root directory of a process, but not for reading.
func openRoot(pid int) (*os.File, error) {
	return os.OpenFile(fmt.Sprintf("/proc/%d/root", pid), unix.O_PATH, 0)
}
