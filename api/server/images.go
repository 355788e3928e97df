package server

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Images manages the brain's image registry and its access to external
// registries. All methods can be called concurrently.
type Images interface {
	Registries() []app.Registry // sorted by host, without passwords

	// PutRegistry adds or replaces the registry with the given host. With
	// check, it tests the connection first and returns an error for users if
	// that fails.
	PutRegistry(ctx context.Context, r app.Registry, check bool) error

	// RemoveRegistry returns ErrNotFound if there is no such registry.
	RemoveRegistry(ctx context.Context, host string) error

	// AllowedImages returns the patterns of images that may run; none: all.
	AllowedImages() []string
	SetAllowedImages(ctx context.Context, patterns []string) error

	Images(ctx context.Context) ([]app.StoredImage, error) // sorted by name
	Prune(ctx context.Context, r api.PruneRequest) (app.PruneResult, error)
}

func (s *server) listRegistries(c *gin.Context) {
	s.writeJSON(c, http.StatusOK, nonNil(s.cfg.Images.Registries()))
}

func (s *server) putRegistry(c *gin.Context) {
	var r app.Registry
	err := readStrict(c, &r)
	if err == nil && r.Host == "" {
		r.Host = c.Param("host")
	}
	if err == nil && r.Host != c.Param("host") {
		err = app.Invalid("the path is for registry %.100q but the body for %.100q: use the same host in both", c.Param("host"), r.Host)
	}
	check, flagErr := boolQuery(c, "check")
	if err = errors.Join(err, flagErr); err == nil {
		err = s.cfg.Images.PutRegistry(c.Request.Context(), r, check)
	}
	s.respondNoContent(c, err)
}

func (s *server) removeRegistry(c *gin.Context) {
	s.respondNoContent(c, s.cfg.Images.RemoveRegistry(c.Request.Context(), c.Param("host")))
}

// withPullCredentials returns the request's context with the credentials
// from PullCredentialsHeader.
func withPullCredentials(c *gin.Context) (context.Context, error) {
	ctx, text := c.Request.Context(), c.GetHeader(api.PullCredentialsHeader)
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

func (s *server) showAllowedImages(c *gin.Context) {
	s.writeJSON(c, http.StatusOK, api.AllowedImages{Patterns: nonNil(s.cfg.Images.AllowedImages())})
}

func (s *server) setAllowedImages(c *gin.Context) {
	var a api.AllowedImages
	err := readStrict(c, &a)
	if err == nil {
		err = s.cfg.Images.SetAllowedImages(c.Request.Context(), a.Patterns)
	}
	s.respondNoContent(c, err)
}

func (s *server) listImages(c *gin.Context) {
	list, err := s.cfg.Images.Images(c.Request.Context())
	s.respond(c, http.StatusOK, nonNil(visibleImages(callerOf(c), list)), err)
}

// visibleImages returns the images of the caller's projects, and those that their apps use.
func visibleImages(who app.Principal, all []app.StoredImage) []app.StoredImage {
	if who.HasAllProjects() {
		return all
	}
	var list []app.StoredImage
	for _, i := range all {
		i.UsedBy = slices.DeleteFunc(slices.Clone(i.UsedBy), func(name string) bool { return !who.Sees(name) })
		i.TaggedIn = slices.DeleteFunc(slices.Clone(i.TaggedIn), func(project string) bool { return !who.HasProject(project) })
		if repo, own := app.ClusterRepo(i.Name); len(i.UsedBy) > 0 || !own && len(i.TaggedIn) > 0 || own && who.HasRepo(repo) {
			list = append(list, i)
		}
	}
	return list
}

func (s *server) pruneImages(c *gin.Context) {
	var r api.PruneRequest
	err := readStrict(c, &r)
	if err == nil && r.UnusedFor < 0 {
		err = app.Invalid("unused is %v: it can't be negative", time.Duration(r.UnusedFor))
	}
	var p app.PruneResult
	if err == nil {
		p, err = s.cfg.Images.Prune(c.Request.Context(), r)
	}
	s.respond(c, http.StatusOK, p, err)
}

// respondNoContent responds with 204, or with err if it isn't nil.
func (s *server) respondNoContent(c *gin.Context, err error) {
	if err != nil {
		s.respondError(c, err)
		return
	}
	c.Status(http.StatusNoContent)
}
