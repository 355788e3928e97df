package server

import (
	"net/http"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/app"
)

// audit emits an event for every successful change by a user. Changes that
// emit their own event get the user's name through the request
// context. All others are recorded here, including those on paths added
// later.
func (s *server) audit(c *gin.Context) {
	actor := actorName(c)
	if actor == "" || isReadOnly(c.Request.Method) {
		return
	}
	c.Next()
	path := c.FullPath()
	if callerOf(c).Role == "" || c.Writer.Status() >= http.StatusBadRequest || c.Query("dry_run") != "" || hasOwnEvent(path) {
		return
	}
	e := app.Event{Kind: app.EventAudit + ".request", Actor: actor, Message: c.Request.Method + " " + truncatePath(c.Request.URL.Path)}
	if path == "/api/v1/cells/:id/revoke" {
		e.Kind, e.Cell, e.Message = app.EventCellRevoked, c.Param("id"), "it is put out of the cluster"
	}
	s.emit(e)
}

// hasOwnEvent reports whether requests to a path emit an event themselves.
func hasOwnEvent(path string) bool {
	return slices.Contains([]string{
		"/api/v1/apps", "/api/v1/apps/:name", "/api/v1/apps/:name/instances", "/api/v1/apps/:name/clients/:client",
		"/api/v1/apps/:name/rollback", "/api/v1/apps/:name/restart",
		"/api/v1/apps/:name/stop", "/api/v1/apps/:name/start", "/api/v1/apps/:name/promote", "/api/v1/cells/:id/drain",
		"/api/v1/rebalance", "/api/v1/tasks", "/api/v1/tasks/:name", "/api/v1/tasks/:name/cancel", "/api/v1/features/:name",
		"/api/v1/deploys", "/api/v1/deploys/plan", "/api/v1/brains", "/api/v1/brains/:name",
	}, path)
}

// truncatePath limits how much of a message the client controls.
func truncatePath(path string) string { return path[:min(len(path), 200)] }

// actorName returns the name of the user or cell that makes the request.
func actorName(c *gin.Context) string {
	if who := callerOf(c); who.Name != "" {
		return who.Actor()
	}
	if clientCertificate(c) != nil {
		return "cell " + c.Param("id")
	}
	return ""
}

func isReadOnly(method string) bool {
	return method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
}

// emit sends e to the event journal, if there is one.
func (s *server) emit(e app.Event) {
	if s.cfg.Events != nil {
		s.cfg.Events.Emit(e)
	}
}
