package containerd_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/cells"
	"lattice/test/tier"
)

func TestContainerWithAnImageCannotCreateSubvolumes(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)

	// Creating a subvolume in two ways, also with bits that the kernel ignores, taking a snapshot, and making a subvolume read-only.
	forbidden := []string{"5000940e", "50009418", "ffffffff5000940e", "50009417", "4008941a"}
	// FICLONE, FICLONERANGE, FIDEDUPERANGE also with a sign, TCGETS, FS_IOC_GETFLAGS, and the types that differ from btrfs in one bit.
	allowed := []string{"40049409", "4020940d", "c0189436", "ffffffffc0189436", "5401", "80086601"}
	for bit := range 8 {
		allowed = append(allowed, fmt.Sprintf("%x0e", 0x94^1<<bit))
	}

	for guid, want := range map[string][]string{"plain": nil, "image": forbidden} {
		mount := cells.Mount{Dir: t.TempDir(), Path: "/volume", Btrfs: want != nil}
		start(t, r, guid, withMounts("web", mount), append(append([]string{"ioctls"}, forbidden...), allowed...)...)
		wait(t, r, guid)
		if out := outputReader(t, cfg, guid, "]\n"); !strings.Contains(out, fmt.Sprint("forbidden: ", want)) {
			t.Errorf("%s: got %s, want %v", guid, out, want)
		}
		if err := r.Remove(t.Context(), guid); err != nil {
			t.Error(err)
		}
	}
}
