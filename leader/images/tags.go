package images

import (
	"cmp"
	"context"
	"runtime"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/registry"
)

func (im *Images) isBundled(image string) bool {
	_, ok := im.bundled[strings.TrimSuffix(image, ":latest")]
	return ok
}

// Tags implements server.Tags.
func (im *Images) Tags(ctx context.Context, project string, names []string) (tags []app.ImageTag, err error) {
	others := slices.DeleteFunc(slices.Clone(names), im.isBundled)
	if len(others) > 0 || len(names) == 0 {
		tags, err = im.Registry.Tags(ctx, project, others...)
	}

	for _, name := range names {
		if im.isBundled(name) {
			tags = append(tags, app.ImageTag{Name: name, Image: name})
		}
	}
	return tags, err
}

// HasMovedTo reports whether the tag of an app's image now stands for a digest, as far as that can be told without asking
// another registry.
func (im *Images) HasMovedTo(ctx context.Context, a app.App, digest string) bool {
	if _, own := app.ClusterRepo(a.Image); digest == "" || digest == a.Digest || (!own && !a.IsFromCompose()) {
		return false
	}
	tags, _ := im.Tags(ctx, app.ProjectOf(a.Name), []string{a.Image}) // the name is valid
	return len(tags) == 1 && tags[0].Digest == digest
}

// WithNewerImage sets app.Schedule.NewerImage.
func (im *Images) WithNewerImage(s app.Schedule) app.Schedule {
	if _, own := app.ClusterRepo(s.Task.App.Image); own {
		// Whoever sees the schedule may know this about the image that it already runs.
		ctx := app.WithPrincipal(context.Background(), app.Principal{Role: app.RoleViewer})
		tags, _ := im.Registry.Tags(ctx, app.ProjectOf(s.Name), s.Task.App.Image) // the name is valid
		s.NewerImage = len(tags) == 1 && tags[0].Digest != s.Task.App.Digest
	}
	return s
}

// Pull implements server.Tags.
func (im *Images) Pull(ctx context.Context, r api.PullRequest) (app.ImageTag, error) {
	if im.isBundled(r.Name) {
		return app.ImageTag{Name: r.Name, Image: r.Name}, nil
	}
	if err := im.CheckAllowed(r.Name); err != nil {
		return app.ImageTag{}, err
	}

	o := registry.PullOptions{OrCached: r.OrCached, Stay: r.OrCached && im.wasDownBeforeTags(r.Project)}
	for _, c := range im.sched.Cells() {
		if r.Layers {
			o.Platforms = append(o.Platforms, cmp.Or(c.Platform, "linux/"+runtime.GOARCH)) // a cell may name none
		}
	}
	return im.Registry.Pull(ctx, r.Project, r.Name, o)
}

// wasDownBeforeTags reports whether a project has volumes that were left behind before it had tags. Nothing says which image has
// written their data, which depends on the version all the same.
func (im *Images) wasDownBeforeTags(project string) bool {
	return project != app.DefaultProject && slices.ContainsFunc(im.sched.Volumes().List(), func(v app.VolumeStatus) bool {
		return v.Project == project && v.State == app.VolumeOrphan && v.ComposeName == "" && !v.Directory && v.Replaced == nil
	})
}

// Push implements server.Tags.
func (im *Images) Push(ctx context.Context, t api.TagName) error {
	return im.Registry.Push(ctx, t.Project, t.Name)
}

// TagBuild implements server.Tags.
func (im *Images) TagBuild(ctx context.Context, r api.TagRequest) error {
	return im.Registry.TagBuild(ctx, r.Project, r.Name, r.Image)
}

// RemoveTag implements server.Tags.
func (im *Images) RemoveTag(ctx context.Context, t api.TagName) error {
	return im.Registry.RemoveTag(ctx, t.Project, t.Name)
}
