//go:build linux

package network

import (
	"cmp"
	"net/netip"

	"lattice/app"
	"lattice/cells"
)

// spareAddresses is how many former addresses a Compose service collects on a cell before reusing them. New addresses
// are better: a former address reaches the old container until the new container has taken over.
const spareAddresses = 16

// allocateAddress returns the number of a free address for a container of an app, or false if no address is free. A
// container that restarts keeps its address. Other apps only get a kept address if nothing else is left. The caller
// must hold n.mu.
func (n *Network) allocateAddress(guid, appName string) (int, bool) {
	kept := map[int]bool{}
	var own []int
	for _, k := range n.private.Kept {
		if i := containerNumber(n.subnet, k.IP); n.subnet.Contains(k.IP) && !n.ips.used[i] {
			if k.App == appName && app.IsRunOf(guid, k.ID) && n.ips.reserve(i) {
				return i, true
			}
			kept[i] = true
			if k.App == appName {
				own = append(own, i)
			}
		}
	}

	full := len(kept)+len(n.ips.used) >= n.ips.size
	if (len(own) >= spareAddresses || (full && len(own) > 0)) && n.ips.reserve(own[0]) {
		return own[0], true
	}

	for {
		i, ok := n.ips.allocate()
		if !ok || !kept[i] || full {
			return i, ok
		}
		n.ips.release(i) // to the end of the queue
	}
}

// addSuccessors adds the elements that redirect connections to former addresses.
func addSuccessors(es elements, p cells.PrivateNetwork) {
	for _, k := range p.Kept {
		if k.IP.Is4() && k.Successor.Is4() {
			es.add(formerMap, k.IP.AsSlice(), k.Successor.AsSlice())
		}
	}
}

// changedSuccessors returns the addresses that lead elsewhere than before, with where they lead now. All are strings of four bytes.
func changedSuccessors(old, now cells.PrivateNetwork) map[string]string {
	before := elements{}
	after := elements{}
	changed := map[string]string{}
	addSuccessors(before, old)
	addSuccessors(after, now)

	for _, diff := range []elements{before.without(after), after.without(before)} {
		for ip := range diff[formerMap] {
			changed[ip] = cmp.Or(after[formerMap][ip], ip)
		}
	}
	return changed
}

// fixedSources returns the containers that connect to the others of their project from a fixed address, with that address,
// by project.
func fixedSources(services []cells.Service) map[string]map[netip.Addr]netip.Addr {
	fixed := map[string]map[netip.Addr]netip.Addr{}
	for _, s := range services {
		at := s.FixedAddress()
		project := app.ProjectOf(s.App)
		if !at.Is4() {
			continue
		}
		if fixed[project] == nil {
			fixed[project] = map[netip.Addr]netip.Addr{}
		}

		for _, in := range s.Instances {
			fixed[project][in.IP] = at
		}
	}

	return fixed
}
