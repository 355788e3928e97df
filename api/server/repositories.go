package server

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Repositories manages the Git repositories that projects are deployed from. All methods can be called concurrently, and
// those that take a project return ErrNotFound if it has none.
type Repositories interface {
	Repositories() []app.RepositoryStatus // sorted by project
	Repository(project string) (app.RepositoryStatus, error)

	// Put adds or replaces a repository for a user, and Plan says what that would deploy. r has its defaults and is valid.
	Put(ctx context.Context, user string, r app.Repository) (app.RepositoryStatus, error)
	Plan(ctx context.Context, user string, r app.Repository) (app.DeployPlan, error)

	// Sync reads the branch now. With again, its newest commit is deployed even if it has been tried.
	Sync(ctx context.Context, project string, again bool) (app.RepositoryStatus, error)
	Remove(project string) error

	Webhook(project string) (app.RepositoryWebhook, error)
	Notify(project string, h http.Header, body io.Reader) error // ErrUnauthorized unless the webhook has the secret
}

const webhookPath = "/api/v1/repositories/:project/webhook"

// repositoryProject returns the project in the path. If the caller has no access to it, it responds and ok is false.
func (s *server) repositoryProject(c *gin.Context) (project string, ok bool) {
	project, who := c.Param("project"), callerOf(c)
	if ok = who.HasProject(project); !ok {
		s.respondError(c, api.Errorf(app.ErrNotFound, "%s has no access to the project %.100s, only to %s: choose it with --project",
			who.Name, project, who.ProjectsText()))
	}
	return project, ok
}

func (s *server) listRepositories(c *gin.Context) {
	all := visible(c, s.cfg.Repositories.Repositories(), func(r app.RepositoryStatus) string { return app.JoinName("", r.Project) })
	for i := range all {
		all[i] = shownRepository(c, all[i])
	}
	s.writeJSON(c, http.StatusOK, nonNil(all))
}

// shownRepository keeps the error of a commit from viewers, because it could quote a secret.
func shownRepository(c *gin.Context, r app.RepositoryStatus) app.RepositoryStatus {
	if mustRedact(c) && r.Error != "" {
		r.Error = "only editors can see why"
	}
	return r
}

func (s *server) showRepository(c *gin.Context) {
	if project, ok := s.repositoryProject(c); ok {
		st, err := s.cfg.Repositories.Repository(project)
		s.respond(c, http.StatusOK, shownRepository(c, st), err)
	}
}

func (s *server) putRepository(c *gin.Context) {
	project, ok := s.repositoryProject(c)
	if !ok {
		return
	}
	var r app.Repository
	err := readStrict(c, &r)
	dryRun, flagErr := boolQuery(c, "dry_run")
	if err = errors.Join(err, flagErr); err == nil {
		r.Project = project
		r = r.WithDefaults()
		err = r.Validate()
	}
	if err != nil {
		s.respondError(c, err)
		return
	}
	s.callGitServer(c, func(ctx context.Context) (any, error) {
		if dryRun {
			return s.cfg.Repositories.Plan(ctx, callerOf(c).Name, r)
		}
		return s.cfg.Repositories.Put(ctx, callerOf(c).Name, r)
	})
}

func (s *server) syncRepository(c *gin.Context) {
	if project, ok := s.repositoryProject(c); ok {
		again, err := boolQuery(c, "force")
		if err != nil {
			s.respondError(c, err)
			return
		}
		s.callGitServer(c, func(ctx context.Context) (any, error) { return s.cfg.Repositories.Sync(ctx, project, again) })
	}
}

// callGitServer responds with the result of call, for which a user only has a few turns at a time.
func (s *server) callGitServer(c *gin.Context, call func(context.Context) (any, error)) {
	var result any
	release, err := waitForSlot(c.Request.Context(), &s.limits.gitCalls, callerOf(c))
	if err == nil {
		defer release()
		result, err = call(c.Request.Context())
	}
	s.respond(c, http.StatusOK, result, err)
}

func (s *server) removeRepository(c *gin.Context) {
	if project, ok := s.repositoryProject(c); ok {
		s.respondNoContent(c, s.cfg.Repositories.Remove(project))
	}
}

func (s *server) showWebhook(c *gin.Context) {
	if project, ok := s.repositoryProject(c); ok {
		hook, err := s.cfg.Repositories.Webhook(project)
		s.respond(c, http.StatusOK, hook, err)
	}
}

func (s *server) acceptWebhook(c *gin.Context) {
	s.respondNoContent(c, withBody(c, func(body io.Reader) error {
		return s.cfg.Repositories.Notify(c.Param("project"), c.Request.Header, body)
	}))
}
