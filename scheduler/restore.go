package scheduler

import (
	"context"
	"slices"

	"lattice/app"
)

// Restore gives an app the earlier Spec and settings that choose returns, in one step. Unlike Update, it keeps the
// digest and the versions of secrets, and returns to a revision with that Spec if there is one. choose must not use s.
func (s *Scheduler) Restore(ctx context.Context, name string, choose func(now app.App) app.App) (app.App, error) {
	return s.changeApp(name, func(now app.App) (app.App, app.StoreChange, error) {
		return s.restored(ctx, now, choose(now))
	}, func(before, after app.App) {
		if after.Revision == before.Revision {
			s.emitAppEvent(ctx, app.EventAppUpdated, name, "changed back: %s", changedFields(before, after))
			return
		}
		s.emitAppEvent(ctx, app.EventAppUpdated, name, "rolled back to revision %d", after.Revision)
		s.emitRolloutStarted(ctx, after)
	})
}

// CheckRestore returns the app.ErrInvalid with which Restore would refuse to leave the data of an app behind. now is
// zero for an app that would be created again.
func (s *Scheduler) CheckRestore(now, want app.App) error {
	if err := checkRollbackKeepsData(now, want); err != nil {
		return err
	}
	if err := s.checkConversions(&want); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	return app.CheckEarlierCopies(&want, s.project(app.ProjectOf(want.Name)).Directories, s.volumes.HasKey)
}

// restored returns what Restore makes of an app.
func (s *Scheduler) restored(ctx context.Context, now, want app.App) (a app.App, c app.StoreChange, err error) {
	a = want
	a.AppStatus = now.AppStatus
	if a.Global && now.Global {
		a.Instances = now.Instances
	}

	revisions := slices.DeleteFunc(s.revisionsOf(now.Name), func(r app.Revision) bool { return !r.App.Spec.Equal(want.Spec) })
	switch {
	case want.Spec.Equal(now.Spec):
		a.Spec = now.Spec
	case len(revisions) > 0:
		if !hasRevision(revisions, want.Revision) {
			want.Revision = revisions[0].App.Revision
		}
		var back app.App
		back, err = s.rolledBack(ctx, now, want.Revision)
		a.Spec = back.Spec
		a.AppStatus = back.AppStatus
	default:
		want.Revision = 0 // a number of an earlier app with this name would mean nothing
		if err := checkRollbackKeepsData(now, want); err != nil {
			return now, c, err
		}
		a, c, err = s.newRevision(now, a, app.RolloutOptions{}, "rollback")
		a.FilesChange = filesChangeOfRollback(now, want)
		a.Following = wentBack(now, a).Following
	}

	if err != nil {
		return a, c, err
	}
	a, err = s.withExternalPorts(a, now)
	if err != nil {
		return a, c, err
	}
	a, err = s.claimNames(ctx, now, a)
	if err != nil {
		return a, c, err
	}
	a, err = withFollow(ctx, now, a)
	if err != nil {
		return a, c, err
	}
	err = s.volumeController.CheckKeepsData(ctx, a)
	return a, c, err
}
