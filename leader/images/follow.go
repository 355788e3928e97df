package images

import (
	"cmp"
	"context"
	"strings"

	"lattice/app"
	"lattice/app/imagetag"
)

// WithVersion returns the app with exactly that version of an image, wherever the tag points now.
func (im *Images) WithVersion(ctx context.Context, a app.App, v app.ImageVersion) (_ app.App, err error) {
	repository, _ := imagetag.Split(v.Image)
	a.Image = v.Image
	if a.Digest, a.ImagePlatforms, err = im.resolve(ctx, im.Registry.Resolve, OwnerApp+a.Name, repository+"@"+v.Digest); err != nil {
		return a, err
	}
	return im.WithConfig(ctx, a)
}

// WithFollowedTag returns a new Compose service with the tag that the project reached earlier by following the
// service's pattern. After 'compose down' and 'up', the older version in the Compose file would otherwise start on the
// data of a newer version.
func (im *Images) WithFollowedTag(a app.App) app.App {
	project := app.ProjectOf(a.Name)
	if f := cmp.Or(a.Follow, im.sched.Project(project).Follow); a.Compose && f.HasPattern() && !f.Notify && !a.Origin.OneOff {
		repository, tag := imagetag.Split(a.Image)
		if newest := imagetag.Newest(f.Tags, tag, im.Registry.PulledTags(project, a.Image)); newest != "" && !strings.Contains(a.Image, "@") {
			a.Image = repository + ":" + newest
		}
	}
	return a
}
