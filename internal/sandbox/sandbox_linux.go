// Package sandbox gives a thread, and the programs that it starts, a file system with nothing but a few directories of the host.
package sandbox

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// A Mount is a file or directory of the host in a sandbox.
type Mount struct {
	From, To string
	Dir      *os.File // if not nil, the open directory is mounted, and From needn't be a trusted path
	Writable bool
	Device   bool // allows devices in the mount to be opened
}

// OnOwnThread calls f on a thread that ends afterwards, so f may change the thread's state.
func OnOwnThread(f func() error) error {
	result := make(chan error)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != unix.Getpid() {
			result <- f()
			return
		}
		defer runtime.UnlockOSThread()
		result <- OnOwnThread(f) // the main thread never ends, and /proc/self shows its mounts
	}()
	return <-result
}

// Program returns the mounts that a program needs. The program's path must have no symbolic links.
func Program(program string) []Mount {
	var all []Mount
	inside := false
	for _, dir := range []string{"/usr", "/bin", "/lib", "/lib64", "/nix/store"} {
		if _, err := os.Stat(dir); err == nil {
			all = append(all, Mount{From: dir, To: dir})
			inside = inside || strings.HasPrefix(program, dir+"/")
		}
	}

	if !inside {
		all = append(all, Mount{From: program, To: program})
	}
	return all
}

// Enter gives the calling thread a root directory with nothing but mounts. The thread lets go of all other mounts of
// the host, and so keeps no volume's image in use. root is any directory that no mount comes from. Enter needs root
// privileges, and must be called within OnOwnThread.
func Enter(root string, mounts []Mount) error {
	trees := make([]int, len(mounts))
	for i, m := range mounts {
		if m.Dir == nil {
			continue
		}
		// This only works in the namespace in which the directory was opened.
		tree, err := unix.OpenTree(int(m.Dir.Fd()), "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
		if err != nil {
			return &fs.PathError{Op: "mount", Path: m.From, Err: err}
		}
		defer unix.Close(tree)
		trees[i] = tree
	}

	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return os.NewSyscallError("unshare", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return os.NewSyscallError("mount", err)
	}
	if err := unix.Mount("tmpfs", root, "tmpfs", unix.MS_NODEV|unix.MS_NOSUID, "size=64k"); err != nil {
		return os.NewSyscallError("mount", err)
	}

	for i, m := range mounts {
		var err error
		if m.Dir != nil {
			err = m.attachTree(trees[i], filepath.Join(root, m.To))
		} else {
			err = m.attach(filepath.Join(root, m.To))
		}
		if err != nil {
			return &fs.PathError{Op: "mount", Path: m.From, Err: err}
		}
	}

	for _, step := range []func() error{
		func() error { return Mount{}.restrict(root) },
		func() error { return unix.Chdir(root) },
		func() error { return unix.PivotRoot(".", ".") },
		func() error { return unix.Unmount(".", unix.MNT_DETACH) },
		func() error { return unix.Chdir("/") },
	} {
		if err := step(); err != nil {
			return fmt.Errorf("change the root directory: %w", err)
		}
	}

	return nil
}

func (m Mount) attach(target string) error {
	info, err := os.Stat(m.From)
	if err != nil {
		return err
	}
	if info.IsDir() {
		err = os.MkdirAll(target, 0o755)
	} else if err = os.MkdirAll(filepath.Dir(target), 0o755); err == nil {
		// If it were opened, a process that is forked meanwhile would inherit that, and the root couldn't be made read-only.
		err = unix.Mknod(target, unix.S_IFREG|0o600, 0)
	}
	if err != nil {
		return err
	}
	if err := unix.Mount(m.From, target, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	return m.restrict(target)
}

func (m Mount) attachTree(tree int, target string) error {
	if err := os.MkdirAll(target, 0o755); err != nil {
		return err
	}
	if err := unix.MoveMount(tree, "", unix.AT_FDCWD, target, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
		return err
	}
	if err := unix.Mount("", target, "", unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	return m.restrict(target)
}

func (m Mount) restrict(target string) error {
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NOSUID}
	if !m.Device {
		attr.Attr_set |= unix.MOUNT_ATTR_NODEV
	}
	if !m.Writable {
		attr.Attr_set |= unix.MOUNT_ATTR_RDONLY
	}
	return unix.MountSetattr(unix.AT_FDCWD, target, 0, &attr)
}
