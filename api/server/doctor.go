package server

import (
	"context"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/internal/profiling"
)

// Doctor runs health checks on the brain's host and process.
type Doctor interface {
	// Diagnose returns the findings within a few seconds.
	Diagnose(ctx context.Context) []app.Finding

	// Problems returns the background work that keeps failing anywhere in the cluster. The caller owns the slice.
	Problems() []app.Problem

	// SupportFiles returns diagnostic files by name, without secrets.
	SupportFiles(ctx context.Context) (map[string][]byte, error)
}

// An Explainer makes diagnoses from only those facts that the principal in the context may read.
type Explainer interface {
	ExplainApp(ctx context.Context, name string) (api.Explanation, error)
	ExplainTask(ctx context.Context, name string) (api.Explanation, error)
	ExplainCell(ctx context.Context, id string) (api.Explanation, error)
	DiagnoseCluster(ctx context.Context) ([]app.Finding, error)
}

func (s *server) explainApp(c *gin.Context) (api.Explanation, error) {
	return s.cfg.Explainer.ExplainApp(c.Request.Context(), c.Param("name"))
}

func (s *server) explainTask(c *gin.Context) (api.Explanation, error) {
	return s.cfg.Explainer.ExplainTask(c.Request.Context(), c.Param("name"))
}

func (s *server) explainCell(c *gin.Context) (api.Explanation, error) {
	return s.cfg.Explainer.ExplainCell(c.Request.Context(), c.Param("id"))
}

func (s *server) diagnoseCluster(c *gin.Context) ([]app.Finding, error) {
	return s.cfg.Explainer.DiagnoseCluster(c.Request.Context())
}

func (s *server) diagnose(c *gin.Context) ([]app.Finding, error) {
	return s.cfg.Doctor.Diagnose(c.Request.Context()), nil
}

func (s *server) listProblems(*gin.Context) ([]app.Problem, error) {
	return s.cfg.Doctor.Problems(), nil
}

func (s *server) showSupportFiles(c *gin.Context) (map[string][]byte, error) {
	return s.cfg.Doctor.SupportFiles(c.Request.Context())
}

func (s *server) showProfile(c *gin.Context) {
	name := c.Param("profile")
	if !slices.Contains(profiling.Names, name) {
		s.respondError(c, api.Errorf(app.ErrNotFound, "there is no profile %.40q: choose one of %s", name, strings.Join(profiling.Names, ", ")))
		return
	}
	if err := profiling.CheckSeconds(c.Query("seconds")); err != nil {
		s.respondError(c, app.Invalid("%v", err))
		return
	}
	profiling.Handler(name).ServeHTTP(c.Writer, c.Request)
}
