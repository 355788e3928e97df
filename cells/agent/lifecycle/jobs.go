package lifecycle

import (
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

// An Action is something that Step asks the agent to do: Run, Cancel, Log, Ended or Report.
type Action interface{ isAction() }

type (
	// Run starts a job in the background, with the State that Step has returned. The agent must answer with exactly one Done.
	Run struct{ Job Job }

	// Cancel asks a running job to end early.
	Cancel struct{ Job Job }

	// Log adds a line to the instance's log. Source is app.SourceCell or app.SourceHealth.
	Log struct{ Source, Text string }

	// Ended tells the cell's own log about a crash or the end of a task.
	Ended struct{ Message, Reason string }

	// Report says that the status has changed.
	Report struct{}
)

func (Run) isAction()    {}
func (Cancel) isAction() {}
func (Log) isAction()    {}
func (Ended) isAction()  {}
func (Report) isAction() {}

// A Job is work that takes time. At most one job of each kind runs for an instance.
type Job int

// The jobs, with the events that each may send before Done.
const (
	JobFreeze         Job = iota // brings the freezer into State.FreezeTarget
	JobSave                      // writes the Record to the disk
	JobStart                     // sends Noted, Pulling and Prepared, waits for the phase Launching, and starts the process
	JobWait                      // waits for the process to end, and sends Exited
	JobWatch                     // runs health checks and watches limits; a failure stops the process
	JobSignal                    // sends the signal of a user's order
	JobStop                      // runs the pre_stop hooks, and stops the process within State.StopGrace; sends Killed
	JobKill                      // kills the process
	JobTap                       // watches the container's traffic and work: TapOpened, Used, PeerSent and Worked
	JobInspect                   // looks for open connections, and sends Inspected
	JobReclaim                   // moves a sleeping container's memory to swap, and sends Swapped
	JobHoldTraffic               // makes new connections wait; sends Used if a connection has got in first
	JobReleaseTraffic            // lets the waiting connections through
	JobRemove                    // deletes the container but not the kept files, and sends Removed
	JobVisit                     // lends the stopped container's files to a visitor
	JobReleaseVolumes            // lets other instances have the volumes
	JobDelete                    // deletes the kept files and the record

	JobCount // the number of jobs
)

// uninterruptible lists the jobs that run to their end once they have begun.
var uninterruptible = []Job{
	JobSave, JobSignal, JobStop, JobKill, JobHoldTraffic, JobReleaseTraffic, JobRemove, JobReleaseVolumes,
}

// A job that has failed and is still needed runs again after a delay, which doubles each time.
const (
	minJobRetryDelay = 250 * time.Millisecond
	maxJobRetryDelay = 30 * time.Second
)

type jobState struct {
	running   bool
	cancelled bool
	failures  int32 // in a row
	retryAt   time.Time
}

// runs reports whether any of the jobs has begun and not ended.
func (s *State) runs(jobs ...Job) bool {
	return slices.ContainsFunc(jobs, func(j Job) bool { return s.jobs[j].running })
}

// heeds reports whether a job's events still count.
func (s *State) heeds(j Job) bool { return s.jobs[j].running && !s.jobs[j].cancelled }

// scheduleJobs starts the jobs that the state needs, and cancels the others.
func (m *machine) scheduleJobs() {
	if due := m.disk.dueAt; !due.IsZero() && (m.closing || m.reached(due)) {
		m.save()
	}

	for j := range JobCount {
		job := &m.jobs[j]
		needed := m.Phase != Gone && m.needs(j)
		switch {
		case needed && !job.running && m.reached(job.retryAt):
			job.running = true
			m.begin(j)
			m.actions = append(m.actions, Run{j})
		case !needed && m.heeds(j) && !slices.Contains(uninterruptible, j):
			job.cancelled = true
			m.actions = append(m.actions, Cancel{j})
		}
	}
}

// needs reports whether a job should be running now.
func (m *machine) needs(j Job) bool {
	isDeletable := m.unwanted && m.Phase == Waiting && !m.visited

	switch j {
	case JobFreeze:
		return m.mustChangeFreezer()
	case JobSave:
		return m.disk.dirty && !isDeletable
	case JobStart: // an interrupted launch is repeated, although its process may have begun
		mustFinish := m.Phase == Launching && m.Assignment.App.Restart != app.RestartAlways
		return m.isStarting() && !m.mustEnd() && (!m.closing || mustFinish)
	case JobWait:
		return m.HasProcess() && (!m.closing || m.runs(JobStop, JobKill) || m.process.stopped)
	case JobReleaseTraffic:
		return m.sleeper.traffic != trafficOpen && !m.SleepsStopped() && !m.runs(JobHoldTraffic)
	}

	if m.closing {
		return false
	}

	mustStop := m.Phase == Stopping && m.HasProcess() && !m.process.stopped
	switch j {
	case JobWatch:
		return m.Phase == Running && !m.stopsToSleep()
	case JobSignal:
		return m.mustSignal() && m.Saved() && m.allows(NeedSignal)
	case JobStop:
		return mustStop && !m.mustKill() && m.Saved() && m.reached(m.process.stopAt) && m.allows(NeedStop)
	case JobKill:
		return mustStop && m.mustKill() && (m.runs(JobStop) || m.allows(NeedKill))
	case JobRemove:
		return m.Phase == Removing && m.Saved() && m.mayRemove()
	case JobVisit:
		return m.visited && !m.unwanted
	case JobReleaseVolumes: // not between two starts, or a successor could take the volumes
		return m.Phase == Waiting && m.hasClaims && !m.visited && !m.unwanted && (m.Idle || m.isSuspended())
	case JobDelete:
		return isDeletable && !m.runs(JobSave, JobReleaseVolumes) && m.sleeper.traffic == trafficOpen
	}

	return m.sleepNeeds(j)
}

// mayRemove reports whether all jobs have let go of the container. A sleeper only keeps its address while its traffic is held.
func (s *State) mayRemove() bool {
	if s.runs(JobFreeze, JobWait, JobWatch, JobSignal, JobInspect, JobReclaim, JobHoldTraffic) {
		return false
	}
	if s.Asleep() {
		return s.sleeper.traffic == trafficHeld
	}
	return s.sleeper.traffic == trafficOpen && !s.runs(JobTap)
}

// begin records what a job is about to do.
func (m *machine) begin(j Job) {
	switch j {
	case JobSave:
		m.disk.dirty = false
		m.disk.dueAt = time.Time{}
	case JobFreeze:
		m.freezer.pending = m.FreezeTarget()
		m.freezer.changes++
	case JobSignal:
		m.orders.signalled = m.Assignment.App.Orders.Kill
		m.process.signalledAt = m.now
	case JobHoldTraffic:
		m.sleeper.traffic = trafficUnknown
		m.sleeper.heldAt = m.now
	}
}

// Done says that a job has ended. Failure is nil after a success.
type Done struct {
	Job     Job
	Failure *Failure
}

func (e Done) apply(m *machine) {
	before := m.jobs[e.Job]
	m.jobs[e.Job] = jobState{}
	failed := e.Failure != nil && !before.cancelled
	if failed && slices.Contains([]Job{JobFreeze, JobTap, JobRemove, JobDelete}, e.Job) {
		delay := backoff.Delay(int(before.failures)+1, minJobRetryDelay, maxJobRetryDelay)
		m.jobs[e.Job] = jobState{failures: before.failures + 1, retryAt: m.now.Add(delay)}
	}

	switch e.Job {
	case JobSave:
		m.disk.failure = e.Failure
		if failed && m.Phase == Running && m.stopsToSleep() { // a later agent would take the stop for a crash
			m.giveUpSleep(e.Failure)
		}
		if failed && !m.closing {
			m.disk.dueAt = m.now.Add(maxJobRetryDelay)
		}
	case JobFreeze:
		m.afterFreeze(e.Failure, before.cancelled)
	case JobStart:
		m.afterStart(e.Failure, before.cancelled)
	case JobWatch:
		if failed {
			m.fail(e.Failure)
		}
	case JobSignal:
		if failed {
			m.log(e.Failure.Reason)
		}
	case JobWait, JobStop, JobKill:
		if e.Job != JobWait {
			m.process.stopped = true
		}
		if failed && m.HasProcess() { // removing the container is the last resort
			m.process.exited = m.unknownExit(*e.Failure)
		}
	case JobVisit:
		m.visited = false
	case JobReleaseVolumes:
		m.hasClaims = false
	case JobDelete:
		if e.Failure == nil {
			m.afterDeletion()
		}
	default:
		m.afterSleepJob(e, failed)
	}
}

// fail gives the process a reason to end, unless it has a reason already.
func (m *machine) fail(f *Failure) {
	if !m.isActive() || m.process.failure != nil {
		return
	}
	m.process.failure = f
	if f.Kind == FailureNoRoom || f.Kind == FailureEvicted {
		m.process.killAt = m.now
	}
}

func (m *machine) unknownExit(why Failure) *Exited {
	e := &Exited{Why: why}
	e.Exit.Code = app.LostExitCode
	e.Exit.At = m.now
	return e
}
