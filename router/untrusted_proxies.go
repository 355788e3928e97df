package router

import (
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"lattice/app"
)

const (
	maxUntrustedProxies = 4         // that a router remembers; any client can pose as one
	proxyMemory         = time.Hour // how long after its last request a proxy is reported
)

// untrustedProxies are the latest peers that have said that their visitors use HTTPS, and that the router didn't believe.
type untrustedProxies struct {
	mu   sync.Mutex // guards seen
	seen []seenProxy
}

type seenProxy struct {
	name        string // for app.ParseProxies
	peer        netip.Addr
	since, last time.Time
}

// isUntrustedProxy reports whether a peer that isn't trusted says that the visitor uses HTTPS.
func (r *Router) isUntrustedProxy(info RequestInfo) bool {
	return FirstHeader(info, "X-Forwarded-Proto") == "https" && !r.IsTrustedProxy(info.Peer())
}

// noticeLikelyProxy remembers an untrusted proxy at an address where proxies usually are. Scanners on the internet send such headers,
// too, and so do apps that call each other.
func (r *Router) noticeLikelyProxy(info RequestInfo) {
	if peer := info.Peer(); r.isUntrustedProxy(info) && app.IsLikelyProxy(peer) && !r.IsContainer(peer) {
		r.noticeProxy(peer)
	}
}

// refuseProxy returns the response to an untrusted proxy whose visitor would be redirected to HTTPS for ever.
func (r *Router) refuseProxy(peer netip.Addr) *ErrorResponse {
	r.noticeProxy(peer)
	return &ErrorResponse{
		Status:  http.StatusForbidden,
		Cause:   "untrusted_proxy",
		Message: "this app requires HTTPS, and the proxy in front of it isn't a trusted proxy: an admin finds the remedy with 'ltc doctor'",
	}
}

func (r *Router) noticeProxy(peer netip.Addr) {
	u := &r.untrusted
	if !u.mu.TryLock() { // requests don't wait, and the proxy will send more
		return
	}
	defer u.mu.Unlock()

	now := time.Now()
	proxy := seenProxy{name: app.ProxyName(peer, r.sources.Load().Range), peer: peer, since: now, last: now}
	u.seen = slices.DeleteFunc(u.seen, func(p seenProxy) bool { return now.Sub(p.last) >= proxyMemory })
	if i := slices.IndexFunc(u.seen, func(p seenProxy) bool { return p.name == proxy.name }); i >= 0 {
		proxy.since = u.seen[i].since
		u.seen = slices.Delete(u.seen, i, i+1)
	}
	if len(u.seen) == maxUntrustedProxies {
		u.seen = slices.Delete(u.seen, 0, 1)
	}
	u.seen = append(u.seen, proxy)
}

// ProxyProblems returns the proxies that have recently sent requests and aren't trusted, each with the command that trusts it.
func (r *Router) ProxyProblems(now time.Time) (all []app.Problem) {
	r.untrusted.mu.Lock()
	seen := slices.Clone(r.untrusted.seen)
	r.untrusted.mu.Unlock()

	for _, p := range seen {
		if now.Sub(p.last) >= proxyMemory || r.IsTrustedProxy(p.peer) {
			continue
		}

		advice := "makes it a trusted proxy; only run that if you use this proxy"
		if r.IsContainer(p.peer) {
			advice += ", because every container can then claim any address"
		}
		all = append(all, app.Problem{
			What:    "doesn't trust the proxy at " + p.name,
			Error:   "apps see its address instead of the visitor's and take HTTPS for HTTP, and routes with redirect-https refuse its requests",
			Since:   p.since.UTC(),
			Command: r.Proxies().CommandToTrust(p.name),
			Advice:  advice,
		})
	}
	return all
}
