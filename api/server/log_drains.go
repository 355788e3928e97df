package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// LogDrains manages log drains. All methods can be called concurrently.
type LogDrains interface {
	LogDrains() []app.LogDrainStatus // sorted by name, without secrets

	// PutLogDrain adds or replaces a log drain, and reports whether anything changed. With dryRun, the change is
	// reported but not made. d is already validated, except for the certificates.
	PutLogDrain(ctx context.Context, d app.LogDrain, dryRun bool) (changed bool, err error)

	// RemoveLogDrain returns ErrNotFound if there is no such drain.
	RemoveLogDrain(ctx context.Context, name string) error
}

func (s *server) listLogDrains(*gin.Context) ([]app.LogDrainStatus, error) {
	return s.cfg.LogDrains.LogDrains(), nil
}

func (s *server) putLogDrain(c *gin.Context, d app.LogDrain) (api.LogDrainChange, error) {
	d.Name = c.Param("name")
	d.Restricted = !callerOf(c).IsAdmin()
	d = d.WithDefaults()
	if err := d.Validate(); err != nil {
		return api.LogDrainChange{}, err
	}
	if err := s.checkLogDrain(c, d.AllProjects); err != nil {
		return api.LogDrainChange{}, err
	}
	changed, err := s.cfg.LogDrains.PutLogDrain(c.Request.Context(), d, isDryRun(c))
	return api.LogDrainChange{Changed: changed}, err
}

func (s *server) removeLogDrain(c *gin.Context) error {
	if err := s.checkLogDrain(c, false); err != nil {
		return err
	}
	return s.cfg.LogDrains.RemoveLogDrain(c.Request.Context(), c.Param("name"))
}

// checkLogDrain returns an error unless the caller may change the log drain of the request. Only admins can change a
// drain that covers, or would cover, all projects.
func (s *server) checkLogDrain(c *gin.Context, all bool) error {
	if callerOf(c).IsAdmin() {
		return nil
	}

	name := c.Param("name")
	if all || slices.ContainsFunc(s.cfg.LogDrains.LogDrains(), func(d app.LogDrainStatus) bool { return d.Name == name && d.AllProjects }) {
		return app.Forbidden("the log drain %.100s is for all projects: ask an admin to change it", name)
	}
	if c.Request.Method == http.MethodDelete {
		return nil
	}

	project := app.ProjectOf(name)
	return s.cfg.Projects.Project(project).Check(app.PermissionHostNetwork, "a log drain, which the brain sends from its own network")
}
