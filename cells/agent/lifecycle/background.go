package lifecycle

// A background session is a command that Lattice runs for its own upkeep. It isn't a use: it wakes nothing, and the idle time
// runs on. It only puts off the moment at which an idle instance is frozen or stopped for sleep.

// BackgroundObstacle returns why a background session can't run, such as "it is asleep", or "".
func (s *State) BackgroundObstacle() string {
	switch {
	case s.Asleep():
		return "it is asleep"
	case s.Phase != Running:
		return "it isn't running"
	}
	return ""
}

// BackgroundOpened begins a background session, and must not be sent if there is a BackgroundObstacle. It carries the container's
// totals, because no work is counted until the matching BackgroundClosed.
type BackgroundOpened struct{ Totals Worked }

func (e BackgroundOpened) apply(m *machine) {
	m.countWork(e.Totals)
	m.backgroundSessions++
}

// BackgroundClosed ends the session that BackgroundOpened has begun.
type BackgroundClosed struct{ Totals Worked }

func (e BackgroundClosed) apply(m *machine) {
	m.countWork(e.Totals)
	m.backgroundSessions--
}
