package containerd_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/cells/containerd"
	"lattice/test/tier"
)

// wakers returns the PIDs of the processes that would thaw the containers of a runtime.
func wakers(cfg containerd.Config) (pids []string) {
	links, _ := filepath.Glob("/proc/[0-9]*/fd/3")
	for _, link := range links {
		if to, _ := os.Readlink(link); strings.HasPrefix(to, filepath.Join(cfg.State, "wakers")) {
			pids = append(pids, strings.Split(link, "/")[2])
		}
	}
	return pids
}

func TestFreezeAndThaw(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	start(t, r, "sleeper", nil, "count")
	alarm, ring, err := os.Pipe()
	mustAll(t, err)
	defer alarm.Close()
	defer ring.Close()

	for range 2 { // as after a restart
		mustAll(t, r.SetAlarm("sleeper", alarm), r.Pause(t.Context(), "sleeper"))
	}

	eventually(t, func() bool { return len(wakers(cfg)) == 1 })
	if raw, _ := alarm.SyscallConn(); raw.Control(func(fd uintptr) {
		if flags, _ := unix.FcntlInt(fd, unix.F_GETFL, 0); flags&unix.O_NONBLOCK == 0 {
			t.Error("the alarm has become blocking, so closing it wouldn't end a read")
		}
	}) != nil || !r.IsFrozen("sleeper") {
		t.Fatal("it isn't frozen")
	}

	_, err = r.Reclaim(t.Context(), "sleeper")
	before := lines(t, cfg, "sleeper")
	mustAll(t, err, r.Resume(t.Context(), "sleeper"), r.Resume(t.Context(), "sleeper"))
	eventually(t, func() bool { return len(wakers(cfg)) == 0 && lines(t, cfg, "sleeper") > before })

	mustAll(t, r.SetAlarm("sleeper", alarm), r.Pause(t.Context(), "sleeper"))
	r.ClearAlarm("sleeper")
	r.ClearAlarm("unknown")
	eventually(t, func() bool { return len(wakers(cfg)) == 0 })
	if !r.IsFrozen("sleeper") {
		t.Error("ClearAlarm has ended a pause")
	}

	mustAll(t, r.SetAlarm("sleeper", alarm))
	if killed, err := r.Stop(t.Context(), "sleeper", "SIGTERM", time.Minute); killed || err != nil {
		t.Errorf("stopping it while it's frozen: killed %v, %v", killed, err)
	}

	mustAll(t, r.Remove(t.Context(), "sleeper"))
	if err := r.SetAlarm("sleeper", nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("freezing a container that is gone: %v", err)
	}
	eventually(t, func() bool { return len(wakers(cfg)) == 0 })
}

// An instance that sleeps by stopping uses its GUID again. containerd renames a bundle before it deletes it, and a kill can leave
// it under that name.
func TestGUIDIsUsedAgainAfterAnInterruptedRemoval(t *testing.T) {
	tier.Integration(t)
	cfg := config(t)
	r := open(t, cfg)
	bundles := filepath.Join(cfg.State, "io.containerd.runtime.v2.task/lattice")
	mustAll(t, os.MkdirAll(filepath.Join(bundles, ".again/rootfs"), 0o711))

	for range 2 {
		start(t, r, "again", nil, "count")
		mustAll(t, r.Remove(t.Context(), "again"))
		if left, err := os.ReadDir(bundles); len(left) > 0 || err != nil {
			t.Errorf("left in %s: %v, %v", bundles, left, err)
		}
	}
}
