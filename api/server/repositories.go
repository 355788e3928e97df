package server

import (
	"context"
	"io"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// Repositories manages the Git repositories that projects are deployed from. All methods can be called concurrently.
// Methods that take a project return ErrNotFound if the project has no repository.
type Repositories interface {
	Repositories() []app.RepositoryStatus // sorted by project
	Repository(project string) (app.RepositoryStatus, error)

	// Put adds or replaces a repository for a user, and Plan previews the resulting deploy. r is valid, with defaults
	// applied.
	Put(ctx context.Context, user string, r app.Repository) (app.RepositoryStatus, error)
	Plan(ctx context.Context, user string, r app.Repository) (app.DeployPlan, error)

	// Sync reads the branch now. With again, the newest commit is deployed even if already tried.
	Sync(ctx context.Context, project string, again bool) (app.RepositoryStatus, error)
	Remove(project string) error

	Webhook(project string) (app.RepositoryWebhook, error)
	Notify(project string, h http.Header, body io.Reader) error // ErrUnauthorized unless the webhook has the secret
}

func (s *server) listRepositories(*gin.Context) ([]app.RepositoryStatus, error) {
	return s.cfg.Repositories.Repositories(), nil
}

func (s *server) showRepository(c *gin.Context) (app.RepositoryStatus, error) {
	return s.cfg.Repositories.Repository(c.Param("project"))
}

func (s *server) putRepository(c *gin.Context, r app.Repository) (app.RepositoryStatus, error) {
	if err := prepareRepository(c, &r); err != nil {
		return app.RepositoryStatus{}, err
	}
	return inTurn(c, &s.limits.gitCalls, func(ctx context.Context) (app.RepositoryStatus, error) {
		return s.cfg.Repositories.Put(ctx, callerOf(c).Name, r)
	})
}

func (s *server) planRepository(c *gin.Context, r app.Repository) (app.DeployPlan, error) {
	if err := prepareRepository(c, &r); err != nil {
		return app.DeployPlan{}, err
	}
	return inTurn(c, &s.limits.gitCalls, func(ctx context.Context) (app.DeployPlan, error) {
		return s.cfg.Repositories.Plan(ctx, callerOf(c).Name, r)
	})
}

// prepareRepository sets r's project from the path, applies the defaults, and validates r.
func prepareRepository(c *gin.Context, r *app.Repository) error {
	r.Project = c.Param("project")
	*r = r.WithDefaults()
	return r.Validate()
}

func (s *server) syncRepository(c *gin.Context) (app.RepositoryStatus, error) {
	return inTurn(c, &s.limits.gitCalls, func(ctx context.Context) (app.RepositoryStatus, error) {
		return s.cfg.Repositories.Sync(ctx, c.Param("project"), boolQuery(c, "force"))
	})
}

func (s *server) removeRepository(c *gin.Context) error {
	return s.cfg.Repositories.Remove(c.Param("project"))
}

func (s *server) showWebhook(c *gin.Context) (app.RepositoryWebhook, error) {
	return s.cfg.Repositories.Webhook(c.Param("project"))
}

func (s *server) acceptWebhook(c *gin.Context) error {
	err := withBody(c, func(body io.Reader) error {
		return s.cfg.Repositories.Notify(c.Param("project"), c.Request.Header, body)
	})
	if err == nil {
		auditOf(c).actor = "webhook of " + c.Param("project")
	}
	return err
}
