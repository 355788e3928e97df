package agent

import (
	"errors"
	"fmt"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/internal/backoff"
)

// Docker's pauses between the processes of a container.
const (
	minKeptDelay   = 100 * time.Millisecond // doubles each time
	maxKeptDelay   = time.Minute
	keptDelayReset = 10 * time.Second // after a process that ran this long, the pause is the shortest again
)

// errLost is why a process has ended that the cell no longer finds.
var errLost = errors.New("ended when its machine, or 'lattice down', stopped all containers")

// keptState is the part of a record that only a kept container has.
type keptState struct {
	Container app.ContainerStatus `json:"container,omitzero"`

	Idle     bool `json:"idle,omitempty"`     // no process is started until a user orders it
	Again    bool `json:"again,omitempty"`    // the current process is stopped, and then another one is started
	Over     bool `json:"over,omitempty"`     // the end of the process in record.GUID is recorded, and it only has to be removed
	Restarts int  `json:"restarts,omitempty"` // by the restart policy, since a user has started it
	Streak   int  `json:"streak,omitempty"`   // processes in a row that were short-lived
}

// newKeptState returns the state of a new container. Earlier orders don't concern it.
func newKeptState(as wire.Assignment, now time.Time) keptState {
	c := app.ContainerStatus{CreatedAt: now}
	if as.Ended != nil && as.Ended.IsKept() { // its record was lost
		c = as.Ended.ContainerStatus
	}
	c.Order = as.App.Orders.Last
	return keptState{Container: c}
}

func (r *record) hasProcess() bool { return r.GUID != "" && !r.Over }

// isHeld reports whether the brain doesn't let the container run.
func (r *record) isHeld() bool { return r.Assignment.App.Stopped || r.Assignment.Ended != nil }

// mustStop reports whether a process that runs, or is being started, has to be stopped.
func (r *record) mustStop() bool {
	return r.Assignment.App.Stopped || r.Again || r.Assignment.Suspended != ""
}

// hold makes a container without a process idle, if it is held.
func (r *record) hold() {
	if !r.isHeld() || r.Idle {
		return
	}
	r.Idle, r.RetryAt, r.Cause = true, time.Time{}, app.CauseStopped
	if r.Container.Exits == 0 {
		r.Reason = ""
	}
}

// takeOrders changes r for the orders to start or restart that it hasn't taken yet. active says whether a process runs or is being
// started, and interrupted whether that one is being stopped.
func (r *record) takeOrders(o app.Orders, active, interrupted bool) {
	taken := r.Container.Order
	r.Container.Order = o.Last
	if r.isHeld() || o.Start <= taken || o.Restart <= taken && active && !interrupted {
		return
	}
	if r.Again, r.Container.StartedAt = active, (time.Time{}); !active {
		r.startAfresh()
	}
}

// startAfresh lets the next process start at once, and forgets how the earlier ones have ended.
func (r *record) startAfresh() {
	r.Idle, r.Restarts, r.Streak, r.crashCounter = false, 0, 0, crashCounter{}
	r.RetryAt, r.Reason, r.Cause = time.Time{}, "", ""
}

// A processEnd is how a process of a kept container has ended, or why it could not be started.
type processEnd struct {
	exit   *app.Exit // nil: there was no process
	err    error
	reason string // of err
	cause  app.Cause

	ordered   bool // a user has stopped or restarted it
	killed    bool // because it ignored its stop signal
	signalled bool // a user has sent it a signal shortly before
}

// afterProcess changes r after the end of a process: it decides whether and when the next one starts. It returns a line for the log.
func (r *record) afterProcess(end processEnd, now time.Time) (text string) {
	c, policy := &r.Container, r.Assignment.App.Restart
	ran, healthyAt, startedAt := end.exit != nil, r.HealthyAt, c.StartedAt
	if ran {
		c.Exits, c.LastExit = c.Exits+1, end.exit
	}
	if !ran || r.Again {
		c.StartedAt = time.Time{}
	}
	again := r.Again
	r.Over, r.Again, c.Paused = r.GUID != "", false, false
	r.Attachment, r.HealthyAt, r.Unready, r.RetryAt = cells.Attachment{}, time.Time{}, false, time.Time{}
	if r.Reason, r.Cause = end.reason, end.cause; end.killed {
		r.Reason += ", because it ignored its stop signal"
	}
	switch {
	case r.Assignment.App.Stopped, ran && end.signalled && !again && !end.ordered:
		if r.Idle, r.Cause = true, app.CauseStopped; !ran {
			r.Reason = ""
		}
		return r.Reason
	case again, end.ordered:
		if ran {
			text = r.Reason
		}
		r.startAfresh()
		return text
	case errors.Is(end.err, errNetworkGone), errors.Is(end.err, errVolumeRecalled),
		errors.Is(end.err, errLost) && policy != app.RestartNever: // it isn't to blame
		r.Reason, r.Cause = "", ""
		return end.reason + "; " + nextStartText(0)
	case !ran && end.cause == app.CauseCommand && r.Restarts == 0, // as in Docker, a user has to correct it
		end.cause == app.CauseDisk: // its files would still be too large
		r.Idle = true
		return r.Reason + "; it isn't started again"
	case ran && !policy.StartsAgain(end.cause == app.CauseCompleted, r.Restarts+1):
		r.Idle = true
		return r.Reason + "; it isn't started again, because its restart policy is " + policy.String()
	}
	var healthy time.Duration
	if !healthyAt.IsZero() {
		healthy = elapsedSince(healthyAt, now)
	}
	r.crashCounter = r.afterCrash(ran, healthy)
	pause := r.restartDelay(false)
	if ran {
		if r.Restarts++; elapsedSince(startedAt, now) >= keptDelayReset {
			r.Streak = 0
		}
		r.Streak++
		pause = backoff.Delay(r.Streak, minKeptDelay, maxKeptDelay)
	}
	r.RetryAt = now.Add(pause)
	return fmt.Sprintf("crashed (%d): %s; %s", r.Crashes, r.Reason, nextStartText(pause.Round(time.Second)))
}

// describe updates the reported status of a kept container from r. What concerns a running process is left as it is.
func (r *record) describe(v *app.Instance, now time.Time) {
	v.ContainerStatus = r.Container
	if r.hasProcess() && !r.Again {
		return
	}
	state := app.Claimed
	switch {
	case r.Idle:
		state = app.Completed
	case !r.RetryAt.IsZero():
		state = app.Crashed
	case v.State == app.Claimed && v.GUID == "":
		return // it's being started, and says what it waits for
	}
	if v.State != state {
		v.State, v.Since = state, now
	}
	v.Crashes, v.Reason, v.Cause, v.RetryAt, v.Stopping = r.Crashes, r.Reason, r.Cause, r.RetryAt, false
	if !r.hasProcess() {
		v.GUID, v.IP, v.Ports, v.Unready, v.Pull, v.Listeners, v.ClosedPorts = "", "", nil, false, nil, nil, nil
		v.MemoryBytes, v.CPUPercent = 0, 0
	}
}
