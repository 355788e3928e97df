package app

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
)

// A Role determines the rights of a Principal. The empty role has no rights.
type Role string

// Roles.
const (
	RoleAdmin  Role = "admin"  // everything except joining and acting as a cell
	RoleEditor Role = "editor" // changes apps, tasks and volumes, but not the cluster
	RoleViewer Role = "viewer" // reads everything except secrets
	RoleJoin   Role = "join"   // the holder of a join token, who can add a machine
	RoleCell   Role = "cell"   // a cell, which can only speak for itself
)

// AdminName is the name and the ID of the admin token's Principal. No user can have this name.
const AdminName = "admin"

// A Principal is the party on whose behalf something is done: a user, a deploy, a cell, or Lattice itself. The zero
// value has no rights. Use the methods rather than the fields, because the methods handle the zero value correctly.
//
// Work that acts later stores an Owner instead of a Principal, whose rights would go stale.
type Principal struct {
	ID       string   // the user's ID, which is never reused; empty if there is no user
	Name     string   // of the user or cell; USER/NAME for a NamedToken
	Role     Role     // a deploy is always an editor
	Projects []string // the only projects that an editor or viewer has access to; empty: all

	// CredentialsSince is when the user's password, token or rights last changed. It's zero for the cluster's first admin token.
	CredentialsSince time.Time

	ExpiresAt time.Time `json:",omitzero"` // of a NamedToken; zero: never

	Deploy *DeployRights // set only for a deploy that the brain runs; see ForDeploy

	Forks *ForkIndex `json:"-"` // extends the access to Projects to their forks, except for a deploy; may be nil

	// OnlyReadyForks suspends the access to a fork in Projects while it is created or refreshed, unless its parent is there, too.
	OnlyReadyForks bool `json:"-"`

	isSystem bool
}

// DeployRights describe a Principal that is a deploy. The zero value adds nothing to the rights of an editor.
type DeployRights struct {
	Release

	OfAdmin      bool // the deploy's user is an admin, see Project.For
	CommonHosts  bool // the deploy may take host names that belong to no project
	CommonImages bool // the deploy may read images that belong to no project
}

// AdminToken returns the principal of a request with the admin token.
func AdminToken() Principal {
	return Principal{ID: AdminName, Name: AdminName, Role: RoleAdmin}
}

// System returns the principal of Lattice itself. This principal has all rights, and must never be used for an action
// that a user has chosen.
func System() Principal {
	return Principal{Role: RoleAdmin, isSystem: true}
}

// ProjectPrincipal returns the principal for work that belongs to a project, with the rights common to all editors of
// that project.
func ProjectPrincipal(project string) Principal {
	return Principal{Name: ActorProject.Named(project), Role: RoleEditor, Projects: []string{project}}
}

// ForDeploy returns the principal that carries out d on behalf of who: an editor of d's project alone. A commit on a
// followed branch gets neither the user's permissions nor the user's host names, because the user hasn't chosen the
// commit. The error is ErrForbidden if who can't deploy to that project.
func (who Principal) ForDeploy(d Release) (Principal, error) {
	if err := who.CheckEdit(d.Project); err != nil {
		return Principal{}, err
	}

	chosenByUser := d.Trigger == TriggerAPI || d.Trigger == TriggerPush || d.Trigger.IsLocal()
	who.Deploy = &DeployRights{
		Release:      d,
		OfAdmin:      who.IsAdmin(),
		CommonHosts:  chosenByUser && who.HasAllProjects(),
		CommonImages: who.HasAllProjects(),
	}
	who.Role = RoleEditor
	who.Projects = []string{d.Project}
	return who, nil
}

// ForStoredSource is ForDeploy for the source of an earlier release. The result has the rights of the way by which the
// source came, as far as both who and author have them. author is the zero value if that user has left.
func (who Principal) ForStoredSource(d Release, source SourceAuthor, author Principal) (Principal, error) {
	if err := who.CheckEdit(d.Project); err != nil {
		return Principal{}, err
	}
	if author.CheckEdit(d.Project) != nil {
		author = ProjectPrincipal(d.Project)
	}

	d.Repository = source.Repository
	d.Commit = source.Commit
	if source.Trigger != TriggerGit { // that adds no rights, and events would name the repository instead of who
		d.Trigger = source.Trigger
	}
	return who.LimitedTo(author).ForDeploy(d)
}

// LimitedTo returns who reduced to the role and projects shared with other, for work that who starts and other has
// chosen. The result is the zero value unless there is a project that both can change.
func (who Principal) LimitedTo(other Principal) Principal {
	if !who.CanEdit() || !other.CanEdit() {
		return Principal{}
	}
	if !other.IsAdmin() {
		who.Role = RoleEditor
	}
	if other.HasAllProjects() {
		return who
	}

	who.Projects = slices.DeleteFunc(slices.Clone(other.ProjectsAndForks()), func(p string) bool { return !who.HasProject(p) })
	if len(who.Projects) == 0 {
		return Principal{}
	}
	return who
}

// DeployRights returns the rights of who as a deploy, or the zero value if who isn't a deploy.
func (who Principal) DeployRights() DeployRights {
	if who.Deploy == nil {
		return DeployRights{}
	}
	return *who.Deploy
}

// IsAdmin reports whether who has all rights. Connections that Lattice makes for anybody else follow the rules of
// their project, see Perimeter.Check.
func (who Principal) IsAdmin() bool { return who.Role == RoleAdmin }

// IsSystem reports whether who is Lattice itself.
func (who Principal) IsSystem() bool { return who.isSystem }

// CanEdit reports whether who has a role that allows changes within projects.
func (who Principal) CanEdit() bool { return who.IsAdmin() || who.Role == RoleEditor }

// CanView reports whether who has a role that allows viewing projects.
func (who Principal) CanView() bool { return who.CanEdit() || who.Role == RoleViewer }

// HasAllProjects reports whether who has access to all current and future projects.
func (who Principal) HasAllProjects() bool { return who.CanView() && len(who.Projects) == 0 }

// HasProject reports whether who has access to a project.
func (who Principal) HasProject(name string) bool {
	isListed := who.CanView() && slices.Contains(who.Projects, name)
	if who.HasAllProjects() || (isListed && !who.awaitsFork(name)) {
		return true
	}

	f := who.Forks.fork(name)
	if f == nil || who.Deploy != nil || !who.CanView() {
		return false
	}
	hasPreview := f.Purpose == ForkPreview && slices.Contains(who.Projects, PreviewsOf(f.Parent)) && !who.awaitsFork(name)
	return hasPreview || slices.Contains(who.Projects, f.Parent)
}

const previewsPrefix = "previews of "

// PreviewsOf returns the entry of Principal.Projects that gives access to a project's previews, but not to the project. No project
// has such a name, so code that doesn't know these entries grants nothing for them.
func PreviewsOf(project string) string { return previewsPrefix + project }

// ProjectOfEntry returns the project that an entry of Principal.Projects is about. It undoes PreviewsOf.
func ProjectOfEntry(entry string) string { return strings.TrimPrefix(entry, previewsPrefix) }

// ForPreviews returns the principal for a request that only lists, creates, watches or removes previews. name is their parent, or one of
// them. If who has those previews, the result has the parent instead. Otherwise it is who.
func (who Principal) ForPreviews(name string) Principal {
	parent := name
	if f := who.Forks.fork(name); f != nil && f.Purpose == ForkPreview {
		parent = f.Parent
	}
	if slices.Contains(who.Projects, PreviewsOf(parent)) {
		who.Projects = []string{parent}
	}
	return who
}

func (who Principal) awaitsFork(name string) bool {
	return who.OnlyReadyForks && who.Forks.hasParentsSecrets(name)
}

// Sees reports whether who has access to the project of an app, task or schedule with this unique name, which need not exist.
func (who Principal) Sees(name string) bool { return who.HasProject(ProjectOf(name)) }

// CheckEdit returns an ErrForbidden unless who may change things in a project.
func (who Principal) CheckEdit(project string) error {
	switch {
	case !who.CanView():
		return Forbidden("this isn't running as a user, so it can't change the project %s: do it again as a user", project)
	case !who.CanEdit():
		return Forbidden("%s has read-only access and can't change the project %s: ask an admin", who.Name, project)
	case !who.HasProject(project):
		return Forbidden("%s has no access to the project %s, only to %s", who.Name, project, who.ProjectsText())
	}
	return nil
}

// HasRepo reports whether who has access to a repository in the cluster's registry. A project's repositories begin with
// the project's name and a slash. Principals that are limited to projects have no other repositories.
func (who Principal) HasRepo(name string) bool {
	project, rest, _ := strings.Cut(name, "/")
	isInProject := rest != "" && path.Clean(name) == name
	return who.HasAllProjects() || (isInProject && who.HasProject(project))
}

// ImageOwners returns the sorted projects whose deploys have built images in a repository of the cluster's registry. Such an image may
// have the project's source, uncommitted files and variables. What a user has pushed or built under a name of their choice has no owner.
type ImageOwners func(repo string) (projects []string)

// IsCommonRepo reports whether the name of a repository in the cluster's registry is outside of all projects.
func IsCommonRepo(name string) bool { return !strings.Contains(name, "/") && !IsFilesRepo(name) }

// MayPull reports whether who can run, and build on, the images of a repository in the cluster's registry. If owners is nil, that
// is only so for who's own repositories.
func (who Principal) MayPull(name string, owners ImageOwners) bool {
	if who.HasRepo(name) || owners == nil || !who.CanView() {
		return who.HasRepo(name)
	}

	isParents := slices.ContainsFunc(who.Projects, func(p string) bool {
		parent := who.Forks.Parent(p)
		return parent != "" && ProjectPrincipal(parent).HasRepo(name)
	})
	isCommon := IsCommonRepo(name) && who.DeployRights().CommonImages
	isForeign := func(owner string) bool {
		hasSecrets := slices.ContainsFunc(who.Projects, func(p string) bool { return who.Forks.fork(p).SecretsFrom() == owner })
		return !hasSecrets && !who.HasProject(owner)
	}
	return (isParents || isCommon) && !slices.ContainsFunc(owners(name), isForeign)
}

// ImageRefusal returns the ErrForbidden for an image of the cluster that who may not use in a project.
func (who Principal) ImageRefusal(image, project string) error {
	if f := who.Forks.fork(project); f != nil && f.Source.Empty {
		return Forbidden("%s can't use the image %.200s: a preview without data gets nothing that a deploy has built, and nothing that its "+
			"user can't use: let the branch build it, or have an editor of %s push it as %s%[3]s/NAME",
			who.Name, image, f.Parent, ClusterImagePrefix)
	}
	refusal := Forbidden("%s can't use the image %.200s: of the cluster's images, only those named %s%s/NAME belong to the project",
		who.Name, image, ClusterImagePrefix, project)
	return WithCause(refusal, ErrOutsideProject)
}

// CheckSession returns an ErrForbidden if who may not run code in the container of a task, either in a session or as
// the source of a build. A build accesses the registry with the rights of the user who started the build.
func (who Principal) CheckSession(t Task) error {
	if t.Build == nil || who.IsAdmin() {
		return nil
	}

	foreign := slices.ContainsFunc(t.Build.Projects, func(p string) bool { return !who.HasProject(p) })
	wider := len(t.Build.Projects) == 0 || (t.Build.CommonImages && !who.DeployRights().CommonImages)
	if !t.Restricted || foreign || (wider && !who.HasAllProjects()) {
		return Forbidden("%s is a build of a user with more rights than %s: ask an admin to look into it", t.Name, who.Name)
	}
	return nil
}

// NotFound returns the ErrNotFound for an app, task or schedule that who can't see. The error doesn't reveal whether
// the name exists.
func (who Principal) NotFound(name string) error {
	err := fmt.Errorf("%.200q %w: %s only has access to %s", name, ErrNotFound, who.Name, who.ProjectsText())
	return WithCause(err, ErrOutsideProject)
}

// ProjectsText names the projects that who is limited to, for messages.
func (who Principal) ProjectsText() string {
	switch {
	case who.Deploy != nil:
		return "the project " + who.Deploy.Project + " in this deploy"
	case slices.ContainsFunc(who.Projects, func(name string) bool { return who.awaitsFork(name) && !who.HasProject(name) }):
		return strings.Join(who.Projects, ", ") + ", and has to wait until the fork is ready"
	case len(who.Projects) > 0 && strings.HasPrefix(who.Projects[0], previewsPrefix):
		return "the " + strings.Join(who.Projects, ", ")
	case len(who.Projects) == 1:
		return "the project " + who.Projects[0]
	}
	return "the projects " + strings.Join(who.Projects, ", ")
}

// Actor returns the name of who in events: "ann", "cell b", "repository of shop", or "" for Lattice itself.
func (who Principal) Actor() string {
	switch {
	case who.Role == RoleCell:
		return ActorCell.Named(who.Name)
	case who.Deploy != nil:
		return who.Deploy.Actor()
	}
	return who.Name
}

type principalKey struct{}

// WithPrincipal returns a context for work that is done on behalf of who.
func WithPrincipal(ctx context.Context, who Principal) context.Context {
	return context.WithValue(ctx, principalKey{}, who)
}

// PrincipalFromContext returns the principal that ctx carries, or the zero value, which may do nothing.
func PrincipalFromContext(ctx context.Context) Principal {
	who, _ := ctx.Value(principalKey{}).(Principal)
	return who
}

// ActorFromContext returns the Actor of the principal that ctx carries.
func ActorFromContext(ctx context.Context) string { return PrincipalFromContext(ctx).Actor() }

// CommitFromContext returns the commit from which a change comes, or "".
func CommitFromContext(ctx context.Context) string {
	return PrincipalFromContext(ctx).DeployRights().Commit
}
