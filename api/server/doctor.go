package server

import (
	"context"

	"github.com/gin-gonic/gin"

	"lattice/app"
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

func (s *server) diagnose(c *gin.Context) ([]app.Finding, error) {
	return s.cfg.Doctor.Diagnose(c.Request.Context()), nil
}

func (s *server) listProblems(*gin.Context) ([]app.Problem, error) {
	return s.cfg.Doctor.Problems(), nil
}

func (s *server) showSupportFiles(c *gin.Context) (map[string][]byte, error) {
	return s.cfg.Doctor.SupportFiles(c.Request.Context())
}
