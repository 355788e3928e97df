package scheduler_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/scheduler"
	"lattice/store/storetest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// assignedCount returns how many instances a cell is told to run after a minute of virtual time.
func assignedCount(t *testing.T, s *scheduler.Scheduler, cell string) int {
	t.Helper()
	time.Sleep(time.Minute)
	w, err := s.DesiredState(cell)
	must(t, err)
	return len(w.Assignments)
}

// An instance on NFS only starts on another cell when the old cell says that its container has ended, also under a new leader.
func TestHandoverBetweenCellsOutlastsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := storetest.Open(t)
		members := newFakeMembers(aliveCell("a", 512), aliveCell("b", 512))
		first := start(t, st, members, time.Minute)
		a := webApp(1)
		a.Volumes = []app.Volume{{Source: "nfs://nas/db", Path: "/data"}}
		must(t, errOf(first.Create(asAdmin(t), a)))
		until(t, first, "placed", func() bool { return placedOn(first, "web") == "a" })
		reportRunning(t, first, "a")

		must(t, first.Drain(asAdmin(t), "a", 0))
		if assignedCount(t, first, "a")+assignedCount(t, first, "b") != 0 {
			t.Fatal("a cell is told to run it while the old container stops")
		}
		if reason := first.Statuses()[0].Instances[0].Reason; !strings.Contains(reason, "previous instance on cell a") {
			t.Errorf("got the reason %q", reason)
		}

		second := start(t, st, members, time.Minute)
		if assignedCount(t, second, "b") != 0 {
			t.Fatal("the new leader starts it before it has heard from the old cell")
		}
		reportRunning(t, second, "a")
		if assignedCount(t, second, "b") != 1 {
			t.Error("it doesn't start after the old container has ended")
		}
	})
}

func TestHandoverWaitsWhileTheOldMachineRuns(t *testing.T) {
	for machineRuns, want := range map[bool]int{true: 0, false: 1} {
		synctest.Test(t, func(t *testing.T) {
			members := newFakeMembers(aliveCell("a", 512), aliveCell("b", 512))
			s := startWith(t, scheduler.Config{
				Store: storetest.Open(t), Members: members.Get, MachineRuns: func(string) bool { return machineRuns },
			})
			a := webApp(1)
			a.Volumes = []app.Volume{{Source: "nfs://nas/db", Path: "/data"}}
			must(t, errOf(s.Create(asAdmin(t), a)))
			until(t, s, "placed", func() bool { return placedOn(s, "web") == "a" })
			reportRunning(t, s, "a")

			members.Set(aliveCell("b", 512))
			if got := assignedCount(t, s, "b"); got != want {
				t.Errorf("the machine runs: %v; got %d new instances, want %d", machineRuns, got, want)
			}
		})
	}
}

func TestRenameIsRefusedWhileTheOldNameRuns(t *testing.T) {
	for _, peers := range [][]string{{"postgres"}, nil} { // a client may send none
		s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 1024)), time.Minute)
		a := webApp(1)
		a.ApplySet = "shop"
		a.Volumes = []app.Volume{{Source: "data", Path: "/data", Shared: true}}
		must(t, errOf(s.Create(asAdmin(t), a)))

		a.Name = "postgres"
		a.DataPeers = peers
		if _, err := s.Create(asAdmin(t), a); !errors.Is(err, app.ErrConflict) {
			t.Errorf("with the peers %q: got %v, want ErrConflict", peers, err)
		}
		a.DataPeers = []string{"postgres", "web"}
		must(t, errOf(s.Create(asAdmin(t), a)))
	}
}

// The store has placements, but no records of host paths.
func TestHostPathsOfExistingPlacementsAreRecorded(t *testing.T) {
	st := storetest.Open(t)
	a := webApp(1)
	a.Volumes = []app.Volume{{Source: "/srv/db", Path: "/data"}}
	must(t, st.Commit(app.StoreChange{
		PutApps: []app.App{a}, PutRevisions: []app.Revision{{App: a}},
		PutPlacements: []app.Placement{{ID: "old", App: "web", Cell: "b", Revision: 1}},
	}))

	s := start(t, st, newFakeMembers(aliveCell("a", 512)), 0)
	until(t, s, "it waits for b", func() bool { return s.Statuses()[0].Instances[0].Cause == app.CauseHostPath })
}

func TestRollbackKeepsTheCurrentData(t *testing.T) {
	for source, want := range map[string]error{"data": nil, "/srv/db": app.ErrInvalid, "older": app.ErrInvalid} {
		s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 512)), time.Minute)
		a := webApp(0)
		a.Volumes = []app.Volume{{Source: source, Path: "/data"}}
		must(t, errOf(s.Create(asAdmin(t), a)))
		a.Volumes = []app.Volume{{Source: "data", Path: "/data", Shared: true}}
		must(t, errOf(s.Update(asAdmin(t), a, app.RolloutOptions{})))
		until(t, s, "updated", func() bool { return s.Statuses()[0].App.Rollout.Ended() })

		if _, err := s.Rollback(asAdmin(t), "web", 0); !errors.Is(err, want) {
			t.Errorf("back to %s: got %v, want %v", source, err, want)
		}
	}
}
