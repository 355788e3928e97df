package deploys

import (
	"context"
	"errors"
	"io"
	"slices"

	"lattice/api/server"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
)

// This file carries out the plans of 'ltc compose up' and 'ltc apply'. The command has begun their releases and uploaded their files.
// From then on it only watches, so the releases need no lease.

// An execution is a plan that the leader carries out.
type execution struct {
	r        *Runner
	job      *execute.AcceptedJob
	who      app.Principal
	releases []*runningRelease

	interrupted context.Context // ends when the command reports Ctrl-C
	interrupt   context.CancelFunc
}

// AcceptPlan implements server.Deploys.
func (r *Runner) AcceptPlan(ctx context.Context, p app.ReleasePlan) (server.Execution, error) {
	job, err := execute.Accept(p)
	if err != nil {
		return nil, err
	}

	x := &execution{r: r, job: job, who: app.PrincipalFromContext(ctx)}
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

	x.interrupted, x.interrupt = context.WithCancel(context.Background())
	for _, l := range x.releases {
		if !l.entrust(x) {
			x.withdraw()
			return nil, app.Conflict("release %d of %s has ended, or already has a plan", l.record().Number, l.project)
		}
	}
	return x, nil
}

// entrust lets x make the changes of l, and reports whether those were still to be made.
func (l *runningRelease) entrust(x *execution) bool {
	l.recordMu.Lock()
	defer l.recordMu.Unlock()

	if l.sealed || l.execution != nil {
		return false
	}
	l.execution = x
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

	err := x.r.cfg.WithEngine(serving, x.who, func(e *apply.Env) error {
		e.Progress = &progress{out: x.output(), brain: e.Brain}
		report := x.job.CarryOut(x.interrupted, cancelled, e, send)
		if serving.Err() != nil { // the job's errors only say that the API was gone
			x.end(app.ReleaseReport{Progress: app.ReportedAbandoned}, true)
			return context.Cause(serving)
		}

		isUnattended := watched.Err() != nil
		ending := x.end(report, isUnattended)
		if !isUnattended {
			send(x.job.LastEvent(ending))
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

// output returns where the progress of x is kept. The editors of one project must not read what happens in another.
func (x *execution) output() io.Writer {
	if l := x.releases[0]; len(x.releases) == 1 && slices.Equal(x.job.Projects(), []string{l.project}) {
		return &l.output
	}
	return io.Discard
}

// end passes the job's report to its releases. If nobody has watched a failure, it raises an alert.
func (x *execution) end(report app.ReleaseReport, isUnattended bool) execute.Ending {
	ending := execute.Ending{Complete: true}
	if x.output() != io.Discard {
		ending.Offset = x.releases[0].length()
	}

	for _, l := range x.releases {
		l.edit(func(rec *record) { rec.Unattended = isUnattended && report.Progress != app.ReportedSucceeded })
		ending.Complete = ending.Complete && l.content().journal.isComplete(l.record())
		ending.Refusal = errors.Join(ending.Refusal, x.r.deliver(x.r.term, l, report))
	}
	return ending
}
