package apply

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
	"lattice/internal/backoff"
)

// A release is the client's side of the releases that a Deployment makes, one for each project. The brain notes what
// the requests of a release change, and undoes that after a failure.
type release struct {
	*Engine
	ids       []string // of the releases that this client has to end
	stopLease context.CancelFunc

	reservation *reservation // may be nil
}

// leaveTimeout is how long a client that was interrupted tries to tell the brain.
const leaveTimeout = 2 * time.Second

// inRelease returns a context whose requests belong to the release of d.
func (d *Deployment) inRelease(ctx context.Context) context.Context {
	return app.WithReleaseKey(ctx, d.releaseKey)
}

// releaseRequests describes d for each project that it concerns.
func (d *Deployment) releaseRequests(trigger app.DeployTrigger) map[string]*app.ReleaseRequest {
	all := map[string]*app.ReleaseRequest{}
	requestOf := func(name string) *app.ReleaseRequest {
		project := app.ProjectOf(name)
		if all[project] == nil {
			all[project] = &app.ReleaseRequest{Project: project, Name: d.files.set, Trigger: trigger, Key: d.releaseKey}
		}
		return all[project]
	}

	for _, s := range d.files.specs {
		r := requestOf(s.App.Name)
		r.Apps = append(r.Apps, s.App.Name)
	}
	for _, s := range d.Steps {
		r := requestOf(s.App)
		if s.Action == Remove {
			r.Removed = append(r.Removed, s.App)
		} else if s.changes() {
			r.Changed = append(r.Changed, s.App)
		}
		if s.oneShot {
			r.Migrations = append(r.Migrations, s.App)
		}
		if startsNewVersion(s) || (s.oneShot && slices.ContainsFunc(d.Steps, startsNewVersion)) {
			r.Data = append(r.Data, s.Want.DataUse())
		}
	}

	for _, name := range d.files.convertingApps() {
		r := requestOf(name)
		r.Converting = append(r.Converting, name)
	}

	if len(all) == 1 && !d.files.keepsSource { // no project may get the files of another
		for _, r := range all {
			r.Source = new(d.Source())
		}
	}
	return all
}

// startsNewVersion reports whether a step creates an app or replaces its containers.
func startsNewVersion(s Step) bool { return s.Action == Create || s.recreates() }

// beginRelease tells the brain what d is about to change, rehearses that if required, and converts its directories. Unless it fails,
// the caller must call end.
func (e *Engine) beginRelease(ctx context.Context, d *Deployment, trigger app.DeployTrigger) (*release, error) {
	r := &release{Engine: e, stopLease: func() {}}
	if d.options.Preview || d.isRehearsal || d.options.DepsOnly { // 'compose run' isn't a deploy
		return r, nil
	}

	r.reservation = d.files.reservation
	if err := r.reservation.during(ctx, context.Cause); err != nil { // it may have been cancelled since the plan was made
		return nil, r.end(ctx, app.ReleaseFailed, err)
	}

	d.releaseKey = cmp.Or(d.releaseKey, rand.Text())
	requests := d.releaseRequests(trigger)
	var rehearsed []app.Deploy
	for _, project := range slices.Sorted(maps.Keys(requests)) {
		request := *requests[project]
		needsRehearsal := e.needsRehearsal(d, project)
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
			return nil, r.end(ctx, app.ReleaseFailed, fmt.Errorf("begin a release of %s: %w", project, err))
		}
		if made.Trigger.IsLocal() { // the brain ends its own deploys
			r.ids = append(r.ids, made.ID)
		}
		if needsRehearsal {
			rehearsed = append(rehearsed, app.Deploy{Project: project, Number: made.Number})
		}
	}

	r.keepLease(ctx)
	for _, made := range rehearsed {
		err := r.reservation.during(ctx, func(ctx context.Context) error { return e.rehearseRelease(ctx, d, made, trigger == app.TriggerUp) })
		if err == nil {
			_, err = e.Brain.BeginRelease(ctx, *requests[made.Project])
		}
		if err != nil {
			return nil, r.end(ctx, r.progressAfter(ctx, err), err)
		}
	}

	if err := r.reservation.during(ctx, func(ctx context.Context) error { return e.switchCopies(ctx, d) }); err != nil {
		return nil, r.end(ctx, r.progressAfter(ctx, err), err)
	}
	return r, nil
}

// keepLease tells the brain that the client is alive, until r.stopLease is called.
func (r *release) keepLease(ctx context.Context) {
	ctx, r.stopLease = context.WithCancel(ctx)
	for _, id := range r.ids {
		go func() {
			for backoff.Sleep(ctx, app.ReleaseLease/6) {
				err := r.Brain.ReportRelease(ctx, id, app.ReleaseReport{Progress: app.ReleaseWorking})
				if errors.Is(err, app.ErrConflict) && r.reservation != nil { // end notices any other loss of the lease
					r.reservation.revoke(err)
				}
			}
		}()
	}
}

// progressAfter returns what to report about steps that have ended with err.
func (r *release) progressAfter(ctx context.Context, err error) app.ReleaseProgress {
	switch {
	case err != nil && ctx.Err() != nil:
		return app.ReleaseAbandoned
	case err != nil:
		return app.ReleaseFailed
	case r.NoWait:
		return app.ReleaseSent
	}
	return app.ReleaseSucceeded
}

// end reports the outcome, and returns the command's error. After a failure, it waits until the brain has undone the
// changes. Later calls only return err.
func (r *release) end(ctx context.Context, progress app.ReleaseProgress, err error) error {
	defer r.reservation.giveUp()
	r.stopLease()
	ids := r.ids
	r.ids = nil

	report := app.ReleaseReport{Progress: progress}
	if progress == app.ReleaseFailed {
		report.Error = FailureText(err)
	}

	for _, id := range ids {
		switch refusal := r.report(ctx, id, report, err != nil); {
		case errors.Is(refusal, app.ErrConflict) && err == nil:
			err = fail(Failed, refusal)
		case refusal != nil && err == nil:
			r.Progress.Warn("the brain doesn't know yet that the release is complete: %v", refusal)
		case refusal == nil && progress == app.ReleaseFailed:
			r.awaitUndo(ctx, id, err)
		case refusal == nil && progress == app.ReleaseAbandoned:
			r.Progress.Info("\nThe brain finishes or undoes the release: '%s release show %s' says which.", r.program(), id)
		}
	}
	return err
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

// awaitUndo shows how the brain undoes a release that has failed with err.
func (r *release) awaitUndo(ctx context.Context, id string, err error) {
	_, lost := r.Brain.FollowDeploy(ctx, id, func(text string) {
		dropPromises(err)
		Relay(r.Progress, text)
	})
	if lost != nil && ctx.Err() == nil {
		r.Progress.Warn("'%s release show %s' says what was undone: %v", r.program(), id, lost)
	}
}

// Relay passes whole lines of a release's output on to p, and keeps warnings apart from the other lines.
func Relay(p Progress, text string) {
	for line := range strings.Lines(text) {
		if line, isWarning := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "warning: "); isWarning {
			p.Warn("%s", line)
		} else {
			p.Info("%s", line)
		}
	}
}

// dropPromises removes the outlooks from the error of a release that is undone.
func dropPromises(err error) {
	if f, ok := errors.AsType[*Failure](err); ok {
		f.Outlook = ""
		for _, cause := range f.Causes {
			dropPromises(cause)
		}
	}
}

// FailureText returns the error of a release that is undone, with its details and advice.
func FailureText(err error) string {
	lines := []string{err.Error()}
	if f, ok := errors.AsType[*Failure](err); ok {
		for _, cause := range f.Causes {
			lines = append(lines, FailureText(cause))
		}
		for _, detail := range f.Details {
			lines = append(lines, "  "+detail)
		}
		if f.Hint != "" && !f.HintIsFleeting {
			lines = append(lines, f.Hint)
		}
	}
	return strings.Join(lines, "\n")
}

// An Input is a part of a source.
type Input struct {
	Settings any      // what the files say; can be encoded as JSON, and may have secrets
	Paths    []string // the files and directories that it needs besides, which need not exist
}

// Inputs returns what each app is made from, by name. The empty name has the files of the whole source.
func (f *Files) Inputs() map[string]Input {
	all := map[string]Input{"": {Paths: f.localPaths}}
	for _, s := range f.specs {
		in := Input{Settings: s}
		for _, file := range s.LocalFiles() {
			in.Paths = append(in.Paths, absPath(file.Path, f.Compose.Dir))
		}
		for _, bind := range s.Binds {
			in.Paths = append(in.Paths, bind.Source)
		}
		all[s.App.Name] = in
	}
	return all
}

// Hold leaves an existing app as it is, whatever the files say, and reports whether that makes a difference.
func (d *Deployment) Hold(name string) bool {
	i := slices.IndexFunc(d.Steps, func(s Step) bool { return s.App == name && s.Action == Update })
	if i < 0 {
		return false
	}
	d.Steps[i].Action = Keep
	d.Steps[i].Changes = nil
	d.Steps[i].newSecret = false
	d.Steps[i].Want = *d.Steps[i].seen
	return true
}
