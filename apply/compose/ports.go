package compose

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"lattice/app"
)

// minRange is how many consecutive ports become one route. In a shorter range, each port has a route and a URL.
const minRange = 17

// publish gives a the ports that the service publishes.
func (c converter) publish(a *app.App) {
	var routes []app.PortRoute
	seen := map[app.PortRoute]int{}
	for _, p := range c.service.Ports {
		r, ok := c.portRoute(p)
		switch i, isKnown := seen[r.Plain()]; {
		case !ok:
		case isKnown:
			// An override file adds to the ports, so one can be there with and without 0.0.0.0.
			routes[i].AllAddresses = routes[i].AllAddresses || r.AllAddresses
		default:
			seen[r.Plain()] = len(routes)
			routes = append(routes, r)
		}
	}

	a.PortRoutes = joinRanges(routes)
	for _, r := range a.PortRoutes {
		if r.Protocol == app.TCP && r.Size() == 1 {
			a.Ports = appendUnique(a.Ports, r.Port)
			a.NoRoutes = false
		}
	}

	if c.service.NetworkMode == "host" { // the service has the machine's ports anyway
		a.PortRoutes = nil
	}
}

// portRoute returns the route for a port of the service. If the host port is missing or is a range, each container gets
// a separate port.
func (c converter) portRoute(p types.ServicePortConfig) (r app.PortRoute, ok bool) {
	if !slices.Contains([]string{"", "tcp", "udp"}, p.Protocol) {
		c.addUnsupported("ports %d/%s: only TCP and UDP ports can be opened", p.Target, p.Protocol)
		return r, false
	}

	host := ""
	if p.HostIP != "" {
		host = net.JoinHostPort(strings.Trim(p.HostIP, "[]"), "")
	}

	r, err := app.ParsePortRoute(app.Transport(p.Protocol), fmt.Sprintf("%s%s:%d", host, cmp.Or(p.Published, "0"), p.Target))
	if err != nil {
		c.addUnsupported("ports %s%s:%d: not a port", host, p.Published, p.Target)
		return r, false
	}

	r.PerInstance = r.ExternalPort == 0 || r.LastExternalPort != 0
	return r, true
}

// joinRanges merges the routes of at least minRange consecutive ports into a single route. The order is otherwise
// preserved.
func joinRanges(routes []app.PortRoute) []app.PortRoute {
	shifted := func(r app.PortRoute, by int) app.PortRoute {
		r.Port += by
		if r.ExternalPort != 0 {
			r.ExternalPort += by
		}
		return r
	}

	has := make(map[app.PortRoute]bool, len(routes))
	for _, r := range routes {
		has[r] = r.LastExternalPort == 0
	}

	var joined []app.PortRoute
	inRange := map[app.PortRoute]bool{}
	for _, r := range routes {
		if inRange[r] {
			continue
		}

		from, to := 0, 0
		for has[r] && has[shifted(r, from-1)] {
			from--
		}

		for has[r] && has[shifted(r, to+1)] {
			to++
		}

		if to-from+1 >= minRange {
			for i := from; i <= to; i++ {
				inRange[shifted(r, i)] = true
			}
			last := shifted(r, to)
			r = shifted(r, from)
			r.LastExternalPort = last.ExternalPort
			r.LastPort = last.Port
		}
		joined = append(joined, r)
	}

	return joined
}
