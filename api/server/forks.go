package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// Forks manages the forks of projects, for the principal of each ctx. All methods can be called concurrently.
type Forks interface {
	List(parent string) []app.ForkStatus // "": of all projects; sorted by name, without passwords
	Get(ctx context.Context, name string) (app.ForkStatus, error)

	// Create, Refresh and Remove return when the work has begun.
	Create(ctx context.Context, parent string, r app.ForkRequest) (app.ForkStatus, error)
	Refresh(ctx context.Context, name string, source app.ForkSource) (app.ForkStatus, error)
	Remove(ctx context.Context, name, reason string) error

	FreeName(ctx context.Context, name string) error // ends the state app.ForkRemoved

	Change(ctx context.Context, name string, c app.ForkChange) (app.ForkStatus, error)
	ChangeSettings(ctx context.Context, project string, c app.ForkSettingsChange) (app.ForkSettings, error)
}

func (s *server) listForks(c *gin.Context) ([]app.ForkStatus, error) {
	if s.cfg.Forks == nil {
		return nil, nil
	}
	return s.cfg.Forks.List(c.Query("parent")), nil
}

func (s *server) showFork(c *gin.Context) (app.ForkStatus, error) {
	return s.cfg.Forks.Get(c.Request.Context(), c.Param("name"))
}

func (s *server) createFork(c *gin.Context, r app.ForkRequest) (app.ForkStatus, error) {
	return s.cfg.Forks.Create(c.Request.Context(), c.Param("name"), r)
}

func (s *server) changeFork(c *gin.Context, change app.ForkChange) (app.ForkStatus, error) {
	return s.cfg.Forks.Change(c.Request.Context(), c.Param("name"), change)
}

func (s *server) refreshFork(c *gin.Context, source app.ForkSource) (app.ForkStatus, error) {
	return s.cfg.Forks.Refresh(c.Request.Context(), c.Param("name"), source)
}

func (s *server) removeFork(c *gin.Context) error {
	if boolQuery(c, "free_name") {
		return s.cfg.Forks.FreeName(c.Request.Context(), c.Param("name"))
	}
	return s.cfg.Forks.Remove(c.Request.Context(), c.Param("name"), "on request")
}

func (s *server) changeForkSettings(c *gin.Context, change app.ForkSettingsChange) (app.ForkSettings, error) {
	return s.cfg.Forks.ChangeSettings(c.Request.Context(), c.Param("name"), change)
}
