package lifecycle

import (
	"slices"
	"time"

	"lattice/app"
)

// TapOpened says that no packet to the container goes unnoticed from now on.
type TapOpened struct{}

func (TapOpened) apply(m *machine) { m.sleeper.tapOpen = true }

// Used says that something outside the instance's group has used the instance. By is a noun, such as "a connection from api".
type Used struct{ By string }

func (e Used) apply(m *machine) { m.use(e.By) }

// PeerSent says that a packet has come from the instance's own group. The packet only counts as a use if it shows that the
// group has woken on another cell. The brain would say so too, but later, and there may be no brain.
type PeerSent struct{ By string }

func (e PeerSent) apply(m *machine) {
	m.sleeper.peerAt = m.now

	order := m.SleepOrder()
	isSpread := order != nil && order.Elsewhere != ""
	if m.Asleep() && isSpread && m.now.After(m.sleeper.settleAt) {
		m.use(e.By)
	}
}

// SessionOpened wakes the instance, and keeps the instance awake until the matching SessionClosed.
type SessionOpened struct{}

func (SessionOpened) apply(m *machine) {
	m.sleeper.sessions++
	m.use(app.UseBySession)
}

// SessionClosed ends the session that SessionOpened has begun.
type SessionClosed struct{}

func (SessionClosed) apply(m *machine) {
	m.sleeper.sessions--
	m.use(app.UseBySession)
}

// Inspected describes the container's open connections.
type Inspected struct {
	UsedBy      string   // a noun for a client outside the group; empty if there is no such client
	Clients     []string // the apps of the group that are connected
	OwnsNetwork bool     // the container has a network to itself, so connections can wait while the container is stopped
}

func (e Inspected) apply(m *machine) {
	switch {
	case !m.heeds(JobInspect):
	case e.UsedBy != "":
		m.use(e.UsedBy)
		m.sleeper.connected = true
	default:
		m.sleeper.inspection = &e
	}
}

// Evicted says that the instance has to give up its memory at once. The process is killed, and the instance sleeps until it's used.
// An instance that can't sleep that way is started again, which JobStart delays until there is room.
type Evicted struct {
	Reason      string
	OwnsNetwork bool // see Inspected
}

func (e Evicted) apply(m *machine) {
	z := &m.sleeper
	if !m.HasProcess() || m.stopsToSleep() || m.mustEnd() {
		return
	}

	isServing := z.wasReady && !z.waking && z.traffic == trafficOpen && !m.Container.Paused
	if m.SleepOrder() == nil || !e.OwnsNetwork || !isServing {
		m.fail(&Failure{Reason: e.Reason, Cause: app.CauseCellMemory, Kind: FailureEvicted})
		return
	}

	m.beginSleep(true)
	m.log("the instance is asleep: " + e.Reason)
	m.process.killAt = m.now
	z.evicted = true
}

// Swapped says that the sleeping container's memory is in swap. The fact isn't worth a save: the next agent reclaims again.
type Swapped struct{}

func (Swapped) apply(m *machine) { m.Sleep.Swapped = m.heeds(JobReclaim) }

// Woke says that the new process of an instance that slept without a container is ready for connections.
type Woke struct{}

func (Woke) apply(m *machine) {
	if m.heeds(JobWatch) && m.sleeper.waking {
		m.use(m.Sleep.WokenBy)
		m.wake(m.Sleep.WokenBy)
	}
}

// A Group describes the other instances on this cell that sleep together with an instance. A Group is also the event that
// replaces the previous description.
type Group struct {
	Connected bool      // the agent follows a brain, so the assignment's word on other cells is current
	Busy      string    // APP/INDEX of an instance that isn't idle, if any
	Stoppers  []Stopper // the instances that have yet to be stopped for sleep
}

// A Stopper is an instance that sleeps by stopping, and still has a container.
type Stopper struct {
	Name    string // APP/INDEX
	App     string
	Depends bool // the Stopper's app depends on this instance's app
	Grace   time.Duration
}

func (g Group) apply(m *machine) { m.sleeper.group = g }

// GroupAmong returns the instance's Group, and whether the state has yet to learn of it. others are the states of the other
// instances with the same app.SleepGroup. The instance must have a SleepOrder.
func (s *State) GroupAmong(others []*State, connected bool) (g Group, changed bool) {
	g.Connected = connected
	name := s.status.App

	for _, other := range others {
		v := other.status
		if !s.SleepsWith(other) {
			continue
		}
		if g.Busy == "" && v.KeepsGroupAwake() {
			g.Busy = v.Name()
		}

		if v.StopsWhenIdle() && !v.Paused && other.Phase != Dormant && v.App != name {
			a := &other.Assignment.App
			g.Stoppers = append(g.Stoppers, Stopper{v.Name(), v.App, slices.Contains(a.Dependencies(), name), time.Duration(a.StopGrace)})
		}
	}

	known := &s.sleeper.group
	return g, g.Connected != known.Connected || g.Busy != known.Busy || !slices.Equal(g.Stoppers, known.Stoppers)
}

// SleepsWith reports whether another instance belongs to the instance's group.
func (s *State) SleepsWith(other *State) bool {
	order := s.SleepOrder()
	return order != nil && slices.Contains(order.Group, other.status.App) && !other.IsTask() && !other.stray
}

// A container that is visibly at work doesn't fall asleep. The thresholds are above what idle runtimes and databases
// use for their timers. Output doesn't count, because many idle programs log a heartbeat.
const (
	workCPUShare    = 20          // a twentieth of a core
	workDiskRate    = 256 << 10   // bytes per second, read or written
	maxWorkPatience = time.Minute // a container stays awake this long after its work, or for its idle time if that is shorter
)

// WorkInterval returns how often JobTap sends Worked while the instance is awake.
func WorkInterval(sleepAfter time.Duration) time.Duration { return min(sleepAfter/3, 5*time.Second) }

// work adds up what a container does apart from health checks and background sessions.
type work struct {
	last      Worked
	probes    int       // that are running
	since     time.Time // the start of the current interval; zero before the first sample
	cpu       time.Duration
	disk      int64
	frozenFor time.Duration // State.FrozenFor at the start of the interval

	seenAt time.Time // the end of the last interval with work
	sign   string
}

// Worked carries the container's totals since the start of the process.
type Worked struct {
	CPU       time.Duration
	DiskBytes int64
	Probes    int // 1 just before a health check, -1 just after the check, and 0 at the end of an interval
}

// countWork adds what the container has done since the last totals, unless that may have been for Lattice.
func (m *machine) countWork(totals Worked) {
	w := &m.sleeper.work
	if w.probes == 0 && m.backgroundSessions == 0 && !w.since.IsZero() {
		w.cpu += max(0, totals.CPU-w.last.CPU)
		w.disk += max(0, totals.DiskBytes-w.last.DiskBytes) // the total drops when a process ends
	}
	w.last = totals
}

func (e Worked) apply(m *machine) {
	m.countWork(e)

	w := &m.sleeper.work
	w.probes += e.Probes
	if e.Probes != 0 {
		return
	}

	frozenFor := m.FrozenFor(m.now)
	switch interval := m.now.Sub(w.since); {
	case m.Asleep():
	case w.cpu > interval/workCPUShare:
		w.seenAt = m.now
		w.sign = "using the CPU"
	case float64(w.disk) > workDiskRate*interval.Seconds():
		w.seenAt = m.now
		w.sign = "using the disk"
	case !w.seenAt.IsZero(): // a container that is paused hasn't finished its work
		w.seenAt = w.seenAt.Add(frozenFor - w.frozenFor)
	}

	w.since = m.now
	w.frozenFor = frozenFor
	w.cpu = 0
	w.disk = 0
}
