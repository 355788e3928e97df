package deploys

import (
	"context"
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
			r.awaitExit(l, e.subject)
		}
		if r.read("", e.subject).Running {
			l.printf("warning: %s is still running, and the next deploy may replace it halfway; 'ltc stop %[1]s' stops it", e.Name)
		}
	}
}

// awaitExit waits until an app has no running instance, the release is cancelled, or deployTimeout has passed.
func (r *Runner) awaitExit(l *runningRelease, s subject) {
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
		case <-l.ctx.Done():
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
		now := r.read("", e.subject)
		if now.App != nil && now.App.Compose && (e.Before.Finished || slices.Contains(rec.Migrations, e.Name) || r.isMigration(e.Name)) {
			jobs[e.Name] = now.Running
		}
	}
	return jobs
}

// reportMigrations names the jobs of a failed release that have completed. It must be called before they go back.
func (r *Runner) reportMigrations(l *runningRelease, j journal, jobs map[string]bool) {
	for _, e := range j.apps() {
		now := r.read("", e.subject)
		if _, isJob := jobs[e.Name]; isJob && now.Finished && (e.Before.App == nil || e.Before.App.Revision != now.App.Revision) {
			l.printf("warning: %s had completed, and what it has done to the data stays", e.Name)
		}
	}
}

// stopJob keeps a job from running when it gets another version.
func (r *Runner) stopJob(ctx context.Context, name string) error {
	if a := r.appNow(name); a == nil || a.Stopped {
		return nil
	}
	_, err := r.cfg.Apps.Order(ctx, name, app.Order{Action: app.OrderStop})
	return err
}

// startRetiring takes back, in the background, the jobs that a failed release has left at its own version, once they have ended. The
// caller must be Serve, or count in r.wg.
func (r *Runner) startRetiring(rec record) {
	if rec.State == app.ReleaseSucceeded || !rec.Ended() {
		return
	}

	for _, name := range rec.KeptJobs {
		r.wg.Go(func() {
			if err := r.retire(rec, name); err != nil && r.term.Err() == nil {
				r.cfg.Log.Warn("can't take back a migration of a failed release", "app", name, "err", err)
			}
		})
	}
}

func (r *Runner) retire(rec record, name string) error {
	c, err := r.contentOf(rec.ID)
	i := c.journal.index(subject{ofApp, name})
	if err != nil || i < 0 {
		return err
	}

	e := c.journal[i]
	written := e.written(state{}).App
	isLeft := func() bool {
		now := r.appNow(name)
		isSame := now != nil && written != nil && now.Compose && now.CreatedAt.Equal(written.CreatedAt) && now.Spec.Equal(written.Spec)
		return isSame && slices.Contains(keptJobs(r.recordsOf(rec.Project), rec.Name), name)
	}
	hasEnded := func() bool { now := r.read("", e.subject); return now.Done && !now.Running }
	for isLeft() && !hasEnded() {
		if !backoff.Sleep(r.term, time.Second) {
			return nil
		}
	}
	if !isLeft() {
		return nil
	}

	spec := operations.Spec{Kind: app.OperationEdit, Projects: []string{rec.Project}, Subject: name, Unrecorded: true}
	return r.cfg.Operations.Run(app.WithPrincipal(r.term, r.userOrProject(rec.Release)), spec, func(ctx context.Context) error {
		switch {
		case !isLeft() || !hasEnded():
			return nil
		case e.Before.App == nil:
			return r.cfg.Apps.Remove(ctx, name, false)
		}

		if err := r.cfg.CheckApp(ctx, *r.appNow(name), *e.Before.App); err != nil {
			return err
		}
		if err := r.stopJob(ctx, name); err != nil {
			return err
		}
		return r.restoreApp(ctx, name, func(now app.App) app.App { return rebase(*e.Before.App, *written, now) })
	})
}
