package router

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

// Apps can have a TCP route to a port that the router uses itself, such as 80. Then requests
// for localhost or an address of the machine go to the first app that asked for the port. In
// the table these are routes whose host is localhost:PORT. Routes with Passthrough aren't in it.

// Passthrough gives connections to ports of the router to the app that has a route with app.PortRoute.Passthrough.
type Passthrough interface {
	// Wants reports whether an app has such a route at the HTTP or HTTPS port. Wants is called for each connection, and
	// takes no lock.
	Wants(https bool) bool

	// Serve forwards a connection to the end, and then closes conn. If the connection is for a host with a route, Serve
	// only returns the bytes read so far, including early. peer is the client. Forwarding ends when ctx is done.
	Serve(ctx context.Context, conn *net.TCPConn, peer net.Addr, early []byte, https bool) (read []byte, served bool)
}

// Ports are the HTTP and HTTPS ports of a router; 0 means that a port is disabled.
type Ports struct{ HTTP, HTTPS int }

// Has reports whether port is the HTTP or HTTPS port.
func (p Ports) Has(port int) bool { return port != 0 && (port == p.HTTP || port == p.HTTPS) }

// localhostRules returns the rules for an app's TCP routes at ports of the router. TLS ends at
// the router, so HTTPS requests go where HTTP requests go: to the port that is published at the
// HTTP port, else to the primary port.
func localhostRules(s *app.Status, ports Ports) []hostRule {
	var rules []hostRule
	plain := 0
	i := slices.IndexFunc(s.App.PortRoutes, func(r app.PortRoute) bool { return r.Protocol == app.TCP && r.ExternalPort == ports.HTTP })
	if i >= 0 {
		plain = s.App.PortRoutes[i].Port
	}

	for _, r := range s.App.PortRoutes {
		if r.Protocol != app.TCP || !ports.Has(r.ExternalPort) || r.Passthrough || r.PerInstance || r.Size() > 1 || s.PortsClosed {
			continue
		}

		rule := hostRule{host: LocalhostAt(r.ExternalPort), port: r.Port, since: s.App.RouterPorts[r.ExternalPort]}
		if r.ExternalPort == ports.HTTPS {
			rule.port = plain
		}

		switch {
		case r.Address.IsLoopback():
			rule.options = app.LoopbackClients()
		case r.Address.IsValid():
			rule.host = net.JoinHostPort(r.Address.String(), strconv.Itoa(r.ExternalPort))
		}
		rules = append(rules, rule)
	}

	return rules
}

// LocalhostAt returns Route.Host for a port of the router.
func LocalhostAt(port int) string { return "localhost:" + strconv.Itoa(port) }

// isPortHost reports whether Route.Host is for a port of the router.
func isPortHost(host string) bool {
	return strings.Contains(host, ":") && !strings.HasSuffix(host, "]")
}

// lookupPort returns the route for a request to localhost or an IP address, or nil. local is where the request has
// arrived: a client can name any address, and routes for a specific address must not be reachable at other addresses.
func (t *Table) lookupPort(host, path string, local netip.AddrPort) *Route {
	port := int(local.Port())
	var buf [maxHostLen]byte
	if t.stopped[string(normalizeHost(&buf, host))] != "" {
		return nil
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}

	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		at := net.JoinHostPort(ip.String(), strconv.Itoa(port))
		if r := t.exactHosts.get(t.seed, []byte(at)).match(path); r != nil && ip == local.Addr() {
			return r
		}
	} else if !strings.EqualFold(host, "localhost") {
		return nil
	}
	return t.exactHosts.get(t.seed, []byte(LocalhostAt(port))).match(path)
}

// firstApp returns the app that asked first for the port of a host, in a slice, or an empty one.
func (b *TableBuilder) firstApp(host string) []string {
	var first []string
	var since time.Time
	for name, built := range b.apps {
		ar := findAppRoute(built.routes, host, "")
		if ar != nil && (first == nil || ar.since.Before(since) || (ar.since.Equal(since) && name < first[0])) {
			first = []string{name}
			since = ar.since
		}
	}
	return first
}

// AppAt returns the app that answers at localhost and a port of the router, or "".
func (r *Router) AppAt(port int) string {
	if route := r.table.Load().get(LocalhostAt(port), ""); route != nil && len(route.Apps) > 0 {
		return route.Apps[0]
	}
	return ""
}
