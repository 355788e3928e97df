package operations

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

var testRecovery = Recovery[string]{Kinds: []app.OperationKind{app.OperationUpgrade, app.OperationRemoval}}

// serve settles the operations of b until the returned function is called, or the test ends.
func (b *bench) serve(settler func(ctx context.Context, state string) error) (stop func()) {
	testRecovery.Register(b.Runner, func(ctx context.Context, _ app.Operation, state string) error { return settler(ctx, state) })

	ctx, cancel := context.WithCancel(b.t.Context())
	var serving sync.WaitGroup
	serving.Go(func() { b.Serve(ctx) })
	stop = func() {
		cancel()
		serving.Wait()
	}
	b.t.Cleanup(stop)
	return stop
}

// halfway returns an operation of ann that has passed two checkpoints.
func (b *bench) halfway(kind app.OperationKind) *job {
	j := b.start(ann, kind, "shop")
	testRecovery.Checkpoint(j.Context(), "first")
	testRecovery.Checkpoint(j.Context(), "second")
	return j
}

// survivor returns a store with what b has stored so far, as after a power cut.
func (b *bench) survivor() table.Store {
	records, err := table.Open[record](b.store, recordKind)
	if err != nil {
		b.t.Fatal(err)
	}

	copied := &Runner{cfg: Config{Store: &table.Memory{}}}
	if err := copied.write(records.All()); err != nil {
		b.t.Fatal(err)
	}
	return copied.cfg.Store
}

func TestNextLeaderSettlesUnderTheClaim(t *testing.T) {
	for name, tt := range map[string]struct {
		result error
		want   app.OperationState
	}{
		"done":   {nil, app.OperationSucceeded},
		"undone": {errors.New("it was undone"), app.OperationInterrupted},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(b *bench) {
				upgrade := b.halfway(app.OperationUpgrade)
				next := newBench(b.t, b.survivor())
				deploy := next.start(bob, app.OperationDeploy, "shop")
				next.expect(deploy, app.OperationWaiting)

				next.serve(func(_ context.Context, state string) error {
					if state != "second" {
						b.t.Errorf("got the state %q", state)
					}
					time.Sleep(time.Hour)
					return tt.result
				})
				next.expect(deploy, app.OperationWaiting)
				time.Sleep(time.Hour)

				if got := next.expect(upgrade, tt.want); got.User != "ann" || len(next.events) != 1 {
					b.t.Errorf("got %+v, with the events %q", got, next.events)
				}
				next.expect(deploy, app.OperationRunning)
				newBench(b.t, next.survivor()).expect(upgrade, tt.want)
			})
		})
	}
}

func TestStoppingLeaderHandsItsWorkOver(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		term, endTerm := context.WithCancel(b.t.Context())
		b.EndWith(term)
		removal := b.halfway(app.OperationRemoval)
		endTerm()
		if err := removal.End(context.Canceled); !errors.Is(err, app.ErrUnavailable) {
			b.t.Errorf("got %v", err)
		}

		second := newBench(b.t, b.store)
		stop := second.serve(func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		})
		second.expect(removal, app.OperationRunning)
		stop()

		third := newBench(b.t, b.store)
		third.serve(func(context.Context, string) error { return nil })
		third.expect(removal, app.OperationSucceeded)
		if len(b.events)+len(second.events) > 0 {
			b.t.Errorf("it has ended twice: %q %q", b.events, second.events)
		}
	})
}

func TestCancellationOutlastsItsLeader(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		removal, err := b.Begin(app.WithPrincipal(b.t.Context(), ann), Spec{Kind: app.OperationRemoval, Projects: []string{"shop"}})
		if err != nil {
			b.t.Fatal(err)
		}
		testRecovery.Checkpoint(removal.Context(), "")
		if err := b.Cancel(bob, removal.spec.ID); err != nil {
			b.t.Fatal(err)
		}

		next := newBench(b.t, b.survivor())
		next.serve(func(ctx context.Context, _ string) error {
			if ForUndo(ctx).Err() != nil {
				b.t.Error("it can't be undone")
			}
			return ctx.Err()
		})
		if got := next.expect(&job{Op: removal}, app.OperationCancelled); !strings.Contains(got.Error, "bob") {
			b.t.Errorf("got %+v", got)
		}
	})
}

func TestRestoredStoreResumesNothing(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		removal := b.halfway(app.OperationRemoval)
		restored, err := Open(Config{Store: b.survivor(), StoreID: "other", Emit: func(app.Event) {}, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			b.t.Fatal(err)
		}

		next := &bench{Runner: restored, t: b.t}
		next.serve(func(context.Context, string) error {
			b.t.Error("the removal was resumed")
			return nil
		})
		next.expect(removal, app.OperationInterrupted)
	})
}

func TestUnsettledWorkIsRetriedAndReported(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		upgrade := b.halfway(app.OperationUpgrade)
		_ = upgrade.End(Unsettled(errors.New("row hush is stuck")))
		b.expect(b.start(bob, app.OperationStart, "shop"), app.OperationRunning)
		for range 2 * keptPerProject {
			time.Sleep(time.Millisecond)
			spec := Spec{Kind: app.OperationMove, Projects: []string{"shop"}}
			_ = b.Run(app.WithPrincipal(b.t.Context(), ann), spec, func(context.Context) error { return nil })
		}

		var isRepaired atomic.Bool
		next := newBench(b.t, b.survivor())
		next.serve(func(context.Context, string) error {
			if !isRepaired.Load() {
				return Unsettled(errors.New("row hush is still stuck"))
			}
			return errors.New("it was undone")
		})
		time.Sleep(5 * retryInterval)
		problems := next.Problems(time.Now())
		if len(problems) != 1 || problems[0].Project != "shop" || strings.Contains(problems[0].String(), "hush") {
			b.t.Errorf("got the problems %+v", problems)
		}

		isRepaired.Store(true)
		time.Sleep(retryInterval)
		settle()
		if problems := next.Problems(time.Now()); len(problems) > 0 {
			b.t.Errorf("after the repair, got the problems %+v", problems)
		}
	})
}

func TestWorkIsAdoptedOnce(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		spec := Spec{Kind: app.OperationUpgrade, Projects: []string{"shop"}, Subject: "database db.shop"}
		testRecovery.Adopt(b.Runner, spec, "state")
		testRecovery.Adopt(b.Runner, spec, "state")
		if b.IsClaimed("shop", Data) {
			b.t.Error("it has taken a claim without waiting for it")
		}

		b.serve(func(context.Context, string) error { return nil })
		settle()
		if all := b.List(); len(all) != 1 || all[0].State != app.OperationSucceeded {
			b.t.Errorf("got %+v", all)
		}
	})
}

func TestCheckpointsOnlyApplyToTheirKinds(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		testRecovery.Checkpoint(b.t.Context(), "without an operation")
		fork := b.halfway(app.OperationFork)
		newBench(b.t, b.survivor()).expect(fork, app.OperationInterrupted)
	})
}

// A removal that has ended while the disk was full is still open in the store. It must not hit what is deployed afterwards.
func TestEndIsStoredBeforeTheNextDeploy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &fullStore{}
		b := newBench(t, store)
		removal := b.halfway(app.OperationRemoval)
		store.isFull = true
		removal.finish()
		b.expect(removal, app.OperationSucceeded)

		store.isFull = false
		if _, err := b.Begin(t.Context(), Spec{Kind: app.OperationDeploy, Projects: []string{"shop"}, Unrecorded: true}); err != nil {
			t.Fatal(err)
		}
		newBench(t, b.survivor()).expect(removal, app.OperationSucceeded)
	})
}

func TestPanicInARecoveryEndsOnlyItsOperation(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		removal := b.halfway(app.OperationRemoval)
		next := newBench(b.t, b.survivor())
		next.serve(func(context.Context, string) error { panic("bug") })
		next.expect(removal, app.OperationInterrupted)
		next.expect(next.start(ann, app.OperationDeploy, "shop"), app.OperationRunning)
	})
}
