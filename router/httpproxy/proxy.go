// Package httpproxy is the part of the router that uses net/http. The package serves HTTP/2 from clients, HTTP/2 to
// instances, ACME challenges, and callers that need an http.Handler. Begin with Proxy.ServeHTTP.
package httpproxy

import (
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"lattice/router"
)

// A Proxy is an http.Handler that forwards requests with net/http.
type Proxy struct {
	Router  *router.Router
	log     *log.Logger // for net/http, which takes no slog.Logger
	dialer  *dialer
	buffers bufferPool
}

// New returns a Proxy for the routes of r.
func New(r *router.Router) *Proxy {
	return &Proxy{Router: r, log: slog.NewLogLogger(r.Log.Handler(), slog.LevelDebug), dialer: newDialer(r.Net)}
}

// A request is a request that is being forwarded.
type request struct {
	router.Request
	proxy  *Proxy
	in     *http.Request
	timers *requestTimers // nil: the route has no timeouts
	upload *borrowedBody  // nil: no body is being forwarded
	id     string         // X-Request-Id
}

// ServeHTTP forwards the request to an instance, and to another instance if the first can't be reached. Errors of the
// router itself have the cause in X-Cf-RouterError.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r := p.Router
	if r.IsACMEChallenge(req.URL.Path) && r.ACMEChallenge(w, req) {
		return
	}
	if r.IsWebhook(req.URL.Path) {
		r.Webhook(w, req)
		return
	}

	r.CountRequest()
	pr := &request{Request: r.NewRequest(r.Now()), proxy: p, in: req}
	if r.IsOwnHost(req.Host) {
		r.OwnHandler(w, req, requestHeader{pr}.IsHTTPS())
		return
	}
	defer pr.logAccess()

	if errResp := pr.assignOrWait(); errResp != nil {
		pr.respondError(w, errResp)
	} else {
		pr.serveHTTP(prepareWriter(w, req), req)
	}
	pr.Complete = true
}

// assignOrWait is assign, but waits if the app gets an instance soon.
func (r *request) assignOrWait() *router.ErrorResponse {
	changed := r.Router.TableChanged()
	errResp := r.assign()
	if errResp == nil || !errResp.Awaited || !r.Hold(0) {
		return errResp
	}
	defer r.Unhold()

	timeout := time.NewTimer(router.HoldTimeout)
	defer timeout.Stop()

	for errResp != nil && errResp.Awaited {
		select {
		case <-changed:
		case <-timeout.C:
			return errResp
		case <-r.in.Context().Done():
			return errResp
		}

		changed = r.Router.TableChanged()
		r.Arrived = r.Router.Now()
		errResp = r.assign()
	}

	return errResp
}

// assign finds the route and the first instance of the request, and returns an error response if either is missing, or
// if the client has no access.
func (r *request) assign() *router.ErrorResponse {
	if r.in.Method == http.MethodConnect {
		return &router.ErrorResponse{
			Status:  http.StatusBadRequest,
			Cause:   "connect_refused",
			Message: "CONNECT is not supported: the router does not open tunnels to other hosts",
		}
	}
	if r.in.Host == "" {
		return &router.ErrorResponse{Status: http.StatusBadRequest, Cause: "empty_host", Message: "the request has no Host header: send one"}
	}
	if strings.Contains(r.in.RequestURI, " ") { // possible in HTTP/2; in the request line of HTTP/1 it would end the target
		return &router.ErrorResponse{Status: http.StatusBadRequest, Cause: "bad_request", Message: "the request target contains a space"}
	}

	target := router.Target{Method: r.in.Method, HTTPS: requestScheme(r.in) == "https", Host: r.in.Host, Path: r.in.URL.Path}
	if local, ok := r.in.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); ok {
		target.Local = local.AddrPort().Addr().Unmap().WithZone("")
	}
	target.RawPath = rawPath(r.in.RequestURI)
	if target.RawPath == "" {
		target.RawPath = escapedPath(r.in.URL)
	}
	if want := r.in.Header["X-Cf-App-Instance"]; len(want) > 0 {
		target.WantsInstance = true
		target.Instance = want[0]
	}
	if errResp := r.FindRoute(target); errResp != nil {
		return errResp
	}

	info := requestHeader{r}
	if errResp := r.CheckAccess(info); errResp != nil {
		return errResp
	}
	if check := r.PasswordCheck(info); check != nil {
		if errResp := check(); errResp != nil {
			return errResp
		}
	}
	return r.AssignInstance()
}

// prepareWriter returns a ResponseWriter for full-duplex bodies and upgrades.
func prepareWriter(w http.ResponseWriter, req *http.Request) http.ResponseWriter {
	if req.ContentLength != 0 {
		// Without this the server discards the rest of the body when the app responds before reading everything. An
		// error means that w doesn't need the setting (HTTP/2) or isn't a net/http server's.
		_ = http.NewResponseController(w).EnableFullDuplex()
	}
	if req.Header["Upgrade"] != nil {
		return upgradeWriter{w}
	}
	return w
}

// respondError sends an error to the client.
func (r *request) respondError(w http.ResponseWriter, errResp *router.ErrorResponse) {
	r.Status = errResp.Status
	r.SetErrorPage(errResp, r.in.Header["Accept"], r.in.Header.Get("X-Request-Id"))
	errResp.EachHeader(w.Header().Set)
	r.closeIfUploading(w.Header())
	w.WriteHeader(errResp.Status)
	// An error means that the client has disconnected.
	_, _ = w.Write([]byte(errResp.Body()))
}
