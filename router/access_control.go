package router

import (
	"math"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"
)

// CheckAccess applies the access rules except basic auth: allowed networks, the redirect to HTTPS and rate limits. It
// returns nil if the request is allowed. CheckAccess also reads the request's keys for the load balancer.
func (req *Request) CheckAccess(info RequestInfo) *ErrorResponse {
	for _, route := range req.guards {
		if errResp := req.checkRules(route, info); errResp != nil {
			return errResp
		}
	}

	if req.Policy == nil {
		return nil
	}

	req.readBalancerKeys(info)
	return req.checkRules(req.route, info)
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
	if !strings.HasPrefix(target, "/") {
		target = "/"
	}

	url := "https://" + host + target
	return &ErrorResponse{
		Status:  http.StatusPermanentRedirect,
		Cause:   "https_only",
		Message: "this app requires HTTPS",
		headers: [][2]string{{"Location", url}},
	}
}
