package scheduler_test

import (
	"strings"
	"sync/atomic"
	"testing"

	"lattice/app"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// routedTo returns the cells of the instances that get requests.
func routedTo(s *scheduler.Scheduler, name string) string {
	var cells []string
	all, _ := s.Routable([]string{name})
	for _, st := range all {
		for _, in := range st.Instances {
			if in.State == app.Running && !in.Stopping {
				cells = append(cells, in.Cell)
			}
		}
	}
	return strings.Join(cells, " ")
}

// withKilledCell runs an app on the cell a, and then kills Lattice there. b is left.
func withKilledCell(t *testing.T, a app.App) (s *scheduler.Scheduler, g *fakeMembers, runs *atomic.Bool) {
	t.Helper()
	g = newFakeMembers(aliveCell("a", 512))
	runs = new(atomic.Bool)
	runs.Store(true)

	s = startWith(t, scheduler.Config{Store: storetest.Open(t), Members: g.Get, MachineRuns: func(string) bool { return runs.Load() }})
	if _, err := s.Create(asAdmin(t), a); err != nil {
		t.Fatal(err)
	}

	until(t, s, "placed", func() bool { return placedOn(s, "web") == "a" })
	reportRunning(t, s, "a")
	g.Set(aliveCell("b", 512))
	until(t, s, "the plan has given it up", func() bool { return placedOn(s, "web") == "b" || placedOn(s, "web") == "" })
	if got := routedTo(s, "web"); got != "a" || !s.Knows("a") {
		t.Fatalf("requests go to %q, want the old instance", got)
	}
	return s, g, runs
}

func TestUnsupervisedInstanceServesUntilReplaced(t *testing.T) {
	s, _, _ := withKilledCell(t, webApp(1))
	until(t, s, "replaced", func() bool { return placedOn(s, "web") == "b" })
	reportRunning(t, s, "b")
	until(t, s, "the new one has taken over", func() bool { return routedTo(s, "web") == "b" && !s.Knows("a") })
}

func TestUnsupervisedInstanceWithAVolume(t *testing.T) {
	db := webApp(1)
	db.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	t.Run("its cell returns", func(t *testing.T) {
		s, g, _ := withKilledCell(t, db)
		g.Set(aliveCell("a", 512), aliveCell("b", 512))
		until(t, s, "a is back", func() bool { return placedOn(s, "web") == "a" })
		before := routedTo(s, "web")
		reportRunning(t, s, "a")
		if after := routedTo(s, "web"); before != "a" || after != "a" {
			t.Errorf("requests go to %q before the first report, and to %q after it", before, after)
		}
	})

	t.Run("its machine goes", func(t *testing.T) {
		s, g, runs := withKilledCell(t, db)
		runs.Store(false)
		g.Set(aliveCell("b", 512))
		until(t, s, "it gets no requests", func() bool { return routedTo(s, "web") == "" })
	})

	t.Run("it is stopped", func(t *testing.T) {
		s, _, _ := withKilledCell(t, db)
		if _, err := s.SetStopped(asAdmin(t), "web", true); err != nil {
			t.Fatal(err)
		}
		until(t, s, "it gets no requests", func() bool { return routedTo(s, "web") == "" })
	})
}
