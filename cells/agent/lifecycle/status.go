package lifecycle

import (
	"cmp"
	"reflect"
	"strings"
	"time"

	"lattice/app"
)

// shownPause is how long a capture must last to be reported. Snapshots for copies cause a shorter pause every few seconds.
const shownPause = 250 * time.Millisecond

// Compare orders instances by app, index and ID.
func (s *State) Compare(other *State) int {
	x, y := s.status, other.status
	return cmp.Or(cmp.Compare(x.App, y.App), cmp.Compare(x.Index, y.Index), cmp.Compare(x.ID, y.ID))
}

// Status returns the instance as the cell reports it. Readers ask the methods in app/instance_state.go about the result.
func (s *State) Status() app.Instance {
	v := *s.status

	// These figures change all the time, so they only travel with the next report.
	u := &s.process.usage
	v.MemoryBytes = u.MemoryBytes
	v.DiskBytes = u.diskBytes
	if !s.Asleep() {
		v.CPUPercent = u.cpuPercent
	}
	if v.Sleep != nil {
		v.Sleep = new(*v.Sleep)
		v.Sleep.UsedBy = s.sleeper.usedBy
		v.Sleep.UsedAt = s.sleeper.usedAt.UTC().Truncate(time.Second)
	}
	return v
}

// publish computes the status, and asks for a report if it has changed.
func (m *machine) publish() {
	m.withheld = m.withheld && !m.Saved()
	isFreezing := m.Phase == Running && !m.freezerIsSettled() && m.jobs[JobFreeze].failures == 0
	logIsOpen := m.IsTask() && m.Idle && m.Phase == Removing && m.jobs[JobRemove].failures == 0
	if m.status != nil && (m.withheld || isFreezing || logIsOpen) {
		return // the new status isn't true yet
	}

	v := m.describe()
	if !reflect.DeepEqual(m.status, v) {
		m.status = v
		m.actions = append(m.actions, Report{})
	}
}

// reportedState returns the state that users see, and when that state began, if the record knows.
func (s *State) reportedState() (app.State, time.Time) {
	switch {
	case s.Idle:
		return app.Completed, s.Run.EndedAt
	case s.Again:
		return app.Claimed, time.Time{}
	case s.IsTask() && s.process.guid != "":
		return app.Running, s.Run.StartedAt
	case !s.HealthyAt.IsZero():
		return app.Running, s.HealthyAt
	case !s.RetryAt.IsZero() && !s.isSuspended():
		return app.Crashed, time.Time{}
	}

	return app.Claimed, time.Time{}
}

func (m *machine) describe() *app.Instance {
	as := m.Assignment
	last := m.status
	if last == nil { // these fields describe the container, so later changes to the app don't affect them
		last = &app.Instance{
			App:      as.App.Name,
			Revision: as.App.Revision,
			MemoryMB: as.App.MemoryMB,
			DiskMB:   as.App.DiskMB,
			DNS:      &app.DNSConfig{Servers: as.App.DNS, Search: as.App.DNSSearch},
			Routing:  new(as.App.Routing),
		}
	}

	v := &app.Instance{
		ID:              as.ID,
		App:             last.App,
		Index:           as.Index,
		Revision:        last.Revision,
		Cell:            m.cell.ID,
		MemoryMB:        last.MemoryMB,
		DiskMB:          last.DiskMB,
		DNS:             last.DNS,
		Routing:         last.Routing,
		Fork:            as.Fork,
		Stray:           m.stray,
		Crashes:         m.Crashes,
		CrashingSince:   m.CrashingSince,
		RecentFailures:  m.RecentFailures,
		MemoryGrowth:    m.MemoryGrowth,
		ContainerStatus: m.Container,
	}
	if last.Stray { // the brain that adopts it may have another number for the same settings
		v.Revision = as.App.Revision
	}
	v.Stopping = m.unwanted || (m.Phase == Stopping && m.process.ordered && !m.Again)
	v.Reason, v.Cause = m.explain()
	v.PausedFor = m.pausedFor()
	v.SnapshotHookFailed = m.SnapshotHookFailed && len(as.App.PreSnapshot) > 0

	v.State, v.Since = m.reportedState()
	if v.State == last.State {
		v.Since = last.Since
	}
	v.Since = cmp.Or(v.Since, m.now.UTC())

	switch v.State {
	case app.Crashed:
		v.RetryAt = m.RetryAt
	case app.Running:
		v.Unready = m.Unready || m.lacksLease() || (m.process.failure != nil && !m.IsTask())
		v.Health = m.Health
		v.HookFailure = m.HookFailure
		v.NotListening = m.process.notListening
		v.Settling = m.process.settling && !m.Asleep()
		v.Sleep = m.describeSleep()
		if as.Survey != 0 {
			v.Survey = m.process.survey
		}
	}

	m.describeProcess(v, last)
	return v
}

func (s *State) describeProcess(v, last *app.Instance) {
	p := &s.process
	v.GUID = p.guid
	v.Pull = p.pull
	v.NoClients = p.note.NoClients
	v.Listeners = p.listeners
	v.ClosedPorts = p.closedPorts
	v.Ports = p.attachment.Ports
	v.SharesNetwork = p.attachment.NetworkOf != ""

	ip := p.attachment.IP
	if s.Phase == Launching && s.Assignment.App.Compose && s.Attachment.HasNetwork() {
		ip = s.Attachment.IP // so that other cells know the address by the time that the service connects to them
	}
	if ip.IsValid() {
		v.IP = ip.String()
	}

	// The record has the start before it happens, and the status only afterwards.
	isAhead := p.guid == "" && s.isActive() && s.GUID != "" && !s.Again
	if isAhead {
		v.StartedAt = last.StartedAt
		v.Command = last.Command
	}
	if s.IsTask() {
		v.Task = new(s.Run)
		if p.guid == "" && !s.Idle {
			v.Task.StartedAt = time.Time{}
		}
	}
}

// explain returns the most urgent thing that there is to say about the instance.
func (s *State) explain() (string, app.Cause) {
	p := &s.process
	switch {
	case s.Idle, s.Again:
	case s.lacksLease() && s.freezer.lease == nil:
		return "frozen until the cell has checked its leases", app.CauseLease
	case s.lacksLease():
		return "frozen: " + NoLeaseReason(s.freezer.lease.Lapsed), app.CauseLease
	case p.failure != nil && s.Phase == Stopping:
		return p.failure.Reason, p.failure.Cause
	case p.note.Reason != "":
		return p.note.Reason, p.note.Cause
	case s.isSuspended() && s.Phase == Waiting:
		return s.Assignment.Suspended, app.CauseVolume
	case s.closedPortsText() != "":
		return s.closedPortsText(), app.CauseClosedPort
	}

	return s.Reason, s.Cause
}

func (m *machine) pausedFor() string {
	if m.lacksLease() {
		return string(HoldLease)
	}
	if !m.HasProcess() || m.Container.Paused || m.Asleep() {
		return ""
	}

	for _, c := range m.freezer.captures {
		if c.holds() && m.reached(c.since.Add(shownPause)) {
			return c.why
		}
	}
	return ""
}

func (r *Record) isHealthy() bool { return !r.HealthyAt.IsZero() && !r.Unready }

// closedPortsText names the ports on which a healthy instance should listen but doesn't.
func (s *State) closedPortsText() string {
	if !s.isHealthy() || s.process.notListening {
		return ""
	}

	var texts []string
	for _, c := range s.process.closedPorts {
		texts = append(texts, c.String())
	}
	return strings.Join(texts, "; ")
}
