package registry

import (
	"path"
	"slices"
	"strings"

	"lattice/app"
)

// ImageOwners implements app.ImageOwners. It goes by the records of builds and tags.
func (r *Registry) ImageOwners(repo string) []string {
	var owners []string
	for _, t := range r.tags.Each {
		if t.Repo != repo || t.Inherited {
			continue
		}
		if app.IsCommonRepo(repo) && withoutVersion(t.Name) == app.ClusterImagePrefix+repo { // its file has asked for this name
			return nil
		}
		owners = append(owners, t.Project)
	}

	// An image has no tag yet just after its build, and none at all if it's only another build's context.
	for key, how := range r.buildInfo.Each {
		if strings.HasPrefix(key, repo+"@") && isBuiltByDeploy(repo, how) {
			owners = append(owners, app.ProjectOf(how.Task))
		}
	}

	slices.Sort(owners)
	return slices.Compact(owners)
}

// isBuiltByDeploy reports whether a deploy has built an image in repo, on the brain or with 'ltc compose up'. The latter leaves no mark,
// but names its images PROJECT-SERVICE.
func isBuiltByDeploy(repo string, how app.BuildInfo) bool {
	if strings.HasPrefix(how.Source, app.DeploySource) {
		return true
	}
	return !how.Named && strings.HasPrefix(path.Base(repo), app.ProjectOf(how.Task)+"-")
}
