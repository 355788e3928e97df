package needs

import (
	"testing"

	"lattice/cells/volumes/btrfs"
)

// Btrfs skips a test unless it can mount btrfs images.
func Btrfs(t testing.TB) {
	t.Helper()
	Root(t)
	if err := btrfs.Check(); err != nil {
		t.Skip(err)
	}
}

// HasBtrfs reports whether Btrfs would let a test run.
func HasBtrfs() bool {
	reason, err := whyNoContainers()
	return reason == "" && err == nil && btrfs.Check() == nil
}
