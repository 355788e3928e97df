package app

import (
	"slices"
	"time"
)

// Strategy is how an app's instances are replaced in a rollout.
type Strategy string

// Rollout strategies.
const (
	Rolling  Strategy = "rolling"  // start new instances before stopping old instances, a few at a time
	Recreate Strategy = "recreate" // stop all old instances before starting new instances
	Canary   Strategy = "canary"   // like Rolling, but pause after the first instance until promoted
)

// Caveat returns a clause to append to a description of s if old and new instances of a
// may be unable to run side by side, or "".
func (s Strategy) Caveat(a *App) string {
	if s != Recreate && a.MustHandOver(a, a.AllowOverlap) {
		return ", but an old instance stops first if the new one needs its volume or ports"
	}
	return ""
}

// RolloutOptions configure a rollout.
type RolloutOptions struct {
	Strategy    Strategy `json:"strategy,omitempty"`      // empty: Rolling
	MaxInFlight int      `json:"max_in_flight,omitempty"` // instances replaced at the same time; 0: a quarter of all instances, at least 1

	// RenewVolumes gives a Compose service new containers with new anonymous volumes. The old volumes become orphans.
	RenewVolumes bool `json:"renew_volumes,omitempty"`

	// IgnoreDown replaces healthy instances without waiting for instances that are down. The option also applies to a
	// rollout in progress.
	IgnoreDown bool `json:"ignore_down,omitempty"`
}

// RolloutState is the state of a rollout.
type RolloutState string

// Rollout states.
const (
	RolloutRunning RolloutState = "RUNNING"
	RolloutPaused  RolloutState = "PAUSED" // a canary waits for promotion or rollback
	RolloutDone    RolloutState = "DONE"
	RolloutFailed  RolloutState = "FAILED" // the new revision did not become healthy and was rolled back
)

// A Rollout is the latest replacement of an app's instances by another
// revision.
type Rollout struct {
	RolloutOptions
	From      uint64       `json:"from"` // previous revision
	To        uint64       `json:"to"`   // new revision
	State     RolloutState `json:"state"`
	Reason    string       `json:"reason,omitempty"` // why the rollout failed
	StartedAt time.Time    `json:"started_at"`
	EndedAt   time.Time    `json:"ended_at,omitzero"`

	Data RolloutData `json:"data,omitzero"`

	Baseline Baseline `json:"baseline,omitzero"` // zero for a rollback

	// Down lists the indexes of the instances that were down, while others were healthy, when the rollout began or
	// IgnoreDown was set.
	Down []int `json:"down,omitempty"`

	// FromInstances is the number of instances that the app had at the revision From, recorded if a memory quota might
	// not allow more at that revision. If 0, a failure leaves the number of instances unchanged.
	FromInstances int `json:"from_instances,omitempty"`
}

// InstancesAfterFailure returns how many of n instances an app keeps if r fails.
func (r *Rollout) InstancesAfterFailure(n int) int {
	if r.FromInstances > 0 {
		return min(n, r.FromInstances)
	}
	return n
}

// Ended reports whether r is finished, successfully or not.
func (r *Rollout) Ended() bool { return r.State == RolloutDone || r.State == RolloutFailed }

// Ignores reports whether the instance with the given index can neither delay nor fail r. r may be nil.
func (r *Rollout) Ignores(index int) bool {
	return r != nil && r.IgnoreDown && slices.Contains(r.Down, index)
}

// FailedWhileDown reports whether r has failed, perhaps only because of instances that were already down. r may be nil.
func (r *Rollout) FailedWhileDown() bool {
	return r != nil && r.State == RolloutFailed && len(r.Down) > 0
}

// SwitchesToRecreate reports whether an update with these options, and no new revision, makes r continue with the
// strategy Recreate. Switching unblocks a rollout that has no room for old and new instances side by side. r may be
// nil.
func (r *Rollout) SwitchesToRecreate(o RolloutOptions) bool {
	return r != nil && r.State == RolloutRunning && o.Strategy == Recreate
}

// A Revision is an app's specification after a change. Only changes that
// need new containers create a revision; routes and the number of instances
// don't.
type Revision struct {
	App   App       `json:"app"` // App.Revision is the revision's number
	At    time.Time `json:"at"`
	Cause string    `json:"cause"` // "create", "update", "restart", "secret", "service", "quota", "follow", "rollback"

	Commit string `json:"commit,omitempty"` // the hash of the deployed commit, if the change came from a commit
}

// A RevisionKey identifies a Revision.
type RevisionKey struct {
	App    string
	Number uint64
}

// A CellDrain records that a user is draining a cell. Cells without such a record are scheduled normally.
type CellDrain struct {
	Cell        string    `json:"cell"`
	Draining    bool      `json:"draining"`
	MaxInFlight int       `json:"max_in_flight,omitempty"` // instances moved at the same time; 0: DefaultDrainInFlight
	At          time.Time `json:"at"`

	// ByAdmin means that the cell can't change or end the drain itself.
	ByAdmin bool `json:"by_admin,omitempty"`
}

// DefaultDrainInFlight is how many instances move off a draining cell at the
// same time.
const DefaultDrainInFlight = 4

// A DamagedRecord is a record of the store that can't be read.
type DamagedRecord struct {
	Kind, Key string // such as apps and web
	Problem   string // describes the loss, with advice
	Lost      bool   // the record is an app, and no revision of the app is left either
}

// Validate returns an ErrInvalid unless o is valid.
func (o RolloutOptions) Validate() error {
	var p problems
	if !slices.Contains([]Strategy{"", Rolling, Recreate, Canary}, o.Strategy) {
		p.add("unknown strategy %s: use %s, %s or %s", quote(string(o.Strategy)), Rolling, Recreate, Canary)
	}
	p.maxInFlight(o.MaxInFlight)
	return p.err()
}

// ValidateMaxInFlight returns an ErrInvalid unless n instances can be
// replaced or moved at the same time. 0 means the default.
func ValidateMaxInFlight(n int) error {
	var p problems
	p.maxInFlight(n)
	return p.err()
}

func (p *problems) maxInFlight(n int) {
	if n < 0 || n > MaxInstances {
		p.add("can't replace %d instances at the same time: it must be 1 to %d, or 0 for the default", n, MaxInstances)
	}
}
