package registry

import (
	"context"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"

	"lattice/app"
	"lattice/internal/table"
)

// A grant records to whom another registry has given an image. The cache has a single copy for all projects, and users
// who are limited to projects get the image only if their project has a grant: knowing the digest isn't enough.
type grant struct {
	Projects []string `json:"projects"`         // in order
	Public   bool     `json:"public,omitempty"` // the image was served without a project's login
	Admin    bool     `json:"admin,omitempty"`  // an admin has asked for the image
}

// grantTable has the grants by ImageKey.
type grantTable struct{ *table.Table[grant] }

func (t grantTable) isPublic(key string) bool {
	g, _ := t.Get(key)
	return g.Public
}

// isAdminsChoice reports whether p asks for an image of a repository with an admin's rights. The result is false if
// only others have brought that repository into the project: an admin who restarts or updates their app hasn't chosen
// the registry.
func (t grantTable) isAdminsChoice(repo string, p puller) bool {
	if !p.IsAdmin() {
		return false
	}

	chosenByOthers := false
	for key, g := range t.Each {
		if !strings.HasPrefix(key, repo+"@") {
			continue
		}
		if g.Admin {
			return true
		}
		chosenByOthers = chosenByOthers || slices.Contains(g.Projects, p.project)
	}
	return !chosenByOthers
}

// add records that p has got an image.
func (t grantTable) add(key string, p puller, public bool) error {
	if p.project == "" {
		return nil
	}

	repo, _, _ := strings.Cut(key, "@")
	byAdmin := t.isAdminsChoice(repo, p)
	return t.Change(func(changes map[string]*grant) error {
		g, _ := t.Get(key)
		i, had := slices.BinarySearch(g.Projects, p.project)
		if had && (g.Public || !public) && (g.Admin || !byAdmin) {
			return nil
		}
		if !had {
			g.Projects = slices.Insert(slices.Clone(g.Projects), i, p.project)
		}

		g.Public = g.Public || public
		g.Admin = g.Admin || byAdmin
		changes[key] = &g
		return nil
	})
}

// retain deletes the grants for which keep returns false.
func (t grantTable) retain(keep func(key string) bool) error {
	gone := map[string]*grant{}
	for key := range t.All() {
		if !keep(key) {
			gone[key] = nil
		}
	}
	return writeRows(t.Table, gone)
}

// isGranted reports whether p may have a manifest or blob from the cache: the content must be part of an image for
// which p's project has a grant, or which that project runs. A user with access to all projects may have everything.
func (r *Registry) isGranted(ctx context.Context, p puller, repo, dgst string) bool {
	if p.forCell || p.HasAllProjects() {
		return true
	}

	var granted, running []digest.Digest
	for key, g := range r.grants.All() {
		if d, ok := strings.CutPrefix(key, repo+"@"); ok && slices.Contains(g.Projects, p.project) {
			granted = append(granted, digest.Digest(d))
		}
	}
	if r.isPartOf(ctx, repo, granted, digest.Digest(dgst)) {
		return true
	}

	for key, users := range r.cfg.InUse() { // an app may lack a grant, as after its adoption
		if d, ok := strings.CutPrefix(key, repo+"@"); ok && anyInProject(users, p.project) {
			running = append(running, digest.Digest(d))
		}
	}
	return r.isPartOf(ctx, repo, running, digest.Digest(dgst))
}

// anyInProject reports whether any of the apps, tasks or schedules is in any of the projects.
func anyInProject(names []string, projects ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return slices.Contains(projects, app.ProjectOf(name))
	})
}

// isPartOf reports whether wanted is among the manifests, or referenced from there at any depth.
func (r *Registry) isPartOf(ctx context.Context, repo string, manifests []digest.Digest, wanted digest.Digest) bool {
	if slices.Contains(manifests, wanted) {
		return true
	}

	seen := map[digest.Digest]bool{}
	for i := 0; i < len(manifests) && ctx.Err() == nil; i++ {
		m, err := r.storedManifest(ctx, repo, manifests[i].String())
		if err != nil {
			continue // for another platform
		}

		for _, d := range m.References() {
			if d.Digest == wanted {
				return true
			}
			if isIndex(m) && !seen[d.Digest] {
				seen[d.Digest] = true
				manifests = append(manifests, d.Digest)
			}
		}
	}

	return false
}

// rulesFor returns the projects whose rules apply to the connections for an image: each destination must be allowed by
// some project. The result is nil if there are no rules, because an admin has chosen the registry.
func (r *Registry) rulesFor(x ref, p puller) []string {
	switch {
	case r.cfg.Upstreams.isTrusted(x.host):
		return nil
	case p.forCell:
		return r.rulesForCells(x.localRepo())
	case r.grants.isAdminsChoice(x.localRepo(), p):
		return nil
	case p.project == "":
		return []string{app.DefaultProject}
	}

	return []string{p.project}
}

// rulesForCells is rulesFor for the layers that cells ask for, long after somebody has chosen the image.
func (r *Registry) rulesForCells(repo string) (projects []string) {
	grants := r.grants.All()
	for key, g := range grants {
		if !strings.HasPrefix(key, repo+"@") {
			continue
		}
		if g.Admin {
			return nil
		}
		projects = append(projects, g.Projects...)
	}

	for key := range r.cfg.InUse() {
		if _, granted := grants[key]; !granted && strings.HasPrefix(key, repo+"@") {
			return nil // of an app without a grant, which must still start
		}
	}

	if len(projects) == 0 {
		return []string{app.DefaultProject}
	}
	return slices.Compact(slices.Sorted(slices.Values(projects)))
}
