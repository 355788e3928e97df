package router

import (
	"math"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

// CheckAccess applies the access rules except basic auth: allowed networks, redirects and rate limits. It
// returns nil if the request is allowed. CheckAccess also reads the request's keys for the load balancer.
func (req *Request) CheckAccess(info RequestInfo) *ErrorResponse {
	req.Router.noticeLikelyProxy(info)
	for _, route := range req.guards {
		if errResp := req.checkRules(route, info); errResp != nil {
			return errResp
		}
	}

	if req.Policy == nil {
		return nil
	}

	req.readBalancerKeys(info)
	if errResp := req.checkRules(req.route, info); errResp != nil || req.route.redirectHost == "" {
		return errResp
	}
	return req.hostRedirect(info)
}

// checkRules applies the access rules of one route, which has a Policy.
func (req *Request) checkRules(route *Route, info RequestInfo) *ErrorResponse {
	p := route.Policy
	if !p.hasAccessRules {
		return nil
	}
	if p.allowedNetworks != nil && !containsAddr(p.allowedNetworks, info.ClientIP()) {
		return &ErrorResponse{Status: http.StatusForbidden, Cause: "ip_not_allowed", Message: "access from this address is not allowed"}
	}
	if p.redirectHTTPS && !info.IsHTTPS() {
		if req.Router.isUntrustedProxy(info) { // the visitor would come back with the same request
			return req.Router.refuseProxy(info.Peer())
		}
		return req.Router.httpsRedirect(req.target.Host, info.RequestURI())
	}

	now := req.Router.Now()
	if p.rateLimit != nil {
		if wait := p.rateLimit.take(now); wait > 0 {
			return rateLimited("too many requests to the app, try again later", wait)
		}
	}
	if p.clientRateLimit != nil {
		if wait := route.budget.clients.take(now, p.clientRateLimit, info.ClientIP()); wait > 0 {
			return rateLimited("too many requests from this address, try again later", wait)
		}
	}
	return nil
}

// containsAddr reports whether one of the networks contains the address.
func containsAddr(networks []netip.Prefix, a netip.Addr) bool {
	for _, n := range networks {
		if n.Contains(a) {
			return true
		}
	}
	return false
}

// rateLimited returns an error response that asks the client to wait.
func rateLimited(message string, wait time.Duration) *ErrorResponse {
	seconds := strconv.Itoa(int(math.Ceil(wait.Seconds())))
	return &ErrorResponse{
		Status:  http.StatusTooManyRequests,
		Cause:   "rate_limited",
		Message: message,
		headers: [][2]string{{"Retry-After", seconds}},
	}
}

// httpsRedirect returns a redirect to the same URL with HTTPS.
func (r *Router) httpsRedirect(host, target string) *ErrorResponse {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
		if strings.Contains(name, ":") {
			host = "[" + name + "]"
		}
	}
	if r.Ports.HTTPS != 0 && r.Ports.HTTPS != 443 {
		host += ":" + strconv.Itoa(r.Ports.HTTPS)
	}
	return redirect("https://"+host, target, "https_only", "this app requires HTTPS")
}

// hostRedirect returns a redirect to the same path at the app's primary host. Visitors keep their scheme and port, which may be a
// proxy's, unless they come directly and can change to HTTPS.
func (req *Request) hostRedirect(info RequestInfo) *ErrorResponse {
	r, host := req.Router, req.route.redirectHost
	scheme := "http://"
	if info.IsHTTPS() || r.isUntrustedProxy(info) {
		scheme = "https://"
	}

	origin := scheme + host
	if _, port, err := net.SplitHostPort(req.target.Host); err == nil {
		origin += ":" + port
	}
	if scheme == "http://" && r.HasCertificate != nil && r.HasCertificate(host) && !r.IsTrustedProxy(info.Peer()) {
		origin = app.Routers{HTTPSPort: r.Ports.HTTPS}.Origin(host, true)
	}
	return redirect(origin, info.RequestURI(), "other_host", "this app is at "+origin)
}

func redirect(origin, target, cause, message string) *ErrorResponse {
	if !strings.HasPrefix(target, "/") {
		target = "/"
	}
	return &ErrorResponse{
		Status:  http.StatusPermanentRedirect,
		Cause:   cause,
		Message: message,
		headers: [][2]string{{"Location", origin + target}},
	}
}
