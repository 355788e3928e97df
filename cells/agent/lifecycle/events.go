package lifecycle

import (
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
)

// An Event is a fact that Step learns. This file has the general events; holds.go, sleep.go and jobs.go have their own.
type Event interface{ apply(*machine) }

// Tick says that time has passed. See State.Deadline.
type Tick struct{}

func (Tick) apply(*machine) {}

// Assigned carries the instance's latest assignment from a brain. Repeating the event does no harm.
type Assigned struct {
	Store      string
	Assignment *wire.Assignment
}

func (e Assigned) apply(m *machine) {
	before := m.Assignment
	m.stray = false
	if m.assign(e.Store, e.Assignment) {
		m.followSleepSettings(before.Sleep)
		m.save()
	}
}

// Unassigned says that a brain's desired state lacks the instance. Only the store that has assigned the instance can
// remove the instance this way. For any other store, the instance is a stray, and keeps running.
type Unassigned struct{ Store string }

func (e Unassigned) apply(m *machine) {
	m.stray = m.Store != e.Store
	m.unwanted = m.unwanted || !m.stray || m.Expired(m.now)
}

// Discarded says that a user wants a stray to be stopped and deleted.
type Discarded struct{}

func (Discarded) apply(m *machine) { m.unwanted = true }

// Shutdown says that the agent is ending. The container keeps running.
type Shutdown struct{}

func (Shutdown) apply(m *machine) { m.closing = true }

// Visited says that somebody needs the files of a stopped container. Nothing starts until JobVisit has ended.
// The event requires State.AcceptsVisit.
type Visited struct{}

func (Visited) apply(m *machine) {
	m.visited = true
	m.hasClaims = true
}

// Noted says what the instance is waiting for, or why a check fails. The zero value withdraws the note.
type Noted struct {
	Reason    string
	Cause     app.Cause
	NoClients bool // see app.Instance
}

func (e Noted) apply(m *machine) {
	if m.heeds(JobStart) || m.heeds(JobWatch) {
		m.process.note = e
	}
}

// Pulling carries the progress of an image pull. Progress is nil after the pull.
type Pulling struct{ Progress *app.PullProgress }

func (e Pulling) apply(m *machine) {
	if m.heeds(JobStart) {
		m.process.pull = e.Progress
	}
}

// Prepared says that everything is ready for a new container.
type Prepared struct {
	GUID       string
	Attachment cells.Attachment
	Domain     string
	StopSignal string
	Command    string // the whole command line
}

func (e Prepared) apply(m *machine) {
	if m.heeds(JobStart) {
		m.create(e)
	}
}

// Started says that the process has finished starting: an app has passed the startup check, or a Compose service's
// post_start hooks have run.
type Started struct{ HookFailure string }

func (e Started) apply(m *machine) {
	if !m.heeds(JobWatch) {
		return
	}

	a := &m.Assignment.App
	m.HealthyAt = m.now.UTC()
	m.Unready = a.ReadinessCheck() != nil
	m.HookFailure = e.HookFailure
	m.process.healthyAt = m.now
	m.process.notListening = a.Compose
	m.process.settling = a.Compose && !m.Unready
	m.OnTrial = m.process.settling && m.Assignment.Trial != nil
	m.process.note = Noted{}
	m.process.closedPorts = nil
	m.save()

	switch {
	case a.Compose && m.Unready:
		m.Health = app.HealthStarting
	case a.Compose:
	case m.Unready:
		m.logHealth(app.LineHealthy + "; it gets no traffic until it is ready")
	default:
		m.logHealth(app.LineHealthy)
	}
}

// Checked carries the verdict of the readiness check, which is a Compose service's health check.
type Checked struct {
	Status app.HealthStatus
	Note   Noted // zero while the instance is healthy
}

func (e Checked) apply(m *machine) {
	if !m.heeds(JobWatch) {
		return
	}
	m.process.note = e.Note

	if unready := e.Status != app.HealthHealthy; unready != m.Unready {
		m.Unready = unready
		if !unready {
			m.process.closedPorts = nil
		}
		m.save()
	}
	if m.Assignment.App.Compose && m.Health != e.Status {
		m.Health = e.Status
		m.save()
	}
}

// Listening says that a new Compose service accepts connections, or has had enough time for that.
type Listening struct{}

func (Listening) apply(m *machine) {
	if m.heeds(JobWatch) && m.process.notListening {
		m.process.notListening = false
		m.process.closedPorts = nil
	}
}

// portsGrace is how long a healthy instance may take to open its other ports.
const portsGrace = 3 * time.Second

// Scanned says where the container listens, and on which ports it should listen but doesn't.
type Scanned struct {
	Listeners []app.Listener
	Closed    []app.ClosedPort
}

func (e Scanned) apply(m *machine) {
	if m.process.notListening && m.heeds(JobWatch) { // a closed port is normal, unless the server is up somewhere else
		m.process.closedPorts = slices.DeleteFunc(slices.Clone(e.Closed), func(c app.ClosedPort) bool { return !c.IsMisplaced() })
		return
	}

	isEarly := m.isHealthy() && len(e.Closed) > 0 && m.now.Sub(m.process.healthyAt) < portsGrace
	if isEarly || !m.heeds(JobWatch) {
		return
	}

	before := m.closedPortsText()
	m.process.closedPorts = m.markLostPorts(e.Closed)
	m.process.listeners = e.Listeners
	if text := m.closedPortsText(); text != "" && text != before {
		m.logHealth(text)
	}
}

// markLostPorts returns closed with a time for each port that was open before. The times are saved, so that a restart of the agent
// doesn't end an alert.
func (m *machine) markLostPorts(closed []app.ClosedPort) []app.ClosedPort {
	closed = slices.Clone(closed)
	lost := map[int]time.Time{}
	for i, c := range closed {
		since := m.LostPorts[c.Port]
		wasOpen := len(app.FindClosedPorts([]int{c.Port}, m.process.listeners)) == 0
		if since.IsZero() && wasOpen && !m.HealthyAt.IsZero() {
			since = m.now.UTC()
		}
		if !since.IsZero() {
			lost[c.Port] = since
			closed[i].Since = since
		}
	}

	if !maps.Equal(lost, m.LostPorts) {
		m.LostPorts = lost
		m.save()
	}
	return closed
}

type usage struct {
	cells.Usage
	at         time.Time
	cpuPercent float64
	diskBytes  int64
}

// Measured carries the memory and CPU usage of a container.
type Measured struct {
	GUID       string
	Usage      cells.Usage
	UsualBytes int64 // see app.MemoryGrowth
}

func (e Measured) apply(m *machine) {
	if e.GUID != m.GUID || !m.HasProcess() {
		return
	}

	u := &m.process.usage
	if !u.at.IsZero() && m.now.After(u.at) && e.Usage.CPU >= u.CPU {
		u.cpuPercent = 100 * float64(e.Usage.CPU-u.CPU) / float64(m.now.Sub(u.at))
	}
	if !u.at.IsZero() && e.Usage.OOM.Kills > u.OOM.Kills { // an earlier agent may have counted those in the first measurement
		reason := "one of its processes was killed because it ran out of memory"
		cause := app.CauseMemory
		if e.Usage.OOM.ByCell {
			reason = "one of its processes was killed because its cell ran out of memory"
			cause = app.CauseCellMemory
		}
		m.RecentFailures = m.RecentFailures.Add(m.now.UTC(), reason, cause)
		m.log(reason)
		m.save()
	}

	if drift := e.UsualBytes - m.UsualMemory; max(drift, -drift) > m.UsualMemory/8 {
		m.UsualMemory = e.UsualBytes
		m.save()
	}

	u.Usage = e.Usage
	u.at = m.now
}

// Grew says that the instance had grown the most when its cell ran out of memory. The zero value withdraws that.
type Grew struct{ app.MemoryGrowth }

func (e Grew) apply(m *machine) {
	m.MemoryGrowth = e.MemoryGrowth
	m.save()
	if !e.At.IsZero() {
		m.log("the instance " + e.String())
	}
}

// DiskMeasured carries the size of the files that the container has written.
type DiskMeasured struct{ Bytes int64 }

func (e DiskMeasured) apply(m *machine) {
	if m.heeds(JobWatch) {
		m.process.usage.diskBytes = e.Bytes
	}
}

// Killed says that the process ignored the stop signal. Reason tells the user what helps.
type Killed struct{ Reason string }

func (e Killed) apply(m *machine) {
	m.process.killed = true
	if m.unwanted {
		m.process.note = Noted{Reason: e.Reason, Cause: app.CauseKilled}
	}
	m.log("killed the container: " + e.Reason)
}

// Exited says that the process has ended.
type Exited struct {
	Exit cells.Exit
	Why  Failure // describes any exit, also with code 0

	Result      string // the content of a task's result file
	ResultError string // why the result file can't be read
}

func (e Exited) apply(m *machine) {
	if m.HasProcess() {
		m.process.exited = &e
	}
}

// Removed says that the container is deleted. LogSeq is the number of the container's last log line, or 0 if unknown.
type Removed struct{ LogSeq uint64 }

func (e Removed) apply(m *machine) { m.afterRemoval(e.LogSeq) }

// A Failure says why a job has failed, or why a process has to end.
type Failure struct {
	Reason string // for users
	Cause  app.Cause
	Kind   FailureKind
}

// A FailureKind marks the failures that policies treat specially. The zero value is any other failure.
type FailureKind int

// The kinds of failures.
const (
	FailureExit        FailureKind = iota + 1 // the process ended, and the exit code is known
	FailureFinal                              // a task's start that must not be repeated: the task is to blame, or may have run
	FailureNetworkGone                        // the container whose network the instance shares has ended
	FailureRecalled                           // the container, or a volume's directory, has to be replaced
	FailureNoRoom                             // a build is filling the disk, and is killed at once
	FailureEvicted                            // a fork is in the way of other apps, is killed at once, and starts again later

	failureLost    // the process ended together with the machine
	failureTimeout // a task has run for too long
)
