// Package disktest gives tests small file systems.
package disktest

import (
	"fmt"
	"os"
	"syscall"
	"testing"

	"lattice/internal/diskspace"
)

// New returns the root of an empty file system of so many MiB. It skips the test if it may not mount one.
func New(t testing.TB, mb int) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", mb)); err != nil {
		t.Skip("can't mount a small disk:", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return dir
}

// Fill writes a file to dir that leaves so many bytes free, and returns a function that deletes it.
func Fill(t testing.TB, dir string, leave int64) (free func()) {
	t.Helper()
	f, err := os.CreateTemp(dir, "ballast")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := syscall.Fallocate(int(f.Fd()), 0, 0, diskspace.Measure(dir).Free-leave); err != nil {
		t.Fatal(err)
	}
	return func() { _ = os.Remove(f.Name()) }
}
