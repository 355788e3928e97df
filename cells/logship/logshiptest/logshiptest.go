// Package logshiptest has helpers for tests that write the logs of containers.
package logshiptest

import (
	"syscall"
	"testing"

	"lattice/app"
	"lattice/cells/logship"
)

// ReadAll returns the lines of the log in dir whose Seq is greater than after.
func ReadAll(t testing.TB, dir string, after uint64) []app.LogLine {
	t.Helper()
	r, err := logship.OpenReader(dir, after)
	if err != nil {
		t.Fatal(err)
	}
	var all []app.LogLine
	for {
		n := len(all)
		if all, err = r.Read(all, 64<<10); err != nil {
			t.Fatal(err)
		}
		if len(all) == n {
			return all
		}
	}
}

// SmallDisk returns a directory with room for 5 MiB, which is removed at the end of the
// test. It skips the test if it can't mount a tmpfs.
func SmallDisk(t testing.TB) string {
	t.Helper()
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=5m"); err != nil {
		t.Skip("needs root to mount a tmpfs:", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(disk, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	return disk
}
