package app

import (
	"net/netip"
	"slices"
	"strings"
)

// ClientName returns the name of an app in Routing.Clients. It always has the project, as a
// project on its own stands for all of its apps.
func ClientName(full string) string {
	name, project := SplitName(full)
	return name + "." + project
}

// SetClient sets whether the app with the given unique name, which is in another project, may
// connect to a. If it no longer may, neither may the other apps of a project that was let in as a
// whole.
func (a *App) SetClient(name string, connected bool) {
	client := ClientName(name)
	_, project := SplitName(name)
	a.Clients = slices.DeleteFunc(slices.Clone(a.Clients), func(c string) bool { return c == client || c == project && !connected })
	if connected {
		a.Clients = append(a.Clients, client)
	}
}

// JoinedNetworks returns the shared networks of the app with the given unique name. networks are
// its Routing.Networks. Without any, it's in PROJECT_default, as in Docker Compose.
func JoinedNetworks(full string, networks []string) []string {
	if len(networks) > 0 {
		return networks
	}
	_, project := SplitName(full)
	return []string{project + "_default"}
}

// networkName matches what Docker allows as well.
var networkName = lazyRegexp(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$`)

// connections checks who else may connect to an app.
func (p *problems) connections(r Routing) {
	if len(r.Aliases)+len(r.Clients)+len(r.Networks) > MaxConnections {
		p.add("there are %d aliases, %d clients and %d networks: the limit for all of them together is %d", len(r.Aliases), len(r.Clients), len(r.Networks), MaxConnections)
		return
	}
	for _, alias := range r.Aliases {
		if !IsHostname(alias) {
			p.add("invalid alias %s: use a host name in lower case, such as database", quote(alias))
		}
	}
	if len(r.Addresses) > MaxAddresses {
		p.add("there are %d addresses: the limit is %d", len(r.Addresses), MaxAddresses)
	}
	for _, text := range r.Addresses {
		if ip, err := netip.ParseAddr(text); err != nil || !ip.Is4() || !ip.IsGlobalUnicast() {
			p.add("invalid address %s: use an IPv4 address that the project needs for nothing else, such as 172.20.0.10", quote(text))
		}
	}
	for _, client := range r.Clients {
		if name, project, ok := strings.Cut(client, "."); !isDNSLabel(name) || ok && !isDNSLabel(project) {
			p.add("invalid client %s: use APP.PROJECT, such as web.shop or web.default", quote(client))
		}
	}
	for _, network := range r.Networks {
		switch {
		case !networkName().MatchString(network):
			p.add("invalid network %s: use letters, digits, dots, - and _, such as proxy", quote(network))
		case slices.Contains([]string{"host", "none", "bridge"}, network):
			p.add("the network %s can't be joined: in Docker it stands for something else; use another name", quote(network))
		}
	}
}
