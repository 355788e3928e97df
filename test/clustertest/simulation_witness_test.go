package clustertest_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
)

// excuses are what may happen in a round without being a violation.
type excuses uint8

const (
	mayEnd    excuses = 1 << iota // containers may end, and be thawed for that
	mayFreeze                     // containers may be frozen
	mayThaw                       // containers that a user has paused may run again
	mayFail                       // requests, snapshots and tasks may fail
)

const (
	everything = "*" // the subject of excuses that apply to all apps
	taskPrefix = "task-"
)

// A witness sees what really happens to the containers of a simulation, whatever the cluster reports, and fails the test at
// each violation. It is safe for concurrent use.
type witness struct {
	t *testing.T

	mu         sync.Mutex                        // guards what follows; hosts lock it while they hold their own
	containers map[string]*witnessed             // the running ones, by GUID
	excuses    map[string]excuses                // of this round, by app, cell, GUID or everything
	starts     map[string]int                    // by app or task
	writers    map[string][]*clustertest.Process // by app, in the order of their first writes
	left       bool                              // the simulation is over
}

// witnessed is what is known about a running container.
type witnessed struct {
	*clustertest.Process
	cell    string
	hooks   []string // that have run to their end
	settled bool     // it was as it should be when the round began
	paused  bool     // by a user, at that time
}

func newWitness(t *testing.T) *witness {
	return &witness{
		t: t, containers: map[string]*witnessed{}, excuses: map[string]excuses{}, starts: map[string]int{},
		writers: map[string][]*clustertest.Process{},
	}
}

func (w *witness) logf(format string, args ...any) {
	fmt.Fprintln(w.t.Output(), time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

func (w *witness) violation(format string, args ...any) {
	w.logf("VIOLATION: "+format, args...)
	w.t.Fail()
}

// leave ends the checks, before the machines are switched off.
func (w *witness) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.left = true
}

// beginRound forgets the excuses of the last round. The cluster must have converged to apps.
func (w *witness) beginRound(apps []app.Status) {
	w.mu.Lock()
	defer w.mu.Unlock()

	clear(w.excuses)
	for _, a := range apps {
		w.excuses[a.App.Name] = standingExcuses(a.App)
		for _, in := range a.Instances {
			if c := w.containers[in.GUID]; c != nil {
				c.settled = true
				c.paused = in.Paused
			}
		}
	}
}

func (w *witness) excuse(subject string, e excuses) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.excuses[subject] |= e
}

// failed is a violation unless the subject may fail.
func (w *witness) failed(subject, how string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if (w.excuses[subject]|w.excuses[everything])&mayFail == 0 {
		w.violation("%s failed without a fault: %s", subject, how)
	}
}

func (w *witness) observe(cell string, e fakehost.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := e.Process
	isCheck := e.Op == fakehost.Exec && !strings.HasPrefix(e.Detail, "hook")
	if w.left || isCheck || e.Op == fakehost.Remove {
		return
	}
	name := fmt.Sprintf("%s/%d (%s) on %s", p.App, p.Index, p.GUID, cell)
	w.logf("HOST %s: %s %s", name, e.Op, e.Detail)

	if e.Op == fakehost.Start {
		w.starts[p.App]++
		w.containers[p.GUID] = &witnessed{Process: p, cell: cell}
	}
	if wrong := w.judge(w.containers[p.GUID], e); wrong != "" {
		w.violation("%s %s", name, wrong)
	}
	if e.Op == fakehost.Exit {
		delete(w.containers, p.GUID)
	}
}

// judge returns why something must not happen to a container, or "". The caller holds w.mu.
func (w *witness) judge(c *witnessed, e fakehost.Event) string {
	excused := func(by excuses) bool { return (w.excuses[c.App]|w.excuses[c.cell]|w.excuses[c.GUID])&by != 0 }
	needsHook := c.Kept != "" && e.Detail != "SIGKILL"

	switch op := e.Op; {
	case op == fakehost.Start && strings.HasPrefix(c.App, taskPrefix) && w.starts[c.App] > 1:
		return "is a task that has been started before"
	case op == fakehost.Start && w.sharesItsVolume(c):
		return "starts while another container has its volume"
	case op == fakehost.Exit && c.settled && !excused(mayEnd):
		return "was healthy, and has ended without a cause"
	case op == fakehost.Pause && c.settled && !excused(mayFreeze):
		return "is frozen although nothing holds it"
	case op == fakehost.Resume && c.paused && !excused(mayThaw|mayEnd):
		return "is thawed although a user has paused it"
	case op == fakehost.Stop && needsHook && !slices.Contains(c.hooks, "pre_stop"):
		return "is stopped without its pre_stop hook"
	}

	return ""
}

func (w *witness) sharesItsVolume(c *witnessed) bool {
	for _, other := range w.containers {
		if other != c && len(c.Mounts) > 0 && slices.Equal(other.Mounts, c.Mounts) {
			return true
		}
	}
	return false
}

// hook is the program of hooks. Its argument is the kind of hook.
func (w *witness) hook(p *clustertest.Process) int {
	if !p.Sleep(100 * time.Millisecond) {
		return 1
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := w.containers[p.GUID]; c != nil {
		c.hooks = append(c.hooks, p.Args[1])
	}
	return 0
}

func (w *witness) hasRun(guid, hook string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := w.containers[guid]
	return c != nil && slices.Contains(c.hooks, hook)
}

func (w *witness) startsOf(name string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.starts[name]
}

// writer is the program of apps with a volume. It serves HTTP, and acknowledges a write several times a second while its
// packets get out.
func (w *witness) writer(p *clustertest.Process) int {
	go func() {
		for p.Sleep(250 * time.Millisecond) {
			if !p.CutOff() {
				w.acknowledge(p)
			}
		}
	}()
	return fakehost.Serve(p)
}

func (w *witness) acknowledge(p *clustertest.Process) {
	w.mu.Lock()
	defer w.mu.Unlock()
	earlier := w.writers[p.App]
	if !slices.Contains(earlier, p) {
		w.writers[p.App] = append(earlier, p)
	} else if last := earlier[len(earlier)-1]; last != p && !w.left {
		w.violation("the volume of %s has two writers, %s and %s", p.App, p.GUID, last.GUID)
	}
}
