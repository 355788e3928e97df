package operations

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

func TestEveryPairOfKinds(t *testing.T) {
	kinds := slices.Sorted(maps.Keys(claims))
	for _, first := range kinds {
		for _, second := range kinds {
			t.Run(fmt.Sprint(second, " during ", first), func(t *testing.T) {
				inVirtualTime(t, func(b *bench) { b.testPair(first, second) })
			})
		}
	}
}

func (b *bench) testPair(firstKind, secondKind app.OperationKind) {
	first := b.start(ann, firstKind, "shop")
	elsewhere := b.start(ann, secondKind, "blog")
	second := b.start(bob, secondKind, "shop")
	b.expect(elsewhere, app.OperationRunning)

	firstClaim := claims[firstKind]
	if firstClaim == Copy {
		firstClaim = Capture
	}

	switch meetings[claims[secondKind]][firstClaim] {
	case proceed:
		b.expect(first, app.OperationRunning)
	case cancel:
		b.expect(first, app.OperationCancelled)
	case refuse:
		b.expect(first, app.OperationRunning)
		if err := <-second.result; !errors.Is(err, app.ErrConflict) || !strings.Contains(err.Error(), first.spec.ID) {
			b.t.Errorf("got %v, want a conflict that names the other operation", err)
		}
		return
	case wait:
		got := b.expect(second, app.OperationWaiting)
		advice := "'ltc operation cancel " + first.spec.ID + "'"
		if firstKind == app.OperationRotation {
			advice = "can't be cancelled"
		}
		if got.WaitsFor != first.spec.ID || len(got.Output) != 1 || !strings.Contains(got.Output[0], advice) {
			b.t.Errorf("it waits for %q, and has said %q", got.WaitsFor, got.Output)
		}
		first.finish()
		b.expect(first, app.OperationSucceeded)
	}

	b.expect(second, app.OperationRunning)
	<-second.working
	second.finish()
	b.expect(second, app.OperationSucceeded)
}

func TestCancelledWaiterLeavesTheQueue(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		snapshot := b.start(ann, app.OperationSnapshot, "shop")
		restore := b.start(ann, app.OperationRestore, "blog", "shop")
		behind := b.start(ann, app.OperationSnapshot, "shop")
		b.expect(behind, app.OperationWaiting)

		if err := b.Cancel(ann, restore.spec.ID); err != nil {
			b.t.Fatal(err)
		}
		if got := b.expect(restore, app.OperationCancelled); got.Error != "it was cancelled by ann" {
			b.t.Errorf("got %q", got.Error)
		}
		for _, j := range []*job{snapshot, behind} {
			b.expect(j, app.OperationRunning)
		}
		if err := b.Cancel(ann, restore.spec.ID); !errors.Is(err, app.ErrConflict) {
			b.t.Errorf("a second cancellation: got %v", err)
		}
	})
}

func TestStuckDeployDoesNotStarveBackups(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		b.start(ann, app.OperationDeploy, "shop")
		backup := b.start(app.Principal{}, app.OperationBackup, "shop")
		time.Sleep(StuckAfter - time.Minute)
		b.expect(backup, app.OperationWaiting)

		time.Sleep(time.Minute)
		got := b.expect(backup, app.OperationRunning)
		if len(got.Output) != 2 || !strings.HasPrefix(got.Output[1], "warning: ") {
			b.t.Errorf("got %q, want the wait and one warning", got.Output)
		}
	})
}

func TestLongCopyOnlyHoldsUpWhatWouldSpoilIt(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		spec := Spec{Kind: app.OperationBackup, Projects: []string{"shop"}}
		err := b.Run(b.t.Context(), spec, func(ctx context.Context) error {
			deploy := b.start(ann, app.OperationDeploy, "shop")
			restore := b.start(ann, app.OperationRestore, "shop")
			b.expect(deploy, app.OperationWaiting)

			time.Sleep(time.Minute)
			b.expect(deploy, app.OperationRunning)
			deploy.finish()
			time.Sleep(time.Hour)
			b.expect(restore, app.OperationWaiting)

			endMoment, err := ClaimMoment(ctx, "shop")
			if err != nil {
				return err
			}
			endMoment()
			b.expect(restore, app.OperationRunning) // while the backup uploads the rest

			if out := FromContext(ctx).Record().Output; len(out) != 1 || !strings.Contains(out[0], "has begun during the copy") {
				b.t.Errorf("got %q, want a warning", out)
			}
			_, err = ClaimMoment(ctx, "shop")
			return err
		})
		if !errors.Is(err, app.ErrConflict) || !b.IsClaimed("shop", Data) || b.IsClaimed("blog", Data) {
			b.t.Errorf("a second moment that never comes: got %v", err)
		}
	})
}

func TestStalledInputHoldsNothing(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		spec := Spec{Kind: app.OperationImport, Projects: []string{"shop"}, ClaimsLate: true}
		err := b.Run(b.t.Context(), spec, func(ctx context.Context) error {
			backup := b.start(ann, app.OperationBackup, "shop")
			b.expect(backup, app.OperationRunning)
			backup.finish()

			err := ClaimNow(ctx)
			b.expect(b.start(ann, app.OperationBackup, "shop"), app.OperationWaiting)
			return err
		})
		if err != nil {
			b.t.Error(err)
		}
	})
}

func TestChildSharesItsParentsClaim(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		withKey := func(who app.Principal) context.Context {
			return app.WithReleaseKey(app.WithPrincipal(b.t.Context(), who), "key")
		}
		id := app.ReleaseID(withKey(ann), "shop")
		release, err := b.Begin(withKey(ann), Spec{ID: id, Kind: app.OperationDeploy, Projects: []string{"shop"}})
		if err != nil {
			b.t.Fatal(err)
		}
		release.Resume()

		for name, tt := range map[string]struct {
			ctx  context.Context
			want error
		}{
			"its own work":            {release.Context(), nil},
			"a request with its key":  {withKey(ann), nil},
			"another user, same key":  {withKey(bob), context.DeadlineExceeded},
			"its user, without a key": {app.WithPrincipal(b.t.Context(), ann), context.DeadlineExceeded},
		} {
			ctx, stop := context.WithTimeout(tt.ctx, time.Minute)
			err := b.Run(ctx, Spec{Kind: app.OperationSnapshot, Projects: []string{"shop"}}, func(context.Context) error { return nil })
			stop()
			if !errors.Is(err, tt.want) {
				b.t.Errorf("%s: got %v, want %v", name, err, tt.want)
			}
		}
	})
}

func TestUndoOutlastsACancellation(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		upgrade := b.start(ann, app.OperationUpgrade, "shop")
		if err := b.Cancel(bob, upgrade.spec.ID); err != nil {
			b.t.Fatal(err)
		}
		if upgrade.Context().Err() == nil || ForUndo(upgrade.Context()).Err() != nil {
			b.t.Error("the cancellation must end the work, but not its undo")
		}
	})
}

func TestWhoMayCancel(t *testing.T) {
	viewer := app.Principal{ID: "3", Name: "vic", Role: app.RoleViewer}
	for name, tt := range map[string]struct {
		owner, who app.Principal
		projects   []string
		isAllowed  bool
	}{
		"its user":                   {ann, ann, []string{"shop"}, true},
		"another editor":             {ann, bob, []string{"shop"}, true},
		"an editor of one of two":    {ann, bob, []string{"blog", "shop"}, false},
		"a viewer":                   {ann, viewer, []string{"shop"}, false},
		"an editor, an admin's":      {app.AdminToken(), bob, []string{"shop"}, false},
		"an editor, a planned one":   {app.Principal{}, bob, []string{"shop"}, false},
		"an admin, anybody's":        {ann, app.AdminToken(), []string{"shop"}, true},
		"an editor, the cluster's":   {ann, bob, nil, false},
		"a namesake of another user": {ann, app.Principal{ID: "9", Name: "ann", Role: app.RoleEditor, Projects: []string{"x"}}, nil, false},
	} {
		inVirtualTime(t, func(b *bench) {
			err := b.Cancel(tt.who, b.start(tt.owner, app.OperationRestore, tt.projects...).spec.ID)
			if (err == nil) != tt.isAllowed || (err != nil && !errors.Is(err, app.ErrForbidden)) {
				b.t.Errorf("%s: got %v", name, err)
			}
		})
	}
}

func TestStopWaitsForWhatItMayNotCancel(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		start := b.start(app.AdminToken(), app.OperationStart, "shop")
		b.expect(b.start(bob, app.OperationStop, "shop"), app.OperationWaiting)
		b.expect(start, app.OperationRunning)
	})
}

func TestNextLeaderKnowsTheResults(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		spec := Spec{Kind: app.OperationImport, Projects: []string{"shop"}, Subject: "volume data.shop"}
		_ = b.Run(app.WithPrincipal(b.t.Context(), ann), spec, func(ctx context.Context) error {
			for i := range 2 * keptLines {
				FromContext(ctx).Printf("line %d\x1b", i)
			}
			return errors.New("row 7 has the password hush")
		})
		settle()
		b.start(ann, app.OperationRestore, "shop")

		next := newBench(b.t, b.store)
		all := next.List()
		if len(all) != 2 || all[0].State != app.OperationInterrupted || all[1].State != app.OperationFailed {
			b.t.Fatalf("got %+v", all)
		}
		if out := all[1].Output; len(out) != keptLines || out[keptLines-1] != "line 99" || all[1].Lines != 2*keptLines {
			b.t.Errorf("got the output %q", out)
		}
		if got := all[1].For(bob); got.Error != "" || got.Output != nil || all[1].For(ann).Error == "" {
			b.t.Errorf("another editor gets %+v", got)
		}

		events := strings.Join(slices.Concat(b.events, next.events), "\n")
		if strings.Count(events, app.EventOperationFailed) != 2 || strings.Contains(events, "hush") {
			b.t.Errorf("got the events\n%s", events)
		}
	})
}

// A fullStore refuses writes while it is full.
type fullStore struct {
	table.Memory
	isFull bool
}

func (s *fullStore) Write(b table.Batch) error {
	if s.isFull {
		return app.ErrDiskFull
	}
	return s.Memory.Write(b)
}

func TestFullDiskStopsNoOperation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &fullStore{}
		b := newBench(t, store)
		recorded := b.start(ann, app.OperationBackup, "shop")

		store.isFull = true
		recorded.finish()
		b.expect(recorded, app.OperationSucceeded)

		removal := b.start(ann, app.OperationRemoval, "shop")
		removal.finish()
		b.expect(removal, app.OperationSucceeded)

		store.isFull = false
		b.start(ann, app.OperationDeploy, "blog")
		if got, _ := newBench(t, store).Get(removal.spec.ID); got.State != app.OperationSucceeded {
			t.Errorf("with room again, the store has %+v", got)
		}
	})
}

func TestPanicFreesTheProject(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		func() {
			defer func() { _ = recover() }()
			_ = b.Run(b.t.Context(), Spec{Kind: app.OperationRestore, Projects: []string{"shop"}}, func(context.Context) error { panic("bug") })
		}()
		b.expect(b.start(ann, app.OperationDeploy, "shop"), app.OperationRunning)
	})
}

func TestRecordsAreLimited(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		run := func(who app.Principal, project string) {
			time.Sleep(time.Second)
			spec := Spec{Kind: app.OperationBackup, Projects: []string{project}}
			_ = b.Run(app.WithPrincipal(b.t.Context(), who), spec, func(context.Context) error { return nil })
		}

		open := b.start(ann, app.OperationMove, "blog")
		run(ann, "shop")
		for range 2 * keptPerProject {
			run(app.Principal{}, "shop")
			run(ann, "blog")
		}

		counts := map[string]int{}
		for _, o := range b.List() {
			counts[o.User+"/"+o.Projects[0]]++
		}
		if want := map[string]int{"ann/shop": 1, "/shop": keptPerProject, "ann/blog": keptPerProject + 1}; !maps.Equal(counts, want) {
			b.t.Errorf("got %v, want %v", counts, want)
		}
		b.expect(open, app.OperationRunning)
	})
}

func TestOpenOperationsAreLimited(t *testing.T) {
	b := newBench(t, &table.Memory{})
	begin := func(who app.Principal) error {
		_, err := b.Begin(app.WithPrincipal(t.Context(), who), Spec{Kind: app.OperationMove, Unrecorded: true})
		return err
	}
	for range MaxOpenPerUser {
		if err := errors.Join(begin(ann), begin(app.AdminToken())); err != nil {
			t.Fatal(err)
		}
	}

	token := ann
	token.Name = "ann/ci"
	if err := begin(token); !errors.Is(err, ErrTooMany) {
		t.Errorf("one more, with a token: got %v", err)
	}
	if err := errors.Join(begin(bob), begin(app.AdminToken())); err != nil {
		t.Errorf("others: got %v", err)
	}
}

func TestStoppingLeaderGrantsNothing(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		term, endTerm := context.WithCancel(b.t.Context())
		b.EndWith(term)
		upgrade := b.start(ann, app.OperationUpgrade, "shop")
		backup := b.start(ann, app.OperationBackup, "shop")

		endTerm()
		_ = upgrade.End(errors.New("it has stopped halfway"))
		b.expect(backup, app.OperationInterrupted)
		if err := <-backup.result; !errors.Is(err, app.ErrUnavailable) {
			b.t.Errorf("got %v", err)
		}
	})
}

func TestWaitInOneProjectHoldsNoOther(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		stuck := b.start(app.AdminToken(), app.OperationDeploy, "zoo")
		both := b.start(app.AdminToken(), app.OperationRestore, "shop", "zoo")
		deploy := b.start(bob, app.OperationDeploy, "shop")
		b.expect(deploy, app.OperationRunning)

		stuck.finish()
		b.expect(both, app.OperationWaiting)
		deploy.finish()
		b.expect(both, app.OperationRunning)

		next := b.start(bob, app.OperationDeploy, "shop")
		got := b.expect(next, app.OperationWaiting)
		if said := got.Step + strings.Join(got.Output, ""); strings.Contains(said, "restore") || strings.Contains(said, "ltc") {
			b.t.Errorf("a user who can't see the restore was told %q", said)
		}
		both.finish()
		b.expect(next, app.OperationRunning)
	})
}

func TestMigrationOnlyKeepsCopiesWaiting(t *testing.T) {
	inVirtualTime(t, func(b *bench) {
		migration, err := b.Begin(b.t.Context(), Spec{Kind: app.OperationDeploy, Projects: []string{"shop"}, IsMigration: true})
		if err != nil {
			b.t.Fatal(err)
		}
		migration.Resume()

		snapshot := b.start(ann, app.OperationSnapshot, "shop")
		b.expect(snapshot, app.OperationWaiting)
		deploy := b.start(ann, app.OperationDeploy, "shop") // it may bring the repair
		b.expect(deploy, app.OperationRunning)

		deploy.finish()
		b.expect(snapshot, app.OperationWaiting)
		_ = migration.End(nil)
		b.expect(snapshot, app.OperationRunning)
	})
}
