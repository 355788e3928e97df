package server

import (
	"fmt"
	"net/http"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// An audit collects the content of the events for a request that changes something.
type audit struct {
	actor   string // empty: Lattice itself, or at a public endpoint a stranger, who causes no event
	subject string // the object named in the body; never a secret
	refused bool   // the handler wasn't called
	emitted bool   // a success needs no further event
	err     error  // why it failed
}

const auditKey = "audit"

// auditOf returns the audit of a request, or a no-op audit for an unaudited request.
func auditOf(c *gin.Context) *audit {
	if a, ok := c.Value(auditKey).(*audit); ok {
		return a
	}
	return &audit{emitted: true}
}

// serveAudited calls the handler of r, and makes sure that there is an event regardless of the outcome. A handler that
// fails, panics or loses the client may have done part of the work.
func (s *server) serveAudited(c *gin.Context, r route) {
	a := &audit{actor: app.ActorFromContext(c.Request.Context()), emitted: r.Audit == api.OwnEvent}
	if r.Role == api.JoinTokens {
		a.actor = string(app.ActorJoinToken)
	}
	c.Set(auditKey, a)

	returned := false
	defer func() {
		switch {
		case a.refused || (r.Role == api.Anyone && a.actor == ""):
		case !returned:
			s.emit(a.event(c).Failed(http.StatusText(http.StatusInternalServerError)))
		case a.err != nil && c.Request.Context().Err() != nil:
			s.emit(a.event(c).Failed("the client disconnected"))
		case a.err != nil:
			s.emit(a.event(c).Failed(http.StatusText(api.StatusCode(a.err))))
		default:
			s.emitRequest(c)
		}
	}()
	r.handle(s, c)
	returned = true
}

// emitRequest emits the event of an audited request, at most once.
func (s *server) emitRequest(c *gin.Context) {
	if a := auditOf(c); !a.emitted {
		a.emitted = true
		s.emit(a.event(c))
	}
}

func (a *audit) event(c *gin.Context) app.Event {
	e := app.RequestEvent(a.actor, c.Request.Method, c.Request.URL.RequestURI())
	if a.subject != "" {
		e.Message += fmt.Sprintf(" for %.200q", a.subject)
	}
	return e
}

// emit sends e to the event journal, if there is one.
func (s *server) emit(e app.Event) {
	if s.cfg.Events != nil {
		s.cfg.Events.Emit(e)
	}
}
