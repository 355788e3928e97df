package app

import (
	"cmp"
	"slices"
	"strings"
)

// DefaultRoutes returns the routes of an app that defines no routes: first a route for the primary port, then a route
// for each port of the app or its instances. If a port is published only on loopback, the route is limited to loopback
// clients too. The standard port of a database gets no route, so the result may be empty. The caller may modify it.
func (s *Status) DefaultRoutes() []Route {
	ports := slices.Clone(s.App.Ports)
	for i := range s.Instances {
		for _, p := range s.Instances[i].Ports { // they may come from the image
			if !s.Instances[i].Stray && p.StandIn == 0 && !slices.Contains(ports, p.Container) {
				ports = append(ports, p.Container)
			}
		}
	}

	routes := make([]Route, 0, 1+len(ports))
	for _, port := range append([]int{0}, ports...) {
		if isDatabasePort(cmp.Or(port, cmp.Or(ports...))) {
			continue
		}

		r := Route{Host: s.App.DefaultHost(port), Port: port}
		if s.App.isLoopbackOnly(port, cmp.Or(ports...)) {
			r.Options = LoopbackClients()
		}
		routes = append(routes, r)
	}
	return routes
}

// LoopbackClients returns the options of a route that is only for clients on the router's machine.
func LoopbackClients() *RouteOptions {
	return &RouteOptions{AllowedIPs: []string{"127.0.0.0/8", "::1"}}
}

// isLoopbackOnly reports whether a port has TCP routes, and the user has put all of them at loopback addresses. 0 is the primary port.
func (r Routing) isLoopbackOnly(port, primary int) bool {
	found := false
	for _, p := range r.PortRoutes {
		if p.Protocol != TCP || cmp.Or(p.Port, primary) != cmp.Or(port, primary) {
			continue
		}
		if !p.Plain().Address.IsLoopback() {
			return false
		}
		found = true
	}
	return found
}

// HasDefaultRoutes reports whether the app is reached at DefaultHost.
func (r Routing) HasDefaultRoutes() bool { return len(r.Routes) == 0 && !r.NoRoutes }

// WithDomains returns p with other Domains.
func (p Project) WithDomains(add, remove []string) Project {
	all := slices.Concat(p.Domains, add)
	slices.Sort(all)
	p.Domains = slices.DeleteFunc(slices.Compact(all), func(d string) bool { return slices.Contains(remove, d) })
	if len(p.Domains) == 0 {
		p.Domains = nil
	}
	return p
}

// ValidateDomain returns an ErrInvalid unless a project can be given the domain. IP addresses are no domains.
func ValidateDomain(domain string) error {
	_, topLevel, _ := strings.CutLast(domain, ".")
	if !IsHostname(domain) || strings.Trim(topLevel, "0123456789") == "" {
		return Invalid("invalid domain %s: use a name such as example.com, in lower case; it includes all names below it", quote(domain))
	}
	return nil
}

// IsServer reports whether a has routes or published ports that its user has asked for, so that even an exit with code 0 is an outage.
func (a *App) IsServer() bool {
	return !a.Origin.OneOff && (len(a.Routes) > 0 || len(a.PortRoutes) > 0)
}
