package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
	"lattice/cells/volumes"
	"lattice/internal/backoff"
)

// fakeHost is a Runtime and a Network whose containers are entries in a map. It
// can be copied at any moment, which simulates a power failure.
type fakeHost struct {
	cells.Runtime
	cells.Network
	dir string // of the agent's records

	apps    bool   // it runs apps, which have ports
	volumes string // directory of the named volumes; empty: one that no test looks at

	mu         sync.Mutex
	containers map[string]*cells.Exit // by GUID; nil: running
	starts     int
	result     string
	grace      time.Duration       // of the last container that was stopped
	outdated   string              // the GUID of a container that is listed as outdated
	startErr   error               // returned by the next starts
	failures   int                 // number of starts that fail with startErr; 0: all
	onMoment   func(moment string) // called at certain moments
}

func (h *fakeHost) ListKept(context.Context) ([]string, error) { return nil, nil }

func (h *fakeHost) reach(name string) {
	if h.onMoment != nil {
		h.onMoment(name)
	}
}

func (h *fakeHost) Pull(context.Context, string, func(app.PullProgress)) (cells.Image, error) {
	h.reach("pull")
	return cells.Image{Name: "i", Cmd: []string{"c"}}, nil
}

func (h *fakeHost) Reserve(guid, _ string, ports []int) (cells.Attachment, error) {
	if !h.apps && len(ports) > 0 {
		return cells.Attachment{}, fmt.Errorf("task requests ports %v", ports)
	}
	l := cells.Attachment{GUID: guid}
	for _, p := range ports {
		l.Ports = append(l.Ports, app.PortMapping{Container: p, Host: p})
	}
	return l, nil
}

func (h *fakeHost) Release(context.Context, string) error { return nil }

func (h *fakeHost) Start(_ context.Context, s cells.Spec) error {
	h.reach("before start")
	if err := h.startErr; err != nil {
		h.failures--
		if h.failures == 0 {
			h.startErr = nil
		}
		return err
	}

	h.mu.Lock()
	h.containers[s.GUID] = nil
	h.starts++
	h.mu.Unlock()

	h.reach("after start")
	return nil
}

// exit ends all containers.
func (h *fakeHost) exit(code int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for guid := range h.containers {
		h.containers[guid] = &cells.Exit{Code: code, At: time.Now()}
	}
}

func (h *fakeHost) Wait(ctx context.Context, guid string) (cells.Exit, error) {
	for {
		h.mu.Lock()
		e, ok := h.containers[guid]
		h.mu.Unlock()

		switch {
		case !ok:
			return cells.Exit{}, app.ErrNotFound
		case e != nil:
			h.reach("exit")
			return *e, nil
		case !backoff.Sleep(ctx, time.Millisecond):
			return cells.Exit{}, ctx.Err()
		}
	}
}

func (h *fakeHost) Stop(_ context.Context, guid, _ string, grace time.Duration) (killed bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.grace = grace
	if _, ok := h.containers[guid]; ok {
		h.containers[guid] = &cells.Exit{Code: 143, At: time.Now()}
	}
	return false, nil
}

func (h *fakeHost) Remove(_ context.Context, guid string) error {
	h.reach("before remove")
	h.mu.Lock()
	delete(h.containers, guid)
	h.mu.Unlock()
	h.reach("after remove")
	return nil
}

func (h *fakeHost) Pause(context.Context, string) error  { return nil }
func (h *fakeHost) Resume(context.Context, string) error { return nil }

func (*fakeHost) SetOOMScore(string, int) error { return nil }

func (*fakeHost) ImageOf(context.Context, string) (cells.Image, error) { return cells.Image{}, nil }

func (*fakeHost) DiskIO(string) int64 { return 0 }

func (h *fakeHost) ReadFile(context.Context, string, string, int64) ([]byte, error) {
	h.reach("read")
	return []byte(h.result), nil
}

func (h *fakeHost) Usage(context.Context, string) (cells.Usage, error) {
	return cells.Usage{}, app.ErrNotFound
}
func (h *fakeHost) DiskUsage(context.Context, string) (int64, error) { return 0, nil }
func (h *fakeHost) Listeners(context.Context, string) ([]app.Listener, error) {
	return nil, app.ErrNotFound
}

func (h *fakeHost) List(context.Context) (all []cells.Container, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for guid := range h.containers {
		all = append(all, cells.Container{GUID: guid, IsOutdated: guid == h.outdated})
	}
	return all, nil
}

// copy returns the host in its current state.
func (h *fakeHost) copy(t *testing.T) *fakeHost {
	h.mu.Lock()
	defer h.mu.Unlock()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(h.dir)); err != nil {
		t.Error(err)
	}
	return &fakeHost{dir: dir, containers: maps.Clone(h.containers), starts: h.starts, result: h.result}
}

// fakeBrain is a Brain that is controlled by the test.
type fakeBrain struct {
	work    chan wire.CellDesiredState
	reports chan wire.CellReport
}

func (b *fakeBrain) WatchDesiredState(ctx context.Context, _ string, fn func(wire.CellDesiredState) error) error {
	for {
		select {
		case w := <-b.work:
			if err := fn(w); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (b *fakeBrain) SecretContent(context.Context, string, string, string) ([]byte, error) {
	return nil, app.ErrNotFound
}

func (b *fakeBrain) SendReport(ctx context.Context, r wire.CellReport) error {
	select {
	case b.reports <- r:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// runAgent runs an agent on the host until the test ends or stop is called.
func runAgent(t *testing.T, h *fakeHost) (b *fakeBrain, stop func()) {
	t.Helper()
	return agentWith(t, h, h)
}

func agentWith(t *testing.T, h *fakeHost, rt cells.Runtime) (b *fakeBrain, stop func()) {
	t.Helper()
	b = &fakeBrain{work: make(chan wire.CellDesiredState, 10), reports: make(chan wire.CellReport)}
	v, err := volumes.Open(cmp.Or(h.volumes, t.TempDir()), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	a := New(Config{ID: "c", Dir: h.dir, Runtime: rt, Network: h, Brain: b, Volumes: v,
		LastLogSeq: func(string) uint64 { return 9 }, Log: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()

	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return b, stop
}

// waitFor returns the task's instance as soon as ok accepts it. ok gets nil
// when the cell has no instance.
func (b *fakeBrain) waitFor(t *testing.T, what string, ok func(in *app.Instance) bool) *app.Instance {
	t.Helper()
	limit := time.After(30 * time.Second)
	var last *app.Instance
	for {
		select {
		case r := <-b.reports:
			last = nil
			if len(r.Instances) > 0 {
				last = &r.Instances[0]
			}
			if ok(last) {
				return last
			}
		case <-limit:
			t.Fatalf("not within 30 s: %s; last %+v", what, last)
		}
	}
}

func inState(state app.State) func(*app.Instance) bool {
	return func(in *app.Instance) bool { return in != nil && in.State == state }
}

func gone(in *app.Instance) bool { return in == nil }

// taskWork is a desired state with one task.
func taskWork(change ...func(*app.TaskAssignment)) wire.CellDesiredState {
	o := &app.TaskAssignment{}
	for _, f := range change {
		f(o)
	}
	spec := app.Task{Name: "job", App: app.App{Spec: app.Spec{Image: "i"}}}.WithDefaults().App
	return wire.CellDesiredState{StoreID: "s", Tasks: []wire.Assignment{{ID: "attempt", App: spec, Task: o}}}
}

func TestTaskRunsOnce(t *testing.T) {
	h := &fakeHost{dir: t.TempDir(), containers: map[string]*cells.Exit{}, result: "42"}
	b, _ := runAgent(t, h)
	b.work <- taskWork(func(o *app.TaskAssignment) { o.ResultFile = "/r" })
	if in := b.waitFor(t, "runs", inState(app.Running)); in.Task.StartedAt.IsZero() || in.GUID == "" {
		t.Errorf("%+v", in)
	}

	h.exit(3)
	in := b.waitFor(t, "has ended", inState(app.Completed))
	if r := in.Task; !r.Failed || *r.ExitCode != 3 || r.Result != "42" || r.LastLogSeq != 9 || in.Reason != "exited with code 3" {
		t.Errorf("%+v %+v", in, r)
	}

	b.work <- taskWork()
	b.work <- wire.CellDesiredState{StoreID: "s"}
	b.waitFor(t, "is forgotten", gone)
	if files, _ := os.ReadDir(h.dir); len(files) > 0 || h.starts != 1 || len(h.containers) > 0 {
		t.Errorf("%d records left, started %d times, containers %v", len(files), h.starts, h.containers)
	}
}

// TestTaskIsNeverStartedTwice cuts the power at each moment of a task's life
// and continues with what is left.
func TestTaskIsNeverStartedTwice(t *testing.T) {
	for _, moment := range []string{"pull", "before start", "after start", "exit", "read", "before remove", "after remove"} {
		t.Run(moment, func(t *testing.T) {
			h := &fakeHost{dir: t.TempDir(), containers: map[string]*cells.Exit{}, result: "42"}
			after := make(chan *fakeHost, 1)
			h.onMoment = func(m string) {
				if m == moment && len(after) == 0 {
					after <- h.copy(t)
				}
			}
			w := taskWork(func(o *app.TaskAssignment) { o.ResultFile = "/r" })
			b, stop := runAgent(t, h)
			b.work <- w
			b.waitFor(t, "runs", inState(app.Running))
			h.exit(0)
			b.waitFor(t, "has ended", inState(app.Completed))
			stop()

			left := <-after
			b, _ = runAgent(t, left)
			b.work <- w
			if moment == "pull" || moment == "after start" {
				b.waitFor(t, "runs", inState(app.Running))
				left.exit(0)
			}

			in := b.waitFor(t, "has ended", inState(app.Completed))
			if lost := moment == "before start"; lost != in.Task.Failed ||
				lost != strings.Contains(in.Reason, "its container is gone") || (!lost && (in.Task.Result != "42" || *in.Task.ExitCode != 0)) {
				t.Errorf("%+v %+v", in, in.Task)
			}
			if want := map[bool]int{true: 0, false: 1}[moment == "before start"]; left.starts != want {
				t.Errorf("started %d times, want %d", left.starts, want)
			}

			b.work <- wire.CellDesiredState{StoreID: "s"}
			b.waitFor(t, "is forgotten", gone)
			if len(left.containers) > 0 {
				t.Errorf("containers left: %v", left.containers)
			}
		})
	}
}

func TestTaskStartedBeforeIsNotStartedAgain(t *testing.T) {
	h := &fakeHost{dir: t.TempDir(), containers: map[string]*cells.Exit{}}
	b, _ := runAgent(t, h)
	b.work <- taskWork(func(o *app.TaskAssignment) { o.AlreadyStarted = true })
	in := b.waitFor(t, "has ended", inState(app.Completed))
	if !in.Task.Failed || !strings.Contains(in.Reason, "lost its records") || h.starts != 0 {
		t.Errorf("started %d times: %+v", h.starts, in)
	}
}

func TestTaskThatFailsToStartNeverRan(t *testing.T) {
	h := &fakeHost{dir: t.TempDir(), containers: map[string]*cells.Exit{}, startErr: cells.ErrCommand}
	b, _ := runAgent(t, h)
	b.work <- taskWork()
	in := b.waitFor(t, "has ended", inState(app.Completed))
	if !in.Task.Failed || in.Reason != cells.ErrCommand.Error() || !in.Task.StartedAt.IsZero() || in.GUID != "" {
		t.Errorf("%+v %+v", in, in.Task)
	}
}

func TestTaskStartIsRetriedOnlyIfItNeverRan(t *testing.T) {
	for _, tt := range []struct {
		err   error
		fails int
		runs  bool
	}{
		{errors.New("a leftover is in the way"), 1, true},
		{errors.New("a leftover is in the way"), lifecycle.MaxStartAttempts, false},
		{cells.ErrMaybeStarted, 1, false},
		{cells.ErrCommand, 1, false},
	} {
		h := &fakeHost{dir: t.TempDir(), containers: map[string]*cells.Exit{}, startErr: tt.err, failures: tt.fails}
		b, stop := runAgent(t, h)
		b.work <- taskWork()
		if tt.runs {
			b.waitFor(t, "runs", inState(app.Running))
			h.exit(0)
		}

		in := b.waitFor(t, "has ended", inState(app.Completed))
		if in.Task.Failed == tt.runs || h.starts > 1 || (tt.runs && in.Task.StartedAt.IsZero()) {
			t.Errorf("%v %d times: started %d times, %+v %+v", tt.err, tt.fails, h.starts, in, in.Task)
		}
		stop()
	}
}

func TestTaskTimeout(t *testing.T) {
	h := &fakeHost{dir: t.TempDir(), containers: map[string]*cells.Exit{}}
	b, _ := runAgent(t, h)
	b.work <- taskWork(func(o *app.TaskAssignment) { o.Timeout = app.Duration(50 * time.Millisecond) })
	in := b.waitFor(t, "has ended", inState(app.Completed))
	if !in.Task.Failed || in.Task.ExitCode != nil || !strings.Contains(in.Reason, "did not end within 50ms") {
		t.Errorf("%+v", in)
	}
}

func TestUnwantedTaskIsStopped(t *testing.T) {
	h := &fakeHost{dir: t.TempDir(), containers: map[string]*cells.Exit{}}
	b, _ := runAgent(t, h)
	b.work <- taskWork()
	b.waitFor(t, "runs", inState(app.Running))
	b.work <- wire.CellDesiredState{StoreID: "s"}
	b.waitFor(t, "is forgotten", gone)
	if len(h.containers) > 0 {
		t.Errorf("containers left: %v", h.containers)
	}
}

// TestStrayTaskRunsToItsEnd: a task whose brain lost its store runs to its end,
// and is reported until someone decides.
func TestStrayTaskRunsToItsEnd(t *testing.T) {
	h := &fakeHost{dir: t.TempDir(), containers: map[string]*cells.Exit{}}
	b, _ := runAgent(t, h)
	b.work <- taskWork()
	b.waitFor(t, "runs", inState(app.Running))
	b.work <- wire.CellDesiredState{StoreID: "another"}
	b.waitFor(t, "is a stray", func(in *app.Instance) bool { return in != nil && in.Stray })
	h.exit(0)
	if in := b.waitFor(t, "has ended", inState(app.Completed)); !in.Stray || in.Task.Failed {
		t.Errorf("%+v", in)
	}

	b.work <- wire.CellDesiredState{StoreID: "another", DiscardStrays: []string{"attempt"}}
	b.waitFor(t, "is forgotten", gone)
}
