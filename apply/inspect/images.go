package inspect

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// A ContainerImage is the image of a container, with the fields that 'docker compose images' has.
type ContainerImage struct {
	ID            string // the image's digest
	ContainerName string
	Repository    string // empty if the name stands for another image by now
	Tag           string
	Platform      string
	Size          int64      // in bytes, compressed
	Created       *time.Time `json:",omitempty"`
	LastTagTime   time.Time  `json:",omitzero"`
}

// ContainerImages returns the images of the containers of services, or of the whole project, by container name.
func ContainerImages(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string) (all []ContainerImage, err error) {
	apps, err := Services(ctx, e, p, nil, true)
	if err != nil {
		return nil, err
	}

	stored, err := e.Brain.Images(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the images: %w", err)
	}

	var specs []manifest.Spec
	for _, s := range apps {
		if len(services) == 0 || slices.Contains(services, s.App.ServiceName()) {
			specs = append(specs, manifest.Spec{App: s.App})
		}
	}

	tags, err := KnownTags(ctx, e, specs)
	for _, s := range specs {
		image := describeImage(s.App, tags[source.TagOf(s)], stored)
		for index := range s.App.Instances {
			image.ContainerName = s.App.ContainerName(index)
			all = append(all, image)
		}
	}

	slices.SortFunc(all, func(a, b ContainerImage) int { return strings.Compare(a.ContainerName, b.ContainerName) })
	return all, err
}

// describeImage returns the image of an app. tag is the project's for it, or zero.
func describeImage(a app.App, tag app.ImageTag, stored []app.StoredImage) ContainerImage {
	c := ContainerImage{ID: a.Digest, Platform: a.PlacementRules.Platform}
	if c.Platform == "" && len(a.ImagePlatforms) > 0 {
		c.Platform = a.ImagePlatforms[max(0, slices.Index(a.ImagePlatforms, "linux/amd64"))]
	}

	if tag.Image == "" || tag.Digest == a.Digest {
		name, _, pinned := strings.Cut(a.ComposeImage(), "@")
		c.Repository = strings.TrimPrefix(strings.TrimPrefix(name, "docker.io/"), "library/")
		c.LastTagTime = tag.At
		if i := strings.LastIndexAny(c.Repository, ":/"); i >= 0 && c.Repository[i] == ':' {
			c.Repository, c.Tag = c.Repository[:i], c.Repository[i+1:]
		} else if !pinned {
			c.Tag = "latest"
		}
	}

	if i := slices.IndexFunc(stored, func(s app.StoredImage) bool { return s.Digest == a.Digest }); i >= 0 {
		c.Size = stored[i].Bytes
		if !stored[i].CreatedAt.IsZero() {
			c.Created = &stored[i].CreatedAt
		}
	}
	return c
}

// KnownTags returns the projects' tags for the images of specs. Apps other than Compose services only follow the tags
// of the cluster's registry. A service that can be built doesn't get an image that another project has built.
func KnownTags(ctx context.Context, e *apply.Env, specs []manifest.Spec) (map[api.TagName]app.ImageTag, error) {
	names := map[string][]string{}
	builds := map[api.TagName]bool{}
	tags := map[api.TagName]app.ImageTag{}

	for _, s := range specs {
		if t := source.TagOf(s); s.App.Compose || apply.IsClusterImage(t.Name) {
			names[t.Project] = append(names[t.Project], t.Name)
			builds[t] = builds[t] || s.Build != nil
		}
	}

	for project, names := range names {
		found, err := e.Brain.ImageTags(ctx, project, slices.Compact(slices.Sorted(slices.Values(names)))...)
		if err != nil {
			return nil, fmt.Errorf("look up the images: %w", err)
		}
		for _, t := range found {
			if key := (api.TagName{Project: project, Name: t.Name}); !t.IsOfOtherProject() || !builds[key] {
				tags[key] = t
			}
		}
	}

	return tags, nil
}
