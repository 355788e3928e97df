package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// Doctor runs health checks on the brain's host and process.
type Doctor interface {
	// Diagnose returns the findings. It takes a few seconds at most.
	Diagnose(ctx context.Context) []app.Finding

	// Problems returns the background work that keeps failing anywhere in the cluster. The caller owns the slice.
	Problems() []app.Problem

	// SupportFiles returns diagnostic files by name, without secrets.
	SupportFiles(ctx context.Context) (map[string][]byte, error)
}

func (s *server) diagnose(c *gin.Context) {
	s.respond(c, http.StatusOK, nonNil(s.cfg.Doctor.Diagnose(c.Request.Context())), nil)
}

func (s *server) listProblems(c *gin.Context) {
	who := callerOf(c)
	all := slices.DeleteFunc(s.cfg.Doctor.Problems(), func(p app.Problem) bool {
		return !who.HasAllProjects() && (p.Project == "" || !who.HasProject(p.Project))
	})
	s.writeJSON(c, http.StatusOK, nonNil(all))
}

func (s *server) showSupportFiles(c *gin.Context) {
	files, err := s.cfg.Doctor.SupportFiles(c.Request.Context())
	s.respond(c, http.StatusOK, files, err)
}
