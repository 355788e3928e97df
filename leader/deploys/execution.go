package deploys

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"lattice/api/server"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/internal/backoff"
)

// This file carries out the plans of 'ltc compose up' and 'ltc apply'. The command has begun their releases and uploaded their files.
// From then on it only watches, so the releases need no lease.

// answerTimeout is how long a failed release waits to hear that its command has seen the failure.
const answerTimeout = 5 * time.Second

// An execution is a plan that the leader carries out.
type execution struct {
	r        *Runner
	job      *execute.AcceptedJob
	who      app.Principal
	releases []*runningRelease

	interrupted context.Context // ends when the command reports Ctrl-C
	interrupt   context.CancelFunc

	isSeen bool // the command was there for the result; only for Run

	// watched ends when the command leaves. It is set before isSeen.
	watched context.Context

	// hasLeftChecks means that the command has left while the releases were checking their pages.
	hasLeftChecks bool
}

// AcceptPlan implements server.Deploys.
func (r *Runner) AcceptPlan(ctx context.Context, p app.ReleasePlan) (server.Execution, error) {
	x := &execution{r: r, who: app.PrincipalFromContext(ctx)}
	for _, project := range apply.SortedSet(p.Projects) {
		d, l, isLive := r.find(app.ReleaseID(app.WithReleaseKey(ctx, p.Key), project))
		switch {
		case !d.Trigger.IsLocal():
			return nil, app.Invalid("there is no release of %.100q with this key: begin one first", project)
		case !isLive:
			return nil, errEnded(d)
		}
		x.releases = append(x.releases, l)
	}
	if len(x.releases) == 0 {
		return nil, app.Invalid(`missing field "projects": name those whose releases have the key`)
	}

	job, err := r.decodePlan(ctx, x.who, p)
	if err != nil {
		return nil, err
	}

	x.job = job
	x.interrupted, x.interrupt = context.WithCancel(context.Background())
	for _, l := range x.releases {
		if !l.entrust(x) {
			x.withdraw()
			return nil, app.Conflict("release %d of %s has ended, or already has a plan", l.record().Number, l.project)
		}
		if err := r.saveLive(l); err != nil {
			x.withdraw()
			return nil, err
		}
	}
	return x, nil
}

// decodePlan decodes one plan of each user at a time, because a malformed one can take much memory.
func (r *Runner) decodePlan(ctx context.Context, who app.Principal, p app.ReleasePlan) (*execute.AcceptedJob, error) {
	release, err := r.decoders.Acquire(ctx, who.User())
	if err != nil {
		return nil, err
	}
	defer release()

	return execute.Accept(p)
}

// entrust lets x make the changes of l, and reports whether those were still to be made.
func (l *runningRelease) entrust(x *execution) bool {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()

	if l.sealed || l.execution != nil {
		return false
	}
	l.execution = x
	l.rec.AwaitsJob = true
	return true
}

// withdraw ends x. A release that has got no report from it needs its lease again.
func (x *execution) withdraw() {
	x.interrupt()
	for _, l := range x.releases {
		l.recordMu.Lock()
		if l.execution == x {
			l.execution = nil
		}
		l.recordMu.Unlock()
	}
}

// executing returns the execution that is making the changes of l, or nil.
func (l *runningRelease) executing() *execution {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()
	return l.execution
}

// Run implements server.Execution.
func (x *execution) Run(permitted, watched context.Context, send func(any)) error {
	defer x.withdraw()

	serving, stop := context.WithCancelCause(x.r.term)
	defer stop(nil)
	defer context.AfterFunc(permitted, func() { stop(context.Cause(permitted)) })()
	defer context.AfterFunc(serving, x.interrupt)()

	cancelled, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	for _, l := range x.releases {
		defer context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })()
	}

	go x.limitUnwatchedTime(watched)
	err := x.r.cfg.WithEngine(serving, x.who, func(e *apply.Env) error {
		e.Progress = &progress{out: x.output(), brain: e.Brain}
		result := x.job.CarryOut(x.interrupted, cancelled, e, send, x.commit)
		if serving.Err() != nil { // the job's errors only say that the API was gone
			x.abandon(context.Cause(serving))
			return context.Cause(serving)
		}

		x.conclude(result, watched, send)
		if x.isSeen && !x.hasLeftChecks {
			return nil
		}
		if err := x.job.RestoreRestartPolicies(serving); err != nil {
			x.r.cfg.Log.Warn("can't restore a restart policy", "release", x.releases[0].record().ID, "err", err)
		}
		return nil
	})
	if x.r.term.Err() != nil {
		return errStopping
	}
	return err
}

// commit makes the releases succeed whatever happens next, unless one has been cancelled.
func (x *execution) commit() error {
	for _, l := range x.releases {
		var cause error
		l.edit(func(rec *record) {
			cause = context.Cause(l.ctx)
			rec.IsFinal = cause == nil
		})
		if cause != nil {
			return cause
		}
		if err := x.r.saveLive(l); err != nil {
			return err
		}
	}
	return nil
}

// limitUnwatchedTime interrupts x if it goes on for too long after its command has left. Its waits may have no limit of their own.
func (x *execution) limitUnwatchedTime(watched context.Context) {
	select {
	case <-watched.Done():
	case <-x.interrupted.Done():
	}

	if backoff.Sleep(x.interrupted, deployTimeout) {
		for _, l := range x.releases {
			l.printf("warning: %v after its command had ended", errTooSlow)
		}
		x.interrupt()
	}
}

// output returns where the progress of x is kept. The editors of one project must not read what happens in another.
func (x *execution) output() io.Writer {
	if l := x.releases[0]; len(x.releases) == 1 && slices.Equal(x.job.Projects(), []string{l.project}) {
		return &l.output
	}
	return io.Discard
}

// conclude ends the releases of a job that has come to a result, and tells the command. A failure that nobody has seen raises an alert.
func (x *execution) conclude(result app.ReleaseProgress, watched context.Context, send func(any)) {
	offset := int64(0)
	if x.output() != io.Discard {
		offset = x.releases[0].length()
	}

	x.watched = watched
	x.isSeen = watched.Err() == nil
	if result == app.ReportedSucceeded {
		refusal := x.awaitChecks(send)
		send(x.job.LastEvent(refusal, offset))
		return
	}
	if result != app.ReportedFailed {
		refusal := x.report(x.job.Report)
		send(x.job.LastEvent(refusal, offset))
		return
	}

	// A connection that is lost in silence still looks open, so the command has to answer, which interrupts x.
	send(x.job.LastEvent(nil, offset))
	x.isSeen = x.isSeen && !backoff.Sleep(x.interrupted, answerTimeout)
	_ = x.report(x.job.Report) // a release can only refuse a success
}

// awaitChecks reports a success, and returns why the releases have refused it. They first check their pages, which can take minutes, so
// the command hears of that, and can still cancel them.
func (x *execution) awaitChecks(send func(any)) error {
	refusal := make(chan error, 1)
	go func() { refusal <- x.report(x.job.Report) }()

	select {
	case err := <-refusal:
		return err
	case <-time.After(quietCheckTime):
		send(execute.InfoEvent(waitingForRoutes))
	}

	defer context.AfterFunc(x.interrupted, func() {
		for _, l := range x.releases {
			l.cancel(errCancelled)
		}
	})()
	err := <-refusal
	x.hasLeftChecks = x.watched.Err() != nil
	return err
}

// isWatched reports whether the command has stayed since its job came to a result.
func (x *execution) isWatched() bool { return x.isSeen && x.watched.Err() == nil }

// abandon has the releases undone, because the job can't go on.
func (x *execution) abandon(why error) {
	for _, l := range x.releases {
		l.printf("warning: the release can't go on: %v", why)
	}
	_ = x.report(func(string) app.ReleaseReport { return app.ReleaseReport{Progress: app.ReportedAbandoned} }) // as in conclude
}

// report passes each release the report for its project, and returns why they have refused it.
func (x *execution) report(reportFor func(project string) app.ReleaseReport) (refusals error) {
	for _, l := range x.releases {
		report := reportFor(l.project)
		isUndone := report.Progress == app.ReportedFailed || report.Progress == app.ReportedAbandoned
		l.edit(func(rec *record) {
			rec.Unattended = isUndone && !x.isSeen
			rec.AwaitsJob = isUndone
		})
		if report.Progress == app.ReportedSent { // a new leader goes on to watch its rollouts
			refusals = errors.Join(refusals, x.r.saveLive(l))
		}
		refusals = errors.Join(refusals, x.r.deliver(x.r.term, l, report))
	}
	return refusals
}
