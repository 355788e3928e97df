package registry

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/table"
)

// This file gives each project the equivalent of Docker's local image store: names that stand for the same image until
// somebody pulls or builds again. See app.ImageTag.

// A projectTag is the image that a name stands for in a project.
type projectTag struct {
	Project string    `json:"project"`
	Name    string    `json:"name"` // as ref.String
	Repo    string    `json:"repo"` // as ref.localRepo; a repository of the cluster if the image was built
	Digest  string    `json:"digest"`
	At      time.Time `json:"at,omitzero"` // zero if the tag was adopted from an app

	By         string `json:"by,omitempty"`         // who built the image, as app.Principal.Actor
	UserID     string `json:"user_id,omitempty"`    // empty if built by a deploy
	Restricted bool   `json:"restricted,omitempty"` // that user isn't an admin

	Inherited bool `json:"inherited,omitempty"` // a fork has it from its parent
}

func tagKey(project, name string) string { return project + " " + name }

func (t projectTag) imageKey() string { return t.Repo + "@" + t.Digest }
func (t projectTag) isBuilt() bool    { return !isCache(t.Repo) }

// isFor reports whether a user gets the tag. An admin doesn't get images that others have built: under a name such as
// postgres, such an image would run with all the access to the machine that the admin gives to the real image. Whoever has built an
// image that a fork runs, its editors get the tag, so that they can deploy the same files again. inUse is Config.InUse.
func (t projectTag) isFor(who app.Principal, user string, inUse func() map[string][]string, owners app.ImageOwners) bool {
	hasAccess := who.HasRepo(t.Repo)
	if t.Inherited && t.isBuilt() && !hasAccess {
		hasAccess = who.MayPull(t.Repo, owners) || anyInProject(inUse()[t.imageKey()], t.Project)
	}
	return !t.isBuilt() || (hasAccess && ((!who.IsAdmin() && (!who.DeployRights().OfAdmin || t.By == user)) || !t.Restricted))
}

// isOwnBuildOf reports whether a user has built the image themselves, which makes the image's name available in their
// other projects.
func (t projectTag) isOwnBuildOf(who app.Principal) bool {
	return t.UserID != "" && t.UserID == who.ID
}

// describe returns the tag for a user of a project, who calls it name.
func (t projectTag) describe(name, project string) app.ImageTag {
	if t.isBuilt() {
		return app.ImageTag{Name: name, Image: app.ClusterImagePrefix + t.imageKey(), Digest: t.Digest, At: t.At, Built: t.Project == project}
	}
	return app.ImageTag{Name: name, Image: name, Digest: t.Digest, At: t.At}
}

// tagTable has the tags of all projects by tagKey.
type tagTable struct {
	*table.Table[projectTag]
	mu sync.Mutex // held during update
}

// update lets fn change the tags, and saves the result. If fn fails, the old tags stay in force.
func (t *tagTable) update(fn func(all map[string]projectTag) error) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	old := t.All()
	next := t.All()
	changes := map[string]*projectTag{}
	if err := fn(next); err != nil {
		return err
	}

	for key := range old {
		if _, kept := next[key]; !kept {
			changes[key] = nil
		}
	}

	for key, tag := range next {
		if tag != old[key] {
			changes[key] = &tag
		}
	}
	return writeRows(t.Table, changes)
}

// addTag puts t into all, within the limits of t's project. inUse is the result of Config.InUse.
func addTag(all map[string]projectTag, t projectTag, inUse map[string][]string) error {
	key := tagKey(t.Project, t.Name)
	total := 0
	versions := 0
	var oldest *projectTag

	for k, o := range all {
		if o.Project != t.Project || k == key {
			continue
		}

		total++
		if withoutVersion(o.Name) != withoutVersion(t.Name) {
			continue
		}

		versions++
		if !anyInProject(inUse[o.imageKey()], o.Project) && (oldest == nil || o.At.Before(oldest.At)) {
			oldest = &o
		}
	}

	switch {
	case versions >= app.MaxTagsPerImage && oldest != nil:
		delete(all, tagKey(oldest.Project, oldest.Name))
	case total >= app.MaxProjectTags:
		return app.Invalid("the project %s has %d images, which is the limit: 'ltc compose down --rmi all' removes those in its files, and "+
			"an admin can remove any with 'ltc image remove IMAGE'", t.Project, total)
	}

	all[key] = t
	return nil
}

// withoutVersion returns a ref.String without its tag or digest.
func withoutVersion(name string) string {
	if repo, _, pinned := strings.Cut(name, "@"); pinned {
		return repo
	}
	return name[:max(0, strings.LastIndexByte(name, ':'))]
}

// visibleTags returns the tags that the user of ctx has in a project, by name: the project's own, and for other names
// what the same user has last built in another project that isn't a fork.
func (r *Registry) visibleTags(ctx context.Context, project string) map[string]projectTag {
	who := app.PrincipalFromContext(ctx)
	user := app.ActorFromContext(ctx)
	found := map[string]projectTag{}
	inUse := sync.OnceValue(r.cfg.InUse)
	for _, t := range r.tags.All() {
		have, has := found[t.Name]
		lent := t.isOwnBuildOf(who) && who.HasProject(t.Project) && !r.isFork(t.Project)
		isNewest := !has || (have.Project != project && t.At.After(have.At))
		if (t.Project == project || (lent && isNewest)) && t.isFor(who, user, inUse, r.ImageOwners) {
			found[t.Name] = t
		}
	}
	return found
}

// Tags returns the tags with these names that a project has, or without names all that aren't in the cluster's
// registry. No other registry is contacted. ctx carries the user's app.Principal and name.
func (r *Registry) Tags(ctx context.Context, project string, names ...string) ([]app.ImageTag, error) {
	visible := r.visibleTags(ctx, project)
	tags := []app.ImageTag{}
	if len(names) == 0 {
		names = slices.Sorted(maps.Keys(visible))
	}

	for _, name := range names {
		x, err := parseRef(name)
		if err != nil {
			return nil, err
		}

		t, ok := visible[x.String()]
		isHidden := ok && t.Project == project && r.isOutsideFork(project, x.repo)
		isInCluster := x.host == "" && !isCache(x.repo) && !app.IsFilesRepo(x.repo)
		if isInCluster && !isHidden && app.PrincipalFromContext(ctx).MayPull(x.repo, r.ImageOwners) {
			r.restoreImage(ctx, x.repo, x.reference())
			if dgst := cmp.Or(x.digest, r.localDigest(ctx, x)); dgst != "" && r.hasManifest(ctx, x.repo, dgst) {
				tags = append(tags, app.ImageTag{Name: name, Image: name, Digest: dgst, Built: ok && t.Project == project && t.Digest == dgst})
			}
		} else if ok && (!t.isBuilt() || r.hasImage(ctx, t.Repo, t.Digest)) {
			tags = append(tags, t.describe(name, project))
		}
	}

	return tags, nil
}

// ResolveTag is Resolve for a Compose service: it follows the tag of another registry only if the project of owner has
// never pulled that tag.
func (r *Registry) ResolveTag(ctx context.Context, image, owner string, as app.PullCredentials) (dgst string, err error) {
	x, err := parseRef(image)
	if err != nil || x.host == "" {
		return r.Resolve(ctx, image, owner, as)
	}

	project := app.ProjectOf(owner)
	t, known := r.tags.Get(tagKey(project, x.String()))
	if !known || t.isBuilt() {
		if dgst, err = r.Resolve(ctx, image, owner, as); err != nil || known {
			return dgst, err
		}
		t, err = r.setTag(projectTag{Project: project, Name: x.String(), Repo: x.localRepo(), Digest: dgst, At: time.Now().UTC()}, keepTag)
		if err != nil || t.isBuilt() {
			return dgst, err
		}
		return t.Digest, nil
	}

	if dgst, err = r.Resolve(ctx, x.name()+"@"+t.Digest, owner, as); isNotFound(err) {
		return "", &pullError{x, "neither the cluster nor its registry has the version that the project has pulled; " +
			"'ltc compose pull' gets the current one, which may be newer", err}
	}
	return dgst, err
}

// A tagMode says what becomes of a tag that exists.
type tagMode bool

const (
	keepTag tagMode = false
	moveTag tagMode = true
)

// setTag stores t, and returns the tag that the project has under that name then.
func (r *Registry) setTag(t projectTag, mode tagMode) (projectTag, error) {
	inUse := r.cfg.InUse()
	err := r.tags.update(func(all map[string]projectTag) error {
		if have, exists := all[tagKey(t.Project, t.Name)]; exists && mode == keepTag {
			t = have
			return nil
		}
		return addTag(all, t, inUse)
	})
	return t, err
}

// AdoptTags gives projects any missing tags for the images of their apps. If apps disagree, the first app wins.
func (r *Registry) AdoptTags(apps []app.App) error {
	return r.tags.update(func(all map[string]projectTag) error {
		for _, a := range apps {
			x, err := parseRef(a.Image)
			t := projectTag{Project: app.ProjectOf(a.Name), Name: x.String(), Repo: x.localRepo(), Digest: a.Digest}
			if _, has := all[tagKey(t.Project, t.Name)]; err == nil && x.host != "" && a.Digest != "" && !has {
				all[tagKey(t.Project, t.Name)] = t
			}
		}
		return nil
	})
}

// TagBuild lets a name in a project stand for built, which is cluster/NAME@DIGEST. The user of ctx must have access to
// that image.
func (r *Registry) TagBuild(ctx context.Context, project, name, built string) error {
	x, err := parseRef(name)
	if err != nil {
		return err
	}

	to, err := parseRef(built)
	who := app.PrincipalFromContext(ctx)
	switch {
	case err != nil:
		return err
	case x.digest != "":
		return app.Invalid("an image that is built can't be named %s: remove the digest from the name", name)
	case to.host != "" || to.digest == "" || isCache(to.repo) || app.IsFilesRepo(to.repo) || !who.HasRepo(to.repo) ||
		!r.hasImage(ctx, to.repo, to.digest) || !r.use(ctx, to.repo, to.digest):
		return fmt.Errorf("image %.200q %w", built, app.ErrNotFound)
	}

	t := projectTag{
		Project:    project,
		Name:       x.String(),
		Repo:       to.repo,
		Digest:     to.digest,
		At:         time.Now().UTC(),
		By:         who.Actor(),
		Restricted: !who.IsAdmin(),
	}
	if who.Deploy == nil {
		t.UserID = who.ID
	}
	_, err = r.setTag(t, moveTag)
	return err
}

// RemoveTag removes a tag of a project, or a tag in the cluster's registry to which the user of ctx has access. An
// image of the cluster's own is deleted with its last tag. The error is app.ErrNotFound if there is no such tag, and
// app.ErrConflict if an app needs the image.
func (r *Registry) RemoveTag(ctx context.Context, project, name string) error {
	x, err := parseRef(name)
	if err != nil {
		return err
	}

	who := app.PrincipalFromContext(ctx)
	key := tagKey(project, x.String())
	t, found := r.tags.Get(key)
	inCluster := ref{repo: t.Repo, tag: "latest"} // where builds push

	mayDelete := func(repo string) bool { return who.HasRepo(repo) && !r.isOutsideFork(project, repo) }
	if x.host == "" && mayDelete(x.repo) && !isCache(x.repo) && !app.IsFilesRepo(x.repo) {
		r.restoreImage(ctx, x.repo, x.reference())
		t = projectTag{Repo: x.repo, Digest: r.localDigest(ctx, x)}
		inCluster = x
		found = t.Digest != ""
	}

	switch users := r.cfg.InUse()[t.imageKey()]; {
	case !found:
		return fmt.Errorf("image %.200q %w", name, app.ErrNotFound)
	case anyInProject(users, project) || (t.isBuilt() && !t.Inherited && len(users) > 0):
		return app.Conflict("image %s is still in use", name)
	}

	err = r.tags.update(func(all map[string]projectTag) error { delete(all, key); return nil })
	if err != nil || !t.isBuilt() || !mayDelete(t.Repo) {
		return err
	}
	return r.deleteBuild(ctx, inCluster, t.Digest)
}

// deleteBuild removes the tag of x if the tag has that digest, and deletes the image unless still needed.
func (r *Registry) deleteBuild(ctx context.Context, x ref, dgst string) error {
	repo, err := r.repository(ctx, x.repo)
	if err != nil {
		return err
	}
	if r.localDigest(ctx, x) == dgst {
		if err := repo.Tags(ctx).Untag(ctx, x.tag); err != nil {
			return err
		}
	}
	_, err = r.Prune(ctx, PruneOptions{Name: x.name(), Digest: dgst})
	return err
}

// taggedIn returns the projects that have a tag for each image, in order, by ImageKey.
func (r *Registry) taggedIn() map[string][]string {
	projects := map[string][]string{}
	for _, t := range r.tags.All() {
		projects[t.imageKey()] = slices.Compact(slices.Sorted(slices.Values(append(projects[t.imageKey()], t.Project))))
	}
	return projects
}

// forgetTags removes the tags of images that were deleted. Other registries' tags stay unless the user has named the
// image: the same version can be downloaded again.
func (r *Registry) forgetTags(deleted []*imageInfo, named bool) error {
	return r.tags.update(func(all map[string]projectTag) error {
		for _, s := range deleted {
			if len(s.TaggedIn) > 0 && (named || !s.Cached) {
				maps.DeleteFunc(all, func(_ string, t projectTag) bool { return t.Repo == s.repo && t.Digest == s.Digest })
			}
		}
		return nil
	})
}
