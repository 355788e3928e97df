package execute

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/plan"
	"lattice/internal/backoff"
)

// A release is the client's side of the releases that a Deployment makes, one for each project. The brain notes what
// the requests of a release change, and undoes that after a failure.
type release struct {
	*apply.Env
	key       string      // see app.ReleaseRequest
	ids       []string    // of the releases that this client has to end
	projects  []string    // of those releases
	steps     []plan.Step // shared with the plan
	stopLease context.CancelFunc

	reservation *apply.Reservation // may be nil
}

// leaveTimeout is how long a client that was interrupted tries to tell the brain.
const leaveTimeout = 2 * time.Second

// undoGlanceTime is how long it stays to hear about migrations. The brain names them as soon as it begins to undo the release.
const undoGlanceTime = 5 * time.Second

// releaseRequests describes d for each project that it concerns.
func releaseRequests(d *plan.Deployment, trigger app.ReleaseTrigger) map[string]*app.ReleaseRequest {
	all := map[string]*app.ReleaseRequest{}
	requestOf := func(name string) *app.ReleaseRequest {
		project := app.ProjectOf(name)
		if all[project] == nil {
			all[project] = &app.ReleaseRequest{Project: project, Name: d.Files.Set, Trigger: trigger, Key: d.ReleaseKey}
		}
		return all[project]
	}

	for _, s := range d.Files.Specs {
		r := requestOf(s.App.Name)
		r.Apps = append(r.Apps, s.App.Name)
	}
	for _, s := range d.Steps {
		r := requestOf(s.App)
		if s.Action == plan.Remove {
			r.Removed = append(r.Removed, s.App)
		} else if s.HasChanges() {
			r.Changed = append(r.Changed, s.App)
		}
		if s.OneShot {
			r.Migrations = append(r.Migrations, s.App)
		}
		if plan.StartsNewVersion(s) || (s.OneShot && slices.ContainsFunc(d.Steps, plan.StartsNewVersion)) {
			r.Data = append(r.Data, s.Want.DataUse())
		}
	}

	for _, name := range directories.ConvertingApps(d.Layout.Conversions) {
		r := requestOf(name)
		r.Converting = append(r.Converting, name)
	}

	if len(all) == 1 && !d.Files.KeepsSource { // no project may get the files of another
		for _, r := range all {
			r.Source = new(d.Source())
		}
	}
	return all
}

// beginRelease tells the brain what d is about to change, and rehearses that if required. Unless it fails, the caller
// must call end.
func (e *Executor) beginRelease(ctx context.Context, d *plan.Deployment, trigger app.ReleaseTrigger) (*release, error) {
	r := &release{Env: e.Env, key: d.ReleaseKey, steps: d.Steps, stopLease: func() {}}
	if d.Options.Preview || d.IsRehearsal || d.Options.DepsOnly { // 'compose run' isn't a deploy
		return r, nil
	}

	r.reservation = d.Files.Reservation
	if err := r.reservation.During(ctx, context.Cause); err != nil { // it may have been cancelled since the plan was made
		return nil, r.end(ctx, app.ReportedFailed, err)
	}

	d.ReleaseKey = cmp.Or(d.ReleaseKey, rand.Text())
	r.key = d.ReleaseKey
	requests := releaseRequests(d, trigger)
	checkout := d.Files.Checkout(ctx)
	var rehearsed []app.Release
	for _, project := range slices.Sorted(maps.Keys(requests)) {
		requests[project].Checkout = checkout
		request := *requests[project]
		needsRehearsal := needsRehearsal(e.Env, d, project)
		if needsRehearsal {
			request.Data = nil             // the snapshots must be from afterwards
			if len(request.Changed) == 0 { // the fork needs the number of a release
				request.Changed = request.Apps
			}
		} else if e.Rehearse != nil && *e.Rehearse {
			e.Progress.Info("There is no rehearsal, because %s is new, is a fork, or gets no new version.", project)
		}

		made, err := e.Brain.BeginRelease(ctx, request)
		if err != nil {
			return nil, r.end(ctx, app.ReportedFailed, fmt.Errorf("begin a release of %s: %w", project, err))
		}
		if made.Trigger.IsLocal() { // the brain ends its own deploys
			r.ids = append(r.ids, made.ID)
			r.projects = append(r.projects, project)
		}
		if needsRehearsal {
			rehearsed = append(rehearsed, app.Release{Project: project, Number: made.Number})
		}
	}

	r.keepLease(ctx)
	for _, made := range rehearsed {
		err := r.reservation.During(ctx, func(ctx context.Context) error { return e.rehearseRelease(ctx, d, made, trigger == app.TriggerUp) })
		if err != nil {
			return nil, r.end(ctx, r.progressAfter(ctx, err), err)
		}
		if _, err := e.Brain.BeginRelease(ctx, *requests[made.Project]); err != nil {
			return nil, r.end(ctx, r.progressAfter(ctx, err), err)
		}
	}
	return r, nil
}

// keepLease tells the brain that the client is alive, until r.stopLease is called.
func (r *release) keepLease(ctx context.Context) {
	ctx, r.stopLease = context.WithCancel(ctx)
	for _, id := range r.ids {
		go func() {
			for backoff.Sleep(ctx, app.ReleaseLease/6) {
				err := r.Brain.ReportRelease(ctx, id, app.ReleaseReport{Progress: app.ReportedWorking})
				if errors.Is(err, app.ErrConflict) { // end notices any other loss of the lease
					r.reservation.Revoke(err)
				}
			}
		}()
	}
}

// progressAfter returns what to report about steps that have ended with err.
func (r *release) progressAfter(ctx context.Context, err error) app.ReleaseProgress {
	switch {
	case err != nil && ctx.Err() != nil:
		return app.ReportedAbandoned
	case err != nil:
		return app.ReportedFailed
	case r.NoWait:
		return app.ReportedSent
	}
	return app.ReportedSucceeded
}

// end reports the outcome, and returns the command's error. After a failure, it waits until the brain has undone the
// changes. Later calls only return err.
func (r *release) end(ctx context.Context, progress app.ReleaseProgress, err error) error {
	defer r.reservation.GiveUp()
	r.stopLease()
	ids := r.ids
	r.ids = nil

	failure := err
	for i, id := range ids {
		report := r.lastReport(r.projects[i], progress, failure)
		switch refusal := r.report(ctx, id, report, err != nil); {
		case errors.Is(refusal, app.ErrConflict) && err == nil:
			err = apply.Fail(apply.Failed, refusal)
		case refusal != nil && err == nil && progress == app.ReportedSucceeded:
			err = r.awaitVerdict(ctx, id)
		case refusal != nil && err == nil:
			r.Progress.Warn("the brain doesn't know yet that the release is complete: %v", refusal)
		case refusal == nil && progress == app.ReportedFailed:
			r.awaitUndo(ctx, id, 0, err)
		case refusal == nil && progress == app.ReportedAbandoned:
			r.showMigrations(ctx, id, 0)
			r.Progress.Info("\nThe brain finishes or undoes the release: '%s release show %s' says which.", r.ProgramName(), id)
		}
	}
	return err
}

// lastReport returns the report for the release of a project, whose steps have ended with err. An error can quote logs, so the editors
// of one project never see another project's.
func (r *release) lastReport(project string, progress app.ReleaseProgress, err error) app.ReleaseReport {
	report := app.ReleaseReport{Progress: progress}
	isForeign := func(s plan.Step) bool { return app.ProjectOf(s.App) != project }
	if progress != app.ReportedFailed {
		return report
	}
	if !slices.ContainsFunc(r.steps, isForeign) {
		report.Error = apply.FailureText(err)
		return report
	}

	var own []string
	for _, s := range r.steps {
		if s.Err != nil && !isForeign(s) {
			own = append(own, apply.FailureText(s.Err))
		}
	}
	report.Error = cmp.Or(strings.Join(own, "\n"), "it belongs to a deploy of several projects, whose command has shown why that has failed")
	return report
}

// report sends the last report, even if ctx has ended. Unless the command has failed anyway, it outlasts a failover.
func (r *release) report(ctx context.Context, id string, report app.ReleaseReport, hasFailed bool) error {
	timeout := app.ReleaseLease
	if ctx.Err() != nil {
		timeout = leaveTimeout
	}
	patient, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()

	for {
		err := r.Brain.ReportRelease(patient, id, report)
		if !errors.Is(err, app.ErrUnavailable) || hasFailed || patient.Err() != nil || !backoff.Sleep(ctx, time.Second) {
			return err
		}
	}
}

// awaitVerdict returns an error unless a release succeeds that hasn't answered its last report, as while it checks a slow page.
func (r *release) awaitVerdict(ctx context.Context, id string) error {
	ended, err := r.Brain.FollowRelease(ctx, id, func(text string) { apply.Relay(r.Progress, text) })
	if err != nil {
		return fmt.Errorf("%w\n'%s release show %s' says how the release has ended, or follows it", err, r.ProgramName(), id)
	}
	if ended.State != app.ReleaseSucceeded {
		return apply.Fail(apply.Failed, fmt.Errorf("release %d of %s hasn't succeeded: %s", ended.Number, ended.Project, ended.Error))
	}
	return nil
}

// showMigrations shows the beginning of the undo after Ctrl-C, if the release may have migrated data. The output before offset was shown
// already.
func (r *release) showMigrations(ctx context.Context, id string, offset int64) {
	mayMigrate := func(s plan.Step) bool { return s.OneShot || len(s.Want.PreStart) > 0 }
	if !slices.ContainsFunc(r.steps, mayMigrate) {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoGlanceTime)
	defer cancel()
	r.awaitUndo(ctx, id, offset, nil)
}

// awaitUndo shows how the brain undoes a release that has failed with err. The output before offset was shown already.
func (r *release) awaitUndo(ctx context.Context, id string, offset int64, err error) {
	_, lost := r.Brain.FollowReleaseFrom(ctx, id, offset, func(text string) {
		apply.DropPromises(err)
		apply.Relay(r.Progress, text)
	})
	if lost != nil && ctx.Err() == nil {
		r.Progress.Warn("'%s release show %s' says what was undone: %v", r.ProgramName(), id, lost)
	}
}
