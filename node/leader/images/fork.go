package images

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// Fork lets the new fork p use the images of its apps, which don't exist yet.
func (im *Images) Fork(p app.Project, apps []app.App) error {
	return im.Registry.AdoptTags(apps)
}

// Purge deletes the images that only belong to a fork, which has no apps any more.
func (im *Images) Purge(ctx context.Context, project string) error {
	_, err := im.PruneProject(ctx, project, api.PruneRequest{IncludePushed: true})
	return err
}
