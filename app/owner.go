package app

import (
	"fmt"
	"time"
)

// An Owner is how a stored record names its Principal. Its rights are looked up whenever the record acts.
// The zero value means that an earlier version has stored the record without saying for whom.
type Owner struct {
	ID   string `json:"id,omitempty"`   // of the user; empty in records of version 0.2.0, and if there is no user
	Name string `json:"name,omitempty"` // of the user; empty: the record has passed to Project

	// Project, if set, limits the record to the rights of an editor of that project: a deploy has made it, or its user has left.
	Project string `json:"project,omitempty"`
}

// Owner returns what a record stores in order to act for who later.
func (who Principal) Owner() Owner {
	return Owner{ID: who.ID, Name: who.Name, Project: who.DeployRights().Project}
}

// Principal returns the rights that o has now, or the zero value if its user has left. user is whoever has o's name now,
// or the zero value. since is when the record was stored, or zero if that is unknown.
func (o Owner) Principal(user Account, since time.Time) Principal {
	if o.Name == "" && o.Project != "" {
		return ProjectPrincipal(o.Project)
	}
	if !user.owns(o, since) {
		return Principal{}
	}
	if o.Project == "" {
		return user.Principal
	}

	// The record doesn't say what has started the deploy, so it gets the rights of the most limited kind.
	who, err := user.ForDeploy(Deploy{Project: o.Project, User: o.Name})
	if err != nil {
		return Principal{}
	}
	return who
}

// An Account is a user, with what tells them from an earlier user of the same name.
type Account struct {
	Principal
	CreatedAt time.Time // zero for the admin token
	BeforeIDs bool      // the user is older than user IDs, so records without an ID may be theirs
}

func (a Account) owns(o Owner, since time.Time) bool {
	if o.ID != "" {
		return o.ID == a.ID
	}

	existedThen := since.IsZero() || !since.Before(a.CreatedAt.Truncate(time.Second)) // SSH keys only have seconds
	return o.Name == a.Name && a.BeforeIDs && existedThen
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
)

// An Outcome is what becomes of Work when its owner no longer has the rights for it.
type Outcome string

// Outcomes.
const (
	OutcomeEnds   Outcome = "ends"   // it is deleted or revoked
	OutcomePauses Outcome = "pauses" // it keeps its settings, but does nothing until somebody takes it over
	OutcomeStays  Outcome = "stays"  // it passes to its project, and goes on
)

// A WorkRule describes a WorkKind. In its texts, %[1]s is the Name of the Work.
type WorkRule struct {
	Title   string
	Outcome Outcome
	Advice  string // how to give it a new owner
}

// WorkRules has the rule of every WorkKind. Callers must not change it.
var WorkRules = map[WorkKind]WorkRule{
	WorkSSHKey:    {"the SSH key %s", OutcomeEnds, "remove it with 'ltc ssh-key remove %s'"},
	WorkJoinToken: {"the join token %s", OutcomeEnds, "revoke it with 'ltc token revoke %s' once you no longer need it"},
	WorkLogDrain:  {"the log drain %s", OutcomeEnds, "add it again, or remove it with 'ltc log-drain remove %s'"},
	WorkReceiver:  {"the alert receiver %s", OutcomeEnds, "add it again, or remove it with 'ltc alert remove %s'"},
	WorkCallback:  {"the callback of the task %s", OutcomeEnds, "wait for the task %s to end"},
	WorkSchedule:  {"the schedule %s", OutcomeStays, ""},

	WorkScheduleCallback: {"the callback of the schedule %s", OutcomeEnds, "remove the schedule %s and create it again"},
	WorkRepository:       {"deploys from the repository of %s", OutcomePauses, "take them over with 'ltc apply --git URL --project %s'"},
	WorkAppUpdates:       {"automatic updates of %s", OutcomePauses, "take them over with 'ltc update %s --follow'"},
	WorkProjectUpdates:   {"automatic updates of the project %s", OutcomePauses, "take them over with 'ltc update --project %s --follow'"},
}

// Work is a stored record that acts later with the rights of its Owner.
type Work struct {
	Kind    WorkKind  `json:"kind"`              // such as ssh-key, log-drain or schedule
	Name    string    `json:"name"`              // unique within Kind
	Project string    `json:"project,omitempty"` // empty: it belongs to none
	Owner   Owner     `json:"owner,omitzero"`    // who has set it up
	Since   time.Time `json:"since,omitzero"`    // when; zero: unknown
	Outcome Outcome   `json:"outcome"`           // what becomes of it without its owner's rights: ends, pauses or stays

	NeedsAdmin bool `json:"needs_admin,omitempty"` // it does what only admins may, such as connecting to any address
}

// String names w for people, as in "the log drain papertrail.shop".
func (w Work) String() string {
	rule, known := WorkRules[w.Kind]
	if !known { // from a newer brain
		return string(w.Kind) + " " + w.Name
	}
	return fmt.Sprintf(rule.Title, w.Name)
}

// Advice says how w gets a new owner. It is empty if w needs none.
func (w Work) Advice() string {
	if WorkRules[w.Kind].Advice == "" {
		return ""
	}
	return fmt.Sprintf(WorkRules[w.Kind].Advice, w.Name)
}

// MayBeLeftBy reports whether w has no owner, but would end if it belonged to a user whose account changes from before to after.
func (w Work) MayBeLeftBy(before, after Account) bool {
	if w.Owner != (Owner{}) || WorkRules[w.Kind].Outcome != OutcomeEnds {
		return false
	}

	w.Owner.Name = before.Name
	return w.IsCoveredBy(before) && !w.IsCoveredBy(after)
}

// IsCoveredBy reports whether w may go on, given the account that has its owner's name.
func (w Work) IsCoveredBy(user Account) bool {
	who := w.Owner.Principal(user, w.Since)
	switch {
	case w.NeedsAdmin:
		return who.IsAdmin()
	case w.Project == "":
		return who.CanEdit()
	}
	return who.CanEdit() && who.HasProject(w.Project)
}
