package scheduler_test

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/scheduler"
	"lattice/store/storetest"
)

// TestRebalanceStartsNewBeforeOld rebalances an app whose instances are all on one of two
// cells.
func TestRebalanceStartsNewBeforeOld(t *testing.T) {
	ctx := asAdmin(t)
	s, _ := cluster(t, nil)
	if err := s.Drain(ctx, "a", 10); err != nil {
		t.Fatal(err)
	}

	until(t, s, "a is empty", func() bool { return placedOn(s, "web") == "b b b" })
	if err := s.Undrain(ctx, "a"); err != nil {
		t.Fatal(err)
	}
	if b := s.RebalanceStatus(); len(b.Moves) != 1 || b.Running {
		t.Fatalf("to move: %+v", b)
	}
	if b, err := s.Rebalance(ctx, 0); err != nil || !b.Running || len(b.Moves) != 1 {
		t.Fatalf("rebalance: %+v, %v", b, err)
	}

	until(t, s, "spread again", func() bool {
		st, _ := s.Status("web")
		healthy := 0
		for _, in := range st.Instances {
			if in.State == app.Running {
				healthy++
			}
		}
		if healthy < 3 {
			t.Fatalf("only %d instances are healthy: %+v", healthy, st.Instances)
		}
		return !s.RebalanceStatus().Running && len(st.Instances) == 3 && strings.Contains(placedOn(s, "web"), "a")
	})

	if b := s.RebalanceStatus(); len(b.Moves) > 0 {
		t.Errorf("still to move: %+v", b)
	}
}

// With Config.RebalanceNewCells, instances move to a cell that joins.
func TestNewCellIsRebalanced(t *testing.T) {
	g := newFakeMembers(aliveCell("a", 2048))
	s := startWith(t, scheduler.Config{Store: storetest.Open(t), Members: g.Get, RebalanceNewCells: true})
	o := &fakeCells{crashing: map[string]bool{}}
	for _, id := range []string{"a", "b"} {
		o.follow(t, s, id)
	}

	if _, err := s.Create(asAdmin(t), webApp(4)); err != nil {
		t.Fatal(err)
	}

	until(t, s, "four run", func() bool { return revisions(s, "web") == "1 1 1 1" })
	g.Set(aliveCell("a", 2048), aliveCell("b", 2048))
	until(t, s, "two are on the new cell", func() bool {
		on := placedOn(s, "web")
		return len(strings.Fields(on)) == 4 && strings.Count(on, "b") == 2
	})
}
