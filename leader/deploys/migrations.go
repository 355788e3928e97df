package deploys

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/changes"
	"lattice/operations"
)

// awaitMigrations deals with the migrations that an undone release has started, and that are still running. If its client has merely
// left, the release keeps its claim until they end, so that the next operation doesn't cut them short.
func (r *Runner) awaitMigrations(l *runningRelease, hasLostClient bool) {
	migrations := l.record().Migrations
	for _, e := range l.content().journal.apps() {
		if !slices.Contains(migrations, e.Name) || !r.read("", e.subject).Running {
			continue
		}

		if hasLostClient {
			l.printf("Waiting until %s has completed.", e.Name)
			l.op.SetStep("Its command has ended, but " + e.Name + " is still running")
			r.awaitExit(l.ctx, e.subject)
		}
		if r.read("", e.subject).Running {
			l.printf("warning: %s is still running, and only goes back when it has ended. The next deploy may replace it halfway; "+
				"'ltc stop %[1]s' stops it", e.Name)
			r.keepCopiesOut(l.record().Release, e.subject)
		}
	}
}

// keepCopiesOut lets backups, snapshots and forks wait for a migration that outlasts its release. It must be called while the release
// still has its claim.
func (r *Runner) keepCopiesOut(d app.Release, migration subject) {
	spec := operations.Spec{
		Kind:        app.OperationDeploy,
		Projects:    []string{d.Project},
		Subject:     "the migration " + migration.Name,
		IsMigration: true,
		Unrecorded:  true,
	}
	op, err := r.cfg.Operations.Begin(app.WithPrincipal(r.term, r.userOrProject(d)), spec)
	if err != nil {
		r.cfg.Log.Warn("can't make backups wait for a migration", "app", migration.Name, "err", err)
		return
	}

	op.Resume()
	op.SetStep("Its release has ended, but it is still running")
	r.wg.Go(func() {
		r.awaitExit(op.Context(), migration)
		_ = op.End(nil) // it has no result
	})
}

// awaitExit waits until an app has no running instance, ctx ends, or deployTimeout has passed.
func (r *Runner) awaitExit(ctx context.Context, s subject) {
	feed := r.cfg.Apps.Subscribe(changes.Key{Kind: changes.App, Name: s.Name})
	defer feed.Close()

	timeout := time.After(deployTimeout)
	for {
		changed := feed.Changed()
		if !r.read("", s).Running {
			return
		}

		select {
		case <-changed:
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}

// The jobs of a release are its Compose services that run to an end, such as migrations. When the release is undone or rolled back,
// they get their former versions, but are stopped first: neither version may run because of that. The next start of the project runs
// the former one, as it did before.

// jobsOf returns the jobs that a failed release has changed, and whether each is still running. A set that has never succeeded has
// nothing to go back to.
func (r *Runner) jobsOf(rec record, j journal) map[string]bool {
	isEarlierSuccess := func(other record) bool {
		return other.Name == rec.Name && other.ID != rec.ID && other.State == app.ReleaseSucceeded
	}
	if !slices.ContainsFunc(r.recordsOf(rec.Project), isEarlierSuccess) {
		return nil
	}

	jobs := map[string]bool{}
	for _, e := range j.apps() {
		if r.isJob(rec, e) {
			jobs[e.Name] = r.read("", e.subject).Running
		}
	}
	return jobs
}

// isJob reports whether the app of an entry of a release is a job.
func (r *Runner) isJob(rec record, e entry) bool {
	a := cmp.Or(r.appNow(e.Name), e.Before.App)
	runsToItsEnd := e.Before.Finished || slices.Contains(rec.Migrations, e.Name) || r.isMigration(e.Name)
	return a != nil && a.Compose && runsToItsEnd
}

// stopJob keeps a job from running when it gets another version.
func (r *Runner) stopJob(ctx context.Context, name string) error {
	if a := r.appNow(name); a == nil || a.Stopped {
		return nil
	}
	_, err := r.cfg.Apps.Order(ctx, name, app.Order{Action: app.OrderStop})
	return err
}

// A leftJob is a job that still has the version of a release that has failed or was rolled back.
type leftJob struct {
	release  app.Release
	rejected app.App
	former   *app.App // nil: the release has added it
}

// leftJobOf returns the job with a name that rec has left, if it's still like that. If rec has succeeded, it is a rollback.
func (r *Runner) leftJobOf(rec record, name string) (job leftJob, isLeft bool) {
	now := r.appNow(name)
	kept, _ := heldJobs(r.recordsOf(rec.Project), rec.Name)
	if now == nil || !now.Compose || !rec.Ended() || !slices.Contains(kept, name) {
		return job, false
	}

	job = leftJob{release: rec.Release, rejected: *now}
	if rec.State == app.ReleaseSucceeded {
		target, _ := chooseTarget(rec.Project, r.historyOf(rec.Project), rec.RollbackTo) // it has no content if it's gone
		c, _ := r.contentOf(target.ID)
		i := slices.IndexFunc(c.apps, func(a app.App) bool { return a.Name == name })
		if i < 0 {
			return job, false
		}
		job.former = new(r.asOfToday(c.apps[i]))
		return job, !job.former.Spec.Equal(now.Spec)
	}

	c, _ := r.contentOf(rec.ID) // without its journal, there is no way back
	i := c.journal.index(subject{ofApp, name})
	if i < 0 {
		return job, false
	}
	written := c.journal[i].written(state{}).App
	if written == nil {
		return job, false
	}
	job.rejected = *written
	job.former = c.journal[i].Before.App
	return job, now.CreatedAt.Equal(written.CreatedAt) && now.Spec.Equal(written.Spec)
}

// leftJobs returns a project's left jobs.
func (r *Runner) leftJobs(project string) (all []leftJob) {
	for _, rec := range r.recordsOf(project) {
		for _, name := range rec.KeptJobs {
			if job, isLeft := r.leftJobOf(rec, name); isLeft {
				all = append(all, job)
			}
		}
	}
	return all
}

// takeBack gives a job its former version without running that, or removes it.
func (r *Runner) takeBack(ctx context.Context, job leftJob) error {
	name := job.rejected.Name
	if job.former == nil {
		return r.cfg.Apps.Remove(ctx, name, false)
	}

	if err := r.cfg.CheckApp(ctx, job.rejected, *job.former); err != nil {
		return err
	}
	if err := r.stopJob(ctx, name); err != nil {
		return err
	}
	return r.restoreApp(ctx, name, func(now app.App) app.App { return rebase(*job.former, job.rejected, now) })
}

// startRetiring takes back, in the background, the jobs that a release has left, once they have ended. The caller must be Serve, or
// count in r.wg.
func (r *Runner) startRetiring(rec record) {
	for _, name := range rec.KeptJobs {
		r.wg.Go(func() {
			if err := r.retire(rec, name); err != nil && r.term.Err() == nil {
				r.cfg.Log.Warn("can't take back a migration of a rejected release", "app", name, "err", err)
			}
		})
	}
}

func (r *Runner) retire(rec record, name string) error {
	hasEnded := func() bool {
		now := r.read("", subject{ofApp, name})
		return now.App == nil || (now.Done && !now.Running)
	}
	if _, isLeft := r.leftJobOf(rec, name); !isLeft {
		return nil
	}
	for !hasEnded() {
		if !backoff.Sleep(r.term, time.Second) {
			return nil
		}
	}

	spec := operations.Spec{Kind: app.OperationEdit, Projects: []string{rec.Project}, Subject: name, Unrecorded: true}
	return r.cfg.Operations.Run(app.WithPrincipal(r.term, r.userOrProject(rec.Release)), spec, func(ctx context.Context) error {
		if job, isLeft := r.leftJobOf(rec, name); isLeft && hasEnded() {
			return r.takeBack(ctx, job)
		}
		return nil
	})
}

// CheckJobs returns an ErrConflict if one of the apps is a job that has yet to go back. Starting or forking that would run a version
// that was rejected.
func (r *Runner) CheckJobs(project string, apps ...string) error {
	for _, job := range r.leftJobs(project) {
		if name := job.rejected.Name; slices.Contains(apps, name) && r.read("", subject{ofApp, name}).Running {
			err := app.Conflict("%s of release %d, which was undone, is still running, and has to end first", name, job.release.Number)
			return app.WithRemedies(err, app.NewRemedy("stops it halfway", "stop", name))
		}
	}
	return nil
}

// beforeStart keeps a start outside of a release from running a job of a rejected release.
func (r *Runner) beforeStart(ctx context.Context, name string) error {
	project := app.ProjectOf(name)
	if app.ReleaseID(ctx, project) != "" {
		return nil
	}
	if err := r.CheckJobs(project, name); err != nil {
		return err
	}

	for _, job := range r.leftJobs(project) {
		if job.rejected.Name == name {
			return r.takeBack(ctx, job)
		}
	}
	return nil
}

// TakeBackJobs implements volumesnapshots.Releases.
func (r *Runner) TakeBackJobs(ctx context.Context, name, snapshot string) error {
	all := r.recordsOf(app.ProjectOf(name))
	i := slices.IndexFunc(all, func(rec record) bool { return rec.Snapshot.Name == snapshot })
	if i < 0 {
		return nil
	}

	c, err := r.contentOf(all[i].ID)
	if err != nil {
		return err
	}
	needs := (&outageWatch{status: r.cfg.Apps.Status}).dependencies(name)
	for _, e := range c.journal.apps() {
		now, written := r.appNow(e.Name), e.written(state{}).App
		isUnchanged := now != nil && written != nil && now.Spec.Equal(written.Spec)
		if !isUnchanged || !now.Compose || !slices.Contains(needs, e.Name) || !r.isMigration(e.Name) {
			continue
		}
		if err := r.takeBack(ctx, leftJob{rejected: *written, former: e.Before.App}); err != nil {
			return fmt.Errorf("take back the migration %s: %w", e.Name, err)
		}
	}
	return nil
}
