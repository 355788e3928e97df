package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"lattice/api"
	"lattice/app"
)

// CreateBuild starts an image build, which waits for UploadSource.
func (c *Client) CreateBuild(ctx context.Context, r app.BuildRequest) (app.Task, error) {
	return c.call(ctx, api.CreateBuild, r)
}

// UploadSource sends the source of a build as a gzipped tar stream, and returns when the build has received the source.
func (c *Client) UploadSource(ctx context.Context, task string, source io.Reader) error {
	resp, err := c.do(ctx, api.UploadSource.At(task).Target, source)
	if err != nil {
		return fmt.Errorf("upload the source: %w", err)
	}
	return resp.Body.Close()
}

// Images returns the images in the brain's registry, sorted by name.
func (c *Client) Images(ctx context.Context) ([]app.StoredImage, error) {
	return c.call(ctx, api.ListImages, nil)
}

// PruneImages deletes images that no app needs.
func (c *Client) PruneImages(ctx context.Context, r api.PruneRequest) (app.PruneResult, error) {
	return c.call(ctx, api.PruneImages, r)
}

// AllowedImages returns the patterns of images that may run. An empty list allows all images.
func (c *Client) AllowedImages(ctx context.Context) ([]string, error) {
	a, err := c.call(ctx, api.GetAllowedImages, nil)
	return a.Patterns, err
}

// SetAllowedImages replaces the patterns of images that may run.
func (c *Client) SetAllowedImages(ctx context.Context, patterns []string) error {
	return c.send(ctx, api.SetAllowedImages, api.AllowedImages{Patterns: append([]string{}, patterns...)})
}

// Registries returns the configured registries, sorted by host.
func (c *Client) Registries(ctx context.Context) ([]app.Registry, error) {
	return c.call(ctx, api.ListRegistries, nil)
}

// PutRegistry adds or replaces the registry with the given host. With check,
// the brain tests the connection first.
func (c *Client) PutRegistry(ctx context.Context, r app.Registry, check bool) error {
	return c.send(ctx, api.SetRegistry.At(r.Host).With("check", check), r)
}

// RemoveRegistry deletes the settings of a registry.
func (c *Client) RemoveRegistry(ctx context.Context, host string) error {
	return c.send(ctx, api.RemoveRegistry.At(host), nil)
}

// RegistryEndpoint returns the base URL of the brain's image registry and a transport that trusts the brain's
// certificate.
func (c *Client) RegistryEndpoint() (base *url.URL, via http.RoundTripper) {
	base, err := url.Parse(c.URL())
	if err != nil { // New has parsed it already
		panic(err)
	}
	return base, c.http.Transport
}

// PruneProjectImages deletes a project's unused images, freeing space in the project's quota.
func (c *Client) PruneProjectImages(ctx context.Context, project string, r api.PruneRequest) (app.PruneResult, error) {
	return c.call(ctx, api.PruneProjectImages.At(project), r)
}
