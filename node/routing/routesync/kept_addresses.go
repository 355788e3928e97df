package routesync

import (
	"maps"
	"net/netip"
	"slices"

	"lattice/app"
	"lattice/cells"
)

// maxFormerAddresses is how many addresses of a cell are kept for containers that are gone: half of the subnet.
const maxFormerAddresses = 500

// keepAddresses returns the addresses that the names of Compose services have resolved to, and where each leads now.
// kept is the previous result. Each cell keeps a separate list, which is enough: containers only know the answers of
// their cell's name server. users has the app of each container's address.
func keepAddresses(kept []cells.KeptAddress, services []cells.Service, users map[netip.Addr]string) []cells.KeptAddress {
	var former []cells.KeptAddress
	current := make([]cells.KeptAddress, 0, len(services))
	byName := make(map[string]int, len(services))
	isCurrent := make(map[netip.Addr]bool, len(services))
	for i, s := range services {
		byName[s.App] = i
		for _, in := range s.Instances {
			if in.Current && !s.Compose.NoAddress {
				current = append(current, cells.KeptAddress{IP: in.IP, App: s.App, Index: in.Index, ID: in.ID})
				isCurrent[in.IP] = true
			}
		}
	}

	for _, k := range kept {
		if isCurrent[k.IP] {
			continue
		}

		var s cells.Service
		if i, ok := byName[k.App]; ok {
			s = services[i]
		}
		if user, inUse := users[k.IP]; !inUse || (user == k.App && s.Compose != nil) {
			k.Successor = successor(k, s)
			former = append(former, k)
		}
	}
	return append(limitFormer(former), current...)
}

// successor returns where connections to a former address of s go, or zero if there is no redirection.
//
// While a replica is only down, no other replica stands in, because the members of a clustered app would confuse the
// two.
func successor(k cells.KeptAddress, s cells.Service) netip.Addr {
	var ready []netip.Addr
	draining := false
	for _, in := range s.Instances {
		switch {
		case in.Index == k.Index && in.Current:
			return in.IP
		case !in.Unready:
			ready = append(ready, in.IP)
		}
		draining = draining || (in.IP == k.IP && in.Draining)
	}

	switch {
	case len(ready) > 0 && (s.Compose == nil || k.Index >= s.Compose.Replicas):
		return ready[k.Index%len(ready)]
	case draining:
		return s.Address // which refuses connections, because they are translated only once
	}
	return netip.Addr{}
}

// limitFormer returns former without the addresses beyond maxFormerAddresses. In each subnet, the project that has the most
// loses its oldest.
func limitFormer(former []cells.KeptAddress) []cells.KeptAddress {
	if len(former) <= maxFormerAddresses {
		return former
	}

	bySubnet := map[netip.Prefix]map[string][]netip.Addr{}
	excess := map[netip.Prefix]int{}
	for _, k := range former {
		subnet := netip.PrefixFrom(k.IP, app.CellSubnetBits).Masked()
		project := app.ProjectOf(k.App)
		if bySubnet[subnet] == nil {
			bySubnet[subnet] = map[string][]netip.Addr{}
			excess[subnet] = -maxFormerAddresses
		}
		bySubnet[subnet][project] = append(bySubnet[subnet][project], k.IP)
		excess[subnet]++
	}

	dropped := map[netip.Addr]bool{}
	for subnet, projects := range bySubnet {
		for range excess[subnet] {
			most := slices.MaxFunc(slices.Sorted(maps.Keys(projects)), func(a, b string) int { return len(projects[a]) - len(projects[b]) })
			dropped[projects[most][0]] = true
			projects[most] = projects[most][1:]
		}
	}
	return slices.DeleteFunc(former, func(k cells.KeptAddress) bool { return dropped[k.IP] })
}
