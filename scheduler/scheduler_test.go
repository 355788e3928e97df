package scheduler_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/store"
	"lattice/store/storetest"
)

// An app that has run keeps its name when it fails later, however long it fails.
func TestProvenAppIsNotReplaced(t *testing.T) {
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 512)), time.Minute)
	if _, err := s.Create(asAdmin(t), webApp(1)); err != nil {
		t.Fatal(err)
	}

	until(t, s, "placed", func() bool { return placedOn(s, "web") == "a" })
	report := func(state app.State, crashes int) {
		w, err := s.DesiredState("a")
		if err != nil {
			t.Fatal(err)
		}
		in := app.Instance{ID: w.Assignments[0].ID, App: "web", Cell: "a", State: state, Crashes: crashes, Since: time.Now().Add(-app.StableTime)}
		if err := s.Report(wire.CellReport{Cell: "a", Instances: []app.Instance{in}}); err != nil {
			t.Fatal(err)
		}
	}

	report(app.Running, 0)
	until(t, s, "proven", func() bool { x, _ := s.Status("web"); return !x.App.Unproven })
	report(app.Crashed, 9)
	if _, err := s.Create(asAdmin(t), webApp(1)); !errors.Is(err, app.ErrExists) {
		t.Errorf("created again: %v, want ErrExists", err)
	}
}

func TestAppLifecycle(t *testing.T) {
	ctx := asAdmin(t)
	st := storetest.Open(t)
	s := start(t, st, newFakeMembers(aliveCell("a", 512), aliveCell("b", 512)), time.Minute)
	if _, err := s.Create(ctx, webApp(2)); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Create(ctx, webApp(1)); !errors.Is(err, app.ErrExists) {
		t.Errorf("created twice: %v, want ErrExists", err)
	}
	until(t, s, "both placed", func() bool { return placedOn(s, "web") == "a b" })
	if w := reportRunning(t, s, "a"); len(w.Assignments) != 1 || w.StoreID != st.ID() || w.Domain != "d.test" {
		t.Errorf("work of a: %+v", w)
	}
	until(t, s, "first running", func() bool { x, _ := s.Status("web"); return x.Instances[0].State == app.Running })

	if _, err := s.Scale(ctx, "web", 5); err != nil {
		t.Fatal(err)
	}
	until(t, s, "four placed, one refused with its reason", func() bool {
		x, _ := s.Status("web")
		return len(x.Instances) == 5 && x.Instances[3].State == app.Claimed && strings.Contains(x.Instances[4].Reason, "needs 256 MiB")
	})
	if cs := s.Cells(); len(cs) != 2 || cs[0].Used.MemoryMB != 512 || cs[0].Used.Containers != 2 {
		t.Errorf("cells: %+v", cs)
	}

	reportRunning(t, s, "a")
	if err := s.Remove(ctx, "web", false); err != nil {
		t.Fatal(err)
	}
	if x, err := s.Status("web"); err != nil || len(x.Instances) != 2 || !x.Instances[0].Stopping {
		t.Errorf("just removed: %+v %v, want two instances that stop", x, err)
	}

	reportRunning(t, s, "a")
	if _, err := s.Status("web"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("all stopped: %v, want ErrNotFound", err)
	}

	for what, err := range map[string]error{"remove": s.Remove(ctx, "web", false), "scale": errOf(s.Scale(ctx, "web", 1))} {
		if !errors.Is(err, app.ErrNotFound) {
			t.Errorf("%s of nothing: %v, want ErrNotFound", what, err)
		}
	}
}

func errOf[T any](_ T, err error) error { return err }

func TestDeadCellIsReplacedAndItsReportIgnored(t *testing.T) {
	g := newFakeMembers(aliveCell("a", 512), aliveCell("b", 512))
	s := start(t, storetest.Open(t), g, time.Minute) // the grace is for cells it has not met
	if _, err := s.Create(asAdmin(t), webApp(1)); err != nil {
		t.Fatal(err)
	}

	until(t, s, "placed", func() bool { return placedOn(s, "web") == "a" })
	reportRunning(t, s, "a")
	suspect := aliveCell("a", 512)
	suspect.State = app.CellSuspect
	g.Set(suspect, aliveCell("b", 512))
	until(t, s, "suspect seen", func() bool { return s.Cells()[0].State == app.CellSuspect })
	if on := placedOn(s, "web"); on != "a" {
		t.Errorf("on a suspect cell: placed on %q, want a", on)
	}

	old, _ := s.Status("web")
	g.Set(aliveCell("b", 512))
	until(t, s, "moved", func() bool { return placedOn(s, "web") == "b" })

	g.Set(aliveCell("a", 512), aliveCell("b", 512))
	until(t, s, "a is back", func() bool { return s.Cells()[0].State == app.CellAlive })
	if err := s.Report(wire.CellReport{Cell: "a", Instances: old.Instances}); err != nil {
		t.Fatal(err)
	}
	st, _ := s.Status("web")
	if len(st.Instances) != 2 || st.Instances[0].Cell != "b" || st.Instances[0].Stopping || !st.Instances[1].Stopping {
		t.Errorf("after a came back: %+v; want b's instance, and a's as stopping", st.Instances)
	}
	if w, _ := s.DesiredState("a"); len(w.Assignments) != 0 {
		t.Errorf("a still has work: %+v", w)
	}
}

func TestRestartMovesNothing(t *testing.T) {
	st := storetest.Open(t)
	g := newFakeMembers(aliveCell("a", 512), aliveCell("b", 512))
	first := start(t, st, g, time.Minute)
	if _, err := first.Create(asAdmin(t), webApp(2)); err != nil {
		t.Fatal(err)
	}
	until(t, first, "placed", func() bool { return placedOn(first, "web") == "a b" })
	before, _ := first.DesiredState("b")

	late := newFakeMembers(aliveCell("a", 512)) // b has not heard of the new brain yet
	again := start(t, st, late, time.Minute)
	if err := again.Report(wire.CellReport{Cell: "a"}); err != nil {
		t.Fatal(err)
	}
	late.Set(aliveCell("a", 512), aliveCell("b", 512))
	until(t, again, "b seen", func() bool { return len(again.Cells()) == 2 })
	after, _ := again.DesiredState("b")
	if len(after.Assignments) != 1 || after.Assignments[0].ID != before.Assignments[0].ID || after.StoreID != before.StoreID {
		t.Errorf("b's work changed from %+v to %+v", before, after)
	}
}

func TestMissingCellReplacedAfterGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := storetest.Open(t)
		if err := st.Commit(app.StoreChange{PutApps: []app.App{webApp(1)}, PutRevisions: []app.Revision{{App: webApp(1)}},
			PutPlacements: []app.Placement{{ID: "p", App: "web", Cell: "lost", Revision: 1}}}); err != nil {
			t.Fatal(err)
		}

		s := start(t, st, newFakeMembers(aliveCell("a", 512)), 300*time.Millisecond)
		if on := placedOn(s, "web"); on != "lost" {
			t.Errorf("at once: placed on %q, want lost", on)
		}
		until(t, s, "moved after the grace", func() bool { return placedOn(s, "web") == "a" })
	})
}

func TestStraysListedButNotCounted(t *testing.T) {
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 512)), 0)
	stray := app.Instance{ID: "x", App: "old", Cell: "a", State: app.Running, Stray: true}
	if err := s.Report(wire.CellReport{Cell: "a", Instances: []app.Instance{stray}}); err != nil {
		t.Fatal(err)
	}
	if got := s.Strays(); len(got) != 1 || got[0].ID != "x" {
		t.Errorf("strays: %+v", got)
	}
	if _, err := s.Status("old"); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("status of a stray's app: %v, want ErrNotFound", err)
	}
}

// failingStore behaves as if its disk was full.
type failingStore struct{ *store.Store }

func (failingStore) Commit(app.StoreChange) error { return errors.New("no space left on device") }

func TestFailedWriteChangesNothing(t *testing.T) {
	s := start(t, failingStore{storetest.Open(t)}, newFakeMembers(aliveCell("a", 512)), 0)
	if _, err := s.Create(asAdmin(t), webApp(1)); err == nil {
		t.Error("create succeeded on a full disk")
	}
	if sts := s.Statuses(); len(sts) != 0 {
		t.Errorf("a failed create left %+v", sts)
	}
}
