package btrfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Two loop devices for the same image would be two file systems that overwrite each other. So an image is locked with
// flock before being attached. The lock belongs to the open file, which the loop device keeps: the lock lasts exactly
// as long as the image is attached, whatever happens to this process, and counts in every namespace.

// pollInterval is the time between attempts to lock an image.
const pollInterval = 10 * time.Millisecond

// waitForKernel sleeps for d, half of it in the kernel. Under testing/synctest, time.Sleep alone takes no real time, so
// a timeout would expire before the kernel or another process could release a device.
func waitForKernel(d time.Duration) {
	half := unix.NsecToTimespec(int64(d / 2))
	_ = unix.Nanosleep(&half, nil) // a signal only brings the next attempt forward
	time.Sleep(d / 2)
}

// attach returns the loop device of an image, setting up a device if necessary.
func attach(image string) (*os.File, error) {
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	for deadline := time.Now().Add(detachTimeout); time.Now().Before(deadline); waitForKernel(pollInterval) {
		if device := findDevice(f); device != nil {
			return device, nil
		}
		switch err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); {
		case err == nil:
			return newDevice(f)
		case !errors.Is(err, unix.EWOULDBLOCK): // otherwise it's being attached or detached
			return nil, fmt.Errorf("lock it: %w", err)
		}
	}

	return nil, ErrInUse
}

// findDevice returns the loop device that a file is attached to, or nil.
func findDevice(image *os.File) *os.File {
	var st unix.Stat_t
	if unix.Fstat(int(image.Fd()), &st) != nil {
		return nil
	}

	attached, _ := filepath.Glob("/sys/block/loop*/loop/backing_file") // the pattern is valid
	for _, path := range attached {
		// Compare only the base names, because the directory may be from another mount namespace.
		if name, _ := os.ReadFile(path); filepath.Base(strings.TrimSpace(string(name))) != filepath.Base(image.Name()) {
			continue
		}

		device, err := os.Open("/dev/" + strings.Split(path, "/")[3])
		if err != nil {
			continue
		}
		if info, err := unix.IoctlLoopGetStatus64(int(device.Fd())); err == nil && info.Device == uint64(st.Dev) && info.Inode == st.Ino {
			return device
		}
		device.Close()
	}

	return nil
}

func newDevice(image *os.File) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()

	// The kernel falls back to the page cache where the image's file system has no direct I/O.
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Size: blockSize}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO
	for try := 0; ; try++ {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("find a free device: %w", err)
		}

		device, err := os.OpenFile(fmt.Sprint("/dev/loop", n), os.O_RDWR, 0)
		if err == nil {
			if err = unix.IoctlLoopConfigure(int(device.Fd()), &config); err == nil {
				return device, nil
			}
			device.Close()
		}
		if taken := errors.Is(err, unix.EBUSY) || errors.Is(err, unix.ENXIO); !taken || try == 1000 {
			return nil, err
		}
		waitForKernel(time.Millisecond)
	}
}

// AwaitDetached returns once an image has no loop device, and so isn't mounted anywhere. After 30 seconds it returns
// ErrInUse. A missing image is not an error.
func AwaitDetached(image string) error {
	f, err := os.Open(image)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	for deadline := time.Now().Add(detachTimeout); time.Now().Before(deadline); waitForKernel(pollInterval) {
		if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) {
			return err
		}
	}
	return fmt.Errorf("%s: %w", image, ErrInUse)
}
