package volumebackup

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOnSameDisk(t *testing.T) {
	dir := t.TempDir()
	if !OnSameDisk(filepath.Join(dir, "not/yet"), dir) || OnSameDisk(dir, "/proc") {
		t.Errorf("got the disks %v for a directory, and %v for /proc", disksOf(dir), disksOf("/proc"))
	}
}

func TestDisksBelow(t *testing.T) {
	sys, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"sda/sda1/partition", "sda/sda2/partition", "sdb", "dm-0/slaves"} {
		if err := os.MkdirAll(filepath.Join(sys, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, part := range []string{"sda/sda2", "sdb"} {
		if err := os.Symlink(filepath.Join(sys, part), filepath.Join(sys, "dm-0/slaves", filepath.Base(part))); err != nil {
			t.Fatal(err)
		}
	}

	for device, want := range map[string][]string{"sda/sda1": {"sda"}, "sdb": {"sdb"}, "dm-0": {"sda", "sdb"}, "gone": nil} {
		got := disksBelow(filepath.Join(sys, device))
		if !slices.EqualFunc(got, want, func(dir, name string) bool { return dir == filepath.Join(sys, name) }) {
			t.Errorf("%s: got %v, want %v", device, got, want)
		}
	}
}
