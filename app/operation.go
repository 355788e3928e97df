package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// An Operation is work that takes a while, such as a deploy, a backup or a restore. It goes on if its client leaves, and its result can
// be looked up later.
type Operation struct {
	ID       string        `json:"id"`                 // unique in the cluster; for a release, its Release.ID
	Kind     OperationKind `json:"kind"`               // what it does
	Projects []string      `json:"projects,omitempty"` // that it acts on, sorted; empty: the whole cluster
	Subject  string        `json:"subject"`            // what it acts on, such as "volume db.shop/data/0"
	Release  int           `json:"release,omitempty"`  // the Release.Number, if it has made a release

	User    string `json:"user,omitempty"`     // who has started it; empty for Lattice itself
	UserID  string `json:"user_id,omitempty"`  // see Principal.ID
	ByAdmin bool   `json:"by_admin,omitempty"` // an admin or Lattice itself has started it

	State    OperationState `json:"state"`
	Step     string         `json:"step,omitempty"`      // what it's doing or waiting for, until it has ended
	WaitsFor string         `json:"waits_for,omitempty"` // the ID of another operation, while it's waiting

	Steps []OperationStep `json:"steps,omitempty"` // the last 20 that it has begun, oldest first. A release has its output instead.

	// Output and Error can quote data, so only the operation's user and admins get them. A release has its own; see ReleaseOutput.
	Output []string `json:"output,omitempty" secret:"value"` // the last lines
	Error  string   `json:"error,omitempty" secret:"value"`  // why it didn't succeed, with advice; may have several lines

	Lines int `json:"lines,omitempty"` // the number of lines of output so far, including those that are no longer in Output

	CreatedAt time.Time `json:"created_at"`
	EndedAt   time.Time `json:"ended_at,omitzero"` // zero while it's waiting or running
}

// An OperationStep is a part of an Operation. It lasts until the next one begins, or the operation ends.
type OperationStep struct {
	Text    string    `json:"text"`     // such as "Dumping the data"
	BeganAt time.Time `json:"began_at"` // by the leader's clock
}

// NewOperationID returns a random ID for an operation.
func NewOperationID() string { return strings.ReplaceAll(NewGUID(), "-", "")[:operationIDLength] }

// IsOperationID reports whether NewOperationID could have returned id.
func IsOperationID(id string) bool {
	return len(id) == operationIDLength && strings.Trim(id, "0123456789abcdef") == ""
}

const operationIDLength = 12

// An OperationKind says what an Operation does.
type OperationKind string

// Kinds of operations.
const (
	OperationDeploy      OperationKind = "deploy"
	OperationEdit        OperationKind = "edit" // creates or changes a single app
	OperationRollback    OperationKind = "rollback"
	OperationUpdate      OperationKind = "update" // an automatic update
	OperationPurge       OperationKind = "purge"  // deletes a project's variables and releases
	OperationStart       OperationKind = "start"
	OperationStop        OperationKind = "stop"
	OperationRemoval     OperationKind = "removal"
	OperationRestore     OperationKind = "restore" // from a backup or a snapshot, or of what a restore has replaced
	OperationRewind      OperationKind = "rewind"  // of a database, to a point in time
	OperationImport      OperationKind = "import"
	OperationUpgrade     OperationKind = "upgrade"  // of a database, or its way back
	OperationRotation    OperationKind = "rotation" // of a database's password
	OperationBackup      OperationKind = "backup"
	OperationSnapshot    OperationKind = "snapshot"
	OperationFork        OperationKind = "fork"
	OperationRefresh     OperationKind = "refresh" // of a fork
	OperationClone       OperationKind = "clone"   // of a snapshot
	OperationMove        OperationKind = "move"
	OperationFailover    OperationKind = "failover"
	OperationDrill       OperationKind = "drill"
	OperationMaintenance OperationKind = "maintenance" // checks backups, or changes their passphrase or location
)

// OperationState is the state of an Operation.
type OperationState string

// States of operations.
const (
	OperationWaiting     OperationState = "waiting" // for another operation
	OperationRunning     OperationState = "running"
	OperationSucceeded   OperationState = "succeeded"
	OperationFailed      OperationState = "failed"
	OperationCancelled   OperationState = "cancelled"
	OperationInterrupted OperationState = "interrupted" // the leader has stopped, or the client that it needed
)

// Ended reports whether o is over, successfully or not.
func (o Operation) Ended() bool { return o.State != OperationWaiting && o.State != OperationRunning }

// String returns a phrase such as "ann's restore of volume db.shop/data/0".
func (o Operation) String() string {
	whose := "the"
	if o.User != "" {
		whose = o.User + "'s"
	}
	return fmt.Sprintf("%s %s of %s", whose, o.Kind, o.Target())
}

// Target returns what o acts on, also if it has no Subject.
func (o Operation) Target() string {
	return cmp.Or(o.Subject, strings.Join(o.Projects, " and "), "the cluster")
}

func (o Operation) isBy(who Principal) bool {
	return o.User != "" && o.User == who.Name && o.UserID == who.ID
}

// IsVisibleTo reports whether who has started o, or has access to all of its projects.
func (o Operation) IsVisibleTo(who Principal) bool {
	if o.isBy(who) || who.HasAllProjects() {
		return true
	}
	isHidden := func(project string) bool { return !who.HasProject(project) }
	return len(o.Projects) > 0 && !slices.ContainsFunc(o.Projects, isHidden)
}

// For returns o without what who may not read.
func (o Operation) For(who Principal) Operation {
	if !who.IsAdmin() && !o.isBy(who) {
		o.Output = nil
		o.Error = ""
	}
	return o
}

// CheckCancel returns an ErrForbidden unless who may cancel o. Editors can't cancel what an admin or Lattice itself has started,
// or they could keep a project from being backed up.
func (o Operation) CheckCancel(who Principal) error {
	switch {
	case !who.CanEdit() || !o.IsVisibleTo(who):
		return Forbidden("%s may not cancel the operation %s: ask an admin", who.Name, o.ID)
	case o.ByAdmin && !who.IsAdmin():
		return Forbidden("only an admin can cancel %s", o)
	}
	return nil
}

// Operation returns the operation that makes the release d.
func (d Release) Operation() Operation {
	o := Operation{
		ID:        d.ID,
		Kind:      OperationDeploy,
		Projects:  []string{d.Project},
		Subject:   d.Project,
		Release:   d.Number,
		User:      d.User,
		UserID:    d.UserID,
		State:     OperationState(d.State),
		CreatedAt: d.CreatedAt,
		EndedAt:   d.EndedAt,
	}

	switch d.Trigger {
	case TriggerRollback:
		o.Kind = OperationRollback
	case TriggerUpdate:
		o.Kind = OperationUpdate
	case TriggerEdit:
		o.Kind = OperationEdit
		o.Subject = JoinName(d.Name, d.Project)
	}
	if d.State == ReleaseQueued {
		o.State = OperationWaiting
	}
	return o
}
