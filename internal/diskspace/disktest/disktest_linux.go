// Package disktest gives tests small file systems.
package disktest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"lattice/internal/diskspace"
)

// New returns the root of an empty file system of mb MiB. The test is skipped if mounting isn't permitted.
func New(t testing.TB, mb int) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", mb)); err != nil {
		t.Skip("can't mount a small disk:", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

// Detach waits until an image that has been unmounted from dir has no loop device. Until then, mounting the image gives
// the old file system, even after a shutdown. Any process that makes a mount namespace keeps the file system alive,
// unless dir is removed.
func Detach(t testing.TB, image, dir string) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		t.Fatal(err)
	}

	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
		out, err := exec.Command("losetup", "--associated", image).Output()
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("%s is still attached: %s (%v)", image, out, err)
		}
		if len(out) == 0 {
			return
		}
	}
}

// Fill writes a file to dir so that only leave bytes stay free, and returns a function that deletes the file.
func Fill(t testing.TB, dir string, leave int64) (free func()) {
	t.Helper()
	f, err := os.CreateTemp(dir, "ballast")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	err = syscall.Fallocate(int(f.Fd()), 0, 0, max(1, diskspace.Measure(dir).Free-leave))
	if isFull := leave == 0 && errors.Is(err, syscall.ENOSPC); err != nil && !isFull { // others may be writing
		t.Fatal(err)
	}
	return func() { _ = os.Remove(f.Name()) }
}
