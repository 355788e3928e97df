package router

import (
	"log/slog"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"lattice/app"
	"lattice/internal/netstack"
	"lattice/internal/notify"
	"lattice/router/connlimit"
)

// Options of a Router. The zero value is ready to use.
type Options struct {
	Log *slog.Logger // nil: no logging

	// OnUnreachable is called when connecting to an instance has failed times times in a row, at most once every few
	// seconds per instance. The function runs while a request waits, possibly several times at once, and must not
	// block.
	OnUnreachable func(b *app.Backend, times int)

	// OnAccess is called at the end of each request that matched a route. The function runs before the next request of
	// the connection is read and must not block.
	OnAccess func(*AccessEntry)

	// TrustedProxies are the networks of proxies in front of the router. Only their forwarding headers, such as
	// X-Forwarded-For, are used; those of other clients are discarded. Containers only count as part of networks within
	// the private network.
	TrustedProxies []netip.Prefix

	// ProxyProtocol means that connections begin with a PROXY protocol header. This applies to connections from
	// TrustedProxies or, if that list is empty, to all connections that don't come from containers.
	ProxyProtocol bool

	ConnLimits connlimit.Limits // zero means no limits

	// FirstRequestGrace is how long a router that is stopping waits for a new connection's first request, counted from when the
	// connection was accepted. Clients repeat a request if a reused connection is closed, but not if a new one is.
	FirstRequestGrace time.Duration

	// Ports are where clients reach the router. Redirects point to the HTTPS port; 0 is 443.
	Ports Ports

	HasCertificate func(host string) bool // see app.Routers; nil: no host has one

	Passthrough Passthrough // nil: the router serves all connections to Ports

	// ErrorPages are shown to browsers for errors of the router. nil: plain text.
	ErrorPages *ErrorPages

	// ACMEChallenge handles requests under /.well-known/acme-challenge/. If ACMEChallenge is nil or returns false, the
	// request goes to the app.
	ACMEChallenge func(w http.ResponseWriter, req *http.Request) bool

	// Webhook answers the requests below app.WebhookPath, for any host. If Webhook is nil, these requests go to the
	// apps.
	Webhook http.HandlerFunc

	// OwnHandler answers all requests for OwnHost, which is in lower case, whatever routes there
	// are. https says whether the client used TLS. Empty: there is no such host.
	OwnHost    string
	OwnHandler func(w http.ResponseWriter, req *http.Request, https bool)

	// Net is how package httpproxy reaches instances. The zero value is the kernel's, which the other proxies always use.
	Net netstack.Network
}

// A Router holds the state that the servers in http1 and httpproxy share: the route table, the load balancer and the
// statistics. Requests read the table without locking.
type Router struct {
	Options // not modified once the router is serving
	*Balancer
	Conns *connlimit.Limiter // of clients, at all TCP ports

	table     atomic.Pointer[Table]
	sources   atomic.Pointer[app.ContainerSources]
	dashboard atomic.Pointer[url.URL]     // may be nil
	proxies   atomic.Pointer[app.Proxies] // of the whole cluster
	untrusted untrustedProxies
	changed   notify.Broadcast // of the table
	counters  counters
	held      heldRequests
	hashing   hashingSlots

	mu       sync.Mutex                             // guards the fields below; held during Swap
	appStats map[string]*appStats                   // by app
	budgets  map[string]weak.Pointer[projectBudget] // by app.LimitGroup
}

// New returns a Router whose table is empty until the first Swap.
func New(o Options) *Router {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	r := &Router{Options: o, Balancer: NewBalancer(o.Log, o.OnUnreachable), appStats: make(map[string]*appStats)}
	r.budgets = make(map[string]weak.Pointer[projectBudget])
	r.hashing = newHashingSlots()
	r.Conns = connlimit.New(o.ConnLimits)
	r.table.Store(newTable())
	r.SetContainerSources(app.ContainerSources{})
	r.SetProxies(app.Proxies{})
	return r
}

// HasHost reports whether the table has a route for exactly this host. Wildcards
// don't count.
func (r *Router) HasHost(host string) bool {
	var buf [maxHostLen]byte
	t := r.table.Load()
	return t.exactHosts.get(t.seed, normalizeHost(&buf, host)) != nil
}

// ServesHost reports whether a Host header or TLS server name is the router's own or has a route, for any path. Wildcards count,
// and so do the hosts of stopped apps.
func (r *Router) ServesHost(host string) bool {
	var buf [maxHostLen]byte
	t := r.table.Load()
	h := normalizeHost(&buf, host)
	for i := 1; i < len(h) && t.wildcardHosts != nil; i++ {
		if h[i] == '.' && t.wildcardHosts.get(t.seed, h[i+1:]) != nil {
			return true
		}
	}
	return t.exactHosts.get(t.seed, h) != nil || r.IsOwnHost(host) || r.IsDashboardHost(host) || t.keeperOf(h, len(h)) != ""
}

// AppsOf returns the sorted names of the apps that have a route for exactly this host, which may be a wildcard.
func (r *Router) AppsOf(host string) []string {
	var buf [maxHostLen]byte
	t := r.table.Load()
	var names []string

	hosts := t.exactHosts
	if parent, ok := strings.CutPrefix(host, "*."); ok && t.wildcardHosts != nil {
		hosts = t.wildcardHosts
		host = parent
	}
	if h := hosts.get(t.seed, normalizeHost(&buf, host)); h != nil {
		for _, route := range h.appendTo(nil) {
			names = append(names, route.Apps...)
		}
	}

	slices.Sort(names)
	return slices.Compact(names)
}

// IsForkHost reports whether a fork has a route for exactly this host.
func (r *Router) IsForkHost(host string) bool {
	var buf [maxHostLen]byte
	t := r.table.Load()
	h := t.exactHosts.get(t.seed, normalizeHost(&buf, host))
	return h != nil && slices.ContainsFunc(h.appendTo(nil), func(route *Route) bool { return route.forkOf != "" })
}

// IsOwnHost reports whether a Host header names Options.OwnHost.
func (r *Router) IsOwnHost(host string) bool {
	if r.OwnHost == "" {
		return false
	}
	var buf [maxHostLen]byte
	return string(normalizeHost(&buf, host)) == r.OwnHost
}

// IsACMEChallenge reports whether a request for this path may be an ACME challenge, which
// Options.ACMEChallenge handles.
func (r *Router) IsACMEChallenge(path string) bool {
	return r.ACMEChallenge != nil && strings.HasPrefix(path, "/.well-known/acme-challenge/")
}

// IsWebhook reports whether Options.Webhook answers a request for this path.
func (r *Router) IsWebhook(path string) bool {
	return r.Webhook != nil && strings.HasPrefix(path, app.WebhookPath)
}

// CloseIdle closes all idle connections to instances.
func (r *Router) CloseIdle() {
	r.Balancer.mu.Lock()
	all := slices.Concat(slices.Collect(maps.Values(r.upstreams))...)
	r.Balancer.mu.Unlock()
	for _, up := range all {
		up.closeIdle()
	}
}
