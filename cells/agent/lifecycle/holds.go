package lifecycle

import (
	"fmt"
	"slices"
	"time"
)

// A Hold is a reason to keep a container frozen. A container is frozen exactly while at least one Hold holds it.
// Owners only add and release their own hold. JobFreeze alone operates the freezer.
type Hold string

// The holds. Each value completes the sentence "The container is paused for ...".
const (
	HoldUser    Hold = "a user"               // 'compose pause', until the next order; see orders.go
	HoldCapture Hold = "a backup or snapshot" // from CaptureBegan to CaptureEnded
	HoldLease   Hold = "a new lease"          // the cell has lost the right to use a volume; see LeaseChanged
	HoldSleep   Hold = "sleep"                // nobody uses the instance; see sleep.go
	HoldDisk    Hold = "disk space"           // the cell is making room for a build; see DiskPressure
)

// A Need is something that requires a running container.
type Need int

// The needs.
const (
	NeedCheck  Need = iota // a health check or a post_start hook
	NeedExec               // a user's command: exec, ssh, cp or a pre_snapshot hook
	NeedSignal             // 'compose kill' with another signal than SIGKILL
	NeedStop               // pre_stop hooks, the stop signal and the grace period
	NeedKill               // SIGKILL
	NeedStart              // a new process
)

// A Rule says what a Need does about a Hold.
type Rule int

// The rules, from the mildest to the strictest.
const (
	Proceed Rule = iota // go ahead, although the container is frozen
	Release             // end the hold, and go ahead once the container has thawed
	Wait                // go ahead when the hold has ended; the instance's own time limits don't run meanwhile
	Refuse              // fail with a message
)

// rules says what everything that needs a running container does while the container is held.
//
// Nothing overrides a capture, which relies on unchanged data and has a time limit. A stop may release a lease's hold,
// because the kernel keeps the container off the network.
var rules = map[Need]map[Hold]Rule{
	NeedCheck:  {HoldUser: Wait, HoldCapture: Wait, HoldLease: Wait, HoldSleep: Wait, HoldDisk: Wait},
	NeedExec:   {HoldUser: Refuse, HoldCapture: Wait, HoldLease: Wait, HoldSleep: Release, HoldDisk: Wait},
	NeedSignal: {HoldUser: Release, HoldCapture: Wait, HoldLease: Proceed, HoldSleep: Release, HoldDisk: Wait},
	NeedStop:   {HoldUser: Release, HoldCapture: Wait, HoldLease: Release, HoldSleep: Release, HoldDisk: Release},
	NeedKill:   {HoldUser: Release, HoldCapture: Wait, HoldLease: Release, HoldSleep: Release, HoldDisk: Proceed},
	NeedStart:  {HoldCapture: Wait}, // without a process, there are no other holds
}

// Holds returns the holds on the container's process, or nil if there is no process.
func (s *State) Holds() (all []Hold) {
	add := func(h Hold, holds bool) {
		if holds && s.HasProcess() {
			all = append(all, h)
		}
	}

	add(HoldUser, s.Container.Paused)
	add(HoldCapture, slices.ContainsFunc(s.freezer.captures, capture.holds))
	add(HoldLease, s.lacksLease())
	add(HoldSleep, s.SleepsFrozen())
	add(HoldDisk, s.freezer.forDisk)
	return all
}

// Rule returns what a need has to do now, and the hold that is responsible, if any.
func (s *State) Rule(n Need) (Rule, Hold) {
	holds := s.Holds()
	if len(s.freezer.captures) > 0 { // an announced capture already keeps new operations out
		holds = append(holds, HoldCapture)
	}
	if s.sleepDelays(n) {
		holds = append(holds, HoldSleep)
	}

	strictest := Proceed
	by := Hold("")
	for _, h := range holds {
		if rule := rules[n][h]; rule > strictest {
			strictest = rule
			by = h
		}
	}

	// A broken freezer must not keep a container alive for ever.
	givesUp := (n == NeedStop || n == NeedKill) && s.jobs[JobFreeze].failures > 0
	if strictest == Proceed && !s.freezerIsSettled() && !givesUp {
		return Wait, ""
	}
	return strictest, by
}

func (s *State) allows(n Need) bool {
	rule, _ := s.Rule(n)
	return rule == Proceed
}

// releaseFor ends the holds that give way to a need. Commands and signals end HoldSleep earlier, because they count as a use.
func (m *machine) releaseFor(n Need) {
	for _, h := range m.Holds() {
		if rules[n][h] != Release {
			continue
		}

		switch h {
		case HoldUser:
			m.setPaused(false)
		case HoldLease:
			m.setLeaseHold("")
		case HoldDisk:
			m.freezer.forDisk = false
		case HoldSleep:
			m.wake("a stop")
		}
	}
}

// A Freeze is a state of a container's freezer.
type Freeze int

// The states of the freezer.
const (
	Thawed Freeze = iota
	Frozen
	FrozenUntilTraffic // if the agent dies, the next packet thaws the container

	freezeUnknown // after a restart of the agent, or a failure
)

type freezer struct {
	actual  Freeze
	pending Freeze // the target of the running JobFreeze
	changes int    // how many times JobFreeze has begun

	frozenAt  time.Time     // zero while thawed
	frozenFor time.Duration // the total of earlier freezes

	operations int // see Entered
	captures   []capture
	lease      *LeaseChanged // nil until the cell has checked the leases
	forDisk    bool
}

// FreezeTarget returns the state that the freezer should be in.
func (s *State) FreezeTarget() Freeze {
	holds := s.Holds()
	switch {
	case len(holds) == 0:
		return Thawed
	case slices.Contains(holds, HoldSleep) && !slices.Contains(holds, HoldLease):
		return FrozenUntilTraffic
	}
	return Frozen
}

func (s *State) freezerIsSettled() bool {
	return !s.HasProcess() || (!s.runs(JobFreeze) && s.freezer.actual == s.FreezeTarget())
}

func (s *State) mustChangeFreezer() bool {
	// A freeze can hang on one process while the others already stand still, so it's given up when the last hold ends.
	if s.runs(JobFreeze) {
		return s.freezer.pending == Thawed || s.FreezeTarget() != Thawed
	}
	if s.freezerIsSettled() || s.runs(JobStop, JobKill) {
		return false
	}
	return s.FreezeTarget() != FrozenUntilTraffic || (s.sleeper.tapOpen && s.heeds(JobTap) && !s.closing && s.Saved())
}

// forgetFailedFreezes keeps failures to freeze from delaying the thaw, or from counting as failures to thaw.
func (m *machine) forgetFailedFreezes() {
	if m.freezer.pending != Thawed && m.FreezeTarget() == Thawed {
		m.jobs[JobFreeze].failures = 0
		m.jobs[JobFreeze].retryAt = time.Time{}
	}
}

func (m *machine) setFreezer(actual Freeze) {
	f := &m.freezer
	f.frozenFor = m.FrozenFor(m.now)
	f.frozenAt = time.Time{}
	f.actual = actual
	if actual != Thawed {
		f.frozenAt = m.now
	}
}

// afterFreeze handles the end of JobFreeze. After a failure, sleep and a user's pause give up, captures are told, and the job is retried.
func (m *machine) afterFreeze(failure *Failure, cancelled bool) {
	if !m.HasProcess() {
		return
	}
	if failure == nil {
		m.setFreezer(m.freezer.pending)
		return
	}

	m.setFreezer(freezeUnknown)
	if cancelled {
		return
	}

	switch m.freezer.pending {
	case FrozenUntilTraffic:
		m.giveUpSleep(failure)
	case Frozen:
		m.log(failure.Reason)
		m.setPaused(false)
		m.changeCaptures(func(c *capture) {
			if c.holds() {
				c.failure = failure
			}
		})
	}
}

// FrozenFor returns for how long the process has been frozen in all. Timeouts leave this time out.
func (s *State) FrozenFor(now time.Time) time.Duration {
	if s.freezer.frozenAt.IsZero() {
		return s.freezer.frozenFor
	}
	return s.freezer.frozenFor + now.Sub(s.freezer.frozenAt)
}

// FrozenSince reports whether the container may have been frozen since an earlier state. A check that has failed in that
// time doesn't count.
func (s *State) FrozenSince(earlier *State) bool { return s.freezer.changes != earlier.freezer.changes }

// Entered says that a short operation in the container begins: a probe, or the start of a command. The event requires that
// State.Rule returns Proceed. Captures and sleep wait for the matching Left; the other holds are too urgent for that.
type Entered struct{}

func (Entered) apply(m *machine) { m.freezer.operations++ }

// Left ends the operation that Entered has begun.
type Left struct{}

func (Left) apply(m *machine) { m.freezer.operations-- }

// InTransition reports whether the process is being launched or stopped, which a capture doesn't interrupt.
func (s *State) InTransition() bool {
	return s.Phase == Launching || s.runs(JobStop, JobKill, JobSignal, JobRemove)
}

// Quiet reports whether the container can be frozen without disturbing an operation.
// An operation that another hold has frozen already can't end, so nobody waits for it.
func (s *State) Quiet() bool {
	isFrozen := s.freezer.actual == Frozen && s.freezerIsSettled()
	return (s.freezer.operations == 0 || isFrozen) && !s.InTransition()
}

// A capture is a backup's or a snapshot's request for unchanged data.
type capture struct {
	id      string
	why     string
	since   time.Time // zero while the capture is only announced
	failure *Failure
}

func (c capture) holds() bool { return !c.since.IsZero() }

func (m *machine) changeCaptures(change func(*capture)) {
	m.freezer.captures = slices.Clone(m.freezer.captures)
	for i := range m.freezer.captures {
		change(&m.freezer.captures[i])
	}
}

// CaptureAnnounced keeps new operations out, so that the container becomes Quiet. With this first step, several
// containers can freeze at the same moment. Why is a noun for the status, such as "a backup".
type CaptureAnnounced struct{ ID, Why string }

func (e CaptureAnnounced) apply(m *machine) {
	m.freezer.captures = append(slices.Clip(m.freezer.captures), capture{id: e.ID, why: e.Why})
}

// CaptureBegan adds HoldCapture to a Quiet container. The hold isn't saved, so a restart of the agent ends the hold.
type CaptureBegan struct{ ID string }

func (e CaptureBegan) apply(m *machine) {
	m.changeCaptures(func(c *capture) {
		if c.id == e.ID {
			c.since = m.now
		}
	})
}

// CaptureEnded ends a capture at any stage.
type CaptureEnded struct{ ID string }

func (e CaptureEnded) apply(m *machine) {
	m.freezer.captures = slices.DeleteFunc(slices.Clone(m.freezer.captures), func(c capture) bool { return c.id == e.ID })
}

// Captured reports whether the container has stopped writing after CaptureBegan, or else why the freeze has failed.
// While the freeze is under way, both results are zero.
func (s *State) Captured(id string) (bool, *Failure) {
	for _, c := range s.freezer.captures {
		if c.id == id && c.failure != nil {
			return false, c.failure
		}
	}
	return s.freezerIsSettled(), nil
}

// Thawing reports whether the first attempt to thaw the container is under way.
func (s *State) Thawing() bool {
	return s.runs(JobFreeze) && s.jobs[JobFreeze].failures == 0 && s.FreezeTarget() == Thawed
}

// DiskPressure adds or releases HoldDisk.
type DiskPressure struct{ On bool }

func (e DiskPressure) apply(m *machine) { m.freezer.forDisk = e.On && m.heeds(JobWatch) }

// LeaseChanged names a volume of the instance whose lease has ended. Lapsed is empty if the instance may run.
type LeaseChanged struct{ Lapsed string }

func (e LeaseChanged) apply(m *machine) { m.freezer.lease = &e }

// Knows reports whether e would change nothing.
func (s *State) Knows(e LeaseChanged) bool { return s.freezer.lease != nil && *s.freezer.lease == e }

func (r *Record) lacksLease() bool { return r.Frozen != "" && r.Frozen == r.GUID }

func (m *machine) followLease() {
	if m.freezer.lease != nil && m.GUID != "" && !m.Over && m.Phase != Stopping {
		m.setLeaseHold(m.freezer.lease.Lapsed)
	}
}

func (m *machine) setLeaseHold(lapsed string) {
	if m.lacksLease() == (lapsed != "") {
		return
	}

	m.save()
	if lapsed == "" {
		m.Frozen = ""
		m.log("the container is no longer frozen")
	} else {
		m.Frozen = m.GUID
		m.log("the container is frozen: " + NoLeaseReason(lapsed))
	}
}

// NoLeaseReason tells users why an instance may not use a volume.
func NoLeaseReason(volume string) string {
	return fmt.Sprintf("no other cell confirms that volume %s may still be used on this one", volume)
}
