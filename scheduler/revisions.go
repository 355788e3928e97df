package scheduler

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
)

// Revisions returns the kept revisions of an app, the newest first.
func (s *Scheduler) Revisions(name string) ([]app.Revision, error) {
	if all := s.revisionsOf(name); len(all) > 0 {
		return all, nil
	}
	return nil, fmt.Errorf("app %q %w", name, app.ErrNotFound)
}

func (s *Scheduler) revisionsOf(name string) []app.Revision {
	s.mu.Lock()
	defer s.mu.Unlock()

	var all []app.Revision
	for k, r := range s.revisions {
		if k.App == name {
			all = append(all, r)
		}
	}

	slices.SortFunc(all, func(a, b app.Revision) int { return int(b.App.Revision) - int(a.App.Revision) })
	return all
}

// Rollback returns an app to an earlier revision; 0 means the previous revision. Only the Spec changes: routes and the
// number of instances, for example, stay.
func (s *Scheduler) Rollback(ctx context.Context, name string, revision uint64) (app.App, error) {
	return s.changeApp(name, func(now app.App) (app.App, app.StoreChange, error) {
		if revision == 0 && now.GuardsData() { // an even older version would start on the changed data
			return now, app.StoreChange{}, app.Invalid("app %q was already rolled back to revision %d, and its data may have been changed: %s",
				name, now.Revision, app.DataChangedAdvice(name))
		}
		to, err := s.rollbackTarget(now, revision)
		if err != nil {
			return now, app.StoreChange{}, err
		}

		bound := s.WithDatabasesOf(now, to)
		if to.Revision == lastGoodRevision(now) { // a rollout that hasn't ended is called off as a whole
			bound = to
		}
		if bound.Spec.Equal(now.Spec) && !to.Spec.Equal(now.Spec) {
			return now, app.StoreChange{}, app.Invalid("revision %d of %s only differs in its databases or their passwords, which a rollback "+
				"leaves alone: name an earlier revision, or change its databases with 'ltc database bind %[2]s DATABASE'", to.Revision, name)
		}

		if converted := s.WithConversions(bound); !converted.Spec.Equal(to.Spec) { // which takes a revision of its own
			if converted.Spec.Equal(now.Spec) {
				return now, app.StoreChange{}, app.Invalid("revision %d of %s only differs in mounts that have been converted since: "+
					"name an earlier revision, or let 'ltc compose up -d --directories mount' show the way back", to.Revision, name)
			}
			if err := s.Mounts(app.ProjectOf(name)).CheckEntry(app.PrincipalFromContext(ctx), &converted); err != nil {
				return now, app.StoreChange{}, err
			}
			return s.restored(ctx, now, wentBack(now, converted))
		}
		a, err := s.rolledBack(ctx, now, revision)
		return a, app.StoreChange{}, err
	}, func(_, after app.App) {
		s.emitAppEvent(ctx, app.EventAppUpdated, name, "rolled back to revision %d", after.Revision)
		s.emitRolloutStarted(ctx, after)
	})
}

// rolledBack returns what Rollback makes of an app.
func (s *Scheduler) rolledBack(ctx context.Context, now app.App, revision uint64) (app.App, error) {
	to, err := s.rollbackTarget(now, revision)
	if err != nil {
		return now, err
	}
	if err := s.Mounts(app.ProjectOf(now.Name)).CheckEntry(app.PrincipalFromContext(ctx), &to); err != nil {
		return now, err
	}
	if err := checkRollbackKeepsData(now, to); err != nil {
		return now, err
	}

	a, err := s.claimNames(ctx, now, wentBack(now, to)) // its ports have hosts
	if err != nil {
		return now, err
	}

	triesAgain := now.Rollout.FailedWhileDown() && now.Rollout.To == to.Revision
	a.Rollout = s.newRollout(now, to.Revision, app.RolloutOptions{IgnoreDown: triesAgain && now.Rollout.IgnoreDown})
	a.Rollout.Data = s.rolloutData(now, a, false)
	a.RestorePoint = s.nextRestorePoint(now, a)
	return a, nil
}

// checkRollbackKeepsData returns an app.ErrInvalid if an earlier revision mounts something else in the place of the app's data,
// such as the directory from which a volume was made. A rollout that hasn't ended can always be called off.
func checkRollbackKeepsData(now, to app.App) error {
	if now.IsDatabase() && !slices.Equal(now.Volumes, to.Volumes) {
		return app.WithRemedies(
			app.Invalid("nothing was rolled back, because revision %d of the database %s has other volumes", to.Revision, now.Name),
			app.NewRemedy("undoes an upgrade", "database", "rollback", now.Name))
	}
	if to.IsRestoring() {
		return app.Invalid("nothing was rolled back, because revision %d of the database %s was only for its restore, and runs no server: "+
			"'ltc database restore %[2]s --at TIME' takes its data back", to.Revision, now.Name)
	}
	if to.Revision == lastGoodRevision(now) {
		return nil
	}

	earlier := to.Data(0)
	for _, current := range now.WrittenData(0) {
		stays := slices.ContainsFunc(earlier, func(d app.Data) bool {
			return d.Overlaps(current) || (d.Kind == app.DataVolume && d.Volume.Name == current.Volume.Name)
		})
		i := slices.IndexFunc(earlier, func(d app.Data) bool { return d.Mount.Path == current.Mount.Path })
		if i >= 0 && !stays {
			return app.Invalid("nothing was rolled back, because revision %d of %s has %s at %s, without what has been written to %s: "+
				"deploy its image and settings again instead; 'ltc app revisions %[2]s' shows them",
				to.Revision, now.Name, earlier[i], current.Mount.Path, current)
		}
	}
	return nil
}

// rollbackTarget returns the revision for Rollback.
func (s *Scheduler) rollbackTarget(now app.App, revision uint64) (app.App, error) {
	if revision == now.Revision {
		return app.App{}, app.Invalid("app %q is already at revision %d", now.Name, revision)
	}

	all := s.revisionsOf(now.Name)
	if r := now.Rollout; revision == 0 && r != nil && r.To == now.Revision && hasRevision(all, r.From) {
		revision = r.From // skip revisions in between, which failed
	}

	for _, r := range all {
		if n := r.App.Revision; n == revision || (revision == 0 && n < now.Revision) {
			return r.App, nil
		}
	}

	if revision == 0 {
		return app.App{}, app.Invalid("app %q has no revision before %d", now.Name, now.Revision)
	}
	return app.App{}, fmt.Errorf("revision %d of app %q %w: only the last %d are kept", revision, now.Name, app.ErrNotFound, maxRevisions)
}

func hasRevision(revisions []app.Revision, number uint64) bool {
	return slices.ContainsFunc(revisions, func(r app.Revision) bool { return r.App.Revision == number })
}

// withRevision returns current at the revision of earlier. Only the Spec belongs to a revision.
func withRevision(current, earlier app.App) app.App {
	current.Spec = earlier.Spec
	current.Revision = earlier.Revision
	return current
}

// EachRevision yields the revisions of all apps, in no order. The loop must be quick, and must not use s.
func (s *Scheduler) EachRevision(yield func(app.Revision) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.revisions {
		if !yield(r) {
			return
		}
	}
}
