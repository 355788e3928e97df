package lifecycle

import (
	"cmp"
	"fmt"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// A policy decides whether and when another process follows. The phases, holds and jobs are the same for all kinds of instances.
type policy interface {
	// afterEnd is called when a process has ended, or a start has failed or was interrupted.
	afterEnd(*machine, outcome)

	// afterLoss is called when the agent takes over an unfinished instance that has no process.
	afterLoss(*machine)
}

func (r *Record) policy() policy {
	switch {
	case r.IsTask():
		return taskPolicy{}
	case r.IsKept():
		return servicePolicy{}
	}
	return appPolicy{}
}

// An outcome is the end of a process, or of an attempt to start a process.
type outcome struct {
	Failure // zero if a start was only interrupted
	ending
	healthyFor time.Duration
}

func (o outcome) ran() bool         { return o.exited != nil }
func (o outcome) interrupted() bool { return o.exited == nil && o.failure == nil }
func (o outcome) succeeded() bool   { return o.Cause == app.CauseCompleted }

func (m *machine) outcome() outcome {
	p := &m.process
	o := outcome{ending: p.ending}
	if !p.healthyAt.IsZero() {
		o.healthyFor = m.now.Sub(p.healthyAt)
	}

	if p.exited == nil && p.guid != "" { // the last process was stopped to sleep
		o.exited = m.unknownExit(Failure{Reason: fmt.Sprintf("exited with code %d", m.Sleep.ExitCode)})
		if p.ordered {
			o.exited.Exit.Code = m.Sleep.ExitCode
		}
	}

	if p.failure != nil && !p.ordered {
		o.Failure = *p.failure
	} else if o.ran() {
		o.Failure = o.exited.Why
	}
	return o
}

// retryIn schedules the next start. what is "crashed" or "stopped".
func (m *machine) retryIn(delay time.Duration, what string) {
	m.retryAt = m.now.Add(delay)
	m.RetryAt = m.retryAt.UTC()
	if m.Crashes > 0 && m.CrashingSince.IsZero() {
		m.CrashingSince = m.now.UTC()
	}
	m.log(fmt.Sprintf("%s (%d): %s; %s", what, m.Crashes, m.Reason, nextStartText(delay.Round(time.Second))))
}

// countLateCrash counts the crash of a process that had seemed stable. Workers that end with code 0 to be restarted don't count.
func (m *machine) countLateCrash(o outcome) {
	if o.healthyFor >= app.StableTime && !o.succeeded() {
		m.RecentFailures = m.RecentFailures.Add(m.now.UTC(), o.Reason, o.Cause)
	}
}

// appPolicy gives each process a new container, and backs off as Cloud Foundry does.
type appPolicy struct{}

func (appPolicy) afterLoss(*machine) {} // a reboot is no crash

func (appPolicy) afterEnd(m *machine, o outcome) {
	if o.interrupted() {
		return
	}
	if o.Kind == FailureRecalled || o.Kind == FailureEvicted {
		m.log(fmt.Sprintf("stopped (%d): %s; %s", m.Crashes, o.Reason, nextStartText(0)))
		return
	}

	m.Reason = o.Reason
	m.Cause = o.Cause
	restart := m.Assignment.App.Restart
	count := m.afterCrash(o.ran(), o.healthyFor)

	switch {
	case o.Kind == FailureNetworkGone:
		m.retryIn(0, "stopped")
	case o.Kind == FailureExit && !restart.StartsAgain(o.succeeded(), count.Crashes):
		m.Idle = true
		m.log(o.Reason + "; it isn't started again, because the app's restart policy is " + restart.String())
	default:
		m.CrashCounter = count
		m.countLateCrash(o)
		m.retryIn(count.restartDelay(o.ran()), "crashed")
		m.actions = append(m.actions, Ended{"instance crashed", o.Reason})
	}
}

// Docker's delays between the processes of a container.
const (
	minServiceDelay   = 100 * time.Millisecond // doubles each time
	maxServiceDelay   = time.Minute
	serviceDelayReset = 10 * time.Second // after a process that ran this long, the delay is the shortest again
)

// servicePolicy keeps the container of a Compose service, and restarts its process as Docker does.
type servicePolicy struct{}

func (p servicePolicy) afterLoss(m *machine) {
	if !m.isActive() {
		return
	}

	o := outcome{Failure: Failure{Reason: "ended when its machine, or 'lattice down', stopped all containers", Kind: failureLost}}
	o.exited = m.unknownExit(o.Failure)
	p.afterEnd(m, o)
	m.save()
}

func (p servicePolicy) afterEnd(m *machine, o outcome) {
	a := &m.Assignment.App
	lifetime := elapsedSince(m.Container.StartedAt, m.now)
	ordered := o.ordered || m.Again
	endedBySignal := o.ran() && !ordered && m.now.Sub(o.signalledAt) < max(time.Duration(a.StopGrace), app.DefaultStopGrace)
	gaveWay := o.Kind == FailureRecalled || o.Kind == FailureEvicted
	blameless := o.Kind == FailureNetworkGone || gaveWay || (o.Kind == failureLost && a.Restart != app.RestartNever)
	neverWorked := !o.ran() && o.Cause == app.CauseCommand && m.Restarts == 0
	p.recordExit(m, o)

	switch {
	case a.Stopped, endedBySignal:
		m.Idle = true
		m.Cause = app.CauseStopped
		m.log(m.Reason)
	case ordered:
		m.log(m.Reason)
		m.startAfresh()
	case o.interrupted():
	case blameless:
		m.Reason = ""
		m.Cause = ""
		m.log(o.Reason + "; " + nextStartText(0))
	case neverWorked, o.Cause == app.CauseDisk: // a user has to correct the command, or the files would still be too large
		m.Idle = true
		m.log(m.Reason + "; it isn't started again")
	case !o.ran():
		m.CrashCounter = m.afterCrash(false, 0)
		m.retryIn(m.restartDelay(false), "crashed")
	case !a.Restart.StartsAgain(o.succeeded(), m.Restarts+1):
		m.Idle = true
		m.log(m.Reason + "; it isn't started again, because its restart policy is " + a.Restart.String())
	default:
		if lifetime >= serviceDelayReset {
			m.Streak = 0
		}
		m.Streak++
		m.Restarts++
		m.CrashCounter = m.afterCrash(true, o.healthyFor)
		m.countLateCrash(o)
		m.retryIn(backoff.Delay(m.Streak, minServiceDelay, maxServiceDelay), "crashed")
	}
}

func (servicePolicy) recordExit(m *machine, o outcome) {
	c := &m.Container
	if o.ran() {
		exit := o.exited.Exit
		c.Exits++
		c.LastExit = &app.Exit{Code: exit.Code, At: exit.At.UTC(), OOMKilled: exit.OOMKilled, GUID: m.GUID}
	}
	if !o.ran() || m.Again {
		c.StartedAt = time.Time{}
	}

	m.Again = false
	m.Reason = o.Reason
	m.Cause = o.Cause
	if o.killed && o.ordered {
		m.Reason += ", because it ignored its stop signal"
	}
}

// MaxStartAttempts limits how often a task's container is created until the process has started.
const MaxStartAttempts = 3

// taskPolicy starts a process at most once, and keeps the result until the brain no longer needs it.
type taskPolicy struct{}

func (p taskPolicy) afterLoss(m *machine) {
	const unknown = "the task may have completed, partly or not at all"

	switch {
	case !m.Run.StartedAt.IsZero():
		p.finish(m, fmt.Sprintf("its container is gone: cell %s was stopped or reset while the task was starting or running, so %s",
			m.cell.ID, unknown))
	case m.Assignment.Task.AlreadyStarted:
		p.finish(m, fmt.Sprintf("cell %s lost its records of the task, which was running there: %s", m.cell.ID, unknown))
	}
}

func (p taskPolicy) afterEnd(m *machine, o outcome) {
	if !o.ran() {
		p.afterFailedStart(m, o)
		return
	}

	limit := time.Duration(m.Assignment.Task.Timeout)
	endedInTime := o.Kind == failureTimeout && o.exited.Exit.At.Sub(m.Run.StartedAt) < limit // while the agent wasn't running

	switch {
	case o.failure == nil, endedInTime:
		p.afterExit(m, o.exited)
	case o.Kind == failureTimeout:
		p.finish(m, fmt.Sprintf("did not end within %s, so it was stopped", limit))
	case o.Kind == FailureRecalled:
		p.finish(m, "it was stopped, because its volume was rolled back, failed over or had to be mounted again")
	case o.Kind == FailureNoRoom, o.Kind == FailureEvicted:
		p.finish(m, "it was stopped because "+o.Reason)
	default:
		p.finish(m, o.Reason+", so it was stopped")
	}
}

// afterFailedStart tries again if the task isn't to blame, as with something that a crash has left behind.
func (p taskPolicy) afterFailedStart(m *machine, o outcome) {
	m.Run.StartedAt = time.Time{}
	if o.interrupted() {
		return
	}

	m.FailedStarts++
	if o.Kind == FailureFinal || m.FailedStarts >= MaxStartAttempts {
		p.finish(m, o.Reason)
		return
	}
	m.retryAt = m.now.Add(minStartRetryDelay)
	m.log("start failed, retrying: " + o.Reason)
}

func (p taskPolicy) afterExit(m *machine, e *Exited) {
	if e.Why.Kind == FailureExit {
		m.Run.ExitCode = new(e.Exit.Code)
	}
	m.Run.Result = e.Result

	reason := e.Why.Reason
	if e.Why.Cause == app.CauseCompleted {
		reason = ""
	}
	p.finish(m, cmp.Or(reason, e.ResultError))
}

// finish records the end of the task. reason is empty after a success.
func (taskPolicy) finish(m *machine, reason string) {
	m.Idle = true
	m.Reason = reason
	m.Run.EndedAt = m.now.UTC()
	m.Run.Failed = reason != ""
	m.save()

	if m.Run.Failed {
		m.log("the task failed: " + reason)
	} else {
		m.log("the task ended with exit code 0")
	}
	m.actions = append(m.actions, Ended{"task ended", reason})
}

// enforceTimeout stops a task that has run for too long.
func (m *machine) enforceTimeout() {
	if !m.IsTask() || !m.HasProcess() || len(m.Holds()) > 0 || !m.freezerIsSettled() {
		return
	}

	limit := time.Duration(m.Assignment.Task.Timeout)
	if limit > 0 && m.reached(m.process.startedAt.Add(limit+m.freezer.frozenFor)) {
		m.fail(&Failure{Reason: fmt.Sprintf("the task did not end within %s", limit), Kind: failureTimeout})
	}
}
