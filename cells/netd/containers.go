package main

import (
	"cmp"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"lattice/app"
	"lattice/cells"
)

// Among Compose services, names resolve to the containers' own addresses, as in Docker, and not to virtual addresses.

// addContainers gives the containers of a Compose service their names.
func (n names) addContainers(s *cells.Service) {
	for i := range s.Instances {
		in := &s.Instances[i]
		for _, name := range s.Compose.Containers[in.IP] {
			n.containers[in.IP] = holder{Service: s, container: in}
			if in.Current && s.FixedAddress().IsValid() {
				n.fixed[projectAddress{app.ProjectOf(s.App), s.FixedAddress()}] = in.IP
			}
			n.add(name, holder{Service: s, container: in, isAlias: strings.Contains(name, ".")}) // so that it hides no outside name
		}
	}
}

// addressesOf returns the addresses of a name that the holders share.
func addressesOf(holders []holder, from asker) (found []netip.Addr) {
	for i, h := range holders {
		if i > 0 && holders[i-1].Service == h.Service {
			continue // the old and the new container of a replica
		}
		if h.Compose == nil || (from.compose == nil && h.container == nil) {
			found = append(found, h.Address)
			continue
		}

		var named []cells.ServiceInstance
		for _, in := range h.Instances {
			has := func(o holder) bool { return o.Service == h.Service && (o.container == nil || *o.container == in) }
			if slices.ContainsFunc(holders[i:], has) {
				named = append(named, in)
			}
		}
		found = append(found, h.containerAddresses(named, from)...)
	}

	return found
}

// containerAddresses returns the addresses of a name that some containers of a Compose service have. For the service's
// name, that is one for each replica.
func (h holder) containerAddresses(named []cells.ServiceInstance, from asker) (found []netip.Addr) {
	own := slices.IndexFunc(named, func(in cells.ServiceInstance) bool { return in.IP == from.ip })
	for i, in := range named {
		if i == own || (in.Current && (own < 0 || in.Index != named[own].Index)) {
			found = append(found, in.IP)
		}
	}

	switch {
	case h.Compose.NoAddress:
		return nil
	case own < 0 && h.FixedAddress().IsValid() && app.ProjectOf(h.App) == from.project && len(found) == 1:
		return []netip.Addr{h.FixedAddress()}
	case len(found) > 0 && (h.container == nil || own >= 0):
		return found
	case h.container == nil && !h.Compose.Down:
		return []netip.Addr{h.Address} // works once a container runs, and programs such as nginx don't start without an address
	}

	// Containers that are starting or stopping count, too: servers such as PostgreSQL check that a client's name has its address.
	found = nil
	for _, in := range named {
		found = append(found, in.IP)
	}
	return found
}

// order shuffles the addresses of an answer, because most clients use the first address, and old versions of musl see
// only the first few. The asker's own address comes first, so that the asker can listen there, and unhealthy containers
// come last.
func (n names) order(found []netip.Addr, from asker) {
	rank := func(ip netip.Addr) int {
		switch h, ok := n.containers[ip]; {
		case !ok:
		case ip == from.ip:
			return -1
		case h.container.Unready:
			return 1
		}
		return 0
	}
	rand.Shuffle(len(found), func(i, j int) { found[i], found[j] = found[j], found[i] })
	slices.SortStableFunc(found, func(a, b netip.Addr) int { return rank(a) - rank(b) })
}

// reverse returns CONTAINER.NETWORK. for the address of a Compose service's container that the asker sees, or else "".
// Apps that are no Compose services get the container's full name, which they can look up again.
func (n names) reverse(from asker, ip netip.Addr) string {
	h, ok := n.containers[cmp.Or(n.fixed[projectAddress{from.project, ip}], ip)]
	if !ok || !from.sees(h) {
		return ""
	}

	domain := app.ProjectOf(h.App) + "." + internalDomain
	if i := slices.IndexFunc(h.Compose.Networks, from.isIn); i >= 0 && from.compose != nil {
		domain = h.Compose.Networks[i]
	}

	name := h.Compose.Containers[h.container.IP][0] + "." + domain + "."
	if _, valid := dns.IsDomainName(name); !valid {
		return ""
	}
	return name
}

// reversed returns the IPv4 address that a name in in-addr.arpa stands for, or zero.
func reversed(name string) netip.Addr {
	digits, ok := strings.CutSuffix(name, ".in-addr.arpa")
	b := strings.Split(digits, ".")
	if !ok || len(b) != 4 {
		return netip.Addr{}
	}
	ip, _ := netip.ParseAddr(b[3] + "." + b[2] + "." + b[1] + "." + b[0]) // zero if invalid
	return ip
}
