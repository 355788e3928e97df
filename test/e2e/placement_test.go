package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/test/tier"
)

// TestRebalanceUnderLoad lets all instances be on one of two cells and moves half
// of them while requests come: none may fail. Then rules say what may not be.
func TestRebalanceUnderLoad(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	_, brain, _ := cluster(t, "c1", "c2")
	brain.ltc("cell", "drain", "c2")
	brain.ltc("create", "hello", "lattice/hello", "-i", "4")
	brain.ltc("cell", "undrain", "c2")
	if got := perCell(brain.status("hello")); got["c1"] != 4 {
		t.Fatalf("instances by cell: %v, want all on c1", got)
	}
	if out := brain.ltc("cluster", "rebalance", "--dry-run"); strings.Count(out, "c2") < 2 {
		t.Errorf("to move:\n%s", out)
	}

	load := brain.load("hello", 200)
	start := time.Now()
	brain.ltc("cluster", "rebalance")

	eventually(t, 60*time.Second, "two on each cell", func() string {
		if got := perCell(brain.status("hello")); got["c1"] != 2 || got["c2"] != 2 || len(brain.status("hello").Instances) != 4 {
			return fmt.Sprint(got)
		}
		return ""
	})
	load.end(t, fmt.Sprintf("rebalance (%v)", time.Since(start).Round(time.Millisecond)))

	code, _, errs := brain.lattice("create", "alone", "lattice/hello", "-i", "3", "--one-per-cell")
	if code != 11 || !strings.Contains(errs, "2 cells already run one of its instances") {
		t.Errorf("three on two cells, one each: exit code %d, want 11 with the reason:\n%s", code, errs)
	}
	eventually(t, long, "alone runs once on each cell", func() string {
		got := perCell(brain.status("alone"))
		return either(got["c1"] == 1 && got["c2"] == 1, fmt.Sprint(got))
	})
	code, _, errs = brain.lattice("create", "elsewhere", "lattice/hello", "--require", "gpu")
	if code != 11 || !strings.Contains(errs, "2 cells lack label gpu=*") {
		t.Errorf("a label that no cell has: exit code %d, want 11 with the reason:\n%s", code, errs)
	}
	if code, out, _ := brain.lattice("cluster", "simulate", "--live", "--lose", "c2"); code != 11 || !strings.Contains(out, "alone") {
		t.Errorf("simulate the loss of c2: exit code %d, want 11:\n%s", code, out)
	}
}
