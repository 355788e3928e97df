package cloudfoundry

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/internal/notify"
	"lattice/internal/ratelimit"
	"lattice/internal/table"
	"lattice/internal/usertext"
	"lattice/operations"
)

// Limits of requests.
const (
	maxBody        = 1 << 20  // bytes, except for uploads
	maxPublicBody  = 16 << 10 // bytes, without a login
	maxMatchBody   = 64 << 20 // bytes in the list of an app's files, which isn't kept
	maxPartHeader  = 64 << 10 // bytes before the content of a field in an upload
	largeBody      = 32 << 10 // bytes; a body of unknown length is large, too
	maxLargeBodies = 16       // that a user sends at the same time, including uploads
	maxReads       = 4        // GET requests of a user at the same time, each of which can take many megabytes; more wait
	bodyTimeout    = time.Minute
	uploadTimeout  = time.Hour
)

// Config configures the server. All fields are required unless
// noted otherwise.
type Config struct {
	Account func(name string) app.Principal // returns the user who has a name now, or the zero value

	API     http.Handler // Lattice's API, which also answers all other requests
	Records table.Store
	Key     Key    // encrypts passwords in Records
	Cluster string // ID of the cluster
	Dir     string // temporary directory for uploads on their way to Sources; need not exist
	Sources Sources

	Operations *operations.Runner // for its locks

	Domain   string // of the cluster
	Builder  string // image with the buildpacks, or buildpacks.AutoBuilder
	RunImage string // the base image for files that run without a build

	SSH       *api.SSH          // nil: there is no SSH port
	MaxUpload int64             // maximum size of an app's source, in bytes
	Disk      *diskspace.Keeper // makes room in Dir; may be nil
	Log       *slog.Logger
	Emit      func(app.Event) // for the audit log; may be nil
}

// A Key encrypts data.
type Key interface {
	Encrypt(data []byte, name string) []byte
	Decrypt(encrypted []byte, name string) ([]byte, error)
}

// New returns the server of both APIs, or an error if the records can't be read.
func New(cfg Config) (*Server, error) {
	s := &Server{cfg: cfg, turns: ratelimit.Slots[string]{PerKey: 1}, largeBodies: ratelimit.Slots[string]{PerKey: maxLargeBodies}}
	s.reads.PerKey = maxReads
	s.unsettled = notify.NewSignal()
	if err := s.load(); err != nil {
		return nil, err
	}

	for _, r := range routes() {
		s.mux.HandleFunc(r.pattern, func(w http.ResponseWriter, req *http.Request) { s.serve(w, req, r) })
	}

	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		s.respondError(w, r, &apiError{http.StatusNotFound, 10000, "CF-NotFound", "Unknown request"})
	})
	s.addReceptorRoutes()
	return s, nil
}

// A Server answers requests for both APIs.
type Server struct {
	cfg Config
	mux http.ServeMux
	tables
	names guidNames
	ssh   sshCodes

	receptor http.ServeMux

	// changing is held by requests that change something, so that names stay unique and no change
	// of a list gets lost. See call.release.
	changing sync.Mutex

	// By user. A request takes the user's turn before waiting for changing, so that others never wait for more than one
	// request of each user.
	turns, largeBodies, reads ratelimit.Slots[string]

	unsettled notify.Signal // wakes FinishProcesses
}

// ServeHTTP answers requests for Cloud Foundry's API, and passes on all others.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if isOurs(r) {
		if path, ok := strings.CutSuffix(r.URL.Path, "/"); ok && path != "" { // Cloud Foundry ignores it
			r = r.Clone(r.Context())
			r.URL.Path = path
			r.URL.RawPath = strings.TrimSuffix(r.URL.RawPath, "/")
		}
		s.mux.ServeHTTP(w, r)
		return
	}
	s.cfg.API.ServeHTTP(w, r)
}

// isOurs reports whether a request comes from a client of Cloud Foundry.
func isOurs(r *http.Request) bool {
	switch path := r.URL.Path; {
	case path == "/":
		return !strings.Contains(r.Header.Get("Accept"), "text/html") // which browsers ask for
	case path == api.GetInfo.Pattern: // both APIs have it
		return isJWT(accessToken(r))
	default:
		for _, prefix := range []string{"/v3", "/uaa", "/networking", "/routing", "/api/v1/read"} {
			if rest, ok := strings.CutPrefix(path, prefix); ok && (rest == "" || rest[0] == '/') {
				return true
			}
		}
		return false
	}
}

// A call is a request together with the state that the handler needs.
type call struct {
	*Server
	r         *http.Request
	w         http.ResponseWriter
	body      []byte // nil for uploads
	query     url.Values
	asked     map[string]bool // parameters of query that the handler has looked at
	endTurn   func()          // not nil while it holds Server.changing, or a slot of Server.reads
	turnBegan time.Time

	who     api.LoginSession // the user who makes the request
	lattice *client.Client   // acts for that user
	cells   []app.Cell       // listed once for a request, see buildPlatforms

	background bool // there is no user, see FinishProcesses
}

func (s *Server) newCall(w http.ResponseWriter, r *http.Request) *call {
	return &call{Server: s, r: r, w: w, query: r.URL.Query(), asked: map[string]bool{}}
}

// handle checks the rights of the user with the token, and calls the handler. Call release after the response.
func (c *call) handle(to route, token string) (any, error) {
	limit := int64(maxPublicBody)
	timeout := bodyTimeout
	if to.access != public {
		if err := c.authorize(to.access, token); err != nil {
			return nil, err
		}
		limit = maxBody
	}
	if to.access == upload {
		limit = c.cfg.MaxUpload
		timeout = uploadTimeout
	}

	if c.r.Method == http.MethodGet || c.r.Method == http.MethodHead {
		if to.access != public && c.who.Role != "admin" {
			var err error
			if c.endTurn, err = c.reads.Acquire(c.r.Context(), app.UserOf(c.who.Name)); err != nil {
				return nil, err
			}
		}
		return to.handle(c)
	}

	if n := c.r.ContentLength; (n < 0 || n > largeBody) && to.access != public && c.who.Role != "admin" {
		release, err := c.acquireLargeBody(to.access)
		if err != nil {
			return nil, err
		}
		defer release()
	}

	body := c.r.Body
	c.r.Body = http.MaxBytesReader(c.w, body, limit)
	conn := http.NewResponseController(c.w)
	_ = conn.SetReadDeadline(time.Now().Add(timeout)) // fails only if the client has gone

	if to.access == upload {
		// If the answer arrives during the upload, cf prints "closed pipe" instead of why the upload was refused.
		defer func() { _, _ = io.CopyN(io.Discard, body, limit) }() // the answer is the same
		return c.change(to)
	}

	var err error
	if c.body, err = io.ReadAll(c.r.Body); err != nil {
		return nil, parseError(fmt.Errorf("the body is incomplete, or larger than %d KiB", limit>>10))
	}
	text, err := usertext.JSON("the body", c.body) // a manifest or a form is only decoded
	if err != nil {
		return nil, parseError(err)
	}
	c.body = []byte(text)

	_ = conn.SetReadDeadline(time.Time{})
	if to.access != public {
		release, err := c.turns.Acquire(c.r.Context(), app.UserOf(c.who.Name))
		if err != nil {
			return nil, err
		}
		c.changing.Lock()
		c.turnBegan, c.endTurn = time.Now(), func() { c.changing.Unlock(); release() }
		defer c.release()
	}
	return c.change(to)
}

// acquireLargeBody takes a slot from the user's allowance of large bodies. Uploads wait for a slot, so that many apps
// can be pushed at once, except with HTTP/2, where the data sent meanwhile would be held in memory.
func (c *call) acquireLargeBody(kind access) (release func(), err error) {
	if kind == upload && c.r.ProtoMajor == 1 {
		return c.largeBodies.Acquire(c.r.Context(), app.UserOf(c.who.Name))
	}
	release, ok := c.largeBodies.TryAcquire(app.UserOf(c.who.Name))
	if !ok {
		return nil, api.Errorf(api.ErrTooManyRequests,
			"%s is sending %d large requests, which is the limit for each user: send fewer at a time.", c.who.Name, maxLargeBodies)
	}
	return release, nil
}

// release lets other requests proceed. Handlers call release before waiting for a registry or a container.
func (c *call) release() {
	if c.endTurn != nil {
		c.endTurn()
		c.endTurn = nil
	}
}

func (c *call) authorize(needed access, token string) (err error) {
	if token == "" {
		return &apiError{http.StatusUnauthorized, 10002, "CF-NotAuthenticated", "Authentication error"}
	}
	if c.lattice, err = c.clientWith(c.r, token); err != nil {
		return err
	}
	if c.who, err = c.lattice.Session(c.r.Context()); err != nil {
		return err
	}
	if !c.hasRole(needed) {
		return app.Forbidden("You are not authorized to perform the requested action: %s has the role %s.", c.who.Name, c.who.Role)
	}
	return nil
}

// hasRole reports whether the user's role is sufficient.
func (c *call) hasRole(needed access) bool {
	return c.who.Role == "admin" || needed == viewer || (c.who.Role == "editor" && needed != admin)
}

// hasProject reports whether the user has access to a project.
func (c *call) hasProject(name string) bool {
	return len(c.who.Projects) == 0 || slices.Contains(c.who.Projects, name)
}

// isCLI reports whether the client is cf, which may be installed as cf8 or the like.
func (c *call) isCLI() bool { return strings.HasPrefix(c.r.UserAgent(), "cf") }

// warn adds a sentence to the answer that clients show to the user.
func (c *call) warn(format string, args ...any) {
	const header = "X-Cf-Warnings"
	all := c.w.Header().Get(header) + "," + url.QueryEscape(fmt.Sprintf(format, args...))
	c.w.Header().Set(header, strings.TrimPrefix(all, ","))
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request, to route) {
	c := s.newCall(w, r)
	defer c.release()

	body, err := c.handle(to, accessToken(r))
	if err != nil {
		s.respondError(w, r, err)
		return
	}
	if body == nil && to.status == http.StatusAccepted {
		c.setJob()
	}
	c.respond(to.status, body)
}

// respond sends the result of a handler.
func (c *call) respond(status int, body any) {
	switch body := body.(type) {
	case nil:
		c.w.WriteHeader(status)
	case pendingJob:
		c.w.Header().Set("Location", c.url("/v3/jobs/"+string(body)))
		c.w.WriteHeader(http.StatusAccepted)
	case stream:
		c.release()
		c.w.Header().Set("Content-Type", body.kind)
		c.w.Header().Set("X-Content-Type-Options", "nosniff")
		c.w.WriteHeader(status)
		if body.write(c.w) != nil {
			panic(http.ErrAbortHandler) // so that the client doesn't take it for complete
		}
	default:
		writeJSON(c.w, status, body)
	}
}

// A stream is an answer that isn't JSON.
type stream struct {
	kind  string // media type
	write func(io.Writer) error
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // ignore errors: the client has gone
}

// apiError is an error in Cloud Foundry's format. Its clients decide by the words in detail.
type apiError struct {
	status int
	code   int
	title  string
	detail string
}

func (e *apiError) Error() string { return e.detail }

// An errorsBody is the answer to a request that has failed.
type errorsBody struct {
	Errors []errorBody `json:"errors"`
}

type errorBody struct {
	Code   int    `json:"code"`
	Title  string `json:"title"`
	Detail string `json:"detail"`
}

// A policyErrorBody is the errorsBody of the API for network policies.
type policyErrorBody struct {
	Error string `json:"error"`
}

// notFound returns the error for a missing resource, such as "App".
func notFound(what string) error {
	return &apiError{http.StatusNotFound, 10010, "CF-ResourceNotFound", what + " not found"}
}

func isNotFound(err error) bool {
	var e *apiError
	return (errors.As(err, &e) && e.status == http.StatusNotFound) || errors.Is(err, app.ErrNotFound)
}

// ignoreNotFound drops a not-found error, for deleting resources that may already be gone.
func ignoreNotFound(err error) error {
	if isNotFound(err) {
		return nil
	}
	return err
}

// unprocessable returns the error for a request that can't be fulfilled as it is.
func unprocessable(format string, args ...any) error {
	return &apiError{http.StatusUnprocessableEntity, 10008, "CF-UnprocessableEntity", fmt.Sprintf(format, args...)}
}

// respondError sends err. Of Lattice's errors, clients show the text only with some status codes.
func (s *Server) respondError(w http.ResponseWriter, r *http.Request, err error) {
	var out *apiError
	var login *uaaError
	switch {
	case errors.As(err, &login):
		writeJSON(w, login.status, login)
		return
	case errors.As(err, &out):
	case errors.Is(err, app.ErrForbidden):
		out = &apiError{http.StatusForbidden, 10003, "CF-NotAuthorized", err.Error()}
	case errors.Is(err, app.ErrUnauthorized):
		out = &apiError{http.StatusUnauthorized, 1000, "CF-InvalidAuthToken",
			"Your login has ended, or the token is not known here. Log in again with `cf login`."}
	case errors.Is(err, app.ErrNotFound):
		out = &apiError{http.StatusNotFound, 10010, "CF-ResourceNotFound", err.Error()}
	case errors.Is(err, app.ErrInvalid), errors.Is(err, app.ErrExists),
		errors.Is(err, app.ErrConflict), errors.Is(err, app.ErrImageUnavailable):
		out = &apiError{http.StatusUnprocessableEntity, 10008, "CF-UnprocessableEntity", err.Error()}
	case errors.Is(err, app.ErrUnavailable), errors.Is(err, app.ErrDiskFull):
		out = &apiError{http.StatusServiceUnavailable, 10015, "CF-ServiceUnavailable", err.Error()}
	case r.Context().Err() != nil:
		return
	default:
		s.cfg.Log.Error("request failed", "method", r.Method, "path", r.URL.Path, "err", err)
		out = &apiError{http.StatusInternalServerError, 10001, "UnknownError", err.Error()}
	}

	if strings.HasPrefix(r.URL.Path, "/networking/") {
		writeJSON(w, out.status, policyErrorBody{out.detail})
		return
	}
	writeJSON(w, out.status, errorsBody{[]errorBody{{out.code, out.title, out.detail}}})
}
