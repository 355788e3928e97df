package apply

import (
	"slices"
	"strings"

	"lattice/api/client"
	"lattice/app"
	"lattice/registry/archive"
)

// BuildProject returns the project in which the image of an app is built.
func BuildProject(forApp string) string {
	if _, project := app.SplitName(forApp); project != app.DefaultProject {
		return project
	}
	return ""
}

// IsBuildOf reports whether an app runs an image with this name that was built for the app. Images built by users who
// are limited to projects have the project as a prefix; see RepoFor.
func IsBuildOf(a app.App, name string) bool {
	if !strings.HasPrefix(name, app.ClusterImagePrefix) {
		return false
	}
	project := app.ProjectOf(a.Name)
	inProject := app.ClusterImagePrefix + RepoFor(strings.TrimPrefix(name, app.ClusterImagePrefix), []string{project}, project)
	return strings.HasPrefix(a.Image, name+"@") || strings.HasPrefix(a.Image, inProject+"@")
}

// Untagged returns the name of an image in the cluster's registry without its tag.
func Untagged(image string) string {
	name, _, _ := strings.Cut(image, ":")
	return name
}

// RepoFor returns the repository for an image of a user who is limited to projects. A project's repositories begin with
// the project's name; without such a prefix, the image is in the current project.
func RepoFor(name string, projects []string, current string) string {
	if len(projects) == 0 || slices.ContainsFunc(projects, func(p string) bool { return strings.HasPrefix(name, p+"/") }) {
		return name
	}
	return current + "/" + strings.TrimSuffix(name, "."+current)
}

// IsClusterImage reports whether an image is in the cluster's registry.
func IsClusterImage(name string) bool { return strings.HasPrefix(name, app.ClusterImagePrefix) }

// Registry returns the cluster's registry, with the client's credentials.
func Registry(c *client.Client) archive.Remote {
	base, via := c.RegistryEndpoint()
	return archive.Remote{Host: base.Host, Token: c.Token(), Transport: via}
}
