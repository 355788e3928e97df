package l4proxy

import (
	"cmp"
	"slices"

	"lattice/app"
)

// Problem returns why the port of a route can't be opened, or "".
func (p *Proxy) Problem(r app.PortRoute) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.listeners[listenerOf(r)]; l != nil {
		return l.problem(r)
	}
	return ""
}

// RouteStatuses returns all routes, sorted by port.
func (p *Proxy) RouteStatuses() []app.RouteStatus {
	p.mu.Lock()
	defer p.mu.Unlock()

	all := make([]app.RouteStatus, 0, len(p.listeners))
	for _, l := range p.listeners {
		for _, r := range l.routes {
			counts := p.stats[r.key()].snapshot()
			s := app.RouteStatus{
				ExternalPort:     r.ExternalPort,
				LastExternalPort: r.LastExternalPort,
				Protocol:         r.Protocol,
				Address:          r.Address,
				Host:             r.SNI,
				Apps:             []string{r.appName},
				Options:          r.Options(),
				Problem:          l.problem(r.PortRoute),
				Connections:      &counts,
				Backends:         []app.BackendStatus{},
			}
			for _, up := range r.upstreams {
				s.Backends = append(s.Backends, up.Status())
			}
			all = append(all, s)
		}
	}

	slices.SortFunc(all, func(a, b app.RouteStatus) int {
		return cmp.Or(cmp.Compare(a.ExternalPort, b.ExternalPort),
			cmp.Compare(a.Protocol, b.Protocol), a.Address.Compare(b.Address), cmp.Compare(a.Host, b.Host))
	})
	return all
}

// Counts returns the statistics of each route since its creation, sorted by port.
func (p *Proxy) Counts() []app.PortRouteStats {
	p.mu.Lock()
	defer p.mu.Unlock()

	all := make([]app.PortRouteStats, 0, len(p.stats))
	for key, stats := range p.stats {
		c := stats.snapshot()
		if l := p.listeners[key.listenerKey]; l != nil {
			c.Problem = l.problem(app.PortRoute{Address: c.Address})
		}
		all = append(all, c)
	}

	slices.SortFunc(all, func(a, b app.PortRouteStats) int {
		return cmp.Or(cmp.Compare(a.ExternalPort, b.ExternalPort), cmp.Compare(a.Protocol, b.Protocol),
			a.Address.Compare(b.Address), cmp.Compare(a.SNI, b.SNI), cmp.Compare(a.App, b.App))
	})
	return all
}

// Backends returns the instances of all routes without duplicates.
func (p *Proxy) Backends() []app.BackendStatus { return p.Statuses() }

// A routeKey identifies the statistics of a route.
type routeKey struct {
	listenerKey
	routeMatch
	app string
}

func (r route) key() routeKey {
	return routeKey{listenerOf(r.PortRoute), routeMatch{r.Address, r.SNI}, r.appName}
}

// routeStats are the statistics of a route, guarded by Proxy.mu.
type routeStats struct {
	counts  app.PortRouteStats // bytes are of closed connections only
	conns   map[*connection]bool
	removed bool // the route was removed
}

// snapshot returns the statistics including the bytes of open connections.
func (s *routeStats) snapshot() app.PortRouteStats {
	c := s.counts
	for conn := range s.conns {
		conn.updateByteCounts()
		c.Received += conn.bytesReceived
		c.Sent += conn.bytesSent
	}
	return c
}
