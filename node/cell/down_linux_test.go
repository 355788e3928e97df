package cell

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"lattice/test/needs"
)

func TestDataDirMayBeAMountPoint(t *testing.T) {
	needs.Root(t)

	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) }) // t.TempDir reports a mount that is left
	if err := os.Mkdir(filepath.Join(dir, "cell"), 0o700); err != nil {
		t.Fatal(err)
	}

	err := removeDataDir(dir)
	if left, _ := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("got %v and the entries %v, want an empty directory", err, left)
	}
}
