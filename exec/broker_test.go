package exec_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/exec"
	"lattice/test/exectest"
)

// fakeCells is the Config of a broker: its cells and its events.
type fakeCells struct {
	mu      sync.Mutex
	cells   []app.Cell
	changed chan struct{}
	events  []app.Event
}

func (w *fakeCells) Cells() []app.Cell {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cells
}

func (w *fakeCells) Changed() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

func (w *fakeCells) kill() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cells = []app.Cell{{ID: "c", State: app.CellDead}}
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *fakeCells) eventsOf(kind string) (all []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.events {
		if e.Kind == kind {
			all = append(all, e.Message)
		}
	}
	return all
}

// newBroker runs a broker with one cell, c, until the end of the test.
func newBroker(t *testing.T) (*exec.Broker, *fakeCells, context.CancelFunc) {
	w := &fakeCells{cells: []app.Cell{{ID: "c", State: app.CellAlive}}, changed: make(chan struct{})}
	b := exec.New(exec.Config{Cells: w.Cells, CellsChanged: w.Changed, Log: slog.New(slog.DiscardHandler), Emit: func(e app.Event) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.events = append(w.events, e)
	}})

	ctx, stop := context.WithCancel(context.Background())
	over := make(chan struct{})
	go func() {
		defer close(over)
		if err := b.Run(ctx); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { stop(); <-over })
	return b, w, func() { stop(); <-over }
}

func sessionSpec(r sessions.Request) sessions.Spec {
	return sessions.Spec{Actor: "ann", Target: app.Instance{App: "web", Index: 2, Cell: "c", ID: "p", GUID: "g"}, Request: r}
}

var execRequest = sessions.Request{Kind: sessions.KindExec, Command: []string{"ls", "secret"}}

// connectCell connects the cell to the next session and returns the cell's end.
func connectCell(t *testing.T, b *exec.Broker) sessions.Conn {
	t.Helper()
	return connectCellWhile(t, context.Background(), b)
}

// connectCellWhile is connectCell for a cell that loses access when in is done.
func connectCellWhile(t *testing.T, in context.Context, b *exec.Broker) sessions.Conn {
	t.Helper()
	for {
		changed := b.PendingChanged("c")
		if wanted := b.Pending("c"); len(wanted) > 0 {
			cell, brain := exectest.Pair()
			go b.Connect(in, "c", wanted[0].ID, brain)
			return cell
		}
		<-changed
	}
}

func TestSessionEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, w, stop := newBroker(t)
		defer stop()

		go func() {
			cell := connectCell(t, b)
			time.Sleep(3 * time.Second)
			_ = sessions.SendEnd(cell, sessions.End{Code: 7})
		}()

		s, err := b.Open(t.Context(), t.Context(), sessionSpec(execRequest))
		if err != nil {
			t.Fatal(err)
		}
		if ch, data, err := s.Receive(); ch != sessions.ChanEnd || string(data) != `{"code":7}` || err != nil {
			t.Errorf("got %v %s %v", ch, data, err)
		}

		s.Close()
		if got := w.eventsOf(app.EventSessionOpened); len(got) != 1 || got[0] != "exec ls" {
			t.Errorf("opened: %q", got)
		}
		if got := w.eventsOf(app.EventSessionClosed); len(got) != 1 || got[0] != "exec ls, after 3s: exit code 7" {
			t.Errorf("closed: %q", got)
		}
		if e := w.events[0]; e.Actor != "ann" || e.App != "web" || e.Index != 2 || e.Cell != "c" || e.GUID != "g" {
			t.Errorf("event: %+v", e)
		}
	})
}

func TestTaskSessionEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, w, stop := newBroker(t)
		defer stop()

		target, err := exec.FindTask(app.Task{
			Name: "job", State: app.Running, Instance: &app.Instance{App: "job", Cell: "c", ID: "p", GUID: "g", Task: &app.AttemptStatus{}},
		})
		if err != nil {
			t.Fatal(err)
		}

		go connectCell(t, b)
		s, err := b.Open(t.Context(), t.Context(), sessions.Spec{Actor: "ann", Target: target, Request: execRequest})
		if err != nil {
			t.Fatal(err)
		}

		s.Close()
		if e := w.events[0]; e.App != "" || e.Task != "job" || e.Index != app.NoIndex || e.Instance != "p" {
			t.Errorf("event: %+v", e)
		}
	})
}

func TestSessionEnds(t *testing.T) {
	for name, tt := range map[string]struct {
		end  func(w *fakeCells, stop, leave func(), cell sessions.Conn)
		says string
	}{
		"the cell breaks off": {
			func(_ *fakeCells, _, _ func(), cell sessions.Conn) { cell.Abort() }, "lost the connection to the cell c",
		},
		"the cell dies":             {func(w *fakeCells, _, _ func(), _ sessions.Conn) { w.kill() }, "cell c is gone"},
		"who opened it must go":     {func(_ *fakeCells, _, leave func(), _ sessions.Conn) { leave() }, "ann was removed"},
		"the brain stops":           {func(_ *fakeCells, stop, _ func(), _ sessions.Conn) { go stop() }, "the brain is stopping"},
		"it lasts longer than long": {func(*fakeCells, func(), func(), sessions.Conn) {}, "24h0m0s"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, w, stop := newBroker(t)
				defer stop()

				links := make(chan sessions.Conn, 1)
				go func() { links <- connectCell(t, b) }()
				in, leave := context.WithCancelCause(context.Background())
				s, err := b.Open(t.Context(), in, sessionSpec(execRequest))
				if err != nil {
					t.Fatal(err)
				}

				cell := <-links
				go tt.end(w, stop, func() { leave(errors.New("ann was removed")) }, cell)
				if _, _, err := s.Receive(); err == nil || !strings.Contains(err.Error(), tt.says) {
					t.Errorf("got %v, want %q", err, tt.says)
				}

				s.Close()
				if _, _, err := cell.Receive(); err == nil {
					t.Error("the cell's end is still open")
				}
				if got := w.eventsOf(app.EventSessionClosed); len(got) != 1 {
					t.Errorf("closed: %q", got)
				}
			})
		})
	}
}

func TestSessionEndsWhenItsCellIsRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _, stop := newBroker(t)
		defer stop()

		in, putOut := context.WithCancelCause(context.Background())
		go connectCellWhile(t, in, b)
		s, err := b.Open(t.Context(), t.Context(), sessionSpec(execRequest))
		if err != nil {
			t.Fatal(err)
		}

		putOut(errors.New("the cell c is not in the cluster any more"))
		if _, _, err := s.Receive(); err == nil || !strings.Contains(err.Error(), "not in the cluster") {
			t.Errorf("got %v", err)
		}
		s.Close()
	})
}

func TestCellDoesNotConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, w, stop := newBroker(t)
		defer stop()

		_, err := b.Open(t.Context(), t.Context(), sessionSpec(execRequest))
		if !errors.Is(err, app.ErrUnavailable) || !strings.Contains(err.Error(), "did not connect") {
			t.Errorf("got %v", err)
		}
		if got := b.Pending("c"); len(got) != 0 {
			t.Errorf("still wanted: %v", got)
		}
		if got := w.eventsOf(app.EventSessionOpened); len(got) != 0 {
			t.Errorf("opened: %q", got)
		}

		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := b.Open(ctx, ctx, sessionSpec(execRequest)); !errors.Is(err, context.Canceled) {
			t.Errorf("who waited left: %v", err)
		}

		w.mu.Lock()
		w.cells = []app.Cell{{ID: "c", State: app.CellAlive, DisconnectedSince: time.Now()}}
		w.mu.Unlock()
		_, err = b.Open(t.Context(), t.Context(), sessionSpec(execRequest))
		if !errors.Is(err, app.ErrUnavailable) || !strings.Contains(err.Error(), "it's disconnected") {
			t.Errorf("on a disconnected cell: got %v", err)
		}
	})
}

func TestOnlyTheCellCanConnectAndOnlyOnce(t *testing.T) {
	b, _, _ := newBroker(t)
	opened := make(chan *exec.Session, 1)
	go func() {
		s, err := b.Open(context.Background(), context.Background(), sessionSpec(execRequest))
		if err != nil {
			t.Error(err)
		}
		opened <- s
	}()

	var id string
	for id == "" {
		changed := b.PendingChanged("c")
		if wanted := b.Pending("c"); len(wanted) > 0 {
			id = wanted[0].ID
			continue
		}
		<-changed
	}

	if got := b.Pending("other"); len(got) != 0 {
		t.Errorf("another cell sees %v", got)
	}

	attend := func(cell string) error {
		_, l := exectest.Pair()
		return b.Connect(context.Background(), cell, id, l)
	}

	if err := attend("other"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("another cell: %v", err)
	}

	first := make(chan error, 1)
	go func() { first <- attend("c") }()
	s := <-opened
	if err := errors.Join(b.CheckPending("c", id), attend("c")); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("a second time: %v", err)
	}

	s.Close()
	if err := <-first; err != nil {
		t.Error(err)
	}
}

func TestConnectionEventsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, w, stop := newBroker(t)
		defer stop()

		for range 5 {
			go func() { _ = sessions.SendEnd(connectCell(t, b), sessions.End{}) }()
			s, err := b.Open(t.Context(), t.Context(), sessionSpec(sessions.Request{Kind: sessions.KindDial, Host: "db", Port: 5432}))
			if err != nil {
				t.Fatal(err)
			}
			if _, _, err := s.Receive(); err != nil {
				t.Error(err)
			}

			s.Close()
			time.Sleep(20 * time.Second)
		}

		if got := w.eventsOf(app.EventSessionOpened); len(got) != 2 || got[0] != "dial db:5432" {
			t.Errorf("opened: %q", got)
		}
	})
}

func TestFindInstance(t *testing.T) {
	st := app.Status{App: app.App{Name: "web"}, Instances: []app.Instance{
		{App: "web", Index: 0, State: app.Crashed, Reason: "exited with code 1"},
		{App: "web", Index: 1, State: app.Running, GUID: "old", Cell: "a", Draining: true},
		{App: "web", Index: 1, State: app.Running, GUID: "new", Cell: "b"},
		{App: "web", Index: 2, State: app.Claimed, GUID: "starts", Cell: "c"},
		{Index: 3, State: app.Unclaimed}, {Index: 4, State: app.Running, GUID: "x", Stopping: true},
	}}

	for index, want := range map[int]string{app.NoIndex: "new", 1: "new", 2: "starts"} {
		if got, err := exec.FindInstance(st, index); err != nil || got.GUID != want || got.App != "web" {
			t.Errorf("%d: got %+v %v, want %s", index, got, err, want)
		}
	}

	for index, want := range map[int]string{
		0: "web/0 is not running, it is CRASHED (exited with code 1)", 3: "UNCLAIMED", 4: "RUNNING", 9: "web has instances 0 to 4",
	} {
		if _, err := exec.FindInstance(st, index); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%d: got %v, want %q", index, err, want)
		}
	}

	st.Instances = []app.Instance{{App: "web", GUID: "g", State: app.Running, ContainerStatus: app.ContainerStatus{Paused: true}}}
	if _, err := exec.FindInstance(st, 0); err == nil || !strings.Contains(err.Error(), "is paused") {
		t.Errorf("paused: %v", err)
	}
	if _, err := exec.FindInstance(app.Status{App: app.App{Name: "web"}}, app.NoIndex); !errors.Is(err, app.ErrConflict) {
		t.Errorf("no instances: %v", err)
	}
}

func TestSessionsAreLimitedForEachUser(t *testing.T) {
	b, _, _ := newBroker(t)
	open := func(user string) error {
		spec := sessionSpec(shell("true"))
		spec.Actor = user
		spec.NoEvents = true
		s, err := b.Open(t.Context(), t.Context(), spec)
		if err == nil {
			t.Cleanup(func() { s.Close() })
		}
		return err
	}

	for _, user := range append(slices.Repeat([]string{"ann"}, 256), "bob") {
		opened := make(chan error, 1)
		go func() { opened <- open(user) }()
		connectCell(t, b)
		if err := <-opened; err != nil {
			t.Fatal(user, err)
		}
	}

	if err := open("ann"); err == nil || !strings.Contains(err.Error(), "limit for each user") {
		t.Errorf("one too many: got %v", err)
	}
}
