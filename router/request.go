package router

import (
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

// A Request is the state of a request that both HTTP paths share: the route, the candidate instances, the instances
// already tried, and the result.
type Request struct {
	Assignment
	Router *Router
	target Target

	table     *Table
	route     *Route
	guards    []*Route       // other routes whose access rules apply, too; see path_guards.go
	heldIn    *projectBudget // see Hold; nil: it isn't held
	heldSize  int
	Policy    *Policy     // the route's policy; nil if the route has no options
	IsHTTPS   bool        // the client uses HTTPS; only set if there is a policy
	upstreams []*Upstream // instances the request may go to; never empty

	forkCookie string // the Set-Cookie header if this request logs in to a fork; only to be sent once the password is checked

	Status   int  // of the response
	Complete bool // the response was sent completely
}

// NewRequest returns a request that arrived at that time.
func (r *Router) NewRequest(arrived time.Duration) Request {
	return Request{Router: r, Assignment: Assignment{balancer: r.Balancer, Arrived: arrived}}
}

// A Target is the part of a request that determines the route.
type Target struct {
	Method        string
	HTTPS         bool       // the client uses TLS
	Local         netip.Addr // the address of this machine to which the client connected
	Host          string     // Host header, with or without a port
	Path          string     // unescaped
	RawPath       string     // as sent to the instance
	WantsInstance bool       // the request has X-Cf-App-Instance
	Instance      string     // value of X-Cf-App-Instance
}

// FindRoute looks up the route of the request, and returns an error response if there is no route or no instance.
func (req *Request) FindRoute(target Target) *ErrorResponse {
	req.target = target
	if errResp := req.findRouteIn(req.Router.table.Load()); errResp != nil {
		return errResp
	}
	if !isPlainHost(target.Host) {
		return &ErrorResponse{Status: http.StatusBadRequest, Cause: "bad_request", Message: "the Host header is not a host name"}
	}
	req.guards = req.table.otherGuards(target.Host, target.RawPath, req.route)
	return nil
}

func (req *Request) findRouteIn(t *Table) *ErrorResponse {
	route := t.Lookup(req.target.Host, req.target.Path)

	// An app that had the dashboard's host before the dashboard did keeps it, and 'ltc doctor' names the app.
	if hasExactRoute := route != nil && route.Host[0] != '*'; !hasExactRoute && req.Router.IsDashboardHost(req.target.Host) {
		return req.Router.dashboardRedirect()
	}
	if route == nil {
		port := req.Router.Ports.HTTP
		if req.target.HTTPS {
			port = req.Router.Ports.HTTPS
		}
		route = t.lookupPort(req.target.Host, req.target.Path, netip.AddrPortFrom(req.target.Local, uint16(port)))
	}

	req.route = route
	if route == nil {
		return &ErrorResponse{
			Status:  http.StatusNotFound,
			Cause:   "unknown_route",
			Message: "no app has a route for " + strconv.QuoteToASCII(req.target.Host),
		}
	}
	if len(route.Backends) == 0 {
		return &ErrorResponse{
			Status:  http.StatusServiceUnavailable,
			Cause:   "no_endpoints",
			Message: "the app at " + strconv.QuoteToASCII(req.target.Host) + " has no healthy instance right now",
			Awaited: route.awaited,
		}
	}

	ups := *route.upstreams.Load()
	if req.target.WantsInstance {
		i := findInstance(route.Backends, req.target.Instance)
		if i < 0 {
			return &ErrorResponse{
				Status: http.StatusBadRequest,
				Cause:  "unknown_route",
				Message: "X-Cf-App-Instance must be APP:INDEX of a healthy instance; there is no " +
					strconv.QuoteToASCII(req.target.Instance),
			}
		}
		ups = ups[i : i+1]
	}

	req.table = t
	req.Policy = route.Policy
	req.upstreams = ups
	req.balance = nil
	if req.Policy != nil {
		req.balance = &req.Policy.balance
	}
	return nil
}

// findInstance returns the index in backends of the instance "APP:INDEX", or -1.
func findInstance(backends []*app.Backend, want string) int {
	name, number, _ := strings.Cut(want, ":")
	index, err := strconv.Atoi(number)
	if err != nil {
		return -1
	}

	for i, b := range backends {
		if b.App == name && b.Index == index {
			return i
		}
	}
	return -1
}

// AssignInstance assigns the request to a first instance. It returns the router's own response instead if the request
// is for a sleep path, or all instances have reached their connection limit.
func (req *Request) AssignInstance() *ErrorResponse {
	if t := &req.target; slices.Contains(req.route.sleepPaths, t.Path) && (t.Method == "GET" || t.Method == "HEAD") {
		return &ErrorResponse{Status: http.StatusOK, Message: "OK"}
	}
	req.turn = req.route.nextTurn.Add(1) - 1
	if !req.Pick(req.upstreams) {
		return connectionLimitReached()
	}
	return nil
}

// assignAnother assigns the request to an instance that wasn't tried before, of the newest table. The result is false
// if no instance is left or if the request may not be retried any more.
func (req *Request) assignAnother() bool {
	if t := req.Router.table.Load(); t != req.table {
		_ = req.findRouteIn(t) // if the route was removed, keep its old instances
	}
	return req.Pick(req.upstreams)
}

// RetryAfter is called when an attempt has failed with err. If resending is safe, RetryAfter assigns the request to
// another instance, and reports whether that succeeded. Resending is safe if connecting failed and bodyUnsent returns
// true. If the instance may have received the request, retryable decides.
func (req *Request) RetryAfter(err error, bodyUnsent, retryable func() bool) bool {
	req.Router.Log.Debug("attempt failed", "app", req.Backend.App, "instance", req.Backend.Index, "addr", req.Backend.Addr, "err", err)
	if isDialError(err) {
		req.Failed(err)
		return bodyUnsent() && req.assignAnother()
	}
	req.Connected()
	return retryable() && req.assignAnother()
}

// RejectsUpload reports whether a status says that the instance doesn't want a request's body. The instance then often closes its
// connection with unread data, which resets it. So for such a response without a length, a reset is the normal end.
func RejectsUpload(status int) bool { return status >= 400 }

// IsIdempotent reports whether a request with this method may be sent twice.
func IsIdempotent(method string) bool {
	switch method {
	case "GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE":
		return true
	}
	return false
}

// EachAddedHeader calls f with the headers that the router adds to an instance's response, apart from the route's header rules.
func (req *Request) EachAddedHeader(f func(name, value string)) {
	if cookie := req.stickyCookie(); cookie != "" {
		f("Set-Cookie", cookie)
	}
	if req.forkCookie != "" {
		f("Set-Cookie", req.forkCookie)
	}
	if req.Policy != nil && req.Policy.forkLogin != nil { // a shared cache can't tell that a cookie protects the response
		f("Cache-Control", "private")
	}
}
