package compose

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"lattice/app"
)

// aliases returns the additional names by which other services know this service. For aliases that aren't valid in all
// networks, only lists the networks.
func (c converter) aliases() (aliases []string, only map[string][]string) {
	s := c.service
	add := func(name string) string {
		alias := c.dnsName(name)
		if alias != "" && alias != AppName(s.Name) && !slices.Contains(aliases, alias) {
			aliases = append(aliases, alias)
		}
		return alias
	}

	everywhere := []string{"", add(s.Name), add(s.ContainerName), add(s.Hostname), AppName(s.Name)}
	if s.Hostname != "" && s.DomainName != "" && !strings.HasSuffix(s.Hostname, "."+s.DomainName) {
		everywhere = append(everywhere, add(s.Hostname+"."+s.DomainName))
	}

	for _, key := range slices.Sorted(maps.Keys(s.Networks)) {
		if s.Networks[key] == nil {
			continue
		}
		for _, name := range s.Networks[key].Aliases {
			if alias := add(name); len(s.Networks) > 1 && !slices.Contains(everywhere, alias) {
				setKey(&only, alias, append(only[alias], c.networkName(key)))
			}
		}
	}

	return aliases, only
}

// dnsName returns a name of the file in lower case, or "" if it can't be a host name.
func (c converter) dnsName(name string) string {
	if lower := strings.ToLower(name); name == "" || app.IsHostname(lower) {
		return lower
	}
	c.addNote("the name %s is ignored, because it can't be a host name", name)
	return ""
}

// links returns the further names by which the service knows other services, and containers of other projects.
func (c converter) links() (links map[string]string) {
	for i, link := range slices.Concat(c.service.Links, c.service.ExternalLinks) {
		target, alias, _ := strings.Cut(link, ":")
		if i < len(c.service.Links) {
			target = AppName(target)
		} else if len(c.networks()) == 0 || len(c.service.Networks) == 0 {
			c.addNote("external_links %s: it only reaches containers in its networks: add an external network to both", target)
		}

		target, alias = c.dnsName(target), c.dnsName(alias)
		if target != "" && alias != "" && alias != target {
			setKey(&links, alias, target)
		}
	}

	return links
}

// networks returns the networks of the service by their full names, which services of other projects can refer to. The
// result is empty if the service is only in the project's default network.
func (c converter) networks() []string {
	if mode := c.service.NetworkMode; mode == "bridge" || mode == "default" {
		return []string{c.project.Name + "_docker0"} // Docker's own bridge, but other projects aren't in it
	}

	var names []string
	for _, key := range slices.Sorted(maps.Keys(c.service.Networks)) {
		names = append(names, c.networkName(key))
	}
	if len(names) == 1 && names[0] == c.project.Name+"_default" {
		return nil
	}
	return names
}

// networkName returns the full name of the network with a key in the file.
func (c converter) networkName(key string) string {
	return cmp.Or(c.project.Networks[key].Name, c.project.Name+"_default")
}

// OwnNetworks returns the keys of the networks that are named after the project, in order, with those names.
func (p *Project) OwnNetworks() iter.Seq2[string, string] {
	return func(yield func(key, name string) bool) {
		for _, key := range p.model.NetworkNames() {
			network := p.model.Networks[key]
			isOwn := !bool(network.External) && network.Name == p.model.Name+"_"+key
			if isOwn && !yield(key, network.Name) {
				return
			}
		}
	}
}

// addresses returns the IPv4 addresses that the file gives to the service.
func (c converter) addresses() []string {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(c.service.Networks)) {
		if n := c.service.Networks[key]; n != nil && n.Ipv4Address != "" {
			all = append(all, n.Ipv4Address)
		}
	}
	return all
}
