package app

import (
	"fmt"
	"time"
)

// An Owner identifies the Principal of a stored record. The owner's rights are looked up whenever the record acts. The
// zero value means that the owner is unknown.
type Owner struct {
	ID   string `json:"id,omitempty"`   // of the user; empty if there is no user
	Name string `json:"name,omitempty"` // of the user; empty: the record has passed to Project

	// Project, if set, limits the record to the rights of an editor of that project, because a deploy created the
	// record or the user has left.
	Project string `json:"project,omitempty"`
}

// Owner returns the value that a record stores in order to act on behalf of who later.
func (who Principal) Owner() Owner {
	return Owner{ID: who.ID, Name: who.Name, Project: who.DeployRights().Project}
}

// Principal returns the rights that o has now, or the zero value if o's user has left. user is the current user with o's name,
// or the zero value.
func (o Owner) Principal(user Principal) Principal {
	if o.Name == "" && o.Project != "" {
		return ProjectPrincipal(o.Project)
	}
	if o.ID == "" || o.ID != user.ID {
		return Principal{}
	}
	if o.Project == "" {
		return user
	}

	// The record doesn't store the deploy's trigger, so assume the trigger with the fewest rights.
	who, err := user.ForDeploy(Release{Project: o.Project, User: o.Name})
	if err != nil {
		return Principal{}
	}
	return who
}

// A WorkKind is a kind of stored record that acts later with a user's rights.
type WorkKind string

// Kinds of Work.
const (
	WorkSSHKey     WorkKind = "ssh-key"
	WorkJoinToken  WorkKind = "join-token"
	WorkLogDrain   WorkKind = "log-drain"
	WorkReceiver   WorkKind = "alert-receiver"
	WorkCallback   WorkKind = "task-callback"
	WorkSchedule   WorkKind = "schedule"
	WorkRepository WorkKind = "repository"
	WorkAppUpdates WorkKind = "app-updates" // automatic updates, see Follow

	WorkScheduleCallback WorkKind = "schedule-callback"
	WorkProjectUpdates   WorkKind = "project-updates"
	WorkInvitation       WorkKind = "invitation"
	WorkToken            WorkKind = "token"         // a named token, such as CI's
	WorkForkPassword     WorkKind = "fork-password" // its Owner is a user who has seen the password
)

// An Outcome is the fate of Work whose owner has lost the necessary rights.
type Outcome string

// Outcomes.
const (
	OutcomeEnds   Outcome = "ends"   // the work is deleted or revoked
	OutcomePauses Outcome = "pauses" // the settings are kept, but nothing runs until somebody takes over
	OutcomeStays  Outcome = "stays"  // the work passes to the project, and continues

	OutcomeChanges Outcome = "changes" // a password that the owner knows is replaced
)

// A WorkRule describes a WorkKind. In the texts, %[1]s is the Name of the Work.
type WorkRule struct {
	Title   string
	Outcome Outcome
	Advice  string // how to give the work a new owner
}

// WorkRules holds the rule for every WorkKind. Callers must not modify the map.
var WorkRules = map[WorkKind]WorkRule{
	WorkSSHKey:    {"the SSH key %s", OutcomeEnds, "remove it with 'ltc ssh-key remove %s'"},
	WorkJoinToken: {"the join token %s", OutcomeEnds, "revoke it with 'ltc token remove %s' once you no longer need it"},
	WorkLogDrain:  {"the log drain %s", OutcomeEnds, "add it again, or remove it with 'ltc log-drain remove %s'"},
	WorkReceiver:  {"the alert receiver %s", OutcomeEnds, "add it again, or remove it with 'ltc alert receiver remove %s'"},
	WorkCallback:  {"the callback of the task %s", OutcomeEnds, "wait for the task %s to end"},
	WorkSchedule:  {"the schedule %s", OutcomeStays, ""},

	WorkScheduleCallback: {"the callback of the schedule %s", OutcomeEnds, "remove the schedule %s and create it again"},
	WorkRepository:       {"deploys from the repository of %s", OutcomePauses, "take them over with 'ltc apply --git URL --project %s'"},
	WorkAppUpdates:       {"automatic updates of %s", OutcomePauses, "take them over with 'ltc update %s --follow'"},
	WorkProjectUpdates:   {"automatic updates of the project %s", OutcomePauses, "take them over with 'ltc update --project %s --follow'"},
	WorkInvitation:       {"the invitation of %s", OutcomeEnds, "replace it with 'ltc user invite %s'"},
	WorkToken:            {"the token %s", OutcomeEnds, ""},
	WorkForkPassword:     {"the password of the fork %s", OutcomeChanges, "replace it with 'ltc fork update %s --new-password'"},
}

// Work is a stored record that acts later with the rights of its Owner.
type Work struct {
	Kind    WorkKind  `json:"kind"`              // such as ssh-key, log-drain or schedule
	Name    string    `json:"name"`              // unique within Kind and Owner
	Project string    `json:"project,omitempty"` // empty if the work belongs to no project
	Owner   Owner     `json:"owner,omitzero"`    // the user who set the work up
	Since   time.Time `json:"since,omitzero"`    // when the work was set up; zero if unknown
	Outcome Outcome   `json:"outcome"`           // whether the work ends, pauses, stays or changes without the owner's rights

	NeedsAdmin bool `json:"needs_admin,omitempty"` // the work needs admin rights, for example to connect to any address
}

// String names w for people, as in "the log drain papertrail.shop".
func (w Work) String() string {
	rule, known := WorkRules[w.Kind]
	if !known { // from a newer brain
		return string(w.Kind) + " " + w.Name
	}
	return fmt.Sprintf(rule.Title, w.Name)
}

// Advice explains how to give w a new owner, or returns "" if w doesn't need a new owner.
func (w Work) Advice() string {
	if WorkRules[w.Kind].Advice == "" {
		return ""
	}
	return fmt.Sprintf(WorkRules[w.Kind].Advice, w.Name)
}

// MayBeLeftBy reports whether w has no owner, but would end if owned by a user whose account changes from before to
// after.
func (w Work) MayBeLeftBy(before, after Principal) bool {
	if w.Owner != (Owner{}) || WorkRules[w.Kind].Outcome != OutcomeEnds {
		return false
	}

	w.Owner = before.Owner()
	return w.IsCoveredBy(before) && !w.IsCoveredBy(after)
}

// IsCoveredBy reports whether w may continue, given the user who has the name of w's owner.
func (w Work) IsCoveredBy(user Principal) bool {
	who := w.Owner.Principal(user)
	switch {
	case w.NeedsAdmin:
		return who.IsAdmin()
	case w.Project == "":
		return who.CanEdit()
	}
	return who.CanEdit() && who.HasProject(w.Project)
}
