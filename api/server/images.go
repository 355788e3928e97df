package server

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Images manages the brain's image registry and access to external registries. All methods can be called concurrently.
type Images interface {
	Registries() []app.Registry // sorted by host, without passwords

	// PutRegistry adds or replaces the registry with the given host. With check, the connection is tested first, and a
	// failure is returned as an error for users.
	PutRegistry(ctx context.Context, r app.Registry, check bool) error

	// RemoveRegistry returns ErrNotFound if there is no such registry.
	RemoveRegistry(ctx context.Context, host string) error

	// AllowedImages returns the patterns of images that may run. An empty list allows all images.
	AllowedImages() []string
	SetAllowedImages(ctx context.Context, patterns []string) error

	Images(ctx context.Context) ([]app.StoredImage, error) // sorted by name
	ImageOwners(repo string) []string                      // see app.ImageOwners
	Prune(ctx context.Context, r api.PruneRequest) (app.PruneResult, error)
	PruneProject(ctx context.Context, project string, r api.PruneRequest) (app.PruneResult, error)
}

func (s *server) listRegistries(*gin.Context) ([]app.Registry, error) {
	return s.cfg.Images.Registries(), nil
}

func (s *server) putRegistry(c *gin.Context, r app.Registry) error {
	r.Host = cmp.Or(r.Host, c.Param("host"))
	if r.Host != c.Param("host") {
		return app.Invalid("the path is for registry %.100q but the body for %.100q: use the same host in both", c.Param("host"), r.Host)
	}
	return s.cfg.Images.PutRegistry(c.Request.Context(), r, boolQuery(c, "check"))
}

func (s *server) removeRegistry(c *gin.Context) error {
	return s.cfg.Images.RemoveRegistry(c.Request.Context(), c.Param("host"))
}

// withPullCredentials returns the request's context with the credentials
// from PullCredentialsHeader.
func withPullCredentials(c *gin.Context) (context.Context, error) {
	ctx := c.Request.Context()
	text := c.GetHeader(api.PullCredentialsHeader)
	if text == "" {
		return ctx, nil
	}

	as := http.Request{Header: http.Header{"Authorization": {text}}}
	name, password, ok := as.BasicAuth()
	if !ok || name == "" {
		return ctx, app.Invalid("invalid header %s: use the format of basic authentication, with a user name", api.PullCredentialsHeader)
	}
	return app.WithPullCredentials(ctx, app.PullCredentials{Username: name, Password: password}), nil
}

func (s *server) showAllowedImages(*gin.Context) (api.AllowedImages, error) {
	return api.AllowedImages{Patterns: nonNil(s.cfg.Images.AllowedImages())}, nil
}

func (s *server) setAllowedImages(c *gin.Context, r api.AllowedImages) error {
	return s.cfg.Images.SetAllowedImages(c.Request.Context(), r.Patterns)
}

func (s *server) listImages(c *gin.Context) ([]app.StoredImage, error) {
	return s.cfg.Images.Images(c.Request.Context())
}

func (s *server) pruneImages(c *gin.Context, r api.PruneRequest) (app.PruneResult, error) {
	if r.UnusedFor < 0 {
		return app.PruneResult{}, app.Invalid("unused is %v: it can't be negative", time.Duration(r.UnusedFor))
	}
	return s.cfg.Images.Prune(c.Request.Context(), r)
}

func (s *server) pruneProjectImages(c *gin.Context, r api.PruneRequest) (app.PruneResult, error) {
	return s.cfg.Images.PruneProject(c.Request.Context(), c.Param("name"), r)
}
