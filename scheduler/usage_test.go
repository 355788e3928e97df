package scheduler_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/store/storetest"
)

// A report with only the usage applies to the instances of the last whole one, and to no others.
func TestUsageReports(t *testing.T) {
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 512)), time.Minute)
	if _, err := s.Create(asAdmin(t), webApp(2)); err != nil {
		t.Fatal(err)
	}

	until(t, s, "placed", func() bool { return placedOn(s, "web") == "a a" })
	usage := []app.InstanceUsage{{MemoryBytes: 10, CPUPercent: 1}, {MemoryBytes: 5, DiskBytes: 7}}
	st, _ := s.Status("web")
	reversed := []app.Instance{st.Instances[1], st.Instances[0]}

	for _, step := range []struct {
		what   string
		report wire.CellReport
		want   error
	}{
		{"before any whole report", wire.CellReport{Checksum: "x", Usage: usage}, app.ErrConflict},
		{"whole, in another order", wire.CellReport{Checksum: "x", Instances: reversed}, nil},
		{"in that order", wire.CellReport{Checksum: "x", Usage: usage}, app.ErrConflict},
		{"whole", wire.CellReport{Checksum: "y", Instances: st.Instances}, nil},
		{"late", wire.CellReport{Checksum: "x", Usage: usage}, app.ErrConflict},
		{"too short", wire.CellReport{Checksum: "y", Usage: usage[:1]}, app.ErrConflict},
		{"fitting", wire.CellReport{Checksum: "y", Usage: usage}, nil},
		{"doubled", wire.CellReport{Checksum: "y", Usage: usage}, nil},
	} {
		step.report.Cell = "a"
		if err := s.Report(step.report); !errors.Is(err, step.want) {
			t.Errorf("%s: got %v, want %v", step.what, err, step.want)
		}
	}

	if st, _ := s.Status("web"); st.Instances[0].MemoryBytes != 10 || st.Instances[1].MemoryBytes != 5 {
		t.Errorf("instances: %+v", st.Instances)
	}

	byApp := s.Usage()
	if want := (app.InstanceUsage{MemoryBytes: 15, CPUPercent: 1, DiskBytes: 7}); byApp["web"] != want {
		t.Errorf("sums: %v, want %v", byApp, want)
	}
}

// Usage counts from the next plan on, and an update that it keeps waiting can be switched to recreate.
func TestUpdateOfAnAppWithoutALimit(t *testing.T) {
	s := start(t, storetest.Open(t), newFakeMembers(aliveCell("a", 512)), time.Minute)
	a := webApp(1)
	a.MemoryMB = 0

	a, err := s.Create(asAdmin(t), a)
	if err != nil {
		t.Fatal(err)
	}

	until(t, s, "placed", func() bool { return placedOn(s, "web") == "a" })
	st, _ := s.Status("web")
	st.Instances[0].State = app.Running

	for _, r := range []wire.CellReport{{Instances: st.Instances}, {Usage: []app.InstanceUsage{{MemoryBytes: 300 << 20}}}} {
		r.Cell = "a"
		r.Checksum = "x"
		if err := s.Report(r); err != nil {
			t.Fatal(err)
		}
	}

	if c := s.Cells()[0]; c.Used.MemoryMB != 304 || c.UnlimitedMB != 304 {
		t.Errorf("the cell: %+v", c)
	}

	a.Image = "new"
	if a, err = s.Update(asAdmin(t), a, app.RolloutOptions{}); err != nil {
		t.Fatal(err)
	}

	until(t, s, "the update waits", func() bool {
		st, _ := s.Status("web")
		return len(st.Instances) == 1 && strings.Contains(st.Instances[0].Reason, "'ltc update web --strategy recreate'")
	})

	if _, err = s.Update(asAdmin(t), a, app.RolloutOptions{Strategy: app.Recreate}); err != nil {
		t.Fatal(err)
	}

	until(t, s, "the new revision is placed", func() bool {
		w, _ := s.DesiredState("a")
		return len(w.Assignments) == 1 && w.Assignments[0].App.Revision == 2
	})
}
