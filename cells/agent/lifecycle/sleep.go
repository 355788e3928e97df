package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// An idle instance sleeps: its container is frozen or stopped, but it is still reported as running, with its address and
// its routes. So routers and other apps needn't know, and their first packet wakes it, with or without a brain.

const (
	sleepRetryDelay = 10 * time.Second

	// Other cells get this long to put the rest of a group to sleep. Until then, their packets wake nothing.
	freezeSettling = 2 * time.Second
	stopSettling   = 30 * time.Second

	// unansweredPeer is how long a packet from the group counts if the brain can't say whether the sender sleeps.
	unansweredPeer = 30 * time.Second

	usedBySettings = "a change of its settings"
)

// A SleepRecord is the part of a Record about the instance's last sleep.
type SleepRecord struct {
	GUID    string `json:"guid,omitempty"`    // the sleeping container's ID; empty after waking
	Stopped bool   `json:"stopped,omitempty"` // the container is stopped instead of frozen, until the next process is ready
	Swapped bool   `json:"swapped,omitempty"`

	Since      time.Time `json:"since,omitzero"` // when the instance fell asleep or woke
	WokenBy    string    `json:"woken_by,omitempty"`
	AwakeBytes int64     `json:"awake_bytes,omitempty"`
	ExitCode   int       `json:"exit_code,omitempty"` // the stopped process's exit code
}

// Asleep reports whether the container is frozen or stopped for being idle, or is about to be.
func (r *Record) Asleep() bool { return r.Sleep.GUID != "" && r.Sleep.GUID == r.GUID && !r.Over }

// SleepsFrozen reports whether the instance is Asleep with a frozen process.
func (r *Record) SleepsFrozen() bool { return r.Asleep() && !r.Sleep.Stopped }

// SleepsStopped reports whether the instance is Asleep, and needs a new process to wake.
func (r *Record) SleepsStopped() bool { return r.Asleep() && r.Sleep.Stopped }

// stopsToSleep is SleepsStopped until the instance begins to wake.
func (s *State) stopsToSleep() bool { return s.SleepsStopped() && !s.sleeper.waking }

// traffic says whether new connections to the container wait.
type traffic int

const (
	trafficOpen traffic = iota
	trafficHeld
	trafficUnknown
)

// A sleeper holds the unsaved facts about the use of an instance.
type sleeper struct {
	usedAt   time.Time // zero if the instance fell asleep under an earlier agent
	usedBy   string
	sessions int
	peerAt   time.Time // the last packet from the instance's own group
	settleAt time.Time // see freezeSettling
	group    Group
	work     work

	wasReady   bool
	connected  bool       // the last use was a connection that is still open
	inspection *Inspected // nil unless JobInspect has found no connection since the last use
	yieldingAt time.Time  // since when other instances may stop first
	retryAt    time.Time  // after a failure
	failure    string

	state       app.SleepState // the last decision
	keptAwakeBy string
	drowsy      bool // the instance only waits for operations and JobInspect
	waking      bool // the container was stopped, and is being started
	resumed     bool // the sleep began under an earlier agent
	awaited     bool // a client has come while the container was being stopped
	flushed     bool // the instance has only slept since its pre_snapshot hooks ran

	evicted           bool      // from Evicted until the process has ended
	ignoresGroupUntil time.Time // after an eviction, the rest of the group gets a moment to follow

	tapOpen bool
	traffic traffic
	heldAt  time.Time
}

// SleepOrder returns when and how the instance sleeps, or nil if the instance never sleeps.
func (s *State) SleepOrder() *app.SleepOrder {
	if !s.cell.CanSleep || s.IsTask() {
		return nil
	}
	return s.Assignment.Sleep
}

// TrafficHeldAt returns since when new connections have been waiting.
func (s *State) TrafficHeldAt() time.Time { return s.sleeper.heldAt }

func (m *machine) resumeSleep() {
	m.sleeper.resumed = m.Asleep()
	m.sleeper.wasReady = m.Asleep()
	if m.SleepsStopped() {
		m.sleeper.traffic = trafficUnknown
		m.sleeper.settleAt = m.now.Add(stopSettling)
	}
}

// followSleepSettings restarts the idle timer if the settings have changed.
func (m *machine) followSleepSettings(before *app.SleepOrder) {
	switch order := m.Assignment.Sleep; {
	case order == nil:
	case before == nil:
		m.use("")
	case before.SleepPolicy != order.SleepPolicy:
		m.use(usedBySettings)
	}
}

// use restarts the idle timer. by is a noun.
func (m *machine) use(by string) {
	z := &m.sleeper
	z.usedAt = m.now
	z.usedBy = by
	z.connected = false
	z.inspection = nil
}

// decideSleep returns the state that the instance should be in, and what keeps it awake, if that isn't just its last use.
func (m *machine) decideSleep() (state app.SleepState, keptAwakeBy string) {
	z := &m.sleeper
	if z.evicted {
		return app.SleepAsleep, ""
	}

	order := m.SleepOrder()
	if order == nil {
		return app.SleepAwake, ""
	}

	after := time.Duration(order.After)
	unknown := order.Elsewhere == app.ElsewhereUnknown || (order.Elsewhere == app.ElsewhereIdle && !z.group.Connected)

	switch {
	case z.sessions > 0:
		return app.SleepAwake, "a session is open"
	case !z.wasReady:
		return app.SleepAwake, "it isn't ready"
	case !m.reached(z.retryAt):
		return app.SleepAwake, "it couldn't be put to sleep: " + z.failure
	case z.awaited, !m.reached(z.usedAt.Add(after)):
		if z.connected {
			return app.SleepAwake, "something is connected to it"
		}
		return app.SleepAwake, ""
	case !m.reached(z.work.seenAt.Add(min(after, maxWorkPatience))):
		return app.SleepAwake, "it is busy (" + z.work.sign + ")"
	case m.Asleep() && !m.reached(z.ignoresGroupUntil):
	case z.group.Busy != "" || order.Elsewhere == app.ElsewhereBusy:
		return app.SleepIdle, cmp.Or(z.group.Busy, order.Busy) + " isn't idle"
	case unknown && (!m.Asleep() || m.now.Sub(z.peerAt) < unansweredPeer):
		return app.SleepIdle, "the state of its project on other cells is unknown"
	case !m.Asleep() && (m.Container.Paused || m.lacksLease()):
		return app.SleepIdle, "it is paused"
	case m.runsSnapshotHooks && !m.SleepsStopped():
		return app.SleepIdle, awakeForHooks
	case m.backgroundSessions > 0 && !m.Asleep():
		return app.SleepIdle, "Lattice is running a command in it"
	}

	return app.SleepAsleep, ""
}

// followSleep puts the instance to sleep or wakes it.
func (m *machine) followSleep() {
	z := &m.sleeper
	z.drowsy = false
	if m.closing || z.waking {
		return
	}

	// An instance that is stopped for good may need its group until it has ended.
	if m.mustEnd() || m.isOrderedToStop() || (m.Phase != Running && !m.Asleep()) {
		z.setDecision(app.SleepAwake, "")
		return
	}

	isReady := m.isHealthy() && !m.process.notListening && !m.OnTrial
	if isReady && !z.wasReady {
		m.use(z.usedBy)
	}
	z.wasReady = isReady

	state, keptAwakeBy := m.decideSleep()
	z.flushed = z.flushed && (state == app.SleepAsleep || keptAwakeBy == awakeForHooks)
	if state != app.SleepAsleep {
		z.yieldingAt = time.Time{}
	} else if z.yieldingAt.IsZero() {
		z.yieldingAt = m.now
		z.inspection = nil // the group may have connected while the instance was idle
	}

	switch {
	case m.Asleep() && state == app.SleepAsleep:
	case m.Asleep():
		z.setDecision(state, keptAwakeBy)
		m.beginWaking(m.wokenBy(state))
	case state != app.SleepAwake && z.inspection == nil:
		z.drowsy = z.tapOpen
	case state != app.SleepAsleep:
		z.setDecision(state, keptAwakeBy)
	default:
		m.fallAsleep()
	}
}

func (z *sleeper) setDecision(state app.SleepState, keptAwakeBy string) {
	z.state = state
	z.keptAwakeBy = keptAwakeBy
}

// stopsFirst returns an instance of the group that should stop before this instance sleeps, or "". The other instance may
// need this instance until it has ended. The time limit is for instances that wait for each other.
func (m *machine) stopsFirst() string {
	z := &m.sleeper
	for _, other := range z.group.Stoppers {
		mayNeedUs := !m.SleepOrder().Stop || other.Depends || slices.Contains(z.inspection.Clients, other.App)
		if mayNeedUs && !m.reached(z.yieldingAt.Add(2*other.Grace)) {
			return other.Name
		}
	}
	return ""
}

func (m *machine) fallAsleep() {
	z := &m.sleeper
	if first := m.stopsFirst(); first != "" {
		z.setDecision(app.SleepIdle, first+" stops first")
		return
	}
	if m.freezer.operations > 0 || z.traffic != trafficOpen {
		z.drowsy = true
		return
	}

	order := m.SleepOrder()
	m.beginSleep(order.Stop && z.inspection.OwnsNetwork)
	m.log(fmt.Sprintf("the instance is asleep after %s without use", order.After))
}

// beginSleep records that the instance is Asleep, which makes the jobs freeze or stop the container.
func (m *machine) beginSleep(stop bool) {
	z := &m.sleeper
	m.Sleep = SleepRecord{
		GUID:       m.GUID,
		Stopped:    stop,
		Since:      m.now.UTC(),
		WokenBy:    m.Sleep.WokenBy,
		AwakeBytes: max(m.process.usage.MemoryBytes, m.Sleep.AwakeBytes), // much of the memory may still be in swap
	}
	m.save()

	z.settleAt = m.now.Add(freezeSettling)
	if m.Sleep.Stopped {
		z.settleAt = m.now.Add(stopSettling)
	}
}

// endEviction forgets the clients of a process that was evicted, so that only a new one wakes the instance.
func (m *machine) endEviction() {
	z := &m.sleeper
	if !z.evicted {
		return
	}

	z.evicted = false
	z.usedAt = time.Time{}
	z.usedBy = ""
	z.connected = false
	z.work = work{probes: z.work.probes}
	z.ignoresGroupUntil = m.now.Add(freezeSettling)
}

// wokenBy returns what wakes the instance, such as "a session".
func (s *State) wokenBy(state app.SleepState) string {
	order := s.SleepOrder()
	switch {
	case order == nil:
		return usedBySettings
	case state == app.SleepAwake:
		return cmp.Or(s.sleeper.usedBy, "its readiness check")
	case s.sleeper.keptAwakeBy == awakeForHooks:
		return "its pre_snapshot hook"
	}
	return cmp.Or(s.sleeper.group.Busy, order.Busy, "its project")
}

// beginWaking wakes the instance at once if it still has its process. A container that is being stopped has to be removed first.
func (m *machine) beginWaking(by string) {
	// An earlier agent may have started a process that isn't ready yet.
	mayBeStarting := m.Sleep.Stopped && m.sleeper.resumed

	switch {
	case m.Phase == Running && !mayBeStarting:
		m.wake(by)
	case m.Phase == Dormant, m.Phase == Running && m.HasProcess() && m.sleeper.traffic == trafficHeld:
		m.sleeper.waking = true
		m.Sleep.WokenBy = by
		m.Sleep.Since = m.now.UTC()
		m.log("starting the container for " + by)
	case m.sleeper.state == app.SleepAwake:
		m.sleeper.awaited = true // the stop may take longer than the idle time
	}
}

// wake ends the sleep of a container that has a process.
func (m *machine) wake(by string) {
	m.Sleep = SleepRecord{Since: m.now.UTC(), WokenBy: by, AwakeBytes: m.Sleep.AwakeBytes}
	m.save()
	m.log("the instance is awake, woken by " + by)

	z := &m.sleeper
	z.waking = false
	z.awaited = false
	z.resumed = false
	z.work = work{probes: z.work.probes}
}

// giveUpSleep keeps the instance awake for a while after a failure.
func (m *machine) giveUpSleep(f *Failure) {
	m.use("a failure to sleep")
	m.sleeper.failure = f.Reason
	m.sleeper.retryAt = m.now.Add(sleepRetryDelay)
}

// sleepDelays reports whether a need is affected by a sleep that isn't a frozen process.
func (s *State) sleepDelays(n Need) bool {
	switch n {
	case NeedCheck: // a probe's connection would look like a client's
		return s.sleeper.drowsy || s.stopsToSleep()
	case NeedExec, NeedSignal:
		return s.Asleep() || s.sleeper.traffic != trafficOpen
	}
	return false
}

// sleepNeeds is needs for the jobs of sleep.
func (s *State) sleepNeeds(j Job) bool {
	z := &s.sleeper
	switch j {
	case JobTap:
		if z.traffic != trafficOpen { // without a container, only a held address can be tapped
			return s.runs(JobTap) || (s.Asleep() && z.traffic == trafficHeld)
		}
		return s.Asleep() || (s.Phase == Running && s.SleepOrder() != nil)
	case JobInspect:
		return z.drowsy && z.inspection == nil && s.freezer.operations == 0
	case JobReclaim:
		return s.SleepsFrozen() && !s.Sleep.Swapped && s.freezerIsSettled()
	case JobHoldTraffic:
		return s.SleepsStopped() && z.traffic != trafficHeld && s.Saved()
	}

	return false
}

// afterSleepJob handles the end of a job of sleep.
func (m *machine) afterSleepJob(e Done, failed bool) {
	switch e.Job {
	case JobTap:
		m.sleeper.tapOpen = false
	case JobHoldTraffic:
		m.sleeper.traffic = trafficHeld // a failure may leave a part of the hold, which has to be released as well
	case JobReleaseTraffic:
		m.sleeper.traffic = trafficOpen
	}

	isUnreachable := e.Job == JobReleaseTraffic || (e.Job == JobHoldTraffic && m.Phase != Running)
	switch {
	case !failed, e.Job == JobRemove:
	case isUnreachable:
		m.fail(e.Failure)
	default:
		m.giveUpSleep(e.Failure)
	}
}

func (s *State) describeSleep() *app.SleepStatus {
	order := s.SleepOrder()
	if order == nil && !s.Asleep() {
		return nil
	}

	v := &app.SleepStatus{
		State:       cmp.Or(s.sleeper.state, app.SleepAwake),
		KeptAwakeBy: s.sleeper.keptAwakeBy,
		Since:       s.Sleep.Since,
		WokenBy:     s.Sleep.WokenBy,
		AwakeBytes:  s.Sleep.AwakeBytes,
	}
	if order != nil {
		v.SleepPolicy = order.SleepPolicy
	}

	switch {
	case s.sleeper.waking:
		v.State = app.SleepAwake
		v.KeptAwakeBy = "it is starting"
		v.Stop = true
	case s.Sleep.GUID != "":
		v.State = app.SleepAsleep
		v.KeptAwakeBy = ""
		v.Swapped = s.Sleep.Swapped
		v.Stop = s.Sleep.Stopped
	}
	return v
}
