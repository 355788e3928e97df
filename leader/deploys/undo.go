package deploys

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"lattice/app"
	"lattice/leader/rollout"
)

// revertTimeout is how long a failed deploy waits for the former versions to be back.
const revertTimeout = 2 * time.Minute

// undo takes back the changes of a failed release, and returns the apps that go back to another revision.
func (r *Runner) undo(l *runningRelease) (rolling []string) {
	j := r.withoutRevoked(l, l.seal())
	rec := l.record()

	// This only restores the earlier state, and must work even if the release's user has left.
	who := app.System()
	who.Name = rec.Actor()
	ctx := app.WithPrincipal(r.term, who)

	allows := func(now, earlier app.App) bool { return r.mayUndo(l, now, earlier) }
	r.failCrashedApp(ctx, l)
	jobs := r.jobsOf(rec, j)
	hasMigrated := r.reportMigrations(l, j)
	plans := planUndo(j, r.appNow, jobs, rec.Trigger.IsLocal(), allows)

	var staying []reversal    // with what the release has given them
	for _, p := range plans { // new apps go first, because they may have taken over the data and the ports of the others
		if p.remove {
			r.removeNewApp(ctx, l, p.Name, j.apps())
		} else if p.now != nil && !p.settings {
			staying = append(staying, p)
		}
	}
	for _, e := range j {
		if e.Type != ofApp && !e.isNeededBy(staying) {
			r.undoEntry(ctx, l, e)
		}
	}

	// An app may have to wait for another app to release a port.
	blocked := slices.DeleteFunc(slices.Clone(plans), func(p reversal) bool { return r.undoApp(ctx, l, p) == nil })
	for _, p := range blocked {
		if err := r.undoApp(ctx, l, p); err != nil {
			l.printf("warning: %s can't be reverted: %v", p.Name, err)
		}
	}

	for _, p := range plans {
		if p.now != nil && !p.settings && !p.remove {
			r.withdrawFiles(l, p.Name)
		}
		if (p.isRunningJob && !p.remove) || (p.kept != "" && p.Before.Finished) {
			l.edit(func(rec *record) { rec.KeptJobs = append(slices.Clone(rec.KeptJobs), p.Name) })
		}
		_, isConverting := rec.Converting[p.Name]
		if rec.WasInterrupted && !isConverting && p.Before.Running && p.now != nil && p.now.Stopped && !p.start {
			l.printf("warning: %s stays stopped, because another app may have changed its data: 'ltc start %[1]s' starts it", p.Name)
		}
		if p.rollBack {
			rolling = append(rolling, p.Name)
		}
	}

	r.abandonConversions(ctx, l)
	r.adviseOnData(l, hasMigrated)
	return rolling
}

func (r *Runner) removeNewApp(ctx context.Context, l *runningRelease, name string, apps journal) {
	s, err := r.cfg.Apps.Status(name)
	if err == nil {
		r.guardPredecessors(ctx, s, apps, &l.output)
		err = r.cfg.Apps.Remove(ctx, name, false)
	}
	if err != nil {
		l.printf("warning: %s can't be removed: %v", name, err)
		return
	}
	l.printf("%s was removed, because the deploy didn't succeed.", name)
}

// isNeededBy reports whether a secret, a tag or a drain has to stay as the release has left it, because these apps do.
// The next 'up' must not give a database an older image, or run an old migration.
func (e entry) isNeededBy(apps []reversal) bool {
	after := e.written(state{})
	return slices.ContainsFunc(apps, func(p reversal) bool {
		a := p.now
		switch {
		case after.Secret != nil:
			name, _ := app.SplitName(e.Name)
			return a.SecretVersions[name] == after.Secret.Version && !p.Before.Done // a migration is done with it
		case after.Tag != nil:
			return a.Digest == after.Tag.Digest
		}
		return after.Drain != nil && e.Before.Drain == nil && slices.Contains(after.Drain.Apps, a.Name)
	})
}

// undoEntry restores a secret, a drain or a tag, unless somebody else has changed it.
func (r *Runner) undoEntry(ctx context.Context, l *runningRelease, e entry) {
	now := r.read(l.record().Project, e.subject)
	if now.version() != e.written(now).version() || now.version() == e.Before.version() {
		return
	}
	if drain := e.Before.Drain; drain != nil && drain.Owner.Name != "" {
		if _, err := r.caller(app.Release{User: drain.Owner.Name, UserID: drain.Owner.ID, Project: app.ProjectOf(e.Name)}); err != nil {
			e.Before = state{} // it would have ended when its user left
		}
	}

	switch err := r.revertEntry(ctx, l.record().Release, e); {
	case e.Type == ofSecret && errors.Is(err, app.ErrConflict): // it is new, and a revision still refers to it
	case err != nil:
		l.printf("warning: %s can't be reverted: %v", e.subject, err)
	case e.Before == state{}:
		l.printf("The %s %s was removed, because the deploy didn't succeed.", e.Type, e.Name)
	default:
		l.printf("The %s %s was restored to its previous value.", e.Type, e.Name)
	}
}

// revertEntry puts back what an entry has replaced, if the user of d may do that.
func (r *Runner) revertEntry(ctx context.Context, d app.Release, e entry) error {
	if err := r.checkUndoEntry(ctx, d, e); err != nil {
		return err
	}
	return r.put(ctx, e.subject, e.Before)
}

// checkUndoEntry returns an error unless the failure of d may restore a secret, a drain or a tag.
func (r *Runner) checkUndoEntry(ctx context.Context, d app.Release, e entry) error {
	switch drain := e.Before.Drain; {
	case e.Before.Tag != nil:
		return r.cfg.Registry.CheckRestoreTag(ctx, r.userOrProject(d), *e.Before.Tag)
	case drain != nil && drain.Restricted && slices.Contains(e.Grants.Permissions, app.PermissionHostNetwork):
		return r.cfg.Scheduler.Project(d.Project).Check(app.PermissionHostNetwork, "a log drain")
	}
	return nil
}

// put gives a secret, a drain or a tag an earlier state, or creates an app again.
func (r *Runner) put(ctx context.Context, s subject, to state) (err error) {
	switch {
	case to.App != nil:
		_, err = r.cfg.Scheduler.Create(ctx, *to.App)
	case to.Secret != nil:
		err = r.cfg.Scheduler.RestoreSecret(*to.Secret)
	case to.Drain != nil:
		err = r.cfg.Scheduler.PutLogDrain(ctx, *to.Drain)
	case to.Tag != nil:
		err = r.cfg.Registry.RestoreTag(ctx, *to.Tag)
	case s.Type == ofSecret:
		err = r.cfg.Scheduler.RemoveSecret(ctx, s.Name)
	case s.Type == ofDrain:
		err = r.cfg.Scheduler.RemoveLogDrain(ctx, s.Name)
	}
	return err
}

// restoreApp replaces an app by the result of choose, unless that is the same.
func (r *Runner) restoreApp(ctx context.Context, name string, choose func(now app.App) app.App) error {
	if now := r.appNow(name); now != nil {
		want := choose(*now)
		want.AppStatus = now.AppStatus
		if bytes.Equal(encode(now), encode(want)) {
			return nil
		}
	}
	_, err := r.cfg.Scheduler.Restore(ctx, name, choose)
	return err
}

// undoApp carries out the reversal of an app that existed before the release.
func (r *Runner) undoApp(ctx context.Context, l *runningRelease, p reversal) error {
	if p.retire {
		if err := r.stopJob(ctx, p.Name); err != nil {
			return err
		}
	}

	switch {
	case p.recreate:
		if err := r.checkRecreate(l.record().Release, *p.Before.App); err != nil {
			return err
		}
		before := *p.Before.App
		before.Stopped = before.Stopped || p.retire
		if err := r.put(ctx, p.subject, state{App: &before}); err != nil {
			return err
		}
	case p.settings, p.kept != "":
		if err := r.restoreApp(ctx, p.Name, p.want); err != nil {
			return err
		}
	}
	if p.start {
		if _, err := r.cfg.Apps.SetStopped(ctx, p.Name, false); err != nil {
			return err
		}
	}

	isExpected := l.record().Trigger.IsLocal() && !p.Before.Running // Docker doesn't bring back a container that had ended
	switch {
	case p.recreate:
		l.printf("%s was recreated.", p.Name)
	case p.retire:
		l.printf("%s goes back to revision %d, without being run.", p.Name, p.Before.App.Revision)
	case p.rollBack:
		l.printf("%s goes back to revision %d.", p.Name, p.Before.App.Revision)
	case p.isSuccessor:
		l.printf("warning: %s stays, because it may have taken over from an app that stays removed; 'ltc remove %[1]s' removes it", p.Name)
	case p.isRunningJob: // awaitMigrations says what happens
	case p.kept != "" && !isExpected:
		l.printf("warning: %s stays at revision %d, because %s; 'ltc rollback %[1]s %[4]d' goes back",
			p.Name, p.now.Revision, p.kept, p.Before.App.Revision)
	case p.now == nil && p.Before.Running:
		l.printf("warning: %s stays removed, and its volumes are kept: deploy the earlier files to bring it back", p.Name)
	}
	return nil
}

// checkRecreate returns an error unless a release may bring back an app that it has removed. An editor may remove an app
// that mounts a user's directory, and could then change its secrets or enter its network.
func (r *Runner) checkRecreate(d app.Release, a app.App) error {
	return r.cfg.Scheduler.Mounts(d.Project).CheckEntry(r.userOrProject(d), &a)
}

// guardPredecessors keeps the apps whose data a new app has taken over from starting unnoticed on data that the new app
// has changed.
func (r *Runner) guardPredecessors(ctx context.Context, next app.Status, all journal, out *output) {
	for _, b := range all {
		old, err := r.cfg.Apps.Status(b.Name)
		if err != nil || b.Before.App == nil || b.Before.App.Stopped || !old.App.Stopped {
			continue
		}
		data, tookOver := next.App.ConflictingData(&old.App)
		hasWorked := next.RunningCount() > 0 && !slices.ContainsFunc(next.Instances, func(in app.Instance) bool { return in.Crashes > 0 })

		switch snapshot := next.App.TakeoverSnapshot; {
		case !tookOver:
		case hasWorked && next.App.PinnedImage() == old.App.PinnedImage():
			out.printf("%s starts again.", b.Name)
		case snapshot == "":
			out.printf("warning: %s starts again, but %s may have changed %s, which has no snapshot from before", b.Name, next.App.Name, data)
		default:
			if err := r.cfg.Scheduler.GuardData(ctx, b.Name, snapshot, "the deploy of "+next.App.Name+" on its data has failed"); err != nil {
				out.printf("warning: %s starts again, perhaps on changed data: %v", b.Name, err)
				continue
			}
			out.printf("%s starts again unless %s has changed its volumes. If it has, %s.", b.Name, next.App.Name, app.DataChangedAdvice(b.Name))
		}
	}
}

// awaitRollouts waits until the rollouts of apps have ended, so that the old version answers by the time a push fails.
func (r *Runner) awaitRollouts(apps []string) {
	ctx, cancel := context.WithTimeout(r.term, revertTimeout)
	defer cancel()

	hasEnded := func(_ string, now app.Status) (bool, error) { return !isRollingOut(now.App), nil }
	_ = rollout.Await(ctx, r.cfg.Apps, hasEnded, apps...) // after the timeout, the apps' own alerts take over
}
