package app

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A Release is a change of a project's apps that succeeds or fails as a whole. A deploy makes one, and so do a rollback and an edit.
// It has no secrets.
type Release struct {
	ID      string         `json:"id"`      // unique in the cluster
	Project string         `json:"project"` // the only project that the deploy can change
	Name    string         `json:"name"`    // of the set of apps, and of the app if the source is a Dockerfile or for buildpacks
	Trigger ReleaseTrigger `json:"trigger"` // how the deploy was started

	ProjectRemoved bool `json:"project_removed,omitempty"` // its project has been removed since, so a failure needs no attention

	User string `json:"user"` // the user whose rights the deploy has

	Number int    `json:"number,omitempty"`  // counts the releases of the project from 1; 0 for a deploy that is only history
	UserID string `json:"user_id,omitempty"` // of User

	// ByHand is true for an edit, and for a rollback to one. Such a release has no source, and only the app that Name names.
	ByHand bool `json:"by_hand,omitempty"`

	Repository string `json:"repository,omitempty"` // a URL without credentials, or the name that was pushed to
	Commit     string `json:"commit,omitempty"`     // the full hash
	Subject    string `json:"subject,omitempty"`    // the first line of the commit's message

	Checkout Checkout `json:"checkout,omitzero"` // the commit of the code, if that is known

	// Selection is what a push, an upload or a followed branch has deployed. Other releases keep the previous one's, for the next of those.
	Selection Selection `json:"selection,omitzero"`

	State     ReleaseState `json:"state"`
	Error     string       `json:"error,omitempty"`     // why the deploy didn't succeed, with advice; may have several lines
	Temporary bool         `json:"temporary,omitempty"` // the failure may not be the fault of the files, so another attempt makes sense
	Apps      []string     `json:"apps,omitempty"`      // the apps that the deploy created, changed or removed, or tried to
	URLs      []string     `json:"urls,omitempty"`      // the URLs of the apps, after a successful deploy

	Unattended bool     `json:"unattended,omitempty"`  // it has failed after its command had returned
	RollbackTo int      `json:"rollback_to,omitempty"` // of a rollback: the number of the release that it restores
	Held       []string `json:"held,omitempty"`        // apps that were rolled back, and stay so until a commit changes them

	// UnusedVariables has the names that were set, and that no files of the project use. It's only in the response to a VariablesChange.
	UnusedVariables []string `json:"unused_variables,omitempty"`

	Snapshot     ReleaseSnapshot `json:"snapshot,omitzero"`       // of the data that the release could change, from before it did
	RestoredData bool            `json:"restored_data,omitempty"` // of a rollback: volumes went back to their snapshots, too

	CreatedAt time.Time `json:"created_at"`
	EndedAt   time.Time `json:"ended_at,omitzero"` // zero while the deploy is queued or running
}

// A ReleaseTrigger says how a Release was started.
type ReleaseTrigger string

// Triggers of deploys.
const (
	TriggerPush ReleaseTrigger = "push" // git push or ltc deploy
	TriggerGit  ReleaseTrigger = "git"  // a new commit on a branch that is followed
	TriggerAPI  ReleaseTrigger = "api"  // a DeployRequest, such as the dashboard sends

	TriggerUp       ReleaseTrigger = "up"       // ltc compose up
	TriggerApply    ReleaseTrigger = "apply"    // ltc apply
	TriggerRollback ReleaseTrigger = "rollback" // a ProjectRollback
	TriggerUpdate   ReleaseTrigger = "update"   // an automatic update

	TriggerVariables ReleaseTrigger = "variables" // a VariablesChange
	TriggerFork      ReleaseTrigger = "fork"      // the release that a fork has from its parent
	TriggerEdit      ReleaseTrigger = "edit"      // a change of a single app, as by ltc create, ltc update, the dashboard's form or cf
)

// ReleaseState is the state of a Release.
type ReleaseState string

// States of deploys.
const (
	ReleaseQueued      ReleaseState = "queued" // waiting for other deploys
	ReleaseRunning     ReleaseState = "running"
	ReleaseSucceeded   ReleaseState = "succeeded"
	ReleaseFailed      ReleaseState = "failed"
	ReleaseCancelled   ReleaseState = "cancelled"
	ReleaseInterrupted ReleaseState = "interrupted" // the brain or the client that ran the deploy has stopped
)

// Ended reports whether d is over, successfully or not.
func (d Release) Ended() bool { return d.State != ReleaseQueued && d.State != ReleaseRunning }

// Actor returns the name that events use for whoever chose the content of d. For a followed branch, that is anyone who
// can commit to the branch.
func (d Release) Actor() string {
	if d.Trigger == TriggerGit {
		return ActorRepository.Named(d.Project)
	}
	return d.User
}

// ShortCommit returns a commit hash in Git's abbreviated form.
func ShortCommit(hash string) string { return hash[:min(len(hash), 7)] }

// A DeployRequest deploys files that are part of the request, and never removes apps.
type DeployRequest struct {
	Project   string            `json:"project"`                            // such as default
	Name      string            `json:"name,omitempty"`                     // see Release.Name; empty: the project's
	Files     map[string]string `json:"files" secret:"value"`               // contents by relative path, such as compose.yaml
	Variables map[string]string `json:"variables,omitempty" secret:"value"` // become the project's if the deploy succeeds
	Reset     bool              `json:"reset,omitempty"`                    // undo the settings that were made by hand

	NewProject bool `json:"new_project,omitempty"` // refuse the deploy if the project has more than databases and variables
}

// A ReleaseOutput is a part of the output of a Release.
type ReleaseOutput struct {
	Text   string  `json:"text"`   // whole lines
	Offset int64   `json:"offset"` // where the next part begins, in bytes
	Deploy Release `json:"deploy"` // once the deploy has ended, there is no next part
}

// A DeployPlan describes the changes that a deploy would make.
type DeployPlan struct {
	Variables []DeployVariable `json:"variables,omitempty"` // the variables that the Compose files use, sorted by name
	Steps     []DeployStep     `json:"steps,omitempty"`     // in order
	Warnings  []string         `json:"warnings,omitempty"`  // warnings and notes
	Error     string           `json:"error,omitempty"`     // why the deploy would fail, with advice
	Refused   bool             `json:"refused,omitempty"`   // Error is a conflict with the project's current state, such as existing data
	Remedies  []Remedy         `json:"remedies,omitempty"`  // commands that Error names

	DataWarnings []string `json:"data_warnings,omitempty"` // the Warnings that say which data is replaced; never hide them
}

// A DeployVariable is a variable that a Compose file uses.
type DeployVariable struct {
	Name     string `json:"name"`
	Default  string `json:"default,omitempty"`  // as in ${NAME:-default}
	Required bool   `json:"required,omitempty"` // as in ${NAME:?message}
	Set      bool   `json:"set,omitempty"`      // the request or the project has a value for the variable
}

// A DeployStep is the action that a deploy would take for an app.
type DeployStep struct {
	App     string   `json:"app"`
	Action  string   `json:"action"`            // create, update, keep or remove
	Image   string   `json:"image,omitempty"`   // empty for remove
	Changes []Change `json:"changes,omitempty"` // of an update
}

// hostPermissions returns the permissions that a Release, even an admin's, only gets through a grant to the repository.
func hostPermissions() []Permission {
	return []Permission{PermissionFolders, PermissionDevices, PermissionHostNetwork, PermissionPrivileged}
}

// GrantsTo returns the permissions that p gives to the deploys from a repository, in no order.
func (p Project) GrantsTo(repository string) []Permission {
	return slices.Concat(p.Repositories[repository], p.Repositories[p.otherSpelling(repository)])
}

// otherSpelling returns the other name of a repository on the brain, or "". In the project shop, shop and shop/shop are the same source.
func (p Project) otherSpelling(repository string) string {
	long := p.Name + "/" + p.Name
	switch repository {
	case p.Name:
		return long
	case long:
		return p.Name
	}
	return ""
}

// WithRepositoryPermissions returns p with other permissions for a repository.
func (p Project) WithRepositoryPermissions(repository string, allow, disallow []Permission) Project {
	all := map[string][]Permission{}
	maps.Copy(all, p.Repositories)
	delete(all, p.otherSpelling(repository))
	all[repository] = Project{Allowed: p.GrantsTo(repository)}.WithPermissions(allow, disallow).Allowed
	maps.DeleteFunc(all, func(_ string, allowed []Permission) bool { return len(allowed) == 0 })
	p.Repositories = all
	if len(all) == 0 {
		p.Repositories = nil
	}
	return p
}

const maxRepositoryBytes = 1000

func (p Project) validateRepositories() error {
	for repository, allowed := range p.Repositories {
		if repository == "" || len(repository) > maxRepositoryBytes || strings.ContainsFunc(repository, isControl) {
			return Invalid("invalid repository %s: write it as 'ltc releases --output json' shows it", quote(repository))
		}
		for _, perm := range allowed {
			if !slices.Contains(Permissions(), perm) {
				return Invalid("unknown permission %s: use %s", quote(string(perm)), joinPermissions(Permissions()))
			}
		}
	}

	return nil
}

// CheckRepository returns an ErrForbidden if a deploy from a repository may not deploy the app a in p. Access that the
// app already has is checked too, because a commit chooses the code that gets this access. repository is empty for a
// DeployRequest.
func (p Project) CheckRepository(repository string, a App) error {
	uses := a.permissionsNeeded()
	for _, what := range slices.Sorted(maps.Keys(uses)) {
		switch perm := uses[what]; {
		case !slices.Contains(hostPermissions(), perm), slices.Contains(p.GrantsTo(repository), perm):
		case repository == "":
			refusal := Forbidden("%s may not use %s, because its files were sent to the brain: deploy them with 'ltc apply'", a.Name, what)
			return perm.withCause(refusal, what)
		default:
			refusal := Forbidden("%s may not use %s, because it comes from a repository, and everybody who can commit to that would "+
				"get this access", a.Name, what)
			return WithRemedies(perm.withCause(refusal, what),
				NewAdminRemedy("allows it, if you trust them all", "project", "allow", p.Name, perm.String(), "--repository", repository))
		}
	}

	return nil
}

// CheckDeploy is CheckRepository for the caller d. Files from a user's own machine have the rights of an editor when they
// are deployed again, so their apps keep the access that they have.
func (p Project) CheckDeploy(d DeployRights, a App) error {
	if d.Trigger.IsLocal() {
		return nil
	}
	return p.CheckRepository(d.Repository, a)
}

// For returns p with the effective permissions of who. A deploy has the project's permissions, and also:
//
//   - the permissions granted to the repository, although host access only counts if the deploy's user is an admin;
//   - directories, if an admin changes the variables of files from an admin's machine;
//   - the routers' ports, if an admin pushed or sent the files;
//   - the connections for hosts without a route, if an admin sent the files; a commit never gets these without a grant.
func (p Project) For(who Principal) Project {
	d := who.Deploy
	if d == nil {
		return p
	}

	var more []Permission
	for _, perm := range p.GrantsTo(d.Repository) {
		if d.OfAdmin || !slices.Contains(hostPermissions(), perm) {
			more = append(more, perm)
		}
	}
	switch {
	case d.OfAdmin && d.Trigger == TriggerPush:
		more = append(more, PermissionPorts)
	case d.OfAdmin && d.Trigger == TriggerAPI:
		more = append(more, PermissionPorts, PermissionPassthrough)
	case d.OfAdmin && d.Trigger.IsLocal():
		more = append(more, PermissionPorts, PermissionPassthrough, PermissionFolders)
	}
	return p.WithPermissions(more, nil)
}

// GrantFindings returns a warning for each permission that the apps of a followed repository use without a grant.
// The apps keep their access, but a commit couldn't add that access again.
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

		isGranted := slices.Contains(p.Allowed, perm) || slices.Contains(p.GrantsTo(repository), perm)
		if len(users) == 0 || isGranted {
			continue
		}
		all = append(all, Finding{
			Check: "repository of " + p.Name,
			State: FindingWarning,
			Message: fmt.Sprintf("it needs the permission %s for %s; what runs now keeps working, but a commit can't add more",
				perm, strings.Join(users, ", ")),
			Fix: fmt.Sprintf("if you trust everybody who can commit there, run 'ltc project allow %s %s --repository %s'",
				p.Name, perm, repository),
		})
	}

	return all
}

// A DryRun is the predicted effect of a change on an app, assuming that
// everything succeeds and nothing else changes.
type DryRun struct {
	App         App           `json:"app"`              // the app that would be stored
	Stop        []Placement   `json:"stop"`             // instances that would stop
	Start       []Placement   `json:"start"`            // instances that would start; without ID and At
	Keep        int           `json:"keep"`             // number of instances that would not change
	Unplaceable []Unplaceable `json:"refused"`          // instances that no cell could run
	Incomplete  bool          `json:"partly,omitempty"` // there would be more changes, but the simulation timed out
}

// An Unplaceable is an instance or task that fits on no cell now, or an instance
// that can't be moved or replaced.
type Unplaceable struct {
	App    string `json:"app,omitempty"` // empty for a task
	Index  int    `json:"index"`
	Task   string `json:"task,omitempty"` // empty for an app's instance
	Cause  Cause  `json:"cause"`          // CauseRoom, CausePlatform, CauseTurn, CausePeer, CauseHostPath, CauseVolume or CauseNetwork
	Reason string `json:"reason"`

	Obstacle Obstacle `json:"obstacle,omitempty"` // empty if it only waits
}

// A Change is a setting in which two apps differ. The texts never contain secrets.
type Change struct {
	What   string `json:"what"` // the label of a Field or of part of a Field, such as "Env HOME"
	From   string `json:"from"` // the old value, as text
	To     string `json:"to"`   // the new value, as text
	Effect Effect `json:"effect"`
}

// An Effect says how a Change affects running instances.
type Effect string
