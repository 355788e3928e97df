package images

import (
	"context"
	"slices"

	"lattice/app"
)

// Fork lets the new fork p use the images of its apps, which don't exist yet.
func (im *Images) Fork(p app.Project, apps []app.App) error {
	if err := im.Registry.Fork(p, apps); err != nil {
		return err
	}
	return im.Registry.AdoptTags(slices.DeleteFunc(slices.Clone(apps), func(a app.App) bool { return !a.IsFromCompose() }))
}

// Purge deletes the images that only belong to a fork, which has no apps any more.
func (im *Images) Purge(ctx context.Context, project string) error {
	return im.Registry.Purge(ctx, project)
}
