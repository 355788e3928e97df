package router

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"lattice/app"
)

// appRoutes returns the routes of an app with the backends, without duplicates per host and path.
func appRoutes(s *app.Status, domain string, ports Ports, local func(cell string) bool) []appRoute {
	rules, hosts := localhostRules(s, ports), hostRules(s, domain)
	if !s.App.Stopped { // see table_stopped.go
		rules = append(hosts, rules...)
	}

	routes := make([]appRoute, 0, len(rules))
	var sleepPaths []string
	if slices.ContainsFunc(s.Instances, app.Instance.Ready) {
		sleepPaths = s.App.SleepPaths // otherwise an unhealthy Compose service, which still gets requests, answers for itself
	}

	byPort := map[int][]*app.Backend{}
	for _, rule := range rules {
		rule.options = s.App.Access.Apply(rule.options)
		backends, known := byPort[rule.port]
		if !known {
			backends = slices.Clip(Backends(s.Instances, rule.port, local))
			for _, others := range byPort { // the primary port is there twice
				reuseBackends(backends, others)
			}
			byPort[rule.port] = backends
		}

		at := slices.IndexFunc(routes, func(ar appRoute) bool { return ar.host == rule.host && ar.path == rule.path })
		if at < 0 {
			routes = append(routes, appRoute{
				host:         rule.host,
				path:         rule.path,
				options:      rule.options,
				redirectHost: rule.redirectHost,
				backends:     backends,
				since:        rule.since,
				awaited:      s.Awaited,
				sleepPaths:   sleepPaths,
			})
			continue
		}
		if !isPortHost(rule.host) { // there, a port that is open to all stays so
			routes[at].options = mergeOptions(routes[at].options, rule.options)
		}

		for _, b := range backends {
			if !slices.ContainsFunc(routes[at].backends, func(other *app.Backend) bool { return *other == *b }) {
				routes[at].backends = append(routes[at].backends, b)
			}
		}
	}

	return reserveHosts(routes, hosts)
}

// Backends returns the backends for a container port, or for the primary port if port is
// 0, like the backends of a route in a Table.
func Backends(instances []app.Instance, port int, local func(cell string) bool) []*app.Backend {
	var all []*app.Backend
	for _, in := range routableInstances(instances, app.TCP) {
		if b := newBackend(in, port, local); b != nil {
			all = append(all, b)
		}
	}
	return all
}

// UDPBackends returns the backends for a UDP port. Instances that this host only reaches at a host port are omitted,
// because host ports are for TCP.
func UDPBackends(instances []app.Instance, port int, local func(cell string) bool) []*app.Backend {
	hasHostPort := func(p app.PortMapping) bool { return p.Host != 0 }
	var all []*app.Backend
	for _, in := range routableInstances(instances, app.UDP) {
		if ip, err := netip.ParseAddr(in.IP); err == nil && (local(in.Cell) || !slices.ContainsFunc(in.Ports, hasHostPort)) {
			all = append(all, &app.Backend{
				App:           in.App,
				Index:         in.Index,
				Instance:      InstanceID(in),
				StopsWhenIdle: in.StopsWhenIdle(),
				Port:          port,
				Protocol:      app.UDP,
				Addr:          netip.AddrPortFrom(ip, uint16(port)).String(),
			})
		}
	}
	return all
}

// InstanceID returns Backend.Instance of an instance.
func InstanceID(in *app.Instance) string { return cmp.Or(in.GUID, in.ID) }

// routableInstances returns the instances that can get requests, sorted by index. If there are several with the same
// index, the newest revision wins, then the instance that has run longest.
//
// Compose services that aren't healthy get requests if no instance is ready.
func routableInstances(all []app.Instance, protocol app.Transport) []*app.Instance {
	instances := make([]*app.Instance, 0, len(all))
	anyReady := false
	for i := range all {
		in := &all[i]
		if in.Routable(protocol) {
			instances = append(instances, in)
			anyReady = anyReady || in.Ready()
		}
	}

	if anyReady {
		instances = slices.DeleteFunc(instances, func(in *app.Instance) bool { return !in.Ready() })
	}
	slices.SortFunc(instances, func(a, b *app.Instance) int {
		return cmp.Or(
			cmp.Compare(a.Index, b.Index),
			cmp.Compare(b.Revision, a.Revision),
			a.Since.Compare(b.Since),
			cmp.Compare(a.ID, b.ID),
			cmp.Compare(a.GUID, b.GUID),
		)
	})
	return slices.CompactFunc(instances, func(a, b *app.Instance) bool { return a.Index == b.Index })
}

// PreferTunnels removes the host ports of instances that this host reaches
// through the private network, so that routes use the instances' own addresses.
// reached has the subnets of these cells.
func PreferTunnels(s *app.Status, reached map[string]netip.Prefix) {
	if len(reached) == 0 {
		return
	}

	s.Instances = slices.Clone(s.Instances)
	for i, in := range s.Instances {
		ip, err := netip.ParseAddr(in.IP)
		if err != nil || !reached[in.Cell].Contains(ip) { // it may have been started before the cell had the subnet
			continue
		}
		ports := slices.Clone(in.Ports)
		for j := range ports {
			ports[j].Host = 0
		}
		s.Instances[i].Ports = ports
	}
}

// newBackend returns the backend for a container port, or for the primary port if port is 0. The result is nil if the
// instance doesn't have the port. Instances on other hosts are reached at a host port if available.
func newBackend(in *app.Instance, port int, local func(cell string) bool) *app.Backend {
	at := 0
	if port != 0 {
		at = slices.IndexFunc(in.Ports, func(p app.PortMapping) bool { return p.Container == port })
	}
	if at < 0 || at >= len(in.Ports) {
		return nil
	}

	p := in.Ports[at]
	p.Container = cmp.Or(p.StandIn, p.Container)
	b := &app.Backend{App: in.App, Index: in.Index, Instance: InstanceID(in), Port: p.Container, StopsWhenIdle: in.StopsWhenIdle()}
	switch {
	case in.IP != "" && (p.Host == 0 || local(in.Cell)):
		b.Addr = net.JoinHostPort(in.IP, strconv.Itoa(p.Container))
	case in.Host != "" && p.Host != 0:
		b.Addr = net.JoinHostPort(in.Host, strconv.Itoa(p.Host))
	default:
		return nil
	}
	return b
}
