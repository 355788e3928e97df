package main

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"lattice/app"
	"lattice/cells"
)

// Clustered servers tell their peers and clients to connect to their own host name, so that name resolves within their project.

// A projectHost is a host name in lower case, which only has its meaning inside a project.
type projectHost struct{ project, name string }

// addHosts indexes the instances of an app by their host names.
func (n names) addHosts(s *cells.Service) {
	if s.Compose != nil && (s.Hostname == "" || s.Compose.NoAddress) {
		return // the default is the container's ID; see addContainers
	}

	for i := range s.Instances {
		in := &s.Instances[i]
		host := cmp.Or(s.Hostname, app.DefaultHostname(s.App, in.Index))
		all := []string{host}
		if s.DomainName != "" {
			all = append(all, host+"."+s.DomainName)
		}

		for _, name := range all {
			key := projectHost{app.ProjectOf(s.App), strings.ToLower(name)}
			n.hosts[key] = append(n.hosts[key], holder{Service: s, container: in})
		}
	}
}

// lookupHost returns the addresses of the instances with a host name. If several have it, as during an update, the asker finds
// itself, or else those that are ready, if any.
func (n names) lookupHost(in scope, from asker, name string) []netip.Addr {
	if in.project != from.project || name == "localhost" {
		return nil
	}

	var ready, unready []netip.Addr
	for _, h := range n.hosts[projectHost{in.project, name}] {
		switch ip := h.container.IP; {
		case ip == from.ip:
			return []netip.Addr{ip}
		case !from.sees(h):
		case h.container.Unready:
			unready = append(unready, ip)
		default:
			ready = append(ready, ip)
		}
	}

	if len(ready) > 0 {
		return ready
	}
	return unready
}

// hasIndex reports whether INDEX.APP resolves to an instance. A starting instance leaves the name to its predecessor.
func hasIndex(s *cells.Service, in cells.ServiceInstance) bool {
	if s.Compose != nil {
		return in.Current
	}
	isPredecessor := func(other cells.ServiceInstance) bool { return other.Index == in.Index && !other.Starting }
	return !in.Starting || !slices.ContainsFunc(s.Instances, isPredecessor)
}
