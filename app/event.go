package app

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// An Event records something that happened in the cluster, for users and
// dashboards. Nothing depends on events: desired state is in the store, and
// actual state comes from the cells' reports.
type Event struct {
	Seq      uint64    `json:"seq"`                // set by the journal; increases, with gaps
	At       time.Time `json:"at"`                 // zero when emitted: the current time
	Kind     string    `json:"kind"`               // noun.verb; one of the Event constants
	App      string    `json:"app,omitempty"`      // the app, task, cell and instance concerned, if any
	Task     string    `json:"task,omitempty"`     // for EventScheduleSkipped, the schedule
	Cell     string    `json:"cell,omitempty"`     //
	Instance string    `json:"instance,omitempty"` // Placement.ID
	Index    int       `json:"index"`              // index of the instance, or NoIndex
	GUID     string    `json:"guid,omitempty"`     // identifies the container in log lines
	Actor    string    `json:"actor,omitempty"`    // the user or token that caused the event; empty for Lattice itself
	Message  string    `json:"message"`            // a sentence in plain English, without secrets
	Count    int       `json:"count,omitempty"`    // the number of similar events merged into this event; 0 means 1

	// Subject is the volume of an EventVolumeFailedOver, or the address of an EventFloatingMoved. Old events have none.
	Subject    string `json:"subject,omitempty"`
	FormerCell string `json:"former_cell,omitempty"` // the cell that Subject has failed over from

	ForkOf string `json:"fork_of,omitempty"` // set by the journal to the parent, if the event has happened in a fork

	// Actions lists the changes to a Compose service's container in order, in Docker's terms; see ContainerActions.
	Actions  []string `json:"actions,omitempty"`
	ExitCode int      `json:"exit_code,omitempty"` // of the action "die"
}

// Project returns the project of e's app or task, or else the one that its actor acts for, as in "build in shop", or else "".
func (e Event) Project() string {
	if name := cmp.Or(e.App, e.Task); name != "" {
		return ProjectOf(name)
	}
	switch kind, subject := ParseActor(e.Actor); kind {
	case ActorRepository, ActorWebhook, ActorBuild, ActorProject:
		return subject
	}
	return ""
}

// IsByUser reports whether a user has caused e, perhaps with a token.
func (e Event) IsByUser() bool {
	kind, name := ParseActor(e.Actor)
	return kind == "" && name != ""
}

// NoIndex is the Index of an Event that doesn't concern a single instance.
const NoIndex = -1

// Kinds of events. Consumers must ignore unknown kinds.
const (
	EventAppCreated = "app.created"
	EventAppUpdated = "app.updated"
	EventAppScaled  = "app.scaled"
	EventAppStopped = "app.stopped"
	EventAppStarted = "app.started"
	EventAppRemoved = "app.removed"
	EventAppWarning = "app.warning" // background work for the app keeps failing; Message says which and why

	EventRolloutStarted  = "rollout.started"
	EventRolloutPaused   = "rollout.paused" // a canary waits for promotion or rollback
	EventRolloutPromoted = "rollout.promoted"
	EventRolloutDone     = "rollout.done"
	EventRolloutFailed   = "rollout.failed"

	EventDeploySucceeded = "deploy.succeeded" // App is Release.Name in the deploy's project
	EventDeployFailed    = "deploy.failed"    // Message: which, and why

	EventOperationSucceeded = "operation.succeeded" // App is the project's name in that project, such as shop.shop, if there is one
	EventOperationFailed    = "operation.failed"    // also after a cancellation or an interruption

	EventForkReady   = "fork.ready"   // created or refreshed; App is the fork's name in its parent, such as staging.shop
	EventForkFailed  = "fork.failed"  // App is as for EventForkReady
	EventForkRemoved = "fork.removed" // Message: which, and why
	EventForkStopped = "fork.stopped" // its parent needs the quota
	EventForkExpires = "fork.expires" // a preview no longer follows its branch; Message: why, and when it expires

	EventFollowAvailable = "follow.available" // a new version of an app's image isn't deployed yet; Message: which, and why
	EventFollowUpdated   = "follow.updated"   // an automatic update has succeeded; Message: to which version

	EventRebalanceStarted = "rebalance.started" // Message: how many instances will move
	EventRebalanceEnded   = "rebalance.ended"

	EventInstancePlaced      = "instance.placed"  // Message: why on this cell
	EventInstanceMoved       = "instance.moved"   // rebalanced to another cell; Message: from which, and why
	EventInstanceRefused     = "instance.refused" // no cell can run the instance; Message says why
	EventInstanceDropped     = "instance.dropped" // removed from the cell; Message says why
	EventInstanceClaimed     = "instance.claimed" // the cell is starting the instance
	EventInstancePulling     = "instance.pulling"
	EventInstanceStarted     = "instance.started"     // container is running but not healthy yet
	EventInstanceRunning     = "instance.running"     // healthy
	EventInstanceUnready     = "instance.unready"     // readiness check fails: gets no traffic
	EventInstanceReady       = "instance.ready"       // gets traffic again
	EventInstanceCrashed     = "instance.crashed"     // Message: exit code or error
	EventInstanceCompleted   = "instance.completed"   // the process ended, and App.Restart allows no restart; Message says how
	EventInstanceUnreachable = "instance.unreachable" // healthy according to the cell, but the router can't connect
	EventInstanceCut         = "instance.cut"         // stopped with open requests, which Message lists
	EventInstancePaused      = "instance.paused"
	EventInstanceUnpaused    = "instance.unpaused"
	EventInstanceStopping    = "instance.stopping"
	EventInstanceKilled      = "instance.killed" // kept running after the stop signal; Message has the duration and advice
	EventInstanceStopped     = "instance.stopped"
	EventInstanceRestarted   = "instance.restarted" // a user requested a new container

	EventTaskSubmitted = "task.submitted"
	EventTaskPlaced    = "task.placed"
	EventTaskRefused   = "task.refused"
	EventTaskStarted   = "task.started"
	EventTaskSucceeded = "task.succeeded"
	EventTaskFailed    = "task.failed"
	EventTaskCancelled = "task.cancelled"
	EventTaskKilled    = "task.killed" // like EventInstanceKilled
	EventTaskDeleted   = "task.deleted"

	EventScheduleFired   = "schedule.fired"   // created Task
	EventScheduleSkipped = "schedule.skipped" // Message: which run, and why

	EventCellJoined    = "cell.joined" // joined for the first time, or returned after being gone
	EventCellSuspect   = "cell.suspect"
	EventCellSlow      = "cell.slow"     // suspect, but the cell's machine still accepts connections
	EventCellFlapping  = "cell.flapping" // the cell keeps going missing, and gets more time from now on
	EventCellDead      = "cell.dead"
	EventCellBack      = "cell.back" // no longer suspect
	EventCellDraining  = "cell.draining"
	EventCellUndrained = "cell.undrained"
	EventCellRevoked   = "cell.revoked"
	EventCellRenewed   = "cell.renewed" // a certificate that wasn't valid was renewed; Message says from where

	EventVolumeCreated = "volume.created" // Message: which volume
	EventVolumeMoved   = "volume.moved"   // now on another cell
	EventVolumeRemoved = "volume.removed"
	EventVolumeChanged = "volume.changed" // the settings of a volume, a project or the cluster

	EventVolumeCopies     = "volume.copies"      // other cells now keep the volume's copies; Message says which
	EventVolumeFenced     = "volume.fenced"      // a failover begins
	EventVolumeUnfenced   = "volume.unfenced"    // a failover was cancelled; Message: why
	EventVolumeFailedOver = "volume.failed_over" // Message names the new primary and the data lost
	EventVolumeStranded   = "volume.stranded"    // a cell has data left behind by a failover; Message says how to open the data

	EventVolumeSnapshot   = "volume.snapshot"    // a user has taken or deleted a snapshot
	EventVolumeRolledBack = "volume.rolled_back" // to a snapshot

	EventVolumeBackupFailed = "volume.backup_failed" // a planned backup failed; Message says why

	EventSessionOpened = "session.opened" // ssh or exec
	EventSessionClosed = "session.closed"

	EventFeatureEnabled  = "feature.enabled"
	EventFeatureDisabled = "feature.disabled"

	EventFloatingMoved = "floating.moved" // another router holds a floating address; Message: which address, and which router

	EventBrainStarted = "brain.started"
	EventBrainJoined  = "brain.joined"  // Message: which, and where
	EventBrainRemoved = "brain.removed" // Message: which

	EventBrainWarning = "brain.warning" // a setting or record is left out, or background work keeps failing; Message: which, and why
	EventCellWarning  = "cell.warning"  // like EventBrainWarning for a cell, or another problem on the cell's host

	EventAlertOpened = "alert.opened" // emitted only while there are receivers; Message is the alert's summary
	EventAlertClosed = "alert.closed"

	EventsLost = "events.lost" // Message: how many, and why

	EventAudit     = "audit"      // prefix of kinds such as audit.login: a user's change that no other event records
	EventAuditRead = "audit.read" // a user has read a project's variables, or has dumped a database
)

// RequestEvent returns the audit event of a request that changes something, at any port. target must be escaped, and have no secrets.
func RequestEvent(actor, method, target string) Event {
	return Event{Kind: EventAudit + ".request", Index: NoIndex, Actor: actor, Message: fmt.Sprintf("%s %.300s", method, target)}
}

// Failed marks a RequestEvent as failed; the request may have partly taken effect. Don't pass the text of an error as
// the reason, because errors can quote secrets.
func (e Event) Failed(reason string) Event {
	e.Kind = EventAudit + ".failed"
	e.Message += " failed: " + strings.ToLower(reason)
	return e
}

// An EventQuery selects events. Empty fields match everything.
type EventQuery struct {
	App  string
	Task string
	Cell string
	Kind string // comma-separated kinds or their nouns, such as "instance"

	// Projects are patterns, as in path.Match, of the projects whose apps and tasks the event
	// concerns. Nil: all, and also events that concern no project.
	Projects []string

	Since uint64 // only events with a higher Seq
	Limit int    // only the newest; negative: all
}

// eventNouns are the first words of all kinds of events.
var eventNouns = []string{
	"alert", "app", "audit", "brain", "cell", "deploy", "events", "feature", "floating", "follow", "fork", "instance", "operation",
	"rebalance", "rollout", "schedule", "session", "task", "volume",
}

// Validate returns ErrInvalid if q asks for kinds that don't exist.
func (q EventQuery) Validate() error {
	for kind := range strings.SplitSeq(q.Kind, ",") {
		if noun, _, _ := strings.Cut(kind, "."); q.Kind != "" && !slices.Contains(eventNouns, noun) {
			return Invalid("unknown event kind %s: use kinds such as instance.crashed, or one of %s",
				quote(kind), strings.Join(eventNouns, ", "))
		}
	}
	return nil
}

// Matches reports whether e has the fields that q asks for, ignoring Since
// and Limit. EventsLost matches every query.
func (q EventQuery) Matches(e Event) bool {
	if e.Kind == EventsLost {
		return true
	}
	if q.Projects != nil && !slices.ContainsFunc(q.Projects, e.isIn) {
		return false
	}
	return (q.App == "" || q.App == e.App) && (q.Task == "" || q.Task == e.Task) && (q.Cell == "" || q.Cell == e.Cell) &&
		(q.Kind == "" || slices.ContainsFunc(strings.Split(q.Kind, ","), func(k string) bool { return matchesKind(e.Kind, k) }))
}

// isIn reports whether e concerns an app or task in a project that matches a pattern.
func (e Event) isIn(pattern string) bool {
	name := cmp.Or(e.App, e.Task)
	ok, _ := path.Match(pattern, ProjectOf(name)) // a malformed pattern matches nothing
	return ok && name != ""
}

func matchesKind(kind, wanted string) bool {
	rest, ok := strings.CutPrefix(kind, wanted)
	return ok && wanted != "" && (rest == "" || rest[0] == '.')
}
