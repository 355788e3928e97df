package main

import (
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
type names map[scope]map[string][]*cells.Service

// A scope is where an app has a name.
type scope struct{ project, network string } // one of them is empty

func scopesOf(s *cells.Service) []scope {
	all := []scope{{project: app.ProjectOf(s.App)}}
	for _, network := range s.Networks {
		all = append(all, scope{network: network})
	}
	return all
}

// newNames indexes the apps. A name that several apps of a network share resolves to
// all of them. So does an alias, unless it is the name of another app.
func newNames(c *control.Config) names {
	n := names{}
	for i := range c.Services {
		s := &c.Services[i]
		name, _ := app.SplitName(s.App)
		for _, in := range scopesOf(s) {
			if n[in] == nil {
				n[in] = map[string][]*cells.Service{}
			}
			n[in][name] = append(n[in][name], s)
		}
	}
	for i := range c.Services {
		s := &c.Services[i]
		for _, in := range scopesOf(s) {
			for _, alias := range s.Aliases {
				alias = strings.ToLower(alias)
				if known := n[in][alias]; len(known) == 0 || !isNamed(known[0], alias) && !slices.Contains(known, s) {
					n[in][alias] = append(known, s)
				}
			}
		}
	}
	return n
}

func isNamed(s *cells.Service, name string) bool {
	own, _ := app.SplitName(s.App)
	return own == name
}

// An asker is the client that looks up a name.
type asker struct {
	client   string   // as in cells.Service.Clients; "": unknown
	project  string   // "": none, so there are no apps
	networks []string // of its app
	host     bool     // the cell itself, which sees all projects
}

// containerAsker returns the asker for a value of control.Config.Containers.
func (n names) containerAsker(client string) asker {
	name, project, _ := strings.Cut(client, ".")
	a := asker{client: client, project: project}
	if apps := n[scope{project: project}][name]; len(apps) > 0 && isNamed(apps[0], name) {
		a.networks = apps[0].Networks
	}
	return a
}

// lookup returns the addresses of a name in lower case. A name can exist and
// have none. Apps of other projects exist only for those that may connect to
// them.
//
// The asker's own project comes first, then APP.PROJECT, then the names of apps in its shared networks, and last their
// aliases. Another project's alias only counts as a single label or below internalDomain, so it never hides an outside name.
func (n names) lookup(from asker, name string) (found []netip.Addr, exists bool) {
	if full, ok := strings.CutSuffix(name, "."+internalDomain); ok {
		found, exists = n.lookupFull(from, full, withAliases)
		return found, exists || !strings.Contains(full, ".") // a project
	}
	found, exists = n.lookupIn(scope{project: from.project}, from, name, withAliases)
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

// has reports whether an app has the name, regardless of who may connect to it. Others are
// told that there is none, and never sent to a host of the internet instead.
func (n names) has(name string) bool {
	_, exists := n.lookupFull(asker{host: true}, name, withoutAliases)
	return exists
}

// lookupFull looks up a name that ends with its project.
func (n names) lookupFull(from asker, name string, aliases aliasRule) (found []netip.Addr, exists bool) {
	i := strings.LastIndexByte(name, '.')
	if i < 0 {
		return nil, false
	}
	return n.lookupIn(scope{project: name[i+1:]}, from, name[:i], aliases)
}

// lookupIn looks up APP, instances.APP or INDEX.APP.
func (n names) lookupIn(in scope, from asker, name string, aliases aliasRule) (found []netip.Addr, exists bool) {
	if apps := n.visible(in, from, name, aliases); len(apps) > 0 {
		for _, s := range apps {
			if s.Address.Is4() {
				found = append(found, s.Address)
			}
		}
		return found, true
	}
	which, name, _ := strings.Cut(name, ".")
	index, err := strconv.Atoi(which)
	if err != nil && which != "instances" {
		return nil, false
	}
	apps := n.visible(in, from, name, aliases)
	for _, s := range apps {
		for _, in := range s.Instances {
			if err != nil && !in.Unready || err == nil && in.Index == index {
				found = append(found, in.IP)
			}
		}
	}
	if in.network != "" && err == nil && found == nil { // an app called com must not hide 163.com
		return nil, false
	}
	return found, len(apps) > 0
}

// visible returns the apps with a name that the asker may connect to.
func (n names) visible(in scope, from asker, name string, aliases aliasRule) []*cells.Service {
	apps := n[in][name]
	if len(apps) > 0 && aliases == withoutAliases && !isNamed(apps[0], name) {
		return nil
	}
	if from.host || in.project == from.project {
		return apps
	}
	var found []*cells.Service
	for _, s := range apps {
		if slices.Contains(s.Clients, from.client) || slices.Contains(s.Clients, from.project) ||
			slices.ContainsFunc(s.PortClients, func(c app.Client) bool { return c.Name == from.client }) ||
			slices.ContainsFunc(s.Networks, func(network string) bool { return slices.Contains(from.networks, network) }) {
			found = append(found, s)
		}
	}
	return found
}
