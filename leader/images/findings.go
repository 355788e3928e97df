package images

import (
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// ImageOwners implements app.ImageOwners.
func (im *Images) ImageOwners(repo string) []string { return im.Registry.ImageOwners(repo) }

// Findings returns a warning for each app that runs what another project's deploy has built. They are only for users of all projects.
func (im *Images) Findings(who app.Principal) (all []app.Finding) {
	if !who.HasAllProjects() {
		return nil
	}

	for _, s := range im.sched.Statuses() {
		for _, image := range slices.Compact(s.App.Images()) {
			all = append(all, im.findingsOf(s.App.Name, image)...)
		}
	}
	return all
}

// findingsOf returns the warning about an image of an app, if there is one.
func (im *Images) findingsOf(name, image string) []app.Finding {
	repo, isInCluster := app.ClusterRepo(image)
	if !isInCluster {
		return nil
	}

	p := im.sched.Project(app.ProjectOf(name))
	others := slices.DeleteFunc(im.ImageOwners(repo), func(owner string) bool { return owner == p.Name || owner == p.Fork.SecretsFrom() })
	if len(others) == 0 {
		return nil
	}
	return []app.Finding{{
		Check: "image of " + name,
		State: app.FindingWarning,
		Message: fmt.Sprintf("it runs %s%s, which a deploy of %s has built, and which may have that project's source and secrets",
			app.ClusterImagePrefix, repo, strings.Join(others, " and ")),
		Fix: "build the image in the app's own project, or share it on purpose: " +
			"give the service that builds it 'image: cluster/NAME', and use that name",
	}}
}
