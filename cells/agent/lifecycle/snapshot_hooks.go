package lifecycle

// The pre_snapshot hooks let a process write out what it only has in memory. The snapshot's caller runs them, between
// SnapshotHooksBegan and SnapshotHooksEnded, and before any capture. They don't delay a stop or a freeze.

// awakeForHooks is what keeps an instance awake if nothing but its hooks does.
const awakeForHooks = "its pre_snapshot hook is running"

// NeedsSnapshotHooks reports whether the instance has hooks, and a process with data that they may not have written out yet.
func (s *State) NeedsSnapshotHooks() bool {
	isFlushed := s.SleepsStopped() || (s.SleepsFrozen() && s.sleeper.flushed)
	return len(s.Assignment.App.PreSnapshot) > 0 && s.HasProcess() && !s.IsTask() && !isFlushed
}

// SnapshotHookObstacle returns why the process can't run its hooks now, such as "it is paused", or "". These states can last
// for hours, so a snapshot doesn't wait for them.
func (s *State) SnapshotHookObstacle() string {
	switch {
	case s.Phase == Stopping:
		return "it is stopping"
	case s.Container.Paused:
		return "it is paused"
	case s.lacksLease():
		return "it is paused for " + string(HoldLease)
	case s.HealthyAt.IsZero():
		return "it is still starting"
	}
	return ""
}

// NeedsSnapshotHooksToStop reports whether JobStop is the hooks' last chance before the snapshot of an update. The cell can't
// tell an update from other removals, because the successor may only be placed later.
func (s *State) NeedsSnapshotHooksToStop() bool {
	isFenced := s.freezer.lease != nil && s.freezer.lease.Lapsed != ""
	isSound := s.isHealthy() && s.process.failure == nil && !isFenced
	return s.unwanted && isSound && s.NeedsSnapshotHooks() && !s.runsSnapshotHooks
}

// AcceptsSnapshotHooks reports whether a SnapshotHooksBegan may be sent now. The hooks run for one snapshot at a time.
func (s *State) AcceptsSnapshotHooks() bool { return !s.runsSnapshotHooks }

// SnapshotHooksBegan thaws a sleeping instance until SnapshotHooksEnded. That doesn't count as a use, so the instance's group
// stays asleep, and hourly snapshots don't keep anything awake.
type SnapshotHooksBegan struct{}

func (SnapshotHooksBegan) apply(m *machine) {
	m.runsSnapshotHooks = true
	m.sleeper.flushed = true // unless they fail, or anything else keeps the instance awake
}

// SnapshotHooksEnded carries the result of the hooks. Neither field is set if they were interrupted.
type SnapshotHooksEnded struct{ Succeeded, Failed bool }

func (e SnapshotHooksEnded) apply(m *machine) {
	m.runsSnapshotHooks = false
	m.sleeper.flushed = m.sleeper.flushed && e.Succeeded

	isToBlame := e.Failed && !m.Unready // a server that is still loading refuses commands
	hasResult := (e.Succeeded || isToBlame) && m.Phase == Running
	if hasResult && m.SnapshotHookFailed != e.Failed {
		m.SnapshotHookFailed = e.Failed
		m.save()
	}
}
