package registry

import (
	"path"
	"slices"
	"strings"

	"lattice/app"
)

// ImageOwners implements app.ImageOwners. It goes by the records of builds and tags, so it also knows the images of earlier versions.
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
		project := app.ProjectOf(how.Task)
		isByDeploy := strings.HasPrefix(how.Source, app.DeploySource) || strings.HasPrefix(path.Base(repo), project+"-")
		if isByDeploy && strings.HasPrefix(key, repo+"@") {
			owners = append(owners, project)
		}
	}

	slices.Sort(owners)
	return slices.Compact(owners)
}
