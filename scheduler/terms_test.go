package scheduler_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler"
	"lattice/store"
	"lattice/store/storetest"
)

// A smallStore has a lower limit for one commit, so that tests reach it quickly.
type smallStore struct{ *store.Store }

func (s smallStore) Commit(c app.StoreChange) error {
	if len(c.PutPlacements)+len(c.DeletePlacements)+len(c.PutTasks)+len(c.DeleteTasks)+len(c.PutSchedules) > 20 {
		return app.Invalid("too large")
	}
	return s.Store.Commit(c)
}

// storeWith returns a store with the records of c, and an app.
func storeWith(t *testing.T, a app.App, c app.StoreChange) *store.Store {
	t.Helper()
	s := storetest.Open(t)
	c.PutApps = []app.App{a}
	c.PutRevisions = []app.Revision{{App: a}}
	if err := s.Commit(c); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestPlansThatExceedACommit(t *testing.T) {
	t.Parallel()
	const instances = 30
	s := storeWith(t, webApp(instances), app.StoreChange{})
	members := newFakeMembers()
	sch := start(t, smallStore{s}, members, 0)
	for _, cell := range []string{"a", "b"} { // for b, as many stop as start
		members.Set(aliveCell(cell, 1<<20))
		until(t, sch, "all are on "+cell, func() bool { return strings.Count(placedOn(sch, "web"), cell) == instances })
	}

	if st, err := s.Load(); err != nil || len(st.Placements) != instances {
		t.Errorf("got %d stored placements, %v, want %d", len(st.Placements), err, instances)
	}
}

func TestTasksThatExceedACommit(t *testing.T) {
	t.Parallel()
	const n = 30
	var c app.StoreChange
	longAgo := time.Now().Add(-1000 * time.Hour)

	for i := range n {
		task := app.Task{App: app.App{Spec: app.Spec{Image: "img"}}}.WithDefaults()
		c.PutSchedules = append(c.PutSchedules, app.Schedule{Name: fmt.Sprint("due", i), Cron: "0 0 1 1 *", NextAt: longAgo, Task: task})
		task.Name = fmt.Sprint("done", i)
		task.State = app.Completed
		task.EndedAt = longAgo
		c.PutTasks = append(c.PutTasks, task)
	}

	s := storeWith(t, webApp(0), c)
	sch := start(t, smallStore{s}, newFakeMembers(aliveCell("a", 1000)), 0)
	until(t, sch, "all tasks are placed", func() bool {
		w, _ := sch.DesiredState("a")
		return len(w.Tasks) == n
	})

	if st, err := s.Load(); err != nil || len(st.Tasks) != n {
		t.Errorf("got %d stored tasks, %v, want one of each schedule and none that has expired", len(st.Tasks), err)
	}
}

// storeWithWeb returns a store in which an earlier term has placed web/0 on cell a and web/1 on b.
func storeWithWeb(t *testing.T) *store.Store {
	return storeWith(t, webApp(2), app.StoreChange{PutPlacements: []app.Placement{
		{ID: "on-a", App: "web", Index: 0, Cell: "a", Revision: 1}, {ID: "on-b", App: "web", Index: 1, Cell: "b", Revision: 1},
	}})
}

func TestCellThatWasSeenDyingGetsNoGrace(t *testing.T) {
	t.Parallel()
	sch := startWith(t, scheduler.Config{
		Store: storeWithWeb(t), Members: newFakeMembers(aliveCell("c", 1000)).Get, RestartGrace: time.Hour,
		SeenDead: func(cell string) bool { return cell == "a" },
	})
	until(t, sch, "only the instance on a has moved", func() bool { return placedOn(sch, "web") == "c b" })
}

func TestCellThatDiedBeforeTheElectionIsReportedOnce(t *testing.T) {
	t.Parallel()
	deaths := make(chan string, 100)
	members := newFakeMembers(aliveCell("c", 1000))
	st := storeWithWeb(t)
	keepsInUse := app.StoredVolume{ID: app.NewGUID(), VolumeKey: app.VolumeKey{App: "db", Name: "data"}, Cell: "a"}
	if err := st.Commit(app.StoreChange{PutVolumes: []app.StoredVolume{keepsInUse}}); err != nil {
		t.Fatal(err)
	}

	sch := startWith(t, scheduler.Config{
		Store: st, Members: members.Get, RestartGrace: time.Hour,
		SeenDead: func(cell string) bool { return cell == "a" },
		EmitEvent: func(e app.Event) {
			if e.Kind == app.EventCellDead {
				deaths <- e.Cell
			}
		},
	})
	until(t, sch, "the instance has left a", func() bool { return placedOn(sch, "web") == "c b" })
	members.Set(aliveCell("d", 1000))
	until(t, sch, "the instance has left c", func() bool { return placedOn(sch, "web") == "d b" })

	var got []string
	for len(deaths) > 0 {
		got = append(got, <-deaths)
	}
	if strings.Join(got, " ") != "a c" {
		t.Errorf("got the deaths of %q, want a and c, but not b, which may still come back", got)
	}
}

func TestRoutesAreInheritedUntilTheCellReports(t *testing.T) {
	t.Parallel()
	sch, err := scheduler.New(scheduler.Config{Store: storeWithWeb(t), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}

	running := func(id, cell string, index int) wire.RouteInstance {
		return wire.RouteInstance{ID: id, App: "web", Index: index, Cell: cell, State: app.Running}
	}
	sch.Inherit([]wire.RouteConfig{{Name: "web", Instances: []wire.RouteInstance{
		running("on-a", "a", 0), running("on-b", "b", 1), running("no-longer-placed", "b", 2),
	}}})
	routed := func() (ids string) {
		all, _ := sch.Routable([]string{"web"})
		for _, in := range all[0].Instances {
			if in.State == app.Running {
				ids += in.ID + " "
			}
		}
		return ids
	}

	if got := routed(); got != "on-a on-b " {
		t.Errorf("got routes to %q, want both placed instances", got)
	}
	if err := sch.Report(wire.CellReport{Cell: "b"}); err != nil {
		t.Fatal(err)
	}
	if got := routed(); got != "on-a " {
		t.Errorf("after b has reported nothing: got routes to %q", got)
	}
}

// The earlier term was draining web/1, which a new one can't know before its cell reports.
func TestDrainGoesOnInTheNextTerm(t *testing.T) {
	t.Parallel()
	s := storeWithWeb(t)
	if err := s.Commit(app.StoreChange{PutApps: []app.App{webApp(1)}}); err != nil {
		t.Fatal(err)
	}

	sch := startWith(t, scheduler.Config{
		Store: s, Members: newFakeMembers(aliveCell("a", 1000), aliveCell("b", 1000)).Get,
		OpenRequests: func(in app.Instance, _ time.Time) app.OpenRequests {
			return app.OpenRequests{Uploads: min(1, len(in.ID))}
		},
	})

	surplus := func() (in app.Instance) {
		if st, _ := sch.Status("web"); len(st.Instances) == 2 {
			in = st.Instances[1]
		}
		return in
	}

	until(t, sch, "it is drained instead of stopped", func() bool { return surplus().Draining })
	reportRunning(t, sch, "b")
	until(t, sch, "it waits for its upload", func() bool { return surplus().OpenRequests.Uploads == 1 })
}
