package operations

import (
	"slices"
	"time"

	"lattice/app"
)

// This file decides what happens when two operations meet in a project. It's pure.

// A Claim says what an operation does to a project, and so which others have to stay out meanwhile.
type Claim int

// Claims.
const (
	Nothing   Claim = iota // it never waits, and nothing waits for it
	Deploy                 // it changes apps, and makes its plan once it has the claim
	Planned                // it changes apps by a plan that another change would make stale
	Edit                   // it changes a single app, and doesn't wait for the rollout
	Data                   // it replaces data
	Copy                   // it prepares a Capture, by copying what it can while the apps run
	Capture                // it copies data at one moment
	Stop                   // it stops all apps
	Removal                // it removes all apps, and perhaps their data
	Drill                  // it restores a backup into a fork, and removes the forks of earlier drills
	Migration              // a migration outlasts its deploy; the next deploy may replace it, but no copy should have its data
)

// An outcome is what happens to an operation that meets an earlier one.
type outcome int

const (
	proceed outcome = iota
	wait
	refuse // it fails, and has changed nothing
	cancel // it cancels the earlier one, and waits until that has been undone
)

// meetings has the outcome for a claim that arrives, by the claim that was there first. A Drill only meets another one,
// and a Migration never arrives: it is already running.
var meetings = map[Claim]map[Claim]outcome{
	Deploy:  {Deploy: wait, Planned: wait, Edit: wait, Data: wait, Copy: wait, Capture: wait, Stop: wait, Removal: wait},
	Planned: {Deploy: refuse, Planned: refuse, Edit: wait, Data: refuse, Copy: wait, Capture: wait, Stop: refuse, Removal: refuse},
	Edit:    {Deploy: wait, Planned: wait, Edit: proceed, Data: wait, Copy: proceed, Capture: wait, Stop: wait, Removal: wait},
	Data:    {Deploy: wait, Planned: wait, Edit: wait, Data: wait, Copy: wait, Capture: wait, Stop: wait, Removal: wait},
	Copy:    forCopies,
	Capture: forCopies,
	Stop:    {Deploy: cancel, Planned: cancel, Edit: cancel, Data: wait, Copy: proceed, Capture: wait, Stop: wait, Removal: wait},
	Removal: {Deploy: cancel, Planned: cancel, Edit: cancel, Data: wait, Copy: wait, Capture: wait, Stop: wait, Removal: wait},
	Drill:   {Drill: refuse},
}

// forCopies is the row of meetings for the claims that only read data.
var forCopies = map[Claim]outcome{
	Deploy: wait, Planned: wait, Edit: wait, Data: wait, Copy: proceed, Capture: proceed, Stop: wait, Removal: wait, Migration: wait,
}

// StuckAfter is how long a change of apps can keep a copy of the data waiting. A deploy may hang for hours, and must not starve backups.
const StuckAfter = 10 * time.Minute

// patience has the limited waits of meetings: how long the first claim has to have been held until the other one proceeds beside it.
var patience = map[Claim]map[Claim]time.Duration{
	Deploy:  {Copy: time.Minute}, // a backup can upload for hours before its moment
	Planned: {Copy: 10 * time.Second},
	Copy:    {Deploy: StuckAfter, Planned: StuckAfter, Edit: StuckAfter, Migration: StuckAfter},
	Capture: {Deploy: StuckAfter, Planned: StuckAfter, Edit: StuckAfter, Migration: StuckAfter},
}

// claims has the claim of each kind of operation.
var claims = map[app.OperationKind]Claim{
	app.OperationDeploy:      Deploy,
	app.OperationStart:       Deploy,
	app.OperationEdit:        Edit,
	app.OperationRollback:    Planned,
	app.OperationUpdate:      Planned,
	app.OperationPurge:       Planned,
	app.OperationStop:        Stop,
	app.OperationRemoval:     Removal,
	app.OperationRestore:     Data,
	app.OperationRewind:      Data,
	app.OperationImport:      Data,
	app.OperationUpgrade:     Data,
	app.OperationRotation:    Data,
	app.OperationSnapshot:    Capture,
	app.OperationBackup:      Copy, // until it has called ClaimMoment
	app.OperationFork:        Copy,
	app.OperationRefresh:     Copy,
	app.OperationClone:       Nothing, // it reads a snapshot, and makes a new volume
	app.OperationMove:        Nothing, // the scheduler holds its volumes, as for a drain
	app.OperationFailover:    Nothing,
	app.OperationDrill:       Drill,
	app.OperationMaintenance: Nothing,
}

// claim returns what an operation needs in each of its projects.
func (s Spec) claim() Claim {
	switch {
	case s.ClaimsNothing:
		return Nothing
	case s.IsMigration:
		return Migration
	case s.IsPlanned && claims[s.Kind] == Deploy:
		return Planned
	}
	return claims[s.Kind]
}

// A ticket is an operation's place in a project's queue.
type ticket struct {
	claim  Claim
	family string    // the ID of the operation, or of the one on whose behalf it works
	since  time.Time // when the claim was granted; zero while it waits

	isPlanned bool // see Spec.IsPlanned
}

// meets returns what happens to t, which arrives, because of another ticket.
func (t ticket) meets(other ticket) outcome {
	result := meetings[t.claim][other.claim]
	wouldGoStale := t.claim == Edit && t.isPlanned && other.claim != Capture
	if result == wait && wouldGoStale {
		return refuse
	}
	return result
}

func (t ticket) isHeld() bool { return !t.since.IsZero() }

// yieldsAt returns when a claim stops waiting for t, or the zero value.
func (t ticket) yieldsAt(to Claim) time.Time {
	limit, isLimited := patience[to][t.claim]
	if !t.isHeld() || !isLimited {
		return time.Time{}
	}
	return t.since.Add(limit)
}

func (t ticket) yields(to Claim, now time.Time) bool {
	return !t.yieldsAt(to).IsZero() && !now.Before(t.yieldsAt(to))
}

// A verdict says what a ticket that is waiting does now. Its numbers are positions in the queue.
type verdict struct {
	outcome   outcome // never cancel
	because   int     // the ticket that it waits for, or that refuses it
	cancels   []int
	overtakes []int // the tickets with which its patience has ended
}

// decide returns the verdict for the ticket at a position in a project's queue, which is in order of arrival.
func decide(queue []ticket, position int, now time.Time) (v verdict) {
	own := queue[position]
	isFamilyClaim := func(t ticket) bool { return t.family == own.family && t.isHeld() }
	if slices.ContainsFunc(queue, func(t ticket) bool { return isFamilyClaim(t) && t.claim != Copy }) {
		return verdict{outcome: proceed}
	}

	// The waiting tickets may be waiting for the Copy that this one completes, or for a stuck deploy.
	onlyReads := own.claim == Copy || own.claim == Capture
	isDeployStuck := slices.ContainsFunc(queue, func(t ticket) bool { return t.yields(Capture, now) })
	skipsWaiters := onlyReads && (isDeployStuck || slices.ContainsFunc(queue, isFamilyClaim))

	// Copies that wait for a migration must not keep out what ends it.
	hasMigration := slices.ContainsFunc(queue, func(t ticket) bool { return t.claim == Migration })

	for i, other := range queue {
		waitsForMigration := hasMigration && (other.claim == Copy || other.claim == Capture)
		isInTheWay := other.isHeld() || (i < position && !skipsWaiters && !waitsForMigration)
		if !isInTheWay || other.family == own.family {
			continue
		}
		if other.yields(own.claim, now) {
			v.overtakes = append(v.overtakes, i)
			continue
		}

		switch own.meets(other) {
		case proceed:
			continue
		case refuse:
			return verdict{outcome: refuse, because: i}
		case cancel:
			v.cancels = append(v.cancels, i)
		}
		if v.outcome == proceed {
			v.outcome = wait
			v.because = i
		}
	}
	return v
}
