package routesync

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
)

// composeInstances returns the containers of a Compose service. Each counts from the moment that an address is
// assigned, healthy or not. address returns the address of an instance, if reachable.
func composeInstances(a wire.RouteConfig, address func(wire.RouteInstance) (netip.Addr, bool)) []cells.ServiceInstance {
	started := slices.DeleteFunc(slices.Clone(a.Instances), func(in wire.RouteInstance) bool {
		_, ok := address(in)
		return !ok || !in.Instance().Active()
	})

	current := map[int]wire.RouteInstance{}
	for _, in := range started {
		if other, ok := current[in.Index]; !isLeaving(in) && (!ok || takesOver(in, other)) {
			current[in.Index] = in
		}
	}

	listens := func(in wire.RouteInstance) bool { return in.Instance().Accepting() }
	anyHealthy := slices.ContainsFunc(started, isHealthy)
	anyListens := slices.ContainsFunc(started, listens)
	var all []cells.ServiceInstance

	for _, in := range started {
		ip, _ := address(in)
		first, ok := current[in.Index]
		isCurrent := ok && first.ID == in.ID
		unready := !isCurrent || (anyHealthy && !isHealthy(in)) || (anyListens && !listens(in))
		all = append(all, cells.ServiceInstance{
			Index:    in.Index,
			IP:       ip,
			Unready:  unready,
			ID:       in.ID,
			Current:  isCurrent,
			Draining: in.Draining && !in.Stopping,
		})
	}

	return all
}

func isLeaving(in wire.RouteInstance) bool { return in.Instance().Leaving() }

func isHealthy(in wire.RouteInstance) bool { return in.Instance().InService() }

// takesOver reports whether in gets the names of a replica rather than other, which has the same index. A healthy
// container keeps the names until drained by the brain, because only the brain knows when the replacement has proven
// itself.
func takesOver(in, other wire.RouteInstance) bool {
	if isHealthy(in) != isHealthy(other) {
		return isHealthy(in)
	}
	isNewer := cmp.Or(cmp.Compare(in.Revision, other.Revision), in.Since.Compare(other.Since)) > 0
	return isNewer != isHealthy(in)
}

// composeNames returns the names of a Compose service.
func composeNames(a wire.RouteConfig) *cells.ComposeNames {
	names := &cells.ComposeNames{
		Networks:      app.JoinedNetworks(a.Name, a.Networks),
		AliasNetworks: a.Names.AliasNetworks,
		Links:         a.Names.Links,
		Replicas:      a.Names.Replicas,
		Down:          a.Names.Down,
		NoAddress:     a.NoAddress,
		Containers:    map[netip.Addr][]string{},
	}
	service := app.App{Name: a.Name, Origin: a.Names.Origin}
	for _, in := range a.Instances {
		ip, err := netip.ParseAddr(in.IP)
		if err != nil || a.NoAddress {
			continue
		}
		all := []string{strings.ToLower(service.ContainerName(in.Index))}
		if id := in.Instance().ShortContainerID(); id != "" {
			all = append(all, id)
		}
		names.Containers[ip] = all
	}

	return names
}

// withSeparateServices returns apps with all Compose services of a project isolated, if two of them have no network in common.
// A file can't tell that by itself, because several files may share a project.
func withSeparateServices(apps map[string]wire.RouteConfig) map[string]wire.RouteConfig {
	seen, separate := map[string][][]string{}, map[string]bool{} // by project
	for name, a := range apps {
		project := app.ProjectOf(name)
		own := app.JoinedNetworks(name, a.Networks)
		if !a.Compose || a.NoAddress || slices.ContainsFunc(seen[project], func(other []string) bool { return slices.Equal(own, other) }) {
			continue
		}

		for _, other := range seen[project] {
			if !slices.ContainsFunc(own, func(network string) bool { return slices.Contains(other, network) }) {
				separate[project] = true
			}
		}
		seen[project] = append(seen[project], own)
	}

	if len(separate) == 0 {
		return apps
	}

	apps = maps.Clone(apps)
	for name, a := range apps {
		if a.Compose && !a.NoAddress && separate[app.ProjectOf(name)] {
			a.Isolated = true
			apps[name] = a
		}
	}
	return apps
}
