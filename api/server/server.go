// Package server implements the brain's HTTP API. The server authenticates callers, decodes and validates requests, and
// calls the interfaces in Config, which the brain implements.
//
// Start reading with endpoint.go, which processes each request according to the endpoint's declaration in package api.
// routes.go gives the endpoints their handlers. Each resource has a file, such as apps.go, with the handlers and the
// interface that the handlers call. stream.go has everything about streamed responses. api/openapi.yaml documents the
// API, and the tests of package api run this server with a real client.
package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/operations"
)

// Config configures the API server. All fields are required unless
// noted otherwise.
type Config struct {
	Apps       Apps
	Cells      Cells
	Logs       Logs
	Enrollment Enrollment
	Brains     Brains // optional; nil: no brains are listed
	Auth       Auth
	Users      Users  // optional; nil: only the admin token gives access
	Logins     Logins // optional; zero: sessions end with the server
	Info       api.Info
	Log        *slog.Logger

	Tasks Tasks
	Store Store

	ExecSessions ExecSessions
	SSHKeys      SSHKeys

	CLIDownloads CLIDownloads // optional

	Events Events // event journal
	Routes Routes

	CellRouters CellRouters
	Doctor      Doctor
	Explainer   Explainer

	Images Images
	Tags   Tags
	Builds Builds

	Repositories Repositories
	Catalogs     Catalogs
	Forks        Forks
	Previews     Previews
	Drills       Drills
	ForkIndex    *app.ForkIndex

	Volumes   Volumes
	Projects  Projects
	Secrets   Secrets
	Databases Databases

	LogDrains LogDrains
	Deploys   Deploys
	Uploads   Uploads
	Settings  Settings
	Alerts    Alerts

	Operations *operations.Runner // optional; nil: operations end with the server, and so do their records

	VolumeTransfers VolumeTransfers
	Snapshots       Snapshots
	VolumeFailovers VolumeFailovers
	Backups         Backups
	Restores        Restores

	// Registry, if set, serves the brain's image registry at /v2/. The handler authenticates callers itself.
	Registry http.Handler

	// Done ends all streams, which otherwise last until their clients
	// disconnect. http.Server.Shutdown waits for users' streams, so cancel Done in
	// a function registered with RegisterOnShutdown.
	Done context.Context

	// MetricsHistory is optional.
	MetricsHistory MetricsHistory
	// WriteMetrics, if set, writes the metrics that the given principal may see, in the Prometheus text format.
	WriteMetrics func(io.Writer, app.Principal)

	// Web serves everything outside /api, without authentication; nil: 404.
	Web http.Handler

	// OnWrongPassword, if set, gets the name and the IP address of each login with a wrong password. The name need not exist.
	OnWrongPassword func(name, ip string)

	// Heartbeat is the maximum time a stream sends nothing; 0: 15 s.
	Heartbeat time.Duration

	// ProjectSummaries returns the summaries of a project, or with "" of all projects, by name. The caller owns the slice.
	ProjectSummaries func(project string) []api.ProjectSummary

	// ForkURLs returns app.Project.OwnURLs for a fork.
	ForkURLs func(app.Project) map[string]string
}

// New returns the HTTP handler of the API. The http.Server must set ReadHeaderTimeout but neither ReadTimeout nor
// WriteTimeout, because the handler limits bodies and streams itself.
func New(cfg Config) http.Handler {
	if cfg.Heartbeat == 0 {
		cfg.Heartbeat = 15 * time.Second
	}
	if cfg.Web == nil {
		cfg.Web = http.NotFoundHandler()
	}

	s := &server{
		cfg:          cfg,
		operations:   map[string]*api.Operation{},
		loginLimiter: newLoginLimiter(),
		limits:       newUserLimits(),
	}
	if cfg.Operations == nil {
		s.cfg.Operations = operations.InMemory(s.emit, cfg.Log)
	}
	s.loginSessions = newLoginSessions(cfg.Logins, &s.userContexts, cfg.Log)
	if cfg.Done != nil {
		context.AfterFunc(cfg.Done, s.loginSessions.release)
	}
	s.engine = s.newEngine()
	return s
}

type server struct {
	cfg        Config
	engine     *gin.Engine
	operations map[string]*api.Operation // by Route; requests without an entry are refused

	loginSessions *loginSessions
	userContexts  userContexts
	loginLimiter  *loginLimiter
	limits        *userLimits
	liveFeeds     liveFeeds
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	sandbox(w.Header())
	if r.URL.Path == "/api" || strings.HasPrefix(r.URL.Path, "/api/") {
		s.engine.ServeHTTP(w, r)
		return
	}
	if s.cfg.Registry != nil && (r.URL.Path == "/v2" || strings.HasPrefix(r.URL.Path, "/v2/")) {
		s.claimRegistryConn(r)
		s.cfg.Registry.ServeHTTP(w, r)
		return
	}
	s.cfg.Web.ServeHTTP(w, r)
}

func (s *server) newEngine() *gin.Engine {
	gin.SetMode(gin.ReleaseMode) // otherwise gin prints to stdout; global, so set only here
	e := gin.New()
	e.RedirectTrailingSlash = false
	e.HandleMethodNotAllowed = true
	e.Use(s.logAndRecover, s.checkProtocol, s.authorize, s.limit)
	e.NoRoute(func(c *gin.Context) {
		s.respondError(c, api.Errorf(app.ErrNotFound, "unknown API path %.200q", c.Request.URL.Path))
	})
	e.NoMethod(func(c *gin.Context) {
		s.respondError(c, api.Errorf(api.ErrMethodNotAllowed, "method %s is not allowed for %.200q: use %s",
			c.Request.Method, c.Request.URL.Path, c.Writer.Header().Get("Allow")))
	})

	dryRuns := map[*api.Operation]route{}
	for _, r := range s.routes() {
		if r.DryRun {
			dryRuns[r.Operation] = r
			continue
		}
		s.operations[r.Route()] = r.Operation
		e.Handle(r.Method, r.Pattern, func(c *gin.Context) { s.serve(c, r, dryRuns[r.Operation]) })
	}
	return e
}

// checkProtocol names the brain's protocol in the response, and refuses a client that names one which is too old.
func (s *server) checkProtocol(c *gin.Context) {
	api.SetProtocol(c.Writer.Header())
	if !api.ProtocolOf(c.Request.Header).IsSupported() {
		s.respondError(c, app.Conflict("this ltc is too old for the brain, which has version %s: upgrade ltc", s.cfg.Info.Version))
	}
}

// logAndRecover logs every request and responds with an error if its handler
// panics.
func (s *server) logAndRecover(c *gin.Context) {
	began := time.Now()
	c.Header("Cache-Control", "no-store")
	defer func() {
		if v := recover(); v != nil {
			s.respondPanic(c, v)
		}
		s.cfg.Log.Debug("request", "method", c.Request.Method, "path", c.Request.URL.Path,
			"status", c.Writer.Status(), "addr", c.Request.RemoteAddr, "took", time.Since(began))
	}()
	c.Next()
}

// respondPanic responds for a handler that panicked with v.
func (s *server) respondPanic(c *gin.Context, v any) {
	if v == http.ErrAbortHandler {
		panic(v)
	}

	id := requestID()
	s.cfg.Log.Error("request panicked", "request", id, "method", c.Request.Method, "path", c.Request.URL.Path,
		"err", fmt.Sprint(v), "stack", string(debug.Stack()))
	if c.Writer.Written() {
		panic(http.ErrAbortHandler) // cuts the connection, so that the response isn't mistaken for complete
	}

	s.writeJSON(c, http.StatusInternalServerError,
		api.NewErrorBody(api.Errorf(api.ErrInternal, "internal error: see request %s in the brain's log, and please report this bug", id)))
	c.Abort()
}

// respondError sends err. Errors that aren't the client's fault are logged,
// too.
func (s *server) respondError(c *gin.Context, err error) {
	c.Abort()
	auditOf(c).err = err
	if c.Request.Context().Err() != nil {
		c.Status(499) // as nginx logs a client that disconnected, which most likely caused err
		return
	}

	status := api.StatusCode(err)
	switch status {
	case http.StatusUnauthorized:
		c.Header("WWW-Authenticate", "Bearer")
	case http.StatusServiceUnavailable:
		c.Header("Retry-After", "1")
	case http.StatusTooManyRequests:
		c.Header("Retry-After", "10")
	case http.StatusInternalServerError:
		id := requestID()
		s.cfg.Log.Error("request failed", "request", id, "method", c.Request.Method, "path", c.Request.URL.Path, "err", err)
		err = fmt.Errorf("%w (request %s in the brain's log)", err, id)
	}
	s.writeJSON(c, status, api.NewErrorBody(err))
}

// requestID returns a random ID that connects a response with a line of the
// log.
func requestID() string { return fmt.Sprintf("%08x", rand.Uint32()) }
