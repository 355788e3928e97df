package client

import (
	"context"

	"lattice/api"
	"lattice/app"
)

// ImageTags returns the named tags that a project has, or all if no name is given. The brain asks no other registry.
func (c *Client) ImageTags(ctx context.Context, project string, names ...string) ([]app.ImageTag, error) {
	return c.call(ctx, api.ListImageTags.With("project", project).With("image", names), nil)
}

// TagImage moves a project's tag to an image that was built.
func (c *Client) TagImage(ctx context.Context, r api.TagRequest) error {
	return c.send(ctx, api.TagImage, r)
}

// UntagImage removes a project's tag. The error is ErrNotFound if there is no such tag, and ErrConflict if an app needs
// the tag.
func (c *Client) UntagImage(ctx context.Context, t api.TagName) error {
	return c.send(ctx, api.UntagImage, t)
}

// PullImage moves a project's tag to the registry's current image. The call has no timeout other than ctx.
func (c *Client) PullImage(ctx context.Context, r api.PullRequest) (tag app.ImageTag, err error) {
	return c.callSlow(ctx, api.PullImage, r)
}

// PushImage copies a project's image to the registry given in the image's name. The call has no timeout other than ctx.
func (c *Client) PushImage(ctx context.Context, t api.TagName) error {
	_, err := c.callSlow(ctx, api.PushImage, t)
	return err
}
