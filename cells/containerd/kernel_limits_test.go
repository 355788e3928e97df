package containerd_test

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/test/tier"
)

// The kernel counts what a user namespace uses for its owner. If that were root, one app could use up
// the inotify instances of the host and of all other apps.
func TestInotifyLimitIsForEachApp(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	exhaust := func(guid, app string) string {
		start(t, r, guid, func(s *cells.Spec) { s.App, s.MemoryMB = app, 256 }, "inotify")
		return outputReader(t, cfg, guid, "\n")
	}

	first := exhaust("greedy", "web.shop")
	if strings.Contains(first, "got 0 ") || !strings.Contains(first, "too many open files") {
		t.Fatalf("the first app says %q", first)
	}
	if fd, err := unix.InotifyInit1(unix.IN_CLOEXEC); err != nil {
		t.Errorf("none is left for the host: %v", err)
	} else {
		unix.Close(fd)
	}
	if other := exhaust("other", "web.bank"); other != first {
		t.Errorf("another app says %q, and the first %q", other, first)
	}
}

func TestTerminalsAreLimited(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	start(t, open(t, cfg), "greedy", nil, "terminals")
	if got := outputReader(t, cfg, "greedy", "\n"); !strings.Contains(got, "got 512 ") {
		t.Errorf("the app says %q", got)
	}
}
