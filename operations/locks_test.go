package operations

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

func (b *bench) lock(ctx context.Context, resources ...Resource) (unlock func()) {
	b.t.Helper()
	unlock, err := b.TryLock(ctx, resources...)
	if err != nil {
		b.t.Fatal(err)
	}
	return unlock
}

func TestWaiterIsToldWhoHasTheLock(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		holder := b.start(ann, app.OperationMove, "shop")
		waiter := b.start(bob, app.OperationSnapshot, "shop")
		unlock := b.lock(holder.Context(), "a", "b")
		go b.Lock(waiter.Context(), "b", "c")

		got := b.expect(waiter, app.OperationWaiting)
		advice := "ltc operation cancel " + holder.spec.ID
		if got.WaitsFor != holder.spec.ID || len(got.Output) != 1 || !strings.Contains(got.Output[0], advice) {
			t.Errorf("got %+v", got)
		}
		if b.IsLocked("c") {
			t.Error("it has a part of its resources")
		}
		if _, err := b.TryLock(b.t.Context(), "a"); !errors.Is(err, app.ErrOperationUnderWay) {
			t.Errorf("got %v", err)
		}

		unlock()
		b.expect(waiter, app.OperationRunning)
		if !b.IsLocked("c") || b.IsLocked("a") {
			t.Error("the locks haven't changed hands")
		}
	})
}

func TestLocksGoInOrderOfArrival(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		unlock := b.lock(b.t.Context(), "a")
		leaving, leave := context.WithCancel(b.t.Context())
		var order []int
		for i, ctx := range []context.Context{b.t.Context(), leaving, b.t.Context(), b.t.Context(), b.t.Context()} {
			go func() {
				if unlock, err := b.Lock(ctx, "a"); err == nil {
					order = append(order, i)
					unlock()
				}
			}()
			settle()
		}

		leave()
		settle()
		unlock()
		settle()
		if !slices.Equal(order, []int{0, 2, 3, 4}) || len(b.locks) > 0 {
			t.Errorf("the order was %v, and %d locks are left", order, len(b.locks))
		}
	})
}

func TestHolderCanTakeWhatItsWaiterAlsoWants(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		b.lock(b.t.Context(), "a")
		go b.Lock(b.t.Context(), "a", "b")
		settle()
		b.lock(b.t.Context(), "b")

		if _, err := b.TryLock(b.t.Context(), "b"); !errors.Is(err, app.ErrConflict) {
			t.Errorf("got %v", err)
		}
	})
}

func TestRecordHasItsSteps(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		j := b.start(ann, app.OperationRestore, "shop")
		j.SetStep("Copying")
		j.SetAmount(1, 4)
		j.SetStep("Copying")
		if got := b.expect(j, app.OperationRunning); got.Step != "Copying (25 %)" {
			t.Errorf("the step is %q", got.Step)
		}

		j.SetStep("Switching")
		if got := b.expect(j, app.OperationRunning); got.Step != "Switching" {
			t.Errorf("the step is %q", got.Step)
		}
		j.finish()
		got := b.expect(j, app.OperationSucceeded).Steps
		if len(got) != 2 || got[0].Text != "Copying" || !got[1].BeganAt.After(got[0].BeganAt) {
			t.Errorf("the steps are %v", got)
		}
	})
}
