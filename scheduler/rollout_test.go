package scheduler_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// fakeCells reports all assigned instances as running, except for those with a crashing
// image.
type fakeCells struct {
	mu       sync.Mutex
	crashing map[string]bool
}

func (o *fakeCells) follow(t *testing.T, s *scheduler.Scheduler, id string) {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		feed := s.Subscribe(changes.Key{Kind: changes.DesiredState, Name: id})
		defer feed.Close()

		for {
			changed := feed.Changed()
			w, err := s.DesiredState(id)
			if err == nil {
				err = s.Report(o.report(id, w))
			}
			if err != nil {
				t.Errorf("cell %s: %v", id, err)
			}

			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	t.Cleanup(func() { stop(); <-done })
}

func (o *fakeCells) report(id string, w wire.CellDesiredState) wire.CellReport {
	o.mu.Lock()
	defer o.mu.Unlock()

	r := wire.CellReport{Cell: id}
	for _, as := range w.Assignments {
		in := app.Instance{ID: as.ID, App: as.App.Name, Index: as.Index, Revision: as.App.Revision, Cell: id, State: app.Running}
		if o.crashing[as.App.Image] {
			in.State = app.Crashed
			in.Crashes = 2
			in.Reason = "exited with code 7"
		}
		r.Instances = append(r.Instances, in)
	}
	return r
}

// revisions returns the revisions of the routed instances, by index.
func revisions(s *scheduler.Scheduler, name string) string {
	st, err := s.Status(name)
	if err != nil {
		return err.Error()
	}

	var out []string
	for _, in := range st.Instances {
		if in.State == app.Running && !in.Draining && !in.Stopping {
			out = append(out, fmt.Sprint(in.Revision))
		}
	}
	return strings.Join(out, " ")
}

// cluster runs a Scheduler with two fake cells and an app with three instances.
func cluster(t *testing.T, open func(app.Instance, time.Time) app.OpenRequests) (*scheduler.Scheduler, *fakeCells) {
	t.Helper()
	g := newFakeMembers(aliveCell("a", 2048), aliveCell("b", 2048))
	s := startWith(t, scheduler.Config{Store: storetest.Open(t), Members: g.Get, RestartGrace: time.Minute, OpenRequests: open})
	o := &fakeCells{crashing: map[string]bool{}}
	for _, id := range []string{"a", "b"} {
		o.follow(t, s, id)
	}

	if _, err := s.Create(asAdmin(t), webApp(3)); err != nil {
		t.Fatal(err)
	}

	until(t, s, "three run", func() bool { return revisions(s, "web") == "1 1 1" })
	return s, o
}

// updateImage updates the image of web.
func updateImage(t *testing.T, s *scheduler.Scheduler, image string, o app.RolloutOptions) app.App {
	t.Helper()
	st, err := s.Status("web")
	if err != nil {
		t.Fatal(err)
	}

	a := st.App
	a.Image = image
	if a, err = s.Update(asAdmin(t), a, o); err != nil {
		t.Fatal(err)
	}
	return a
}

func rolloutState(s *scheduler.Scheduler) app.RolloutState {
	st, err := s.Status("web")
	if err != nil || st.App.Rollout == nil {
		return ""
	}
	return st.App.Rollout.State
}

func TestUpdateAndRollback(t *testing.T) {
	ctx := asAdmin(t)
	s, _ := cluster(t, nil)
	for _, strategy := range []app.Strategy{app.Rolling, app.Recreate} {
		a := updateImage(t, s, "img-"+string(strategy), app.RolloutOptions{Strategy: strategy, MaxInFlight: 3})
		until(t, s, "rolled out", func() bool {
			return rolloutState(s) == app.RolloutDone && revisions(s, "web") == fmt.Sprintf("%[1]d %[1]d %[1]d", a.Revision)
		})
	}
	if a, err := s.Rollback(ctx, "web", 0); err != nil || a.Image != "img-rolling" || a.Revision != 2 {
		t.Fatalf("rollback: %+v %v, want revision 2 with its image", a, err)
	}
	until(t, s, "rolled back", func() bool { return rolloutState(s) == app.RolloutDone && revisions(s, "web") == "2 2 2" })

	rs, err := s.Revisions("web")
	if err != nil || len(rs) != 3 || rs[0].App.Image != "img-recreate" || rs[2].Cause != "create" {
		t.Errorf("revisions: %+v %v", rs, err)
	}

	for what, err := range map[string]error{
		"to where it is":    errOf(s.Rollback(ctx, "web", 2)),
		"of nothing":        errOf(s.Rollback(ctx, "no", 1)),
		"to what never was": errOf(s.Rollback(ctx, "web", 9)),
		"promote no canary": errOf(s.Promote(ctx, "web")),
		"restart no index":  errOf(s.Restart(ctx, "web", 9)),
	} {
		if !errors.Is(err, app.ErrInvalid) && !errors.Is(err, app.ErrNotFound) {
			t.Errorf("%s: got %v", what, err)
		}
	}

	stale := rs[2].App
	if _, err := s.Update(ctx, stale, app.RolloutOptions{}); !errors.Is(err, app.ErrConflict) {
		t.Errorf("update of what was revision 1: %v, want ErrConflict", err)
	}
}

func TestFailedRolloutRollsBack(t *testing.T) {
	s, o := cluster(t, nil)
	o.mu.Lock()
	o.crashing["bad"] = true
	o.mu.Unlock()

	updateImage(t, s, "bad", app.RolloutOptions{})
	until(t, s, "failed and back", func() bool { return rolloutState(s) == app.RolloutFailed && revisions(s, "web") == "1 1 1" })
	st, _ := s.Status("web")
	if st.App.Revision != 1 || st.App.Image != "img" || !strings.Contains(st.App.Rollout.Reason, "exited with code 7") {
		t.Errorf("after the failure: %+v %+v", st.App, st.App.Rollout)
	}
	until(t, s, "the failed instance is gone", func() bool { st, _ = s.Status("web"); return len(st.Instances) == 3 })
}

func TestCanaryWaitsForPromotion(t *testing.T) {
	s, _ := cluster(t, nil)
	updateImage(t, s, "new", app.RolloutOptions{Strategy: app.Canary})
	until(t, s, "paused with one", func() bool { return rolloutState(s) == app.RolloutPaused && revisions(s, "web") == "2 1 1" })
	if _, err := s.Promote(context.Background(), "web"); err != nil {
		t.Fatal(err)
	}
	until(t, s, "promoted", func() bool { return rolloutState(s) == app.RolloutDone && revisions(s, "web") == "2 2 2" })
}

func TestDrainingInstanceKeptWhileRequestsOpen(t *testing.T) {
	var open atomic.Bool
	open.Store(true)
	s, _ := cluster(t, func(in app.Instance, _ time.Time) (all app.OpenRequests) {
		if open.Load() && in.Index == 2 {
			all.Uploads = 1
		}
		return all
	})

	if _, err := s.Scale(asAdmin(t), "web", 2); err != nil {
		t.Fatal(err)
	}

	draining := func() bool {
		st, _ := s.Status("web")
		return slices.ContainsFunc(st.Instances, func(in app.Instance) bool { return in.Index == 2 && in.Draining })
	}

	until(t, s, "out of the router", draining)
	time.Sleep(3 * 250 * time.Millisecond) // longer than routers take to drop it
	if !draining() {
		t.Fatal("stopped though a request was open")
	}

	open.Store(false)
	until(t, s, "stopped", func() bool { st, _ := s.Status("web"); return len(st.Instances) == 2 })
}

func TestDrainCell(t *testing.T) {
	ctx := asAdmin(t)
	s, _ := cluster(t, nil)
	if err := s.Drain(ctx, "nobody", 0); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("drain of no cell: %v", err)
	}
	if err := s.Drain(ctx, "a", 1); err != nil {
		t.Fatal(err)
	}

	until(t, s, "a is empty", func() bool { return placedOn(s, "web") == "b b b" })
	if cs := s.Cells(); !cs[0].Draining || cs[1].Draining {
		t.Errorf("cells: %+v", cs)
	}
	if _, err := s.Scale(ctx, "web", 4); err != nil {
		t.Fatal(err)
	}

	until(t, s, "new ones elsewhere", func() bool { return placedOn(s, "web") == "b b b b" })
	if err := errors.Join(s.Undrain(ctx, "a"), s.Undrain(ctx, "a")); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Scale(ctx, "web", 5); err != nil {
		t.Fatal(err)
	}
	until(t, s, "a works again", func() bool { return placedOn(s, "web") == "b b b b a" })
}

func TestStopStartAndRestart(t *testing.T) {
	ctx := asAdmin(t)
	s, _ := cluster(t, nil)
	if _, err := s.SetStopped(ctx, "web", true); err != nil {
		t.Fatal(err)
	}
	until(t, s, "stopped", func() bool { st, _ := s.Status("web"); return len(st.Instances) == 0 })
	if _, err := s.SetStopped(ctx, "web", false); err != nil {
		t.Fatal(err)
	}
	until(t, s, "started", func() bool { return revisions(s, "web") == "1 1 1" })

	ids := func() (ids []string) {
		st, _ := s.Status("web")
		for _, in := range st.Instances {
			ids = append(ids, in.ID)
		}
		return ids
	}

	before := ids()
	if _, err := s.Restart(ctx, "web", 1); err != nil {
		t.Fatal(err)
	}

	until(t, s, "one is new", func() bool {
		now := ids()
		return len(now) == 3 && now[0] == before[0] && now[1] != before[1] && now[2] == before[2]
	})

	if _, err := s.Restart(ctx, "web", -1); err != nil {
		t.Fatal(err)
	}
	until(t, s, "all are new", func() bool { return rolloutState(s) == app.RolloutDone && revisions(s, "web") == "2 2 2" })
}

func TestAdoptAndDiscardStrays(t *testing.T) {
	ctx := asAdmin(t)
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 2048)), 0)
	report := wire.CellReport{Cell: "a"}
	for i := range 2 {
		old := webApp(2)
		old.Revision = 4
		id := fmt.Sprint("old", i)
		report.Instances = append(report.Instances, app.Instance{
			ID: id, App: "web", Index: i, Revision: 4, Cell: "a", State: app.Running, Stray: true,
		})
		report.Strays = append(report.Strays, wire.Assignment{ID: id, Index: i, App: old})
	}

	report.Instances = append(report.Instances, app.Instance{ID: "x", App: "other", Cell: "a", State: app.Running, Stray: true})
	if err := s.Report(report); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Adopt(ctx, "web"); err != nil || len(got) != 2 {
		t.Fatalf("adopt: %+v %v, want two", got, err)
	}

	until(t, s, "under management", func() bool {
		w, _ := s.DesiredState("a")
		return len(w.Assignments) == 2 && w.Assignments[0].ID == "old0" && w.Assignments[1].App.Revision == 4
	})

	if got, err := s.Discard(ctx, ""); err != nil || len(got) != 1 || got[0].ID != "x" {
		t.Errorf("discard: %+v %v, want x", got, err)
	}
	if w, _ := s.DesiredState("a"); !slices.Equal(w.DiscardStrays, []string{"x"}) {
		t.Errorf("work: %+v, want x to be discarded", w)
	}

	report.Instances = report.Instances[:2]
	if err := s.Report(report); err != nil {
		t.Fatal(err)
	}
	if w, _ := s.DesiredState("a"); len(w.DiscardStrays) != 0 {
		t.Errorf("work after x is gone: %+v", w)
	}
	if _, err := s.Adopt(ctx, "web"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("adopt again: %v, want ErrNotFound", err)
	}
}

// A cell's first report can be from before it has heard of the restored brain.
func TestAdoptWaitsUntilTheCellKnowsItsStrays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 2048)), time.Minute)
		synctest.Wait()
		adopted := make(chan error)
		go func() {
			_, err := s.Adopt(asAdmin(t), "")
			adopted <- err
		}()

		old := webApp(1)
		old.Revision = 4
		for _, isStray := range []bool{false, true} {
			time.Sleep(time.Second)
			in := app.Instance{ID: "old", App: "web", Revision: 4, Cell: "a", State: app.Running, Stray: isStray}
			r := wire.CellReport{Cell: "a", Instances: []app.Instance{in}, Strays: []wire.Assignment{{ID: "old", App: old}}}
			if err := s.Report(r); err != nil {
				t.Error(err)
			}
		}
		if err := <-adopted; err != nil {
			t.Error(err)
		}
	})
}

// A revision that never became healthy is not a target for a rollback.
func TestRollbackSkipsFailedRevisions(t *testing.T) {
	s, _ := cluster(t, nil)
	st, err := s.Status("web")
	if err != nil {
		t.Fatal(err)
	}

	huge := st.App
	for _, mb := range []int{1 << 20, 1 << 21} {
		huge.MemoryMB = mb
		if huge, err = s.Update(asAdmin(t), huge, app.RolloutOptions{}); err != nil {
			t.Fatal(err)
		}
		if huge.Rollout.From != 1 {
			t.Errorf("revision %d: goes back to %d, want 1", huge.Revision, huge.Rollout.From)
		}
	}

	a, err := s.Rollback(asAdmin(t), "web", 0)
	if err != nil || a.Revision != 1 || a.MemoryMB != st.App.MemoryMB {
		t.Fatalf("rollback: %+v %v, want revision 1", a, err)
	}
	until(t, s, "rolled back", func() bool { return rolloutState(s) == app.RolloutDone && revisions(s, "web") == "1 1 1" })
}

// Changes that need no new containers reach running instances, and a rollback keeps them.
func TestLiveFieldsReachRunningInstances(t *testing.T) {
	s, _ := cluster(t, nil)
	graces := func() string {
		var all []string
		for _, id := range []string{"a", "b"} {
			w, err := s.DesiredState(id)
			if err != nil {
				t.Fatal(err)
			}
			for _, as := range w.Assignments {
				all = append(all, as.App.StopGrace.String())
			}
		}
		return strings.Join(all, " ")
	}

	st, err := s.Status("web")
	if err != nil {
		t.Fatal(err)
	}

	st.App.StopGrace = app.Duration(time.Minute)
	if a, err := s.Update(asAdmin(t), st.App, app.RolloutOptions{}); err != nil || a.Revision != 1 {
		t.Fatalf("update: %+v %v, want revision 1", a, err)
	}
	if got := graces(); got != "1m0s 1m0s 1m0s" {
		t.Errorf("cells stop with %s, want 1m0s for all", got)
	}

	updateImage(t, s, "new", app.RolloutOptions{})
	until(t, s, "rolled out", func() bool { return rolloutState(s) == app.RolloutDone })
	st, _ = s.Status("web")
	st.App.StopGrace = app.Duration(2 * time.Minute)
	if _, err := s.Update(asAdmin(t), st.App, app.RolloutOptions{}); err != nil {
		t.Fatal(err)
	}
	if a, err := s.Rollback(asAdmin(t), "web", 1); err != nil || a.StopGrace != app.Duration(2*time.Minute) || a.Image != "img" {
		t.Errorf("rollback: %+v %v, want the previous image and a stop grace of 2m0s", a, err)
	}
}
