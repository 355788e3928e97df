package fork

import (
	"strings"

	"lattice/app"
)

// BuiltImage returns the name that Compose gives the image of a service without one, if it's built in a project.
func BuiltImage(project string, a app.App) string {
	return strings.ToLower(project + "-" + a.ServiceName())
}

// ConfineBuild returns b as it may run in the project p. Even an admin's build in a fork only has the fork's rights, and never shares
// a cache with the parent. The error is an ErrForbidden if the image would be outside the fork.
func ConfineBuild(p app.Project, b app.Build) (app.Build, error) {
	b.ForkCache = ""
	b.Notes = nil
	if p.Fork == nil {
		return b, nil
	}
	if repo, _ := app.ClusterRepo(b.Image); !app.ProjectPrincipal(p.Name).HasRepo(repo) {
		return b, app.Forbidden("%s is a fork, and can't build the image %s: name it %s%[1]s/NAME", p.Name, b.Image, app.ClusterImagePrefix)
	}

	b.CommonImages = b.CommonImages || len(b.Projects) == 0
	b.Projects = []string{p.Name}

	// Forks of one kind share a cache, so that a new branch builds quickly, and a removed one leaves no cache behind.
	b.ForkCache = p.Fork.Parent + "+" + string(p.Fork.Purpose)
	if p.Fork.Source.Empty {
		b.ForkCache += "+empty"
	}
	if b.CommonImages {
		b.ForkCache += "+common"
	}
	return b, nil
}
