package app

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// ClientName returns the name of an app in Routing.Clients. The name always includes the project, because a bare name
// stands for a whole project.
func ClientName(full string) string {
	name, project := SplitName(full)
	return name + "." + project
}

// A Client is an element of Routing.Clients. The text form is APP.PROJECT or PROJECT, or, to allow only some ports,
// APP.PROJECT:FIRST[-LAST]/PROTOCOL, such as web.shop:5432/tcp.
type Client struct {
	Name     string    // a result of ClientName, or PROJECT for all apps in a project
	Protocol string    // tcp or udp; empty: all protocols and ports
	Ports    PortRange // zero without Protocol
}

// ParseClient parses an element of Routing.Clients. The error is an ErrInvalid.
func ParseClient(text string) (Client, error) {
	name, ports, limited := strings.Cut(text, ":")
	c := Client{Name: name}
	appName, project, single := strings.Cut(name, ".")
	valid := isDNSLabel(appName) && (!single || isDNSLabel(project))

	if limited {
		r, err := ParseEgressRule(anywhere + ":" + ports)
		if valid = valid && single && err == nil && len(r.Ports) == 1 && r.Protocol != ""; valid {
			c.Protocol = r.Protocol
			c.Ports = r.Ports[0]
		}
	}
	if !valid {
		return Client{}, Invalid("invalid client %s: use APP.PROJECT, such as web.shop, or web.shop:5432/tcp for one port", quote(text))
	}
	return c, nil
}

func (c Client) String() string {
	if c.Protocol == "" {
		return c.Name
	}
	return EgressRule{To: c.Name, Protocol: c.Protocol, Ports: []PortRange{c.Ports}}.String()
}

// Project returns the project of c.
func (c Client) Project() string { return c.Name[strings.IndexByte(c.Name, '.')+1:] }

// Allows reports whether c may connect to a port by a protocol, such as tcp.
func (c Client) Allows(protocol string, port uint16) bool {
	return c.Protocol == "" || (c.Protocol == protocol && c.Ports.First <= port && port <= c.Ports.Last)
}

// ParseClients returns the valid elements of Routing.Clients.
func ParseClients(texts []string) []Client {
	var all []Client
	for _, text := range texts {
		if c, err := ParseClient(text); err == nil {
			all = append(all, c)
		}
	}
	return all
}

// SetClient grants or revokes access to all ports of a for an app in another project, given by unique name. Revoking
// also removes an entry that admits the client's whole project.
func (a *App) SetClient(name string, connected bool) {
	client := ClientName(name)
	project := ProjectOf(name)
	a.Clients = slices.DeleteFunc(slices.Clone(a.Clients), func(c string) bool {
		return c == client || strings.HasPrefix(c, client+":") || (c == project && !connected)
	})
	if connected {
		a.Clients = append(a.Clients, client)
	}
}

// JoinedNetworks returns the shared networks of an app, given the app's unique name and Routing.Networks. An app that
// lists no networks is in PROJECT_default, as in Docker Compose.
func JoinedNetworks(full string, networks []string) []string {
	if len(networks) > 0 {
		return networks
	}
	return []string{ProjectOf(full) + "_default"}
}

// networkName matches the names that Docker allows.
var networkName = lazyRegexp(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$`)

// connections checks who else may connect to an app.
func (p *problems) connections(r Routing) {
	if len(r.Aliases)+len(r.Clients)+len(r.Networks) > MaxConnections {
		p.add("too many aliases, clients and networks: %d, %d and %d (maximum %d in total)",
			len(r.Aliases), len(r.Clients), len(r.Networks), MaxConnections)
		return
	}

	p.links(r)
	for _, alias := range r.Aliases {
		if !IsHostname(alias) {
			p.add("invalid alias %s: use a host name in lower case, such as database", quote(alias))
		}
	}

	if len(r.Addresses) > MaxAddresses {
		p.add("too many addresses: %d (maximum %d)", len(r.Addresses), MaxAddresses)
	}
	for _, text := range r.Addresses {
		if ip, err := netip.ParseAddr(text); err != nil || !ip.Is4() || !ip.IsGlobalUnicast() {
			p.add("invalid address %s: use an IPv4 address that the project needs for nothing else, such as 172.20.0.10", quote(text))
		}
	}

	for _, client := range r.Clients {
		if _, err := ParseClient(client); err != nil {
			p.add("%v", err)
		}
	}

	for _, network := range r.Networks {
		switch {
		case !networkName().MatchString(network):
			p.add("invalid network %s: use letters, digits, dots, - and _, such as proxy", quote(network))
		case slices.Contains([]string{"host", "none", "bridge"}, network):
			p.add("can't join network %s: the name has a special meaning in Docker; use another name", quote(network))
		}
	}
}

// links checks the names that only count in some networks, or only for the app itself.
func (p *problems) links(r Routing) {
	count := len(r.Links)
	for _, networks := range r.AliasNetworks {
		count += max(len(networks), 1)
	}
	if count > MaxConnections {
		p.add("too many links and aliases in single networks: %d (maximum %d)", count, MaxConnections)
		return
	}

	for _, alias := range slices.Sorted(maps.Keys(r.Links)) {
		if !IsHostname(alias) || !IsHostname(r.Links[alias]) {
			p.add("invalid link from %s to %s: use host names in lower case, such as database and db", quote(alias), quote(r.Links[alias]))
		}
	}

	for _, alias := range slices.Sorted(maps.Keys(r.AliasNetworks)) {
		if !IsHostname(alias) || slices.ContainsFunc(r.AliasNetworks[alias], func(n string) bool { return !networkName().MatchString(n) }) {
			p.add("invalid alias_networks for %s: list networks of the app under one of its aliases", quote(alias))
		}
	}
}
