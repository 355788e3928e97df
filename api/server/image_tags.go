package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Tags manages the image tags of projects. Contexts carry the user's rights and name, and the request's registry login,
// if any. All methods can be called concurrently.
type Tags interface {
	// Tags returns the named tags of a project, or all tags if no name is given. No external registry is contacted.
	Tags(ctx context.Context, project string, names []string) ([]app.ImageTag, error)

	Pull(ctx context.Context, r api.PullRequest) (app.ImageTag, error)
	Push(ctx context.Context, t api.TagName) error // to the registry in the name
	TagBuild(ctx context.Context, r api.TagRequest) error

	// RemoveTag returns ErrNotFound if there is no such tag, and ErrConflict if an app needs the tag.
	RemoveTag(ctx context.Context, t api.TagName) error
}

func (s *server) listTags(c *gin.Context) ([]app.ImageTag, error) {
	who := callerOf(c)
	project := app.DefaultProject
	if !who.HasProject(project) {
		project = who.Projects[0]
	}
	project = c.DefaultQuery("project", project)
	names := c.QueryArray("image")
	if err := validateTags(project, names...); err != nil {
		return nil, err
	}
	if err := checkAccess(who, project); err != nil {
		return nil, err
	}
	return s.cfg.Tags.Tags(c.Request.Context(), project, names)
}

// validateTags returns an ErrInvalid unless a project could have tags with these names.
func validateTags(project string, names ...string) error {
	if len(names) > app.MaxProjectTags {
		return app.Invalid("too many images: %d (maximum %d)", len(names), app.MaxProjectTags)
	}
	if err := (app.Project{Name: project}).Validate(); err != nil {
		return err
	}
	for _, name := range names {
		if err := validateImage(name); err != nil {
			return err
		}
	}
	return nil
}

func (s *server) tagImage(c *gin.Context, r api.TagRequest) error {
	if err := validateTags(r.Project, r.Name); err != nil {
		return err
	}
	return s.cfg.Tags.TagBuild(c.Request.Context(), r)
}

func (s *server) untagImage(c *gin.Context, r api.TagName) error {
	if err := validateTags(r.Project, r.Name); err != nil {
		return err
	}
	return s.cfg.Tags.RemoveTag(c.Request.Context(), r)
}

func (s *server) pullImage(c *gin.Context, r api.PullRequest) (app.ImageTag, error) {
	if err := validateTags(r.Project, r.Name); err != nil {
		return app.ImageTag{}, err
	}
	return s.cfg.Tags.Pull(c.Request.Context(), r)
}

func (s *server) pushImage(c *gin.Context, r api.TagName) error {
	if err := validateTags(r.Project, r.Name); err != nil {
		return err
	}
	return s.cfg.Tags.Push(c.Request.Context(), r)
}
