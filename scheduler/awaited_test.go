package scheduler_test

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// Routers hold requests at every step of a start, and are told as soon as there is nothing to wait for.
func TestRoutersKnowWhetherToWait(t *testing.T) {
	members := newFakeMembers(aliveCell("a", 1000))
	s := start(t, storetest.Open(t), members, time.Minute)
	feed := s.Subscribe(changes.Key{Kind: changes.Routes})
	defer feed.Close()

	var sent wire.RouteConfig
	awaited := func() bool {
		if names, _ := feed.Next(); slices.Contains(names[changes.Routes], "web") {
			routes, _ := s.Routable([]string{"web"})
			sent = routes[0]
		}
		return sent.Awaited
	}

	web := webApp(1)
	web.MemoryMB = 2000
	if _, err := s.Create(asAdmin(t), web); err != nil {
		t.Fatal(err)
	}

	until(t, s, "it doesn't fit", func() bool { awaited(); return s.Statuses()[0].Instances[0].Reason != "" })
	if awaited() {
		t.Error("requests wait for an instance that fits nowhere")
	}

	members.Set(aliveCell("a", 4000))
	until(t, s, "it is placed", func() bool { return placedOn(s, "web") == "a" })
	placed := s.Statuses()[0].Instances[0]
	for _, step := range []struct {
		name string
		in   app.Instance
		want bool
	}{
		{"it starts", app.Instance{State: app.Claimed}, true},
		{"it isn't ready yet", app.Instance{State: app.Running, Unready: true}, true},
		{"that takes too long", app.Instance{State: app.Running, Unready: true, Cause: app.CauseUnready}, false},
		{"it is ready", app.Instance{State: app.Running}, false},
		{"it is no longer ready", app.Instance{State: app.Running, Unready: true, Cause: app.CauseUnready}, false},
		{"it starts after a crash", app.Instance{State: app.Claimed, Crashes: 1}, false},
		{"it isn't ready after a crash", app.Instance{State: app.Running, Unready: true, Crashes: 1}, false},
	} {
		step.in.ID = placed.ID
		step.in.App = placed.App
		step.in.Cell = placed.Cell
		step.in.Revision = placed.Revision
		if err := s.Report(wire.CellReport{Cell: "a", Instances: []app.Instance{step.in}}); err != nil {
			t.Fatal(err)
		}
		if got := awaited(); got != step.want {
			t.Errorf("%s: requests wait: %v, want %v", step.name, got, step.want)
		}
	}
}

// Between the end of an old instance and the next plan, or before the first plan, there is no placement.
func TestRequestsWaitForThePlan(t *testing.T) {
	s, err := scheduler.New(scheduler.Config{
		Store: storetest.Open(t), Members: newFakeMembers(aliveCell("a", 1000)).Get, Domain: "d.test", Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Create(asAdmin(t), webApp(1)); err != nil { // s doesn't run, so there is no plan
		t.Fatal(err)
	}
	if st := s.Statuses()[0]; st.Instances[0].State != app.Unclaimed || !st.Awaited {
		t.Errorf("got %+v", st)
	}
}
