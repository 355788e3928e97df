package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// markedServer is an idle echo server that writes a new random mark to /tmp/mark at each start.
const markedServer = `cat /proc/sys/kernel/random/uuid >/tmp/mark; trap 'exit 0' TERM; nc -ll -p 5432 -e cat & wait`

// A rolling upgrade leaves every container as it is, and the new version goes on from each state. The cell with the containers is
// upgraded before the brain, and another cell after the brain.
func TestUpgradeRestartsNoContainer(t *testing.T) {
	tier.Long(t, "upgrades")
	t.Parallel()
	l := newLab(t, "brain", "c1", "c2")
	h := l.host("brain")
	early, late := l.host("c1"), l.host("c2")
	h.registry()
	h.pushImage(sleepImage, boxImage(t))
	start := func(on *host, args ...string) *proc {
		p := on.start(args...)
		on.waitReady(p)
		return p
	}
	join := func(on *host, zone string) *proc {
		return start(on, "cell", "--zone", zone, "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token")))
	}

	now := l.binary
	l.binary = olderBinary(t)
	brainProc := start(h, "brain")
	earlyProc := join(early, "z1")
	states := createEveryState(h)
	lateProc := join(late, "z2")

	l.binary = now
	earlyProc.stop()
	start(early, "cell", "--zone", "z1")
	h.ltc("create", "on-new-cell", "lattice/hello", "--zone", "z1") // so the cell has got its orders, and has reported
	states.expectUnchanged("the cell's upgrade")
	h.ltc("update", "on-new-cell", "--allow-overlap", "-e", "STEP=1")

	brainProc.stop()
	start(h, "brain")
	h.ltc("restart", "on-new-cell")
	h.ltc("create", "on-old-cell", "lattice/hello", "--zone", "z2")
	states.expectUnchanged("the brain's upgrade")
	h.ltc("update", "on-old-cell", "--allow-overlap", "-e", "STEP=2")

	lateProc.stop()
	start(late, "cell", "--zone", "z2")
	h.ltc("restart", "on-old-cell")
	states.expectUnchanged("the whole upgrade")
	states.expectUsable(early)
}

// everyState has one container in each state that an upgrade must keep. Its maps are by the name of the app.
type everyState struct {
	h      *host
	file   string            // the Compose file
	marks  map[string]string // see markedServer
	before map[string]string // from describe
}

func createEveryState(h *host) everyState {
	s := everyState{h: h, file: filepath.Join(h.t.TempDir(), "compose.yaml"), marks: map[string]string{}, before: map[string]string{}}
	text := "name: shop\nservices:\n"
	for _, name := range []string{"running", "paused", "exited"} {
		text += fmt.Sprintf("  %s: {image: %q, command: [sh, -c, %q]}\n", name, sleepImage, markedServer)
	}
	if err := os.WriteFile(s.file, []byte(text), 0o600); err != nil {
		h.t.Fatal(err)
	}

	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	h.ltc("create", "running", sleepImage, "-m", "32", "-p", "5432", "--no-routes", "--", "sh", "-c", markedServer)
	h.createSleeper("frozen", "z1", "freeze", markedServer)
	h.createSleeper("stopped", "z1", "stop", markedServer)
	h.ltc("run", sleepImage, "--name", "job", "--detach", "--", "sh", "-c", "until [ -e /tmp/end ]; do sleep 1; done")
	s.compose("up", "-d", "--wait")
	for _, name := range []string{"running", "frozen", "running.shop", "paused.shop"} {
		s.marks[name] = s.mark(name)
	}
	h.ltc("exec", "exited.shop", "--", "touch", "/tmp/kept")

	s.compose("pause", "paused")
	s.compose("stop", "exited")
	h.asleep("frozen")
	h.asleep("stopped")
	h.taskIs("job", app.Running)
	for _, name := range []string{"running", "frozen", "stopped", "running.shop", "paused.shop", "exited.shop"} {
		s.before[name] = s.describe(name)
	}
	return s
}

func (s everyState) compose(args ...string) {
	s.h.ltc(append([]string{"compose", "-f", s.file}, args...)...)
}

func (s everyState) mark(name string) string {
	return s.h.ltc("exec", name, "--", "sh", "-c", "until [ -s /tmp/mark ]; do sleep 0.1; done; cat /tmp/mark")
}

// describe returns what the brain and the kernel say about the containers of an app.
func (s everyState) describe(name string) (text string) {
	for _, in := range s.h.status(name).Instances {
		text += fmt.Sprintf("%s %s %s, paused: %t, crashes: %d", in.ID, in.GUID, in.State, in.Paused, in.Crashes)
		if in.GUID != "" {
			text += ", kernel: " + containerState(in.GUID)
		}
		if in.Sleep != nil {
			text += fmt.Sprintf(", %s since %v", in.Sleep.State, in.Sleep.Since.UTC())
		}
	}
	return text
}

func (s everyState) expectUnchanged(after string) {
	s.h.t.Helper()
	for name, want := range s.before {
		eventually(s.h.t, time.Minute, name+" is unchanged after "+after, func() string {
			if got := s.describe(name); got != want {
				return fmt.Sprintf("got %q, want %q", got, want)
			}
			return ""
		})
	}
	s.h.taskIs("job", app.Running)
}

// expectUsable wakes, unpauses, starts or ends each container on the cell.
func (s everyState) expectUsable(cell *host) {
	h := s.h
	s.compose("unpause", "paused")
	s.compose("start", "exited")
	cell.echoes(h.asleep("frozen")).Close()
	cell.echoes(h.asleep("stopped")).Close()
	for name, want := range s.marks {
		if s.mark(name) != want {
			h.t.Errorf("%s has another process than before the upgrade", name)
		}
	}
	h.ltc("exec", "exited.shop", "--", "cat", "/tmp/kept")

	h.lattice("exec", "job", "--", "touch", "/tmp/end") // the task's end may cut the session off
	if job := h.taskIs("job", app.Completed); job.Failed {
		h.t.Errorf("the task has failed: %+v", job)
	}
	if containers, _ := h.starts("job"); containers != 1 {
		h.t.Errorf("the task was started %d times", containers)
	}
}
