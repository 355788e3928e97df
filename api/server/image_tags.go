package server

import (
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Tags manages the image tags of projects. Contexts carry the user's rights and name, and a registry login if the request has
// one. All methods can be called concurrently.
type Tags interface {
	// Tags returns the named tags that a project has, or all if no name is given. It asks no other registry.
	Tags(ctx context.Context, project string, names []string) ([]app.ImageTag, error)

	Pull(ctx context.Context, r api.PullRequest) (app.ImageTag, error)
	Push(ctx context.Context, t api.TagName) error // to the registry in the name
	TagBuild(ctx context.Context, r api.TagRequest) error

	// RemoveTag returns ErrNotFound if there is no such tag, and ErrConflict if an app needs it.
	RemoveTag(ctx context.Context, t api.TagName) error
}

// tagContext returns the context for a request about the tags of a project, if the caller has access to it.
func tagContext(c *gin.Context, project string, names ...string) (context.Context, error) {
	who := callerOf(c)
	ctx, err := withPullCredentials(c)
	if err = errors.Join(err, app.Project{Name: project}.Validate()); err != nil {
		return ctx, err
	}
	if !who.HasProject(project) {
		return ctx, api.Errorf(api.ErrForbidden, "%s has no access to the project %s, only to %s: choose it with --project",
			who.Name, project, who.ProjectsText())
	}
	if len(names) > app.MaxProjectTags {
		return ctx, app.Invalid("too many images: %d (maximum %d)", len(names), app.MaxProjectTags)
	}
	for _, name := range names {
		if err := validateImage(name); err != nil {
			return ctx, err
		}
	}
	return ctx, nil
}

// readTagRequest decodes the body into r, which contains t.
func readTagRequest(c *gin.Context, r any, t *api.TagName) (context.Context, error) {
	if err := readStrict(c, r); err != nil {
		return nil, err
	}
	return tagContext(c, t.Project, t.Name)
}

func (s *server) listTags(c *gin.Context) {
	var tags []app.ImageTag
	project, names := app.DefaultProject, c.QueryArray("image")
	if who := callerOf(c); !who.HasProject(project) {
		project = who.Projects[0]
	}
	project = c.DefaultQuery("project", project)
	ctx, err := tagContext(c, project, names...)
	if err == nil {
		tags, err = s.cfg.Tags.Tags(ctx, project, names)
	}
	s.respond(c, http.StatusOK, nonNil(tags), err)
}

func (s *server) tagImage(c *gin.Context) {
	var r api.TagRequest
	ctx, err := readTagRequest(c, &r, &r.TagName)
	if err == nil {
		err = s.cfg.Tags.TagBuild(ctx, r)
	}
	s.respondNoContent(c, err)
}

func (s *server) untagImage(c *gin.Context) {
	var t api.TagName
	ctx, err := readTagRequest(c, &t, &t)
	if err == nil {
		err = s.cfg.Tags.RemoveTag(ctx, t)
	}
	s.respondNoContent(c, err)
}

func (s *server) pullImage(c *gin.Context) {
	var r api.PullRequest
	var tag app.ImageTag
	ctx, err := readTagRequest(c, &r, &r.TagName)
	if err == nil {
		tag, err = s.cfg.Tags.Pull(ctx, r)
	}
	s.respond(c, http.StatusOK, tag, err)
}

func (s *server) pushImage(c *gin.Context) {
	var t api.TagName
	ctx, err := readTagRequest(c, &t, &t)
	if err == nil {
		err = s.cfg.Tags.Push(ctx, t)
	}
	s.respondNoContent(c, err)
}
