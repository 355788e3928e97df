package registry

import (
	"cmp"
	"context"
	"maps"
	"strings"

	"lattice/app"
	"lattice/app/fork"
)

// A fork reads its parent's images, and only writes to its own repositories. If it builds an image under a name in another
// repository, such as cluster/shop/web, it gets a tag that hides the original from this fork alone.

func (r *Registry) isFork(project string) bool { return r.cfg.Project(project).Fork != nil }

// isOutsideFork reports whether project is a fork, and the repository isn't one of its own.
func (r *Registry) isOutsideFork(project, repo string) bool {
	return projectOfRepo(repo) != project && r.isFork(project)
}

// quotaOwner returns the project whose quota a project's images count against.
func (r *Registry) quotaOwner(project string) string {
	return cmp.Or(r.cfg.Project(project).QuotaOwner(), project)
}

// loginLender returns the parent whose logins a fork may use, or "".
func (r *Registry) loginLender(project string) string {
	return r.cfg.Project(project).Fork.SecretsFrom()
}

// Fork gives the new fork p its parent's tags, and its own grants for them and for the images of apps. An empty fork only gets the latter.
func (r *Registry) Fork(p app.Project, apps []app.App) error {
	images := map[string]bool{}
	for _, a := range apps {
		images[ImageKey(a.Image, a.Digest)] = true
	}

	err := r.tags.update(func(all map[string]projectTag) error {
		for _, t := range forkTags(p, apps, all) {
			all[tagKey(t.Project, t.Name)] = t
			images[t.imageKey()] = true
		}
		return nil
	})

	parents := r.imagesByProject()[p.Fork.Parent]
	for key := range images {
		if _, hasGrant := r.grants.Get(key); hasGrant && parents[key] && err == nil {
			err = r.grants.add(key, puller{project: p.Name}, false)
		}
	}
	return err
}

// forkTags returns the tags that the fork p inherits. An image that is named after the parent keeps that name, which the files may
// mention, and also gets the one that Compose gives it in the fork.
func forkTags(p app.Project, apps []app.App, all map[string]projectTag) (tags []projectTag) {
	if p.Fork.Source.Empty {
		return nil
	}

	for _, t := range all {
		if t.Project == p.Fork.Parent && !strings.HasPrefix(t.Name, app.ClusterImagePrefix) {
			tags = append(tags, t)
		}
	}
	for _, a := range apps {
		if t, exists := all[tagKey(p.Fork.Parent, fork.BuiltImage(p.Fork.Parent, a)+":latest")]; exists && t.isBuilt() {
			t.Name = fork.BuiltImage(p.Name, a) + ":latest"
			tags = append(tags, t)
		}
	}

	for i := range tags {
		tags[i].Project = p.Name
		tags[i].Inherited = true
	}
	return tags
}

// Purge deletes the tags, logins, grants and images of a fork that has no apps. Images that other projects use or have tagged stay.
func (r *Registry) Purge(ctx context.Context, project string) error {
	err := r.tags.update(func(all map[string]projectTag) error {
		maps.DeleteFunc(all, func(_ string, t projectTag) bool { return t.Project == project })
		return nil
	})
	if err != nil {
		return err
	}
	err = r.cfg.Upstreams.deleteLoginsWhere(func(l storedLogin) bool { return app.ProjectOf(l.Owner) == project })
	if err != nil {
		return err
	}

	all := r.imagesByProject()
	own := maps.Clone(all[project])
	parents := all[r.quotaOwner(project)]
	maps.DeleteFunc(own, func(key string, _ bool) bool { return parents[key] })
	if len(r.storedBlobs(project, own)) > 0 { // most forks have nothing of their own, and a collection holds up pushes
		if _, err := r.PruneProject(ctx, project, PruneOptions{IncludePushed: true}); err != nil {
			return err
		}
	}
	return r.revokeGrants(project, all[project])
}
