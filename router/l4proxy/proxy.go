// Package l4proxy serves PortRoutes: each has an external port, whose TCP connections or UDP packets are forwarded to
// the instances of an app. Begin with Proxy.proxyConn in tcp.go or Proxy.receive in udp.go.
package l4proxy

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/internal/netstack"
	"lattice/internal/notify"
	"lattice/router"
	"lattice/router/connlimit"
)

const acceptRetryDelay = 100 * time.Millisecond

// Config configures a Proxy. The zero value is ready to use.
type Config struct {
	// Host is the only address to listen on, besides loopback addresses named by a route; zero means all addresses.
	Host  netip.Addr
	Ports router.Ports           // the ports of the HTTP router, which serves any TCP routes there
	Local func(cell string) bool // see NewTableBuilder
	Log   *slog.Logger           // nil: no logging

	// Filter guards all ports. It may be nil.
	Filter *netstack.Filter

	// Floating lists addresses that this machine holds only at times. Their ports are always open, and so are ready
	// when an address arrives.
	Floating []netip.Addr

	// Peer returns the client's address for PROXY protocol headers, see router.Router.Peer. If Peer is nil, the
	// connection's remote address is used.
	Peer func(*net.TCPConn) net.Addr

	// IsContainer reports whether a client is in the private network, and ServesHost whether the HTTP router has a route for
	// a host. Nil means no.
	IsContainer func(netip.Addr) bool
	ServesHost  func(host string) bool

	// Conns limits TCP connections, and LimitedClient says which client a connection counts against; see router.Router.
	// UDP sessions have the same limits, but are counted apart, since anybody can forge their addresses. Nil means no
	// limits, and no trusted proxies.
	Conns         *connlimit.Limiter
	LimitedClient func(peer netip.Addr) netip.Addr

	// OnUnreachable is the same as in Options.
	OnUnreachable func(b *app.Backend, times int)

	// OnConnectionClosed is called after each client connection, and must not block.
	OnConnectionClosed func(*router.AccessEntry)
}

// A Proxy serves PortRoutes. TCP connections are balanced by least connections, and UDP packets by a hash of the
// client, so that a client keeps the same instance when the router restarts. Like the HTTP router, a Proxy ejects
// instances that refuse connections.
type Proxy struct {
	*router.Balancer
	cfg            Config
	changed        notify.Signal    // wakes Run when there are ports to open
	updated        notify.Broadcast // wakes connections that wait for an instance
	localAddresses func() ([]netip.Addr, error)
	dialer         net.Dialer
	turns          atomic.Uint64 // for round robin among equal instances
	sessions       udpSessions

	passesHTTP, passesHTTPS atomic.Bool // see Wants
	hasIPv6                 atomic.Bool

	mu        sync.Mutex                // guards the fields below
	apps      map[string][]route        // by name; only apps with PortRoutes
	listeners map[listenerKey]*listener // the listeners that have a route
	stats     map[routeKey]*routeStats  // of routes that exist or have open connections
	conns     map[*clientConn]bool      // TCP
	programs  map[string]string         // see programsOf
	ranges    []*socketRange            // among the sockets of listeners
	changes   int                       // counts when sockets may have been closed
	closed    bool
}

// A route is a PortRoute with its instances.
type route struct {
	app.PortRoute
	appName   string
	since     time.Time // see AppStatus.RouterPorts
	backends  []*app.Backend
	upstreams []*router.Upstream // parallel to backends
	awaited   bool               // app.Status.Awaited

	// For Compose services.
	compose   bool
	local     map[string]bool // instances on this machine, by Backend.Instance
	startedAt time.Time       // of the newest instance
}

// New returns a Proxy without routes.
func New(cfg Config) *Proxy {
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Peer == nil {
		cfg.Peer = (*net.TCPConn).RemoteAddr
	}
	if cfg.OnConnectionClosed == nil {
		cfg.OnConnectionClosed = func(*router.AccessEntry) {}
	}
	if cfg.IsContainer == nil {
		cfg.IsContainer = func(netip.Addr) bool { return false }
	}
	if cfg.ServesHost == nil {
		cfg.ServesHost = func(string) bool { return false }
	}
	if cfg.Conns == nil {
		cfg.Conns = connlimit.New(connlimit.Limits{})
	}
	if cfg.LimitedClient == nil {
		cfg.LimitedClient = netip.Addr.Unmap
	}
	if cfg.Local == nil {
		cfg.Local = func(string) bool { return false }
	}

	return &Proxy{
		Balancer:       router.NewBalancer(cfg.Log, cfg.OnUnreachable),
		cfg:            cfg,
		changed:        notify.NewSignal(),
		localAddresses: localAddresses,
		dialer:         net.Dialer{Timeout: router.DialTimeout, KeepAliveConfig: router.KeepAlive},
		sessions:       udpSessions{limits: cfg.Conns.Limits(), all: sessionSet{}, byClient: map[netip.Prefix]sessionSet{}},
		apps:           map[string][]route{},
		listeners:      map[listenerKey]*listener{},
		stats:          map[routeKey]*routeStats{},
		conns:          map[*clientConn]bool{},
	}
}

// Set adds or updates an app. The app's routes have the same instances as the routes in a Table. Open connections to
// other instances are not closed.
func (p *Proxy) Set(s *app.Status) {
	var routes []route
	for _, r := range s.App.OpenPortRoutes() {
		if !s.PortsClosed && (r.Passthrough || !p.isRouterPort(listenerOf(r))) {
			routes = append(routes, p.newRoute(s, r))
		}
	}
	if len(routes) == 0 {
		p.Remove(s.App.Name)
		return
	}

	p.mu.Lock()
	before := p.apps[s.App.Name]
	p.apps[s.App.Name] = routes
	if slices.EqualFunc(before, routes, sameClaim) {
		p.updateInstances(routes)
	} else {
		p.reconcile()
	}
	p.mu.Unlock()
	p.sessions.endStale(s.App.Name, routes, s.Instances)
}

// sameClaim reports whether two routes of an app only differ in their instances.
func sameClaim(a, b route) bool { return a.PortRoute == b.PortRoute && a.since.Equal(b.since) }

// updateInstances is reconcile for routes that only have other instances, which doesn't affect other apps. p.mu must be held.
func (p *Proxy) updateInstances(routes []route) {
	for _, r := range routes {
		l := p.listeners[listenerOf(r.PortRoute)]
		if l == nil {
			continue
		}

		match := routeMatch{r.Address, r.SNI}
		if old := l.routes[match]; old.appName == r.appName && sameClaim(old, r) { // otherwise it has lost a conflict
			r.upstreams = p.Retain(r.backends)
			l.routes[match] = r
			p.Release(old.upstreams)
		}
	}
	p.updated.Notify()
}

func (p *Proxy) newRoute(s *app.Status, from app.PortRoute) route {
	r := route{PortRoute: from, appName: s.App.Name, since: s.App.RouterPorts[from.ExternalPort], awaited: s.Awaited, compose: s.App.Compose}
	instances := s.Instances
	if r.PerInstance {
		instances = slices.DeleteFunc(slices.Clone(instances), func(in app.Instance) bool { return in.Index != r.Index })
	}

	if r.Protocol == app.TCP && r.Size() == 1 {
		r.backends = router.Backends(instances, r.Port, p.cfg.Local)
	} else { // the ports of a range have no host ports, either
		r.backends = router.UDPBackends(instances, r.Port, p.cfg.Local)
		for _, b := range r.backends {
			b.Protocol = r.Protocol
		}
	}

	if r.compose {
		r.local = map[string]bool{}
		for i, in := range instances {
			r.local[router.InstanceID(&instances[i])] = p.cfg.Local(in.Cell)
			if in.Started() && in.Since.After(r.startedAt) {
				r.startedAt = in.Since
			}
		}
	}
	return r
}

// Remove removes an app. An unknown name is ignored.
func (p *Proxy) Remove(name string) {
	p.mu.Lock()
	had := p.apps[name] != nil
	if had {
		delete(p.apps, name)
		p.reconcile()
	}
	p.mu.Unlock()

	if had {
		p.sessions.endStale(name, nil, nil)
	}
}

// reconcile updates listeners, stats and upstreams after a change of p.apps.
// p.mu must be held.
func (p *Proxy) reconcile() {
	var before []*router.Upstream
	opened := map[listenerKey]map[netip.Addr]bool{}
	for key, l := range p.listeners {
		for _, r := range l.routes {
			before = append(before, r.upstreams...)
		}
		opened[key] = l.addresses
		l.routes = map[routeMatch]route{}
		l.addresses = map[netip.Addr]bool{}
	}

	for _, stats := range p.stats {
		stats.removed = true
	}

	all := slices.Concat(slices.Collect(maps.Values(p.apps))...)
	slices.SortStableFunc(all, func(a, b route) int { return cmp.Or(a.since.Compare(b.since), cmp.Compare(a.appName, b.appName)) })
	for _, r := range all {
		p.addRoute(r)
	}

	for key, l := range p.listeners {
		l.closeUnused()
		if len(l.routes) == 0 {
			delete(p.listeners, key)
		} else if !maps.Equal(l.addresses, opened[key]) {
			p.changed.Notify()
		}
	}

	maps.DeleteFunc(p.stats, func(_ routeKey, stats *routeStats) bool { return stats.removed && stats.counts.Open == 0 })
	p.Release(before)
	p.passesHTTP.Store(p.listeners[p.routerPort(false)] != nil)
	p.passesHTTPS.Store(p.listeners[p.routerPort(true)] != nil)
	p.ranges = slices.DeleteFunc(p.ranges, (*socketRange).isClosed)
	p.changes++
	p.updated.Notify()
}

// addRoute adds a route to the port's listener. Conflicting routes are ignored: the brain only allows that at ports of
// the brain's own router, see AppStatus.RouterPorts.
func (p *Proxy) addRoute(r route) {
	at := listenerOf(r.PortRoute)
	l := p.listeners[at]
	if l == nil {
		l = newListener(at)
	}

	for _, other := range l.routes {
		if r.ConflictsWith(other.PortRoute) {
			return
		}
	}

	p.listeners[at] = l
	r.upstreams = p.Retain(r.backends)
	l.routes[routeMatch{r.Address, r.SNI}] = r
	l.addresses[r.Address] = true

	key := r.key()
	if p.stats[key] == nil {
		p.stats[key] = &routeStats{
			counts: app.PortRouteStats{ExternalPort: r.ExternalPort, Protocol: r.Protocol, Address: r.Address, SNI: r.SNI, App: r.appName},
		}
	}
	p.stats[key].removed = false
}

// Run serves all routes until ctx is done, and then closes all connections.
func (p *Proxy) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for ctx.Err() == nil {
		p.listen(ctx, &wg)
		select {
		case <-ctx.Done():
		case <-p.changed:
		case <-time.After(backoff.UntilTick(listenInterval)):
		}
	}

	p.mu.Lock()
	p.closed = true
	for _, l := range p.listeners {
		l.addresses = nil
		l.closeUnused()
	}
	for c := range p.conns {
		c.close()
	}
	p.mu.Unlock()

	p.sessions.endAll()
	wg.Wait()
	return nil
}

// noInstanceError is returned if no instance of the route accepts a connection.
func noInstanceError(r route, tried int) error {
	if tried == 0 {
		return fmt.Errorf("app %q has no healthy instance", r.appName)
	}
	return fmt.Errorf("none of the %d instances of app %q that were tried accepts connections", tried, r.appName)
}
