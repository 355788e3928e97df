// Package btrfs works with btrfs file systems in image files. It uses ioctls where possible, and the host's btrfs-progs
// to create a file system and for streams. The package keeps no state, and knows nothing of volumes.
package btrfs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/tail"
)

const (
	blockSize = 4096 // bytes, whatever the size of a page is, so that streams fit every machine

	// Without flushoncommit, a file that was replaced by a rename can be empty in a snapshot. Without noatime, reading changes a
	// volume.
	mountFlags   = unix.MS_NOATIME | unix.MS_NODEV | unix.MS_NOSUID
	mountOptions = "flushoncommit,discard=async"

	// detachTimeout limits the wait for the kernel to let go of an image.
	detachTimeout = 30 * time.Second
)

// CommitInterval is the longest time that the kernel waits before writing out changes.
const CommitInterval = 30 * time.Second

// ErrInUse is returned for an image that is still mounted somewhere, or has open files.
var ErrInUse = errors.New("the image is still in use")

// Check returns nil if this machine can use images, or else an error with the reason and a remedy. Check runs no
// program, loads no module and writes nothing.
func Check() error {
	for _, name := range []string{"btrfs", "mkfs.btrfs"} {
		if _, err := program(name); err != nil {
			return err
		}
	}

	if os.Geteuid() != 0 {
		return errors.New("only root can mount btrfs images")
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return errors.New("the machine has no loop devices: run 'modprobe loop', or, in a container, allow it to use them")
	}

	known, _ := os.ReadFile("/proc/filesystems")
	if _, err := os.Stat("/dev/btrfs-control"); err != nil && !bytes.Contains(known, []byte("\tbtrfs\n")) { // the device stands for the module
		return errors.New("the kernel has no btrfs: run 'modprobe btrfs', or use a kernel that has it")
	}
	return nil
}

func program(name string) (string, error) {
	for _, dir := range []string{"", "/usr/sbin/", "/sbin/"} {
		if path, err := exec.LookPath(dir + name); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("the program %s is missing: install the package btrfs-progs", name)
}

// run runs a program of btrfs-progs. The error includes the end of the program's error output.
func run(ctx context.Context, in io.Reader, out io.Writer, name string, args ...string) error {
	path, err := program(name)
	if err != nil {
		return err
	}

	stderr := tail.Buffer{Max: 400}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Stdin = in
	cmd.Stdout = out
	cmd.Stderr = &stderr

	switch err := cmd.Run(); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	default:
		return fmt.Errorf("%s %s: %w: %s", name, args[0], err, strings.Join(strings.Fields(stderr.String()), " "))
	}
}

// Format creates and syncs a sparse file of size bytes with an empty file system. The file must not exist.
func Format(ctx context.Context, image string, size int64) error {
	f, err := os.OpenFile(image, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()

	if err := f.Truncate(size / blockSize * blockSize); err != nil {
		return err
	}

	for tries := 1; ; tries++ {
		err := run(ctx, nil, nil, "mkfs.btrfs", "-q", "-K", "-s", fmt.Sprint(blockSize), "-m", "single", image)
		if err == nil {
			return f.Sync()
		}
		// mkfs.btrfs looks at every mounted loop device first, and gives up if a device goes away meanwhile.
		if tries == 20 || !strings.Contains(err.Error(), "cannot check mount status") {
			return err
		}
	}
}

// Mounted reports whether a file system is mounted at dir, in this mount namespace.
func Mounted(dir string) bool {
	var st, parent unix.Stat_t
	return unix.Lstat(dir, &st) == nil && unix.Lstat(filepath.Dir(dir), &parent) == nil && st.Dev != parent.Dev && st.Ino == rootInode
}

// Mount creates dir and mounts an image there, unless dir is already a mount point. If the image is in use elsewhere,
// such as by containers in another mount namespace, both mounts share the same file system.
func Mount(image, dir string) error {
	if Mounted(dir) {
		return nil
	}

	device, err := attach(image)
	if err != nil {
		return fmt.Errorf("attach %s to a loop device: %w", image, err)
	}
	defer device.Close() // the kernel detaches it after the last unmount

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := unix.Mount(device.Name(), dir, "btrfs", mountFlags, mountOptions); err != nil {
		_ = os.Remove(dir) // only so that nothing is written there by mistake
		return fmt.Errorf("mount %s: %w; 'dmesg' may say why", image, err)
	}
	return nil
}

// Unmount unmounts and removes dir, which also detaches the mount in other mount namespaces. Open files and the mounts
// of containers stay usable; see AwaitDetached. A missing directory is not an error.
func Unmount(dir string) error {
	for {
		err := unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOENT) {
			break
		}
		if err != nil {
			return fmt.Errorf("unmount %s: %w", dir, err)
		}
	}

	if err := os.Remove(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Failed reports whether the file system of dir has become read-only, which happens when a write to the image fails.
// That state lasts until the image is unmounted everywhere.
func Failed(dir string) bool {
	var st unix.Statfs_t
	return unix.Statfs(dir, &st) == nil && st.Flags&unix.ST_RDONLY != 0
}

// Trim syncs the file system at dir, and punches holes in the unused parts of the image.
func Trim(dir string) error {
	if err := ioctl[byte]("sync", dir, iocSync, nil); err != nil {
		return err
	}
	return ioctl("trim", dir, iocTrim, &[3]uint64{0, math.MaxUint64}) // struct fstrim_range
}

// Grow enlarges an image that is mounted at dir to size bytes. An image never shrinks.
func Grow(image, dir string, size int64) error {
	size = size / blockSize * blockSize
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil || int64(st.Blocks)*int64(st.Bsize) >= size {
		return err
	}

	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	info, err := f.Stat()
	if err == nil && info.Size() < size {
		err = errors.Join(f.Truncate(size), f.Sync())
	}
	if err != nil {
		return err
	}

	device, err := attach(image)
	if err != nil {
		return err
	}
	defer device.Close()

	if err := unix.IoctlSetInt(int(device.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return fmt.Errorf("enlarge %s: %w", device.Name(), err)
	}
	return ioctl("enlarge", dir, iocResize, named("max"))
}

// Send writes a read-only subvolume as a stream. With a parent, the stream contains only the differences.
func Send(ctx context.Context, subvolume, parent string, w io.Writer) error {
	args := []string{"send", "-q"}
	if parent != "" {
		args = append(args, "-p", parent)
	}

	out := &errorWriter{w: w}
	err := run(ctx, nil, out, "btrfs", append(args, subvolume)...)
	if out.err == nil {
		return err
	}
	return out.err // it says more than the program's broken pipe
}

type errorWriter struct {
	w   io.Writer
	err error
}

func (e *errorWriter) Write(p []byte) (n int, err error) {
	n, e.err = e.w.Write(p)
	return n, e.err
}

// Receive creates the subvolumes of a stream in dir, and changes nothing outside of dir. Receive neither syncs the
// subvolumes nor cleans up after an error. r must fail once ctx is done.
func Receive(ctx context.Context, dir string, r io.Reader) error {
	in := &errorReader{r: r}
	err := run(ctx, in, nil, "btrfs", "receive", "--chroot", dir)
	if in.err == nil || in.err == io.EOF {
		return err
	}
	return in.err
}

type errorReader struct {
	r   io.Reader
	err error
}

func (e *errorReader) Read(p []byte) (n int, err error) {
	n, e.err = e.r.Read(p)
	return n, e.err
}
