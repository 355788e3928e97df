package scheduler

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

func TestSplitPlanStopsBeforeItStarts(t *testing.T) {
	named := func(ids ...string) (all []app.Placement) {
		for _, id := range ids {
			all = append(all, app.Placement{ID: id})
		}
		return all
	}

	for limit := 1; limit <= 6; limit++ {
		var order []string
		rest := placement.Decision{Stop: named("stop-1", "stop-2"), Start: named("start-1", "start-2", "start-3")}
		for more := true; more; {
			var part placement.Decision
			part, rest, more = splitPlan(rest, limit)
			if n := len(part.Stop) + len(part.Start); n == 0 || n > limit {
				t.Fatalf("limit %d: a part has %d changes", limit, n)
			}
			for _, p := range slices.Concat(part.Stop, part.Start) {
				order = append(order, p.ID)
			}
		}

		if want := []string{"stop-1", "stop-2", "start-1", "start-2", "start-3"}; !slices.Equal(order, want) {
			t.Errorf("limit %d: got %v, want %v", limit, order, want)
		}
	}
}

func TestBatchesShrinkUntilTheStoreTakesThem(t *testing.T) {
	left := 1000
	err := inBatches(func(limit int) (bool, error) {
		if limit > 100 {
			return true, app.Invalid("too large")
		}
		left -= min(left, limit)
		return left > 0, nil
	})
	if err != nil || left != 0 {
		t.Errorf("got %v with %d items left", err, left)
	}
	if err := inBatches(func(int) (bool, error) { return true, app.Invalid("too large") }); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("got %v for an item that never fits", err)
	}
}

func TestPlanWaitsForTheEndOfABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(Scheduler)
		began := time.Now()
		s.lockForPlan(1000)
		if took := time.Since(began); took != 0 {
			t.Errorf("without other changes, it waited for %v", took)
		}

		const burst = time.Second
		time.AfterFunc(burst, s.writeMu.Unlock)
		s.lockForPlan(1000)
		if took := time.Since(began); took < burst || took > burst+100*time.Millisecond {
			t.Errorf("it waited for %v, and the burst took %v", took, burst)
		}
	})
}
