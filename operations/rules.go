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
	Nothing  Claim = iota // it never waits, and nothing waits for it
	Deploy                // it changes apps, and makes its plan once it has the claim
	Planned               // it changes apps by a plan that another change would make stale
	Data                  // it replaces data
	Capture               // it copies data at one moment
	Takedown              // it stops or removes all apps
)

// An outcome is what happens to an operation that meets an earlier one.
type outcome int

const (
	proceed outcome = iota
	wait
	refuse // it fails, and has changed nothing
	cancel // it cancels the earlier one, and waits until that has been undone
)

// meetings has the outcome for a claim that arrives, by the claim that was there first.
var meetings = map[Claim]map[Claim]outcome{
	Deploy:   {Deploy: wait, Planned: wait, Data: wait, Capture: wait, Takedown: wait},
	Planned:  {Deploy: refuse, Planned: refuse, Data: refuse, Capture: wait, Takedown: refuse},
	Data:     {Deploy: wait, Planned: wait, Data: wait, Capture: wait, Takedown: wait},
	Capture:  {Deploy: wait, Planned: wait, Data: wait, Capture: proceed, Takedown: wait},
	Takedown: {Deploy: cancel, Planned: cancel, Data: wait, Capture: wait, Takedown: wait},
}

// StuckAfter is how long a change of apps can keep a Capture waiting. A deploy may hang for hours, and must not starve the backups.
const StuckAfter = 10 * time.Minute

// A rule says how a kind of operation claims its projects.
type rule struct {
	claim Claim

	// atItsMoment is for a copy that can take hours. It waits for the claim before it begins, but then only holds it while it
	// captures the data, by calling ClaimMoment.
	atItsMoment bool
}

var rules = map[app.OperationKind]rule{
	app.OperationDeploy:      {claim: Deploy},
	app.OperationStart:       {claim: Deploy},
	app.OperationRollback:    {claim: Planned},
	app.OperationUpdate:      {claim: Planned},
	app.OperationPurge:       {claim: Planned},
	app.OperationStop:        {claim: Takedown},
	app.OperationRemoval:     {claim: Takedown},
	app.OperationRestore:     {claim: Data},
	app.OperationImport:      {claim: Data},
	app.OperationUpgrade:     {claim: Data},
	app.OperationSnapshot:    {claim: Capture},
	app.OperationBackup:      {claim: Capture, atItsMoment: true},
	app.OperationFork:        {claim: Capture, atItsMoment: true},
	app.OperationRefresh:     {claim: Capture, atItsMoment: true},
	app.OperationClone:       {claim: Nothing}, // it reads a snapshot, and makes a new volume
	app.OperationMove:        {claim: Nothing}, // the scheduler holds its volumes, as for a drain
	app.OperationFailover:    {claim: Nothing},
	app.OperationDrill:       {claim: Nothing}, // it reads backups
	app.OperationMaintenance: {claim: Nothing},
}

// claim returns what an operation needs in each of its projects.
func (s Spec) claim() Claim {
	switch {
	case s.ClaimsNothing:
		return Nothing
	case s.IsPlanned:
		return Planned
	}
	return rules[s.Kind].claim
}

// A ticket is an operation's place in a project's queue.
type ticket struct {
	claim  Claim
	family string    // the ID of the operation, or of the one on whose behalf it works
	since  time.Time // when the claim was granted; zero while it waits
}

func (t ticket) isHeld() bool { return !t.since.IsZero() }

// stuckAt returns when captures stop waiting for t, or the zero value.
func (t ticket) stuckAt() time.Time {
	changesApps := t.claim == Deploy || t.claim == Planned
	if !t.isHeld() || !changesApps {
		return time.Time{}
	}
	return t.since.Add(StuckAfter)
}

func (t ticket) isStuck(now time.Time) bool {
	return !t.stuckAt().IsZero() && !now.Before(t.stuckAt())
}

// A verdict says what a ticket that is waiting does now. Its numbers are positions in the queue.
type verdict struct {
	outcome   outcome // never cancel
	because   int     // the ticket that it waits for, or that refuses it
	cancels   []int
	overtakes []int // the stuck tickets beside which it proceeds
}

// decide returns the verdict for the ticket at a position in a project's queue, which is in order of arrival.
func decide(queue []ticket, position int, now time.Time) (v verdict) {
	own := queue[position]
	if slices.ContainsFunc(queue, func(t ticket) bool { return t.family == own.family && t.isHeld() }) {
		return verdict{outcome: proceed}
	}
	isDeployStuck := slices.ContainsFunc(queue, func(t ticket) bool { return t.isStuck(now) })

	for i, other := range queue {
		isInTheWay := (i < position || other.isHeld()) && other.family != own.family
		if !isInTheWay {
			continue
		}
		if own.claim == Capture && other.isStuck(now) {
			v.overtakes = append(v.overtakes, i)
			continue
		}
		if own.claim == Capture && isDeployStuck && !other.isHeld() { // it waits for that deploy, too
			continue
		}

		switch meetings[own.claim][other.claim] {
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
