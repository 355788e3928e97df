package scheduler_test

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// An app takes 400 of a cell's 512 MiB, and 1 MiB while it sleeps. Another one needs 256.
func TestRoomBesideASleepingApp(t *testing.T) {
	for name, tt := range map[string]struct {
		limitMB    int
		overcommit bool
	}{"limit": {400, false}, "no limit": {0, false}, "limit, overcommit": {400, true}, "no limit, overcommit": {0, true}} {
		t.Run(name, func(t *testing.T) {
			s := startWith(t, scheduler.Config{
				Store: storetest.Open(t), Members: newFakeMembers(aliveCell("a", 512)).Get, RestartGrace: time.Minute, Overcommit: tt.overcommit,
			})
			create := func(name string, mb int) {
				a := webApp(1)
				a.Name = name
				a.MemoryMB = mb
				a.Routes = nil
				if _, err := s.Create(asAdmin(t), a); err != nil {
					t.Fatal(err)
				}
			}

			waits := func(name string) func() bool {
				return func() bool {
					st, _ := s.Status(name)
					return len(st.Instances) == 1 && st.Instances[0].Cause == app.CauseRoom
				}
			}

			create("web", tt.limitMB)
			until(t, s, "placed", func() bool { return placedOn(s, "web") == "a" })
			st, _ := s.Status("web")
			report := func(state app.SleepState, bytes int64) {
				in := st.Instances[0]
				in.State = app.Running
				in.MemoryMB = tt.limitMB
				in.MemoryBytes = bytes
				in.Sleep = &app.SleepStatus{State: state, AwakeBytes: 400 << 20}
				if err := s.Report(wire.CellReport{Cell: "a", Instances: []app.Instance{in}}); err != nil {
					t.Fatal(err)
				}
			}

			uses := func(want int) {
				t.Helper()
				if got := s.Cells()[0].Used.MemoryMB; got != want {
					t.Errorf("the cell has %d MiB in use, want %d", got, want)
				}
			}

			report(app.SleepAwake, 400<<20)
			create("second", 256)
			until(t, s, "the second app waits", waits("second"))

			report(app.SleepAsleep, 1<<20)
			if !tt.overcommit {
				create("third", 256)
				until(t, s, "there is still no room", waits("third"))
				uses(400)
				return
			}
			until(t, s, "the second app is placed", func() bool { return placedOn(s, "second") == "a" })
			uses(1 + 256)

			report(app.SleepAwake, 400<<20)
			create("third", 64)
			until(t, s, "the cell is full", waits("third"))
			uses(400 + 256)
			if w, _ := s.DesiredState("a"); len(w.Assignments) != 2 {
				t.Errorf("after the app has woken, the cell has %d instances, want 2", len(w.Assignments))
			}
		})
	}
}
