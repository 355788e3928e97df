package server

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Settings has the cluster's domain, certificates and allow list. All methods can be called concurrently.
type Settings interface {
	InForce() api.Settings

	// Change stores changes, or returns ErrInvalid. The result has all settings. They take effect once apply is called, which ends
	// all open requests. client is the address and port of the caller, whom the changes must not lock out.
	Change(changes api.Settings, client string) (next api.Settings, apply func(), err error)

	IsLocalOnly() bool    // api.Info.IsLocalOnly
	AppsURL() string      // api.Info.AppsURL
	DashboardURL() string // api.Info.DashboardURL
	Certificate(host string) app.HostCertificate
}

func (s *server) clusterSettings(*gin.Context) (api.Settings, error) {
	return s.cfg.Settings.InForce(), nil
}

func (s *server) changeSettings(c *gin.Context, changes api.Settings) (api.Settings, error) {
	auditOf(c).subject = strings.Join(slices.Sorted(maps.Keys(changes)), ", ")
	next, apply, err := s.cfg.Settings.Change(changes, c.Request.RemoteAddr)
	if err == nil {
		context.AfterFunc(c.Request.Context(), apply) // after the response
	}
	return next, err
}
