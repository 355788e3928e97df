package app

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A Deploy is one run of the deploy engine on the brain, for a commit or for files that were sent to the API.
type Deploy struct {
	ID      string        `json:"id"`      // unique in the cluster
	Project string        `json:"project"` // the only one that it can change
	Name    string        `json:"name"`    // of the set of apps, and of the app if the source is a Dockerfile or for buildpacks
	Trigger DeployTrigger `json:"trigger"` // what has started it
	User    string        `json:"user"`    // whose rights it has

	UserID string `json:"user_id,omitempty"` // empty before users had IDs

	Repository string `json:"repository,omitempty"` // a URL without credentials, or the name that was pushed to
	Commit     string `json:"commit,omitempty"`     // the full hash
	Subject    string `json:"subject,omitempty"`    // the first line of the commit's message

	State     DeployState `json:"state"`
	Error     string      `json:"error,omitempty"`     // why it didn't succeed, and what to do; may have several lines
	Temporary bool        `json:"temporary,omitempty"` // the failure may not be the fault of the files, so another attempt makes sense
	Apps      []string    `json:"apps,omitempty"`      // that it has created, changed or removed, or tried to
	URLs      []string    `json:"urls,omitempty"`      // of its apps, if it has succeeded

	CreatedAt time.Time `json:"created_at"`
	EndedAt   time.Time `json:"ended_at,omitzero"` // zero while it is queued or running
}

// A DeployTrigger says what has started a Deploy.
type DeployTrigger string

// Triggers of deploys.
const (
	TriggerPush DeployTrigger = "push" // git push
	TriggerGit  DeployTrigger = "git"  // a new commit on a branch that is followed
	TriggerAPI  DeployTrigger = "api"  // a DeployRequest, such as the dashboard sends
)

// DeployState is the state of a Deploy.
type DeployState string

// States of deploys.
const (
	DeployQueued      DeployState = "queued" // it waits for other deploys
	DeployRunning     DeployState = "running"
	DeploySucceeded   DeployState = "succeeded"
	DeployFailed      DeployState = "failed"
	DeployCancelled   DeployState = "cancelled"
	DeployInterrupted DeployState = "interrupted" // its brain has stopped, or no longer leads
)

// Ended reports whether d is over, successfully or not.
func (d Deploy) Ended() bool { return d.State != DeployQueued && d.State != DeployRunning }

// Actor returns who has chosen what d deploys, as events name it. On a followed branch, that is whoever can commit to it.
func (d Deploy) Actor() string {
	if d.Trigger == TriggerGit {
		return "repository of " + d.Project
	}
	return d.User
}

// ShortCommit returns the beginning of a commit's hash, as Git shows it.
func ShortCommit(hash string) string { return hash[:min(len(hash), 7)] }

// A DeployRequest deploys files that are part of the request. It removes no apps.
type DeployRequest struct {
	Project   string            `json:"project"`                            // such as default
	Name      string            `json:"name,omitempty"`                     // see Deploy.Name; empty: the project's
	Files     map[string]string `json:"files" secret:"value"`               // contents by relative path, such as compose.yaml
	Variables map[string]string `json:"variables,omitempty" secret:"value"` // for ${NAME} in the files
}

// A DeployOutput is a part of what a Deploy has printed.
type DeployOutput struct {
	Text   string `json:"text"`   // whole lines
	Offset int64  `json:"offset"` // where the next part begins, in bytes
	Deploy Deploy `json:"deploy"` // if it has ended, there is no next part
}

// A DeployPlan says what a Deploy would do.
type DeployPlan struct {
	Variables []DeployVariable `json:"variables,omitempty"` // that the Compose files use, sorted by name
	Steps     []DeployStep     `json:"steps,omitempty"`     // in order
	Warnings  []string         `json:"warnings,omitempty"`  // and notes
	Error     string           `json:"error,omitempty"`     // why it would fail, and what to do
	Refused   bool             `json:"refused,omitempty"`   // Error is a conflict with what the project has, such as its data
}

// A DeployVariable is a variable that a Compose file uses.
type DeployVariable struct {
	Name     string `json:"name"`
	Default  string `json:"default,omitempty"`  // as in ${NAME:-default}
	Required bool   `json:"required,omitempty"` // as in ${NAME:?message}
	Set      bool   `json:"set,omitempty"`      // the request has a value for it
}

// A DeployStep is what a Deploy would do with one app.
type DeployStep struct {
	App     string   `json:"app"`
	Action  string   `json:"action"`            // create, update, keep or remove
	Image   string   `json:"image,omitempty"`   // empty for remove
	Changes []Change `json:"changes,omitempty"` // of an update
}

// hostPermissions returns the permissions that a Deploy has only if they were granted for its repository, also an admin's.
func hostPermissions() []Permission {
	return []Permission{PermissionFolders, PermissionDevices, PermissionHostNetwork, PermissionPrivileged}
}

// WithRepositoryPermissions returns p with other permissions for a repository.
func (p Project) WithRepositoryPermissions(repository string, allow, disallow []Permission) Project {
	all := map[string][]Permission{}
	maps.Copy(all, p.Repositories)
	all[repository] = Project{Allowed: all[repository]}.WithPermissions(allow, disallow).Allowed
	maps.DeleteFunc(all, func(_ string, allowed []Permission) bool { return len(allowed) == 0 })
	if p.Repositories = all; len(all) == 0 {
		p.Repositories = nil
	}
	return p
}

const maxRepositoryBytes = 1000

func (p Project) validateRepositories() error {
	for repository, allowed := range p.Repositories {
		if repository == "" || len(repository) > maxRepositoryBytes || strings.ContainsFunc(repository, isControl) {
			return Invalid("invalid repository %s: write it as 'ltc deploys --output json' shows it", quote(repository))
		}
		for _, perm := range allowed {
			if !slices.Contains(Permissions(), perm) {
				return Invalid("unknown permission %s: use %s", quote(string(perm)), joinPermissions(Permissions()))
			}
		}
	}
	return nil
}

// CheckRepository returns an ErrForbidden if a Deploy from a repository may not make a an app of p. That includes what the app
// uses already, because a commit chooses the code that gets it. repository is empty for a DeployRequest.
func (p Project) CheckRepository(repository string, a App) error {
	uses := a.permissionsNeeded()
	for _, what := range slices.Sorted(maps.Keys(uses)) {
		switch perm := uses[what]; {
		case !slices.Contains(hostPermissions(), perm), slices.Contains(p.Repositories[repository], perm):
		case repository == "":
			return Forbidden("%s may not use %s, because its files were sent to the brain: deploy them with 'ltc apply'", a.Name, what)
		default:
			return Forbidden("%s may not use %s, because it comes from a repository: if you trust everybody who can commit to that, "+
				"ask an admin to run 'ltc projects allow %s %s --repository %s'", a.Name, what, p.Name, perm, repository)
		}
	}
	return nil
}

// For returns p with the permissions that who has in it, if who is a deploy. These are the project's, and:
//
//   - what was granted for its repository, although access to the host only counts if its user is an admin;
//   - if an admin has pushed or sent the files, the routers' ports;
//   - if an admin has sent them, also the connections for hosts without a route, which a commit never gets unasked.
func (p Project) For(who Principal) Project {
	d := who.Deploy
	if d == nil {
		return p
	}

	var more []Permission
	for _, perm := range p.Repositories[d.Repository] {
		if d.OfAdmin || !slices.Contains(hostPermissions(), perm) {
			more = append(more, perm)
		}
	}
	switch {
	case d.OfAdmin && d.Trigger == TriggerPush:
		more = append(more, PermissionPorts)
	case d.OfAdmin && d.Trigger == TriggerAPI:
		more = append(more, PermissionPorts, PermissionPassthrough)
	}
	return p.WithPermissions(more, nil)
}

// GrantFindings returns a warning for each permission that the apps of a followed repository use without a grant, as they could
// in version 0.2.0. They keep what they have, but a commit couldn't add it again.
func (p Project) GrantFindings(repository string, apps []App) []Finding {
	var all []Finding
	for _, perm := range []Permission{PermissionPorts, PermissionPassthrough} {
		var users []string
		for _, a := range apps {
			isFromRepository := ProjectOf(a.Name) == p.Name && strings.HasPrefix(a.AppliedFrom, string(TriggerGit)+":")
			if isFromRepository && slices.Contains(slices.Collect(maps.Values(a.permissionsNeeded())), perm) {
				users = append(users, a.Name)
			}
		}

		isGranted := slices.Contains(p.Allowed, perm) || slices.Contains(p.Repositories[repository], perm)
		if len(users) == 0 || isGranted {
			continue
		}
		all = append(all, Finding{
			Check: "repository of " + p.Name, State: FindingWarning,
			Message: fmt.Sprintf("it needs the permission %s for %s; what runs now keeps working, but a commit can't add more",
				perm, strings.Join(users, ", ")),
			Fix: fmt.Sprintf("if you trust everybody who can commit there, run 'ltc projects allow %s %s --repository %s'",
				p.Name, perm, repository),
		})
	}
	return all
}

// A DryRun is the predicted effect of a change on an app, assuming that
// everything succeeds and nothing else changes.
type DryRun struct {
	App         App           `json:"app"`              // as it would be stored
	Stop        []Placement   `json:"stop"`             // instances that would stop
	Start       []Placement   `json:"start"`            // instances that would start; without ID and At
	Keep        int           `json:"keep"`             // number of instances that would not change
	Unplaceable []Unplaceable `json:"refused"`          // instances that no cell could run
	Incomplete  bool          `json:"partly,omitempty"` // there would be more changes, but the simulation hit its time limit
}

// An Unplaceable is an instance or task that fits on no cell now, or an instance
// that can't be moved or replaced.
type Unplaceable struct {
	App    string `json:"app,omitempty"` // empty for a task
	Index  int    `json:"index"`
	Task   string `json:"task,omitempty"` // empty for an app's instance
	Cause  Cause  `json:"cause"`          // CauseRoom, CausePlatform, CauseTurn, CausePeer, CauseHostPath, CauseVolume or CauseNetwork
	Reason string `json:"reason"`
}

// A Change is one setting in which two apps differ. Its texts never contain secrets.
type Change struct {
	What   string `json:"what"` // the label of a Field, or of a part of it, such as "Env HOME"
	From   string `json:"from"` // the old value, as text
	To     string `json:"to"`   // the new value, as text
	Effect Effect `json:"effect"`
}

// An Effect is what a Change does to running instances.
type Effect string
