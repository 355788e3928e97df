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

	// Sync reads the branch now.
	Sync(ctx context.Context, who app.Principal, project string, o app.SyncOptions) (app.RepositoryStatus, error)
	Remove(project string) error

	Webhook(project string) (app.RepositoryWebhook, error)
	Notify(project string, h http.Header, body io.Reader) error // ErrUnauthorized unless the webhook has the secret
}

func (s *server) listRepositories(c *gin.Context) ([]app.RepositoryStatus, error) {
	all := s.cfg.Repositories.Repositories()
	volumes := s.cfg.Volumes.ListOf(askedProject(c))
	for i, r := range all {
		all[i].Conflicts = app.FileConflicts(volumes, r.Project)
	}
	return all, nil
}

func (s *server) showRepository(c *gin.Context) (app.RepositoryStatus, error) {
	r, err := s.cfg.Repositories.Repository(c.Param("project"))
	r.Conflicts = app.FileConflicts(s.cfg.Volumes.List(), r.Project)
	return r, err
}

func (s *server) putRepository(c *gin.Context, r app.Repository) (app.RepositoryStatus, error) {
	if err := s.prepareRepository(c, &r); err != nil {
		return app.RepositoryStatus{}, err
	}
	return inTurn(c, &s.limits.gitCalls, func(ctx context.Context) (app.RepositoryStatus, error) {
		return s.cfg.Repositories.Put(ctx, callerOf(c).Name, r)
	})
}

func (s *server) planRepository(c *gin.Context, r app.Repository) (app.DeployPlan, error) {
	if err := s.prepareRepository(c, &r); err != nil {
		return app.DeployPlan{}, err
	}
	return inTurn(c, &s.limits.gitCalls, func(ctx context.Context) (app.DeployPlan, error) {
		return s.cfg.Repositories.Plan(ctx, callerOf(c).Name, r)
	})
}

// prepareRepository sets r's project from the path, applies the defaults, and validates r.
func (s *server) prepareRepository(c *gin.Context, r *app.Repository) error {
	r.Project = c.Param("project")
	*r = r.WithDefaults()
	if err := r.Validate(); err != nil {
		return err
	}
	if boolQuery(c, "new_project") {
		if err := s.checkNewProject(r.Project); err != nil {
			return err
		}
	}
	return s.checkBindingsStay(r.Project, r.VariablesChange().Set)
}

func (s *server) syncRepository(c *gin.Context) (app.RepositoryStatus, error) {
	return inTurn(c, &s.limits.gitCalls, func(ctx context.Context) (app.RepositoryStatus, error) {
		o := app.SyncOptions{Force: boolQuery(c, "force"), Reset: boolQuery(c, "reset")}
		return s.cfg.Repositories.Sync(ctx, callerOf(c), c.Param("project"), o)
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
		auditOf(c).actor = app.ActorWebhook.Named(c.Param("project"))
	}
	return err
}
