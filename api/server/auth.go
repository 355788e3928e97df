package server

import (
	"cmp"
	"context"
	"crypto/x509"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Auth authenticates callers. Errors are ErrUnauthorized and give the reason.
type Auth interface {
	// Role returns the role of a token. To prevent timing attacks, the check must take the same time for wrong and
	// right tokens.
	Role(token string) (app.Role, error)

	// Cell returns the ID of the cell that owns a verified certificate. The context is canceled, with the reason as the
	// cause, when the cell is revoked.
	Cell(cert *x509.Certificate) (id string, in context.Context, err error)
}

const joinTokenRefusal = "join tokens only allow cells to join: use a user's token"

// undeclared stands for a path that is no endpoint.
var undeclared = &api.Operation{}

// authorize checks the caller against the role that the endpoint
// declares. It runs before all handlers, also for unknown paths, so a path
// without a role is always refused.
func (s *server) authorize(c *gin.Context) {
	op := cmp.Or(s.operations[c.Request.Method+" "+c.FullPath()], undeclared)
	if who, isInternal, err := InternalCallerOf(c.Request); err != nil {
		s.respondError(c, err)
		return
	} else if isInternal {
		s.authorizeUser(c, who, op)
		return
	}

	want := op.Role
	token := bearerToken(c.GetHeader("Authorization"))
	switch {
	case want == api.Anyone:
		return
	case clientCertificate(c) != nil && (want == api.OwnCell || (want == api.AdminsOrOwnCell && token == "")):
		s.authorizeCell(c)
		return
	}

	who, err := s.identifyCaller(c, token)
	role := who.Role
	claimConn(c.Request, who)

	switch {
	case role != "":
		who.OnlyReadyForks = true
		s.authorizeUser(c, who, op)
	case token == "" && want == api.OwnCell:
		s.respondError(c, app.Unauthorized("only cells can do this: a client certificate from joining the cluster is required"))
	case token == "" && clientCertificate(c) != nil:
		s.respondError(c, api.Errorf(api.ErrForbidden, "cells can't do this: use a user's token"))
	case token == "":
		s.respondError(c, api.ErrLoggedOut)
	case err != nil:
		s.respondError(c, err)
	default:
		s.respondError(c, app.ErrUnknownToken)
	}
}

// identifyCaller authenticates the request by the token of a session, or else by another token. An
// anonymous caller has no Role.
func (s *server) identifyCaller(c *gin.Context, token string) (app.Principal, error) {
	if sessionToken(c.Request) == "" {
		if token == "" {
			return app.Principal{}, nil
		}
		return s.callerByToken(token)
	}

	sess, ok := s.sessionOf(c.Request)
	if !ok {
		return app.Principal{}, errSessionExpired
	}
	c.Set(callerContextKey, sess.ctx)
	c.Set(sessionTokenKey, sessionToken(c.Request))
	who := sess.caller
	who.Forks = s.cfg.ForkIndex // stored sessions lack it
	return who, nil
}

// authorizeUser lets the request pass if the caller's role allows it.
func (s *server) authorizeUser(c *gin.Context, who app.Principal, op *api.Operation) {
	if op.Previews {
		who = who.ForPreviews(c.Param("name"))
	}

	want := op.Role
	switch {
	case who.Deploy != nil && !op.Deploys:
		s.respondError(c, app.Forbidden("a deploy on the brain can't use %s %.200s: do that with ltc", c.Request.Method, c.Request.URL.Path))
	case hasRole(who, want), c.FullPath() == "" && who.CanView(): // unknown paths are answered with 404
		c.Set(callerKey, who)
		c.Request = c.Request.WithContext(app.WithPrincipal(c.Request.Context(), who))
		if _, ok := c.Get(callerContextKey); !ok && who.ID != "" && who.CanView() {
			c.Set(callerContextKey, s.userContexts.get(who))
		}
	case want == api.OwnCell:
		s.respondError(c, api.Errorf(api.ErrForbidden, "only cells can do this: a client certificate from joining the cluster is required"))
	case who.Role == app.RoleJoin:
		s.respondError(c, api.Errorf(api.ErrForbidden, joinTokenRefusal))
	case who.Role == app.RoleViewer:
		s.respondError(c, api.Errorf(api.ErrForbidden, "%s has read-only access: ask an admin to do this", who.Name))
	case who.Role == app.RoleEditor:
		s.respondError(c,
			api.Errorf(api.ErrForbidden, "this affects the whole cluster, and %s isn't an admin: ask an admin to do it", who.Name))
	default:
		s.respondError(c, api.Errorf(api.ErrForbidden, "a join token is required"))
	}
}

// hasRole reports whether the holder of a token or session has the role that an endpoint requires.
func hasRole(who app.Principal, want api.Role) bool {
	switch want {
	case api.Admins, api.AdminsOrOwnCell:
		return who.IsAdmin()
	case api.Editors:
		return who.CanEdit()
	case api.Viewers:
		return who.CanView()
	case api.JoinTokens:
		return who.Role == app.RoleJoin
	}

	return false
}

// Keys of values in the request's context: the context that ends when the
// caller loses access, and the app.Principal.
const (
	callerContextKey = "caller"
	callerKey        = "who"
)

// callerOf returns the user who makes the request, or the zero app.Principal.
func callerOf(c *gin.Context) app.Principal {
	who, _ := c.Value(callerKey).(app.Principal)
	return who
}

// authorizeCell lets a cell pass if the path belongs to it.
func (s *server) authorizeCell(c *gin.Context) {
	cell, in, err := s.cfg.Auth.Cell(clientCertificate(c))
	switch {
	case err != nil:
		s.respondError(c, err)
	case cell == "" || cell != c.Param("id"):
		s.respondError(c,
			api.Errorf(api.ErrForbidden, "cell %.100q can't act for cell %.100q: use the cell's own certificate", cell, c.Param("id")))
	default:
		claimConn(c.Request, app.Principal{Role: app.RoleCell})
		c.Request = c.Request.WithContext(app.WithPrincipal(c.Request.Context(), app.Principal{Name: cell, Role: app.RoleCell}))
		c.Set(callerContextKey, in)
	}
}

// callerContext returns a context that is cancelled when the caller loses access.
func callerContext(c *gin.Context) context.Context {
	if in, ok := c.Value(callerContextKey).(context.Context); ok {
		return in
	}
	return context.Background()
}

// clientCertificate returns the verified certificate of the client, or nil.
func clientCertificate(c *gin.Context) *x509.Certificate {
	if t := c.Request.TLS; t != nil && len(t.VerifiedChains) > 0 {
		return t.VerifiedChains[0][0]
	}
	return nil
}

// bearerToken returns the token of an Authorization header, or "".
func bearerToken(header string) string {
	scheme, token, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}
