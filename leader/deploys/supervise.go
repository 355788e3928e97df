package deploys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/apply/execute"
	"lattice/leader/rollout"
)

// This file has the releases whose changes somebody else makes: a client, an execution of its plan, or an automatic update.

var errClientLeft = errors.New("the release was interrupted before it had made all changes")

// Begin implements server.Deploys.
func (r *Runner) Begin(ctx context.Context, req app.ReleaseRequest) (app.Release, error) {
	if err := validateRelease(req); err != nil {
		return app.Release{}, err
	}

	who := app.PrincipalFromContext(ctx)
	id := app.ReleaseID(app.WithReleaseKey(ctx, req.Key), req.Project)
	describe := func(rec *record) {
		rec.Apps = slices.Concat(req.Changed, req.Removed)
		rec.Planned = req.Changed
		rec.Members = req.Apps
		rec.Migrations = req.Migrations
		rec.SourceDigest = digestOf(req.Source)
		if req.Source == nil && who.Deploy != nil { // it only changes images
			rec.SourceDigest = ""
		}
	}

	switch d, l, isLive := r.find(id); {
	case isLive: // the engine runs on the brain, or the request is repeated
		if !l.enter() { // its source may have got its author already
			return app.Release{}, errEnded(d)
		}
		defer l.changing.Done()

		l.edit(describe)
		l.setSource(req.Source)
		if err := r.saveLive(l); err != nil {
			return d, err
		}
		return d, r.prepareChanges(ctx, l, req.Data)
	case d.ID != "" || who.Deploy != nil:
		return app.Release{}, errEnded(d)
	}

	rec := record{Release: app.Release{
		ID:      id,
		Project: req.Project,
		Name:    cmp.Or(req.Name, req.Project),
		Trigger: req.Trigger,
		User:    who.Name,
		UserID:  who.ID,
		State:   app.ReleaseRunning,
	}}
	describe(&rec)
	rec.Checkout = printableCheckout(req.Checkout)
	if len(rec.Apps) == 0 && r.current(rec.Project, rec.Name).SourceDigest == rec.SourceDigest {
		return app.Release{}, nil
	}

	rec.Converting = r.runningRevisions(req.Converting)
	l, err := r.newLocal(ctx, rec)
	if err != nil {
		return app.Release{}, err
	}
	l.source = req.Source
	if err := r.launch(l, r.supervise); err != nil {
		return app.Release{}, err
	}
	if err := r.adoptTags(l); err != nil {
		l.cancel(err)
		return app.Release{}, err
	}
	if err := r.prepareChanges(ctx, l, req.Data); err != nil {
		l.cancel(err)
		return app.Release{}, err
	}
	return l.record().Release, nil
}

func validateRelease(req app.ReleaseRequest) error {
	if err := req.Checkout.Validate(); err != nil {
		return err
	}

	names := slices.Concat(req.Apps, req.Changed, req.Removed)
	subsets := slices.Concat(req.Migrations, req.Converting)
	needs := 0
	for _, u := range req.Data {
		needs += len(u.Needs)
	}

	seen := map[string]bool{}
	isMalformed := func(u app.DataUse) bool {
		isRepeated := seen[u.App]
		seen[u.App] = true
		return isRepeated || !slices.Contains(names, u.App)
	}
	isForeign := func(name string) bool {
		return app.ProjectOf(name) != req.Project || excerpt(name, 3*app.MaxNameBytes) != name
	}
	switch {
	case !req.Trigger.IsLocal() || req.Key == "":
		return app.Invalid("a release needs a key, and the trigger up or apply")
	case excerpt(req.Name, maxSubjectBytes) != req.Name:
		return app.Invalid("invalid name %.100q: use a-z, 0-9 and hyphens", req.Name)
	case len(names) > 2*maxEntries, len(subsets) > 2*maxEntries:
		return app.Invalid("a release can have at most %d apps: deploy them in several sets", maxEntries)
	case len(req.Data) > maxEntries, needs > execute.MaxDependencies:
		return app.Invalid("the apps of a release can have at most %d dependencies: deploy them in several sets",
			execute.MaxDependencies)
	case slices.ContainsFunc(slices.Concat(names, subsets), isForeign), slices.ContainsFunc(req.Data, isMalformed):
		return app.Invalid("a release of the project %.100q can only have apps of that project", req.Project)
	case req.Source != nil:
		if err := req.Source.Validate(); err != nil {
			return err
		}
	}
	return app.Project{Name: req.Project}.Validate()
}

// Report implements server.Deploys.
func (r *Runner) Report(ctx context.Context, id string, report app.ReleaseReport) error {
	known := []app.ReleaseProgress{
		app.ReportedWorking, app.ReportedSucceeded, app.ReportedFailed, app.ReportedSent, app.ReportedAbandoned, app.ReportedStopped,
	}
	if !slices.Contains(known, report.Progress) {
		return app.Invalid("invalid progress %.40q: use one of %v", report.Progress, known)
	}

	d, l, isLive := r.find(id)
	if who := app.PrincipalFromContext(ctx); !d.Trigger.IsLocal() || d.UserID != who.ID || d.User != who.Name {
		return app.WithRemedies(app.Forbidden("only the command that began a release reports on it"),
			app.NewRemedy("ends it", "release", "cancel", id))
	}

	if !isLive {
		return r.checkSucceeded(id)
	}
	if x := l.executing(); x != nil { // which makes the last report itself
		if report.Progress != app.ReportedWorking {
			x.interrupt()
		}
		return nil
	}
	return r.deliver(ctx, l, report)
}

// deliver passes a report to a local release. The error is an ErrConflict if that has ended without success.
func (r *Runner) deliver(ctx context.Context, l *runningRelease, report app.ReleaseReport) error {
	select {
	case l.reports <- report:
		if report.Progress != app.ReportedSucceeded {
			return nil
		}
		<-l.done // the client's next command must find the release
	case <-l.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	return r.checkSucceeded(l.record().ID)
}

// checkSucceeded returns an error unless a release that takes no more reports has succeeded.
func (r *Runner) checkSucceeded(id string) error {
	unsaved := r.whyUnsaved(id)
	switch d, _ := r.Release(id); {
	case !d.Ended():
		return cmp.Or(unsaved, errStopping)
	case d.State == app.ReleaseFailed:
		return app.Conflict("release %d of %s has failed: %s", d.Number, d.Project, d.Error)
	case d.State != app.ReleaseSucceeded:
		return errEnded(d)
	}
	return nil
}

// awaitClient returns the last report of the client of l.
func awaitClient(ctx context.Context, l *runningRelease) (app.ReleaseReport, error) {
	for {
		select {
		case report := <-l.reports:
			if report.Progress != app.ReportedWorking {
				return report, nil
			}
		case <-time.After(app.ReleaseLease):
			if l.executing() == nil {
				return app.ReleaseReport{Progress: app.ReportedAbandoned}, nil
			}
		case <-ctx.Done():
			return app.ReleaseReport{}, context.Cause(ctx)
		}
	}
}

// supervise ends a local release when its client is done or gone.
func (r *Runner) supervise(ctx context.Context, l *runningRelease) {
	report, err := awaitClient(ctx, l)
	j := l.seal()
	rec := l.record()

	switch {
	case rec.IsFinal:
		err = nil
	case err != nil, report.Progress == app.ReportedSucceeded:
	case report.Progress == app.ReportedFailed:
		err = errors.New(cmp.Or(report.Error, "the command has failed"))
	case report.Progress == app.ReportedSent, r.onlyAwaitsRollouts(rec, j):
		l.endTurn() // a canary may wait for days, and a deploy may be needed to repair a rollout
		err = r.awaitVerdict(ctx, j)
		l.edit(func(rec *record) { rec.Unattended = err != nil })
	case report.Progress == app.ReportedStopped:
		r.adviseOnData(l, r.reportMigrations(l, j))
		r.finish(l, errClientLeft)
		return
	default:
		err = errClientLeft
	}
	r.conclude(l, err)
}

// onlyAwaitsRollouts reports whether an interrupted release has made all its changes, and its migrations have completed.
func (r *Runner) onlyAwaitsRollouts(rec record, j journal) bool {
	isUnfinished := func(name string) bool {
		return j.index(subject{ofApp, name}) >= 0 && !r.read("", subject{ofApp, name}).Finished
	}
	return !rec.AwaitsJob && j.isComplete(rec) && !slices.ContainsFunc(rec.Migrations, isUnfinished)
}

// awaitVerdict waits until all rollouts of a release have ended, or one has failed.
func (r *Runner) awaitVerdict(ctx context.Context, j journal) error {
	revisions := map[string]uint64{}
	for _, e := range j.apps() {
		after := e.written(state{}).App
		if e.Before.App != nil && after != nil && after.Revision != e.Before.App.Revision {
			revisions[e.Name] = after.Revision
		}
	}

	judge := func(name string, now app.Status) (bool, error) {
		current := now.App.Rollout
		if current == nil || current.To != revisions[name] {
			return true, nil
		}
		if current.State == app.RolloutFailed {
			return true, fmt.Errorf("revision %d of %s has failed: %s", current.To, name, current.Reason)
		}
		return current.State == app.RolloutDone, nil
	}
	return rollout.Await(ctx, r.cfg.Apps, judge, slices.Collect(maps.Keys(revisions))...)
}

// Change makes a release from the new images that change gives to apps, with the source of the previous release. It
// returns the error of change, or an ErrConflict if another operation is changing the project. The rollouts go on in the
// background, and if one of them fails, or change does, all apps go back. The caller checks the rights for the change.
func (r *Runner) Change(ctx context.Context, req Request, apps []string, change func(context.Context) error) (app.Release, error) {
	rec := record{Release: newDeploy(req), Planned: apps, Members: apps}
	rec.State = app.ReleaseRunning
	rec.Apps = apps
	l, err := r.newClaimed(ctx, rec)
	if err != nil {
		return app.Release{}, err
	}
	l.endTurn() // change may take long, and a deploy may be needed to repair it

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	made := make(chan error, 1)
	err = r.launch(l, func(ctx context.Context, l *runningRelease) {
		defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
		if err := <-made; err != nil {
			r.conclude(l, err)
			return
		}
		r.conclude(l, r.awaitVerdict(ctx, l.seal()))
	})
	if err != nil {
		return app.Release{}, err
	}

	err = r.changeImages(ctx, l, apps, change)
	made <- err
	return l.record().Release, err
}

// changeImages protects the data of the apps, calls change, and journals the images that it has replaced.
func (r *Runner) changeImages(ctx context.Context, l *runningRelease, apps []string, change func(context.Context) error) error {
	if err := r.prepareChanges(ctx, l, r.dataUses(apps)); err != nil {
		return err
	}

	var failure error
	err := r.journaled(l, appSubjects(apps...), func() error {
		failure = change(ctx)
		return nil // some apps may have changed all the same
	})
	if err != nil {
		return cmp.Or(failure, err)
	}

	err = r.editEntries(l, appSubjects(apps...), func(e *entry, _ bool) { r.limitToImage(e) })
	return cmp.Or(failure, err)
}

// limitToImage removes from the entry of an automatic update what others have changed while the update took place.
func (r *Runner) limitToImage(e *entry) {
	before := e.Before.App
	after := e.After.App
	revisions, _ := r.cfg.Apps.Revisions(e.Name) // none if the app is gone
	isUpdate := func(x app.Revision) bool { return x.App.Revision == after.Revision && x.Cause == "follow" }
	if before == nil || after == nil || !slices.ContainsFunc(revisions, isUpdate) {
		e.Before = *e.After
		return
	}

	e.Before.App = new(*after)
	e.Before.App.Spec = before.Spec
	e.Before.App.Revision = before.Revision
}

// errBusy returns the error for a request that the release with an ID is in the way of.
func errBusy(project, id string) error {
	err := app.WithCause(app.Conflict("a release of %s is running, and has to end first", project), app.ErrOperationUnderWay)
	return app.WithRemedies(err,
		app.NewRemedy("follows it", "operation", "show", id),
		app.NewRemedy("cancels it", "operation", "cancel", id))
}

// revoke makes a failure of a release whose app keeps crashing, undoes it, and waits for the former versions. The error is
// an ErrConflict if the release hasn't succeeded, or a later release has changed one of its apps.
func (r *Runner) revoke(id, crashed string, why error) error {
	rec, _ := r.records.Get(id)
	op, err := r.cfg.Operations.Begin(r.term, r.specOf(rec.Release, nil))
	if err != nil {
		return err
	}
	defer op.End(nil)
	if _, err := op.Claim(r.term); err != nil {
		return err
	}

	rec, _ = r.records.Get(id)
	buildsOnIt := func(later record) bool {
		isInForce := later.State == app.ReleaseSucceeded || later.State == app.ReleaseRunning
		sharesApp := slices.ContainsFunc(later.Apps, func(name string) bool { return slices.Contains(rec.Apps, name) })
		return later.Number > rec.Number && isInForce && sharesApp
	}
	if rec.State != app.ReleaseSucceeded || slices.ContainsFunc(r.recordsOf(rec.Project), buildsOnIt) {
		return app.Conflict("release %d of %s is no longer in effect", rec.Number, rec.Project)
	}

	rec.State = app.ReleaseRunning
	rec.EndedAt = time.Time{}
	rec.Crashed = crashed
	rec.Unattended = true
	rec.Failure = excerpt(why.Error(), maxErrorBytes)
	l := &runningRelease{rec: rec, op: op}
	if err := r.reopen(l, func(_ context.Context, l *runningRelease) { r.conclude(l, why) }); err != nil {
		return err
	}
	<-l.done
	return nil
}
