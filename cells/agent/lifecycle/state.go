package lifecycle

import (
	"time"

	"lattice/app"
	"lattice/cells"
)

// A Phase says how far an instance's container has come. After New or Restore, only step.go changes the phase.
// Being frozen is not a phase: a Running or Stopping container is frozen while a Hold holds the container.
type Phase string

// The phases of an instance. The comments end with the states that the cell reports in each phase.
const (
	Waiting   Phase = "waiting"   // no container: before a start, in a back-off, or ended. CLAIMED, CRASHED or COMPLETED
	Preparing Phase = "preparing" // pulling the image, claiming volumes and an address. CLAIMED
	Creating  Phase = "creating"  // saving the container's ID, so that a crash leaves nothing unaccounted for. CLAIMED
	Launching Phase = "launching" // the runtime is starting the process. CLAIMED
	Running   Phase = "running"   // the process exists. CLAIMED until the startup check passes, then RUNNING
	Stopping  Phase = "stopping"  // pre_stop hooks, the stop signal and the grace period. As before, but without requests
	Removing  Phase = "removing"  // the process has ended, and the container is being deleted. As in the next phase
	Dormant   Phase = "dormant"   // asleep without a container, while connections wait. RUNNING, also while waking
	Gone      Phase = "gone"      // the record is deleted, and nothing is reported
)

// A State is everything that the cell knows about an instance. New and Restore return the first State, and Step each later State.
// A State that has been returned never changes, so any goroutine may read it.
type State struct {
	Record
	Phase Phase

	cell     Cell
	stray    bool // the connected brain doesn't know the instance
	unwanted bool // the instance has to be stopped and deleted
	closing  bool // the agent is shutting down, and leaves the container as it is

	// Times outside the Record are monotonic, so they survive changes of the system clock.
	retryAt  time.Time // no start before this time
	deadline time.Time // see Deadline

	process  process
	freezer  freezer
	sleeper  sleeper
	jobs     [JobCount]jobState
	disk     saves
	orders   orderProgress
	status   *app.Instance // as last published
	withheld bool          // the status isn't published until the record is saved

	hasClaims bool // the instance may hold claims on volumes
	visited   bool // somebody is copying the stopped container's files

	runsSnapshotHooks  bool // see SnapshotHooksBegan
	backgroundSessions int  // see BackgroundOpened
}

// A Cell describes the cell that runs an instance.
type Cell struct {
	ID       string
	CanSleep bool // the cell can watch and hold a container's traffic
}

// A process holds the unsaved facts about the current or last process. Each start resets them, unless it only wakes the instance.
type process struct {
	guid       string // set once the process has been launched, and while the status shows the container
	attachment cells.Attachment
	startedAt  time.Time
	healthyAt  time.Time

	note         Noted
	pull         *app.PullProgress
	notListening bool
	settling     bool
	survey       *app.Survey
	listeners    []app.Listener
	closedPorts  []app.ClosedPort
	usage        usage

	ending
}

// An ending says why and how a process ends.
type ending struct {
	ordered     bool     // a user's order stops the process
	failure     *Failure // a watcher has found a reason to stop the process, or the start has failed
	signalledAt time.Time

	stopAt  time.Time // no stop signal before this time
	killAt  time.Time // when to send SIGKILL, if sooner than after the grace period
	stopped bool      // JobStop or JobKill has finished
	killed  bool      // the process ignored the stop signal
	exited  *Exited
}

// saves tracks whether the Record is on the disk.
type saves struct {
	dirty   bool      // the record has changed since the last JobSave began
	dueAt   time.Time // when to save the record even without a change; zero means never
	failure *Failure  // from the last JobSave
}

// firstSaveDelay is how long a new instance of an app goes unsaved. Most start sooner, and so wait for the disk only once.
const firstSaveDelay = 5 * time.Second

// New returns the state of an instance that has no record on the disk yet, and the first actions.
func New(r Record, cell Cell, now time.Time) (State, []Action) {
	m := resume(r, cell, r.GUID != "", now)
	if r.IsTask() || r.IsKept() || r.GUID != "" {
		m.save()
	} else {
		m.disk.dueAt = now.Add(firstSaveDelay)
	}
	return m.settle()
}

// Found says what is left of a recorded container when the agent starts.
type Found int

// What the agent can find.
const (
	FoundNothing   Found = iota
	FoundContainer       // running, frozen or exited
	FoundAddress         // the instance sleeps without a container, and has its address back
)

// Restore returns the state of an instance whose record an earlier process has saved, and the first actions.
func Restore(r Record, cell Cell, found Found, now time.Time) (State, []Action) {
	m := resume(r, cell, found != FoundNothing, now)
	if found == FoundAddress {
		m.Phase = Removing // the earlier process may have left parts of the container
	}
	return m.settle()
}

// resume derives the unsaved part of a state from a record.
func resume(r Record, cell Cell, exists bool, now time.Time) *machine {
	m := &machine{now: now}
	m.State = State{Record: r, Phase: Waiting, cell: cell, hasClaims: exists}
	m.retryAt = now.Add(remainingDelay(r.RetryAt, now))

	if r.GUID == "" || r.Over || !exists {
		m.resumeWithoutProcess(exists)
		return m
	}

	m.Phase = Running
	m.freezer.actual = freezeUnknown
	m.process = process{guid: r.GUID, attachment: r.Attachment, startedAt: now.Add(-elapsedSince(r.Run.StartedAt, now))}
	if !r.HealthyAt.IsZero() {
		m.process.healthyAt = now.Add(-elapsedSince(r.HealthyAt, now))
	}
	m.process.notListening = r.OnTrial
	m.process.settling = r.OnTrial
	m.resumeSleep()
	return m
}

func (m *machine) resumeWithoutProcess(exists bool) {
	m.forgetProcess()
	if !m.Idle {
		m.policy().afterLoss(m)
	}

	// A kept container's exit is only complete with the length of its log, which the removal finds out.
	if exists || (m.IsKept() && m.GUID != "") {
		m.Phase = Removing
		m.Over = true
	} else {
		m.forgetContainer(0)
	}
}

// Deadline returns when Step next needs a Tick. The zero time means that only events change the state.
func (s *State) Deadline() time.Time { return s.deadline }

// Finished reports whether the loop around Step may end: the instance is Gone, or the agent's shutdown is complete.
func (s *State) Finished() bool {
	for _, job := range s.jobs {
		if job.running {
			return false
		}
	}
	return s.Phase == Gone || (s.closing && len(s.freezer.captures) == 0)
}

// Stray reports whether the instance belongs to another store than the connected brain's.
func (s *State) Stray() bool { return s.stray }

// Expired reports whether the instance is a stray task that ended so long ago that nobody will ask for the result.
func (s *State) Expired(now time.Time) bool {
	if !s.IsTask() || !s.stray || !s.Idle {
		return false
	}
	keep := max(time.Duration(s.Assignment.Task.TTL), app.DefaultTaskTTL)
	return now.After(s.Run.EndedAt.Add(keep))
}

// AcceptsVisit reports whether a Visited event may be sent now: the instance has no container, and no other visitor.
func (s *State) AcceptsVisit() bool {
	return s.IsKept() && s.Phase == Waiting && !s.unwanted && !s.closing && !s.runs(JobVisit, JobReleaseVolumes)
}

// Saved reports whether the last attempt to save the record, successful or not, covered all changes.
func (s *State) Saved() bool { return !s.disk.dirty && !s.runs(JobSave) }

// HasProcess reports whether the container's process exists, as far as the cell knows.
func (s *State) HasProcess() bool {
	return (s.Phase == Running || s.Phase == Stopping) && s.process.exited == nil
}

func (s *State) isStarting() bool {
	return s.Phase == Preparing || s.Phase == Creating || s.Phase == Launching
}

// isActive reports whether a process runs, is being started, or only sleeps.
func (s *State) isActive() bool { return s.isStarting() || (s.GUID != "" && !s.Over) }
