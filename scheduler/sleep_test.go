package scheduler_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/store/storetest"
)

// Each cell hears whether the rest of a project is idle, and only about the apps that sleep.
func TestSleepOrders(t *testing.T) {
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 4096), aliveCell("b", 4096)), time.Minute)
	for name, cell := range map[string]string{"web.shop": "a", "db.shop": "b", "cron.shop": "b", "blog": "a", "wiki": "b"} {
		a := webApp(1)
		a.Name = name
		a.PlacementRules.Cell = cell

		switch name {
		case "cron.shop":
			a.SleepMode = app.SleepNever
		case "blog", "wiki":
			a.SleepAfter = app.Duration(time.Hour)
		}

		if _, err := s.Create(asAdmin(t), a); err != nil {
			t.Fatal(err)
		}
		until(t, s, name+" is placed", func() bool { return placedOn(s, name) == cell })
	}

	order := func(cell, name string) string {
		w, _ := s.DesiredState(cell)
		for _, as := range w.Assignments {
			if as.App.Name == name && as.Sleep != nil {
				return strings.TrimSpace(fmt.Sprintln(as.Sleep.SleepPolicy, as.Sleep.Group, as.Sleep.Elsewhere, as.Sleep.Busy))
			}
		}
		return "none"
	}

	feed := s.Subscribe(changes.Key{Kind: changes.DesiredState, Name: "a"})
	defer feed.Close()

	// step checks the order of web.shop after a change, and that its cell is told.
	step := func(want string, change func()) {
		t.Helper()
		feed.Next()
		change()
		if got := order("a", "web.shop"); got != want {
			t.Errorf("got the order %s, want %s", got, want)
		}
		if told, _ := feed.Next(); len(told[changes.DesiredState]) == 0 {
			t.Errorf("the cell isn't told about the order %s", want)
		}
	}

	setProject := func(after time.Duration) func() {
		return func() {
			change := func(p app.Project) app.Project {
				p.SleepAfter = app.Duration(after)
				p.SleepMode = app.SleepStop
				return p
			}
			if _, err := s.ChangeProject(asAdmin(t), "shop", change); err != nil {
				t.Fatal(err)
			}
		}
	}

	reportDB := func(state app.SleepState) func() {
		return func() {
			w, _ := s.DesiredState("b")
			r := wire.CellReport{Cell: "b"}
			for _, as := range w.Assignments {
				in := app.Instance{ID: as.ID, App: as.App.Name, Cell: "b", State: app.Running}
				if as.App.Name == "db.shop" {
					in.Sleep = &app.SleepStatus{State: state}
				}
				r.Instances = append(r.Instances, in)
			}

			if err := s.Report(r); err != nil {
				t.Fatal(err)
			}
		}
	}

	step("after 1m0s (stop) [db.shop web.shop] unknown", setProject(time.Minute))
	step("after 1m0s (stop) [db.shop web.shop] busy db.shop/0", reportDB(app.SleepAwake))
	step("after 1m0s (stop) [db.shop web.shop] idle", reportDB(app.SleepIdle))
	step("after 1m0s (stop) [db.shop web.shop] busy db.shop/0", reportDB(app.SleepAwake))
	if got, want := order("a", "blog")+order("b", "cron.shop"), "after 1h0m0s (freeze) [blog]none"; got != want {
		t.Errorf("the orders of an app on its own, and of one that never sleeps: got %s, want %s", got, want)
	}
	step("none", setProject(0))
}
