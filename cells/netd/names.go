package main

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/netd/control"
)

// internalDomain is the domain of full names, APP.PROJECT.lattice.internal.
const internalDomain = app.InternalDomain

// names has the apps by their names inside each project and shared network. It
// never changes.
type names struct {
	scopes     map[scope]map[string][]holder
	containers map[netip.Addr]holder         // of Compose services
	fixed      map[projectAddress]netip.Addr // the container of each cells.Service.FixedAddress
	hosts      map[projectHost][]holder      // instances by their host names
}

// A projectAddress is an address that only has its meaning inside a project.
type projectAddress struct {
	project string
	ip      netip.Addr
}

// A scope is where an app has a name.
type scope struct{ project, network string } // at most one field is set

// wholeCluster is the scope of the aliases for which app.IsClusterAlias is true.
var wholeCluster = scope{}

// A holder is an app or a container that has a name.
type holder struct {
	*cells.Service
	container *cells.ServiceInstance // nil: the whole app
	isAlias   bool
	networks  []string // in which the name counts; nil: all
}

// networksOf returns the networks in which an app finds others, and is found.
func networksOf(s *cells.Service) []string {
	if s.Compose != nil {
		return s.Compose.Networks
	}
	return s.Networks
}

// newNames indexes the apps.
func newNames(c *control.Config) names {
	n := names{map[scope]map[string][]holder{}, map[netip.Addr]holder{}, map[projectAddress]netip.Addr{}, map[projectHost][]holder{}}
	for i := range c.Services {
		s := &c.Services[i]
		name, _ := app.SplitName(s.App)
		n.add(name, holder{Service: s})

		for _, alias := range s.Aliases {
			h := holder{Service: s, isAlias: true}
			if s.Compose != nil {
				h.networks = s.Compose.AliasNetworks[alias]
			}
			n.add(strings.ToLower(alias), h)
		}

		n.addHosts(s)
		if s.Compose != nil {
			n.addContainers(s)
		}
	}

	// Stored apps may still share a name across projects. No project may get the connections that are meant for another.
	maps.DeleteFunc(n.scopes[wholeCluster], func(_ string, all []holder) bool {
		return slices.ContainsFunc(all, func(h holder) bool { return app.ProjectOf(h.App) != app.ProjectOf(all[0].App) })
	})
	return n
}

// add gives h a name in the app's project and networks, unless the app has that name already.
func (n names) add(name string, h holder) {
	scopes := []scope{{project: app.ProjectOf(h.App)}}
	for _, network := range networksOf(h.Service) {
		if h.networks == nil || slices.Contains(h.networks, network) {
			scopes = append(scopes, scope{network: network})
		}
	}

	if h.isAlias && app.IsClusterAlias(name) {
		scopes = append(scopes, wholeCluster)
	}

	for _, in := range scopes {
		if n.scopes[in] == nil {
			n.scopes[in] = map[string][]holder{}
		}
		known := n.scopes[in][name]
		if !slices.ContainsFunc(known, func(other holder) bool { return other.Service == h.Service && other.container == nil }) {
			n.scopes[in][name] = append(known, h)
		}
	}
}

// An asker is the client that looks up a name.
type asker struct {
	client   string   // as in cells.Service.Clients; "": unknown
	project  string   // "": none, so there are no apps
	networks []string // of its app
	host     bool     // the cell itself, which sees all projects

	ip       netip.Addr
	compose  *cells.ComposeNames // nil: it is no Compose service
	isolated bool                // the asker is a Compose service that only finds apps in the same networks
}

// containerAsker returns the asker for the container with an address.
func (n names) containerAsker(c *control.Config, ip netip.Addr) asker {
	name, project, _ := strings.Cut(c.Containers[ip], ".")
	a := asker{client: c.Containers[ip], project: project, ip: ip}
	own := app.JoinName(name, project)
	for _, h := range n.scopes[scope{project: project}][name] {
		if h.App == own {
			a.networks = networksOf(h.Service)
			a.compose = h.Compose
			a.isolated = h.Compose != nil && c.Isolated[own] != nil
		}
	}
	return a
}

// lookup returns the addresses of a name in lower case. A name can exist without addresses. Apps of other projects
// exist only for askers that may connect. A Compose service's links come first, and NAME.NETWORK last.
func (n names) lookup(from asker, name string) (found []netip.Addr, exists bool) {
	if from.compose != nil && from.compose.Links[name] != "" {
		found, exists = n.lookupApp(from, from.compose.Links[name])
	}
	if !exists {
		found, exists = n.lookupApp(from, name)
	}

	for _, network := range from.networks {
		if short, ok := strings.CutSuffix(name, "."+strings.ToLower(network)); ok && !exists && from.compose != nil {
			found, exists = n.lookupIn(scope{network: network}, from, short, withAliases)
		}
	}
	return found, exists
}

// lookupApp looks up a name in the asker's own project, then as APP.PROJECT, then among the names of apps in the
// asker's shared networks, and last among their aliases. Another project's alias only counts as a single label, or
// below internalDomain or app.AppsDomain, and so never hides an outside name.
func (n names) lookupApp(from asker, name string) (found []netip.Addr, exists bool) {
	if full, ok := strings.CutSuffix(name, "."+internalDomain); ok {
		found, exists = n.lookupFull(from, full, withAliases)
		return found, exists || !strings.Contains(full, ".") // a project
	}

	found, exists = n.lookupIn(scope{project: from.project}, from, name, withAliases)
	if !exists && from.project != "" {
		found, exists = n.lookupIn(wholeCluster, from, name, withAliases)
	}
	if !exists {
		found, exists = n.lookupFull(from, name, aliasRule(strings.HasSuffix(name, "."+from.project)))
	}
	if name == "localhost" {
		return found, exists
	}

	for _, aliases := range []aliasRule{withoutAliases, aliasRule(!strings.Contains(name, "."))} {
		for _, network := range from.networks {
			if !exists {
				found, exists = n.lookupIn(scope{network: network}, from, name, aliases)
			}
		}
	}
	return found, exists || name == internalDomain
}

// An aliasRule says whether a lookup also finds apps by their aliases.
type aliasRule bool

const withAliases, withoutAliases aliasRule = true, false

// has reports whether an app has the name, regardless of who may connect. Askers without access are told that the name
// doesn't exist, and never sent to a host of the internet instead.
func (n names) has(name string) bool {
	_, exists := n.lookupFull(asker{host: true}, name, withoutAliases)
	return exists
}

// lookupFull looks up a name that ends with its project.
func (n names) lookupFull(from asker, name string, aliases aliasRule) (found []netip.Addr, exists bool) {
	name, project, hasProject := strings.CutLast(name, ".")
	if !hasProject {
		return nil, false
	}
	return n.lookupIn(scope{project: project}, from, name, aliases)
}

// lookupIn looks up APP, a host name, instances.APP or INDEX.APP.
func (n names) lookupIn(in scope, from asker, name string, aliases aliasRule) (found []netip.Addr, exists bool) {
	if holders := n.visible(in, from, name, aliases); len(holders) > 0 {
		found = addressesOf(holders, from)
		return found, len(found) > 0
	}
	if found = n.lookupHost(in, from, name); len(found) > 0 {
		return found, true
	}

	which, name, _ := strings.Cut(name, ".")
	index, err := strconv.Atoi(which)
	if err != nil && which != "instances" {
		return nil, false
	}

	apps := slices.DeleteFunc(n.visible(in, from, name, aliases), func(h holder) bool { return h.container != nil })
	for _, s := range apps {
		for _, in := range s.Instances {
			if (err != nil && !in.Unready) || (err == nil && in.Index == index && hasIndex(s.Service, in)) {
				found = append(found, in.IP)
			}
		}
	}
	if in.network != "" && err == nil && found == nil { // an app called com must not hide 163.com
		return nil, false
	}
	return found, len(apps) > 0
}

// visible returns the holders of a name that the asker may connect to. A name that several apps of a network share
// resolves to all these apps. So does an alias, unless the alias is the name of another app. Only the services of a
// Compose project share even that.
func (n names) visible(in scope, from asker, name string, aliases aliasRule) []holder {
	var named, aliased []holder
	for _, h := range n.scopes[in][name] {
		switch {
		case !from.sees(h):
		case !h.isAlias:
			named = append(named, h)
		case aliases == withAliases:
			aliased = append(aliased, h)
		}
	}
	if len(named) == 0 || (from.compose != nil && in.project == from.project) {
		return append(named, aliased...)
	}
	return named
}

func (from asker) isIn(network string) bool { return slices.Contains(from.networks, network) }

// sees reports whether the asker finds h.
func (from asker) sees(h holder) bool {
	switch {
	case from.host:
		return true
	case from.compose != nil && h.networks != nil && !slices.ContainsFunc(h.networks, from.isIn):
		return false
	case !from.isolated && (app.ProjectOf(h.App) == from.project || slices.Contains(h.Clients, from.project)):
		return true
	}

	return slices.Contains(h.Clients, from.client) || slices.ContainsFunc(networksOf(h.Service), from.isIn) ||
		slices.ContainsFunc(h.PortClients, func(c app.Client) bool { return c.Name == from.client })
}
