//go:build linux

package network

import (
	"maps"
	"slices"
	"strings"

	"lattice/app"
	"lattice/cells"
)

// Containers that may connect to the same addresses are a group. That's usually
// a project. An app that some other has let in by its own name, that shares
// networks with other projects, or that is isolated, belongs to a smaller group.
type groups struct {
	byApp     map[string]string   // only of apps in smaller groups
	byClient  map[string][]string // smaller groups by project, app.ClientName and network
	isolated  map[string][]string // cells.PrivateNetwork.Isolated
	ports     []portGroup         // in order
	overLimit []string            // projects that would have more than maxPortGroups
}

// maxPortGroups is how many port groups the apps of a project can be in. Each is a rule, and a table with too
// many of them couldn't be written for anybody.
const maxPortGroups = 200

// A portGroup stands for a group's connections to certain ports, at which the group may reach additional addresses.
type portGroup struct {
	project  string // of the client
	group    string
	protocol string
	ports    app.PortRange
}

// name returns the name under which g is a separate group.
func (g portGroup) name() string {
	return app.Client{Name: g.group, Protocol: g.protocol, Ports: g.ports}.String()
}

func newGroups(p cells.PrivateNetwork) groups {
	g := groups{byApp: map[string]string{}, byClient: map[string][]string{}, isolated: p.Isolated}
	clients := map[string]bool{}
	for _, s := range p.Services {
		for _, client := range s.Clients {
			clients[client] = true
		}
		for _, c := range s.PortClients {
			clients[c.Name] = true
		}
	}

	for _, s := range p.Services {
		if _, isolated := p.Isolated[s.App]; !isolated {
			g.add(s.App, clients, s.Networks, app.ProjectOf(s.App))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(p.Isolated)) {
		g.add(name, clients, p.Isolated[name])
	}

	for task, as := range p.RunsAs {
		if group, ok := g.byApp[as]; ok {
			g.byApp[task] = group
		}
	}

	seen := map[portGroup]bool{}
	counts := map[string]int{}
	for _, s := range p.Services {
		for _, pg := range g.portGroupsOf(s) {
			if seen[pg] {
				continue
			}

			seen[pg] = true
			counts[pg.project]++
			if counts[pg.project] <= maxPortGroups {
				g.ports = append(g.ports, pg)
			} else if !slices.Contains(g.overLimit, pg.project) {
				g.overLimit = append(g.overLimit, pg.project)
			}
		}
	}

	return g
}

// add puts an app into a smaller group, unless the app reaches only its project. project is passed if the app reaches
// the whole project.
func (g groups) add(appName string, clients map[string]bool, networks []string, project ...string) {
	var more []string
	if client := app.ClientName(appName); clients[client] {
		more = append(more, client)
	}

	for _, network := range networks {
		more = append(more, networkClient(network))
	}
	if len(more) == 0 && len(project) > 0 {
		return
	}

	more = append(more, project...)
	group := strings.Join(more, " ")
	g.byApp[appName] = group

	for _, client := range more {
		if !slices.Contains(g.byClient[client], group) {
			g.byClient[client] = append(g.byClient[client], group)
		}
	}
}

// portGroupsOf returns the groups that may connect to some ports of an app.
func (g groups) portGroupsOf(s cells.Service) []portGroup {
	var all []portGroup
	for _, c := range s.PortClients {
		for _, group := range g.byClient[c.Name] {
			all = append(all, portGroup{c.Project(), group, c.Protocol, c.Ports})
		}
	}
	return all
}

// networkClient returns the key of a network in groups.byClient.
func networkClient(network string) string { return "@" + network }

// of returns the group of an app's containers.
func (g groups) of(appName string) string {
	if group, ok := g.byApp[appName]; ok {
		return group
	}
	return app.ProjectOf(appName)
}

// clientsOf returns the groups that may connect to an app.
func (g groups) clientsOf(s cells.Service) []string {
	clients := append([]string{app.ProjectOf(s.App)}, s.Clients...)
	for _, network := range slices.Concat(s.Networks, g.isolated[s.App]) {
		clients = append(clients, networkClient(network))
	}

	var all []string
	for _, client := range clients {
		if !strings.ContainsAny(client, ".@") {
			all = append(all, client) // a project, which is a group, too
		}
		all = append(all, g.byClient[client]...)
	}

	for _, pg := range g.portGroupsOf(s) {
		all = append(all, pg.name())
	}
	return all
}
