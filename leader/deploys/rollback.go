package deploys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/internal/changes"
	"lattice/scheduler/volumes"
)

// authorize returns an error unless the principal of ctx could make the changes of p by hand. Drains pass to that principal.
func (r *Runner) authorize(ctx context.Context, p rollback, check func(before, after app.App) error) error {
	who := app.PrincipalFromContext(ctx)
	for _, e := range p.apps {
		before := *cmp.Or(e.Before.App, &app.App{})
		before.Image = e.After.App.Image // the project has run it
		if err := e.After.App.Validate(); err != nil {
			return err
		}
		if err := check(before, *e.After.App); err != nil {
			return err
		}
		if err := r.cfg.CheckApp(ctx, before, *e.After.App); err != nil {
			return err
		}
	}

	for _, e := range p.others {
		isForAll := func(s state) bool { return s.Drain != nil && s.Drain.AllProjects }
		var err error
		switch {
		case who.IsAdmin():
		case e.Type == ofSecret:
			err = r.cfg.CheckSecret(ctx, e.Name)
		case isForAll(e.Before), isForAll(*e.After):
			err = app.Forbidden("%s is for all projects: ask an admin to roll the project back", e.subject)
		case e.After.Drain != nil:
			err = r.cfg.Scheduler.Project(p.Project).Check(app.PermissionHostNetwork, e.subject.String())
		}
		if err != nil {
			return err
		}

		if drain := e.After.Drain; drain != nil {
			drain.Owner = who.Owner()
			drain.Restricted = drain.Restricted || !who.IsAdmin()
		}
	}
	return r.checkNewMounts(p)
}

// allowedRollback is planRollback for the principal of ctx.
func (r *Runner) allowedRollback(ctx context.Context, req app.ProjectRollback, check func(before, after app.App) error) (rollback, error) {
	p, err := r.planRollback(req)
	if err != nil {
		return p, err
	}
	r.skipUnrestorableTags(ctx, &p)
	return p, r.authorize(ctx, p, check)
}

// RollBack implements server.Deploys.
func (r *Runner) RollBack(ctx context.Context, req app.ProjectRollback, check func(before, after app.App) error) (app.Release, error) {
	if err := (app.Project{Name: req.Project}).Validate(); err != nil {
		return app.Release{}, err
	}

	who := app.PrincipalFromContext(ctx)
	d := newDeploy(Request{Project: req.Project, User: who.Name, UserID: who.ID, Trigger: app.TriggerRollback})
	l, err := r.newClaimed(ctx, record{Release: d})
	if err != nil {
		return app.Release{}, err
	}

	p, err := r.allowedRollback(ctx, req, check)
	if err != nil {
		return app.Release{}, l.op.End(err)
	}

	rec := &l.rec
	rec.Members = p.target.Members
	rec.SourceDigest = cmp.Or(p.target.SourceDigest, digestOf(nil))
	rec.RolledBack = true
	rec.Name = p.target.Name
	rec.ByHand = p.target.ByHand
	rec.Repository = p.target.Repository
	rec.Commit = p.target.Commit
	rec.Subject = p.target.Subject
	rec.Checkout = p.target.Checkout
	rec.State = app.ReleaseRunning
	rec.AwaitsData = req.RestoreData
	rec.RollbackTo = p.target.Number
	rec.KeptJobs = p.oneShots
	rec.RolledBackJobs = p.jobs
	for _, e := range p.apps {
		rec.Planned = append(rec.Planned, e.Name)
	}
	rec.Apps = slices.Concat(rec.Planned, p.surplus)
	rec.Planned = slices.DeleteFunc(rec.Planned, func(name string) bool { return slices.Contains(p.jobs, name) }) // they stay stopped

	l.source = p.source
	err = r.launch(l, func(ctx context.Context, l *runningRelease) {
		ctx, cancel := context.WithTimeoutCause(app.WithPrincipal(ctx, who), deployTimeout, errTooSlow)
		defer cancel()
		r.conclude(l, r.goBack(ctx, l, p))
	})
	if err != nil {
		return app.Release{}, err
	}
	if p.target.ByHand {
		return l.record().Release, r.Hold(p.target.Members[0])
	}
	return l.record().Release, nil
}

// goBack carries out a rollback, and waits for the rollouts.
func (r *Runner) goBack(ctx context.Context, l *runningRelease, p rollback) error {
	if !p.RestoreData && slices.ContainsFunc(p.apps, func(e entry) bool { return e.After.App.WritesData() }) {
		l.printf("The data in volumes isn't rolled back, and may have been changed since release %d.", p.target.Number)
	}
	for _, note := range p.notes {
		l.printf("%s", note)
	}

	ctx = volumes.KeepingData(ctx)
	removeSurplus := func() error {
		for _, name := range p.surplus {
			l.printf("%s is removed. Its volumes stay.", name)
			if err := r.journaled(l, appSubjects(name), func() error { return r.cfg.Apps.Remove(ctx, name, false) }); err != nil {
				return err
			}
		}
		p.surplus = nil
		return nil
	}

	var err error
	if p.RestoreData { // later apps must not write to the restored data
		err = r.restoreData(ctx, l, p, func() error {
			if err := r.restoreEntries(ctx, l, p, removeSurplus); err != nil {
				return err
			}
			return removeSurplus()
		})
	} else {
		err = r.restoreEntries(ctx, l, p, removeSurplus)
	}
	if err != nil {
		return err
	}

	if err := r.awaitVerdict(ctx, l.content().journal); err != nil {
		return err
	}
	for _, e := range p.apps {
		if e.Before.App != nil {
			continue
		}
		if err := r.awaitStart(ctx, e.Name); err != nil {
			return err
		}
	}
	if err := removeSurplus(); err != nil {
		return err
	}

	if err := r.awaitRestored(ctx, l); err != nil {
		return err
	}
	r.reportPages(ctx, l)

	if !p.RestoreData && !p.target.ByHand && r.planData(&p) == nil {
		l.printf("To take the data back as well, run 'ltc rollback --project %s %d --restore-data'.", p.Project, p.target.Number)
	}
	return nil
}

// awaitStart waits until an app that was created again has an instance that runs or has completed.
func (r *Runner) awaitStart(ctx context.Context, name string) error {
	feed := r.cfg.Apps.Subscribe(changes.Key{Kind: changes.App, Name: name})
	defer feed.Close()

	for {
		changed := feed.Changed()
		switch now := r.read("", subject{ofApp, name}); {
		case now.App == nil, now.App.DesiredInstances() == 0, now.Running, now.Done:
			return nil
		case now.Failing:
			return app.WithRemedies(fmt.Errorf("%s keeps failing", name),
				app.NewRemedy("shows its output", "logs", name))
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// restoreEntries makes the changes of a rollback. It only calls removeSurplus if one of them needs that.
func (r *Runner) restoreEntries(ctx context.Context, l *runningRelease, p rollback, removeSurplus func() error) error {
	for _, name := range p.jobs {
		if err := r.journaled(l, appSubjects(name), func() error { return r.stopJob(ctx, name) }); err != nil {
			return fmt.Errorf("stop %s: %w", name, err)
		}
	}

	var blocked journal
	for _, e := range slices.Concat(p.others, p.apps) {
		err := r.restoreEntry(ctx, l, e)
		mayHaveSuccessor := e.Type == ofApp && (e.Before.App == nil || errors.Is(err, app.ErrPortInUse))
		if err != nil && !mayHaveSuccessor {
			return err
		}
		if err != nil {
			blocked = append(blocked, e)
		}
	}

	for _, e := range blocked { // a later app has their ports or their data, and has to go first
		if err := removeSurplus(); err != nil {
			return err
		}
		if err := r.restoreEntry(ctx, l, e); err != nil {
			return err
		}
	}
	for _, name := range p.oneShots {
		r.withdrawFiles(l, name)
	}
	return nil
}

// restoreEntry makes one change of a rollback.
func (r *Runner) restoreEntry(ctx context.Context, l *runningRelease, e entry) error {
	err := r.journaled(l, []subject{e.subject}, func() error {
		if e.Type != ofApp || e.Before.App == nil {
			return r.put(ctx, e.subject, *e.After)
		}
		return r.restoreApp(ctx, e.Name, func(now app.App) app.App { return rebase(*e.After.App, *e.Before.App, now) })
	})
	if err != nil {
		return fmt.Errorf("roll back %s: %w", e.subject, err)
	}

	l.printf("Rolling back %s.", e.subject)
	return nil
}
