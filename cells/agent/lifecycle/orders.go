package lifecycle

import (
	"time"

	"lattice/app"
)

// Users give orders to Compose services: start, stop, restart, kill, pause and unpause. The assignment has the latest order
// of each kind, and Container.Order confirms to the user that all orders up to that number have been taken.

const usedByOrder = "a signal or a pause"

// orderProgress has the numbers of the orders that have been carried out, but may not be confirmed yet.
type orderProgress struct{ signalled, paused uint64 }

func (s *State) hasNewOrders() bool {
	return s.IsKept() && !s.unwanted && s.Assignment.App.Orders.Last > s.Container.Order
}

// isHalted reports whether the brain doesn't let a kept container start.
func (r *Record) isHalted() bool {
	return r.IsKept() && (r.Assignment.App.Stopped || r.Assignment.Ended != nil)
}

func (r *Record) isSuspended() bool { return r.IsKept() && r.Assignment.Suspended != "" }

func (r *Record) isOrderedToStop() bool {
	return r.IsKept() && (r.Assignment.App.Stopped || r.Again || r.isSuspended())
}

// halt makes a kept container without a process idle.
func (m *machine) halt() {
	m.Idle = true
	m.RetryAt = time.Time{}
	m.Cause = app.CauseStopped
	if m.Container.Exits == 0 {
		m.Reason = ""
	}
	m.save()
}

// followOrders carries out new orders once they are on the disk, and then confirms them.
func (m *machine) followOrders() {
	o := &m.Assignment.App.Orders
	if m.process.ordered && o.Kill == o.Last && o.Signal == "SIGKILL" && m.Saved() {
		m.process.killAt = m.now // also after a restart of the agent
	}
	if !m.hasNewOrders() || m.closing || !m.Saved() {
		return
	}

	taken := m.Container.Order
	if o.Kill > taken && o.Signal == "SIGKILL" && m.isActive() {
		m.process.ordered = true
		m.process.killAt = m.now
	}
	if m.runs(JobStop) && o.Timeout != nil { // the new timeout may be shorter than the current stop's
		if at := m.now.Add(time.Duration(*o.Timeout)); m.process.killAt.IsZero() || at.Before(m.process.killAt) {
			m.process.killAt = at
		}
	}

	if m.signalAndPause(o) {
		m.confirmOrders(o)
	}
}

// mustSignal reports whether a user's signal has yet to be sent to the process.
func (s *State) mustSignal() bool {
	o := &s.Assignment.App.Orders
	isNew := o.Kill > max(s.Container.Order, s.orders.signalled)
	return s.hasNewOrders() && isNew && o.Signal != "SIGKILL" && (s.HasProcess() || s.Asleep())
}

// signalAndPause takes the next step of the orders that need a process, and reports whether they are complete.
func (m *machine) signalAndPause(o *app.Orders) bool {
	mustPause := o.Pause > max(m.Container.Order, m.orders.paused)
	if m.Asleep() && (mustPause || m.mustSignal()) {
		m.use(usedByOrder)
		return false
	}
	if m.mustSignal() || m.runs(JobSignal) {
		m.use(usedByOrder) // the process needs time to handle the signal
		m.releaseFor(NeedSignal)
		return false
	}

	switch {
	case o.Pause == 0:
		m.setPaused(false)
	case mustPause && m.Phase == Launching:
		return false
	case mustPause:
		m.orders.paused = o.Pause
		m.setPaused(m.Phase == Running)
	}
	return m.freezerIsSettled() || m.jobs[JobFreeze].failures > 0
}

// setPaused adds or releases HoldUser.
func (m *machine) setPaused(paused bool) {
	if m.Container.Paused == paused {
		return
	}

	m.Container.Paused = paused
	m.save()
	if paused {
		m.log("the container is paused")
	} else {
		m.log("the container is no longer paused")
	}
}

// confirmOrders records that the orders are taken, together with the start or restart that they ask for.
func (m *machine) confirmOrders(o *app.Orders) {
	taken := m.Container.Order
	m.Container.Order = o.Last
	m.save()

	runsOn := m.isActive() && !m.process.ordered && o.Restart <= taken
	if m.isHalted() || o.Start <= taken || runsOn {
		return
	}

	m.Container.StartedAt = time.Time{}
	m.Again = m.isActive()
	if !m.Again {
		m.startAfresh()
	}
}

// startAfresh lets the next process start at once, and forgets how the earlier processes have ended.
func (m *machine) startAfresh() {
	m.Idle = false
	m.Restarts = 0
	m.Streak = 0
	m.CrashCounter = CrashCounter{}
	m.RecentFailures = app.RecentFailures{}
	m.Reason = ""
	m.Cause = ""
	m.RetryAt = time.Time{}
	m.retryAt = m.now
}

// StopGrace returns how long the process may take to end after the stop signal.
func (s *State) StopGrace() time.Duration {
	a := &s.Assignment.App
	if s.process.ordered && a.Orders.Timeout != nil {
		return time.Duration(*a.Orders.Timeout)
	}
	return time.Duration(a.StopGrace)
}
