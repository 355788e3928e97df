package routesync

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/netd/control"
)

// config returns the current state of the private network, with member as the cell's part. config also updates the
// addresses that are kept for Compose services.
func (p *PrivateNetwork) config(member wire.CellNetwork) control.Config {
	routes := p.routes
	routes.mu.Lock()
	defer routes.mu.Unlock()

	n := cells.PrivateNetwork{
		Range:       member.Range,
		Subnet:      member.Subnet,
		Nodes:       p.nodes(routes),
		NoHostPorts: member.NoHostPorts,
		Egress:      member.Egress,
	}
	closed := app.MergeNodes(member.Nodes, p.Node(), app.Node{Addresses: n.Nodes, ControlPorts: p.knownPorts(routes)})
	n.ControlPorts = closed.ControlPorts
	n.Machines = closed.Addresses

	subnets := map[string]netip.Prefix{}
	for _, c := range routes.peers {
		if c.Cell != p.id {
			n.Peers = append(n.Peers, cells.Peer{Cell: c.Cell, Subnet: c.Subnet, Endpoint: c.Endpoint, PublicKey: c.PublicKey})
			subnets[c.Cell] = c.Subnet
		}
	}

	hosts := map[string][]string{} // by the project in which they resolve to the router; "": all
	members := withSeparateServices(routes.networkMembers())
	shared := sharedNetworks(members)
	confine(&n, members)
	n.RunsAs = routes.appsOfTasks()
	processes := processesOf(routes.apps)
	bound := isolatedClients(members)
	var unconfirmed []app.Instance                         // what the routes say of this cell, until its own state is known
	users := make(map[netip.Addr]string, len(routes.apps)) // apps by the addresses of their containers
	listed := make(map[string]bool, len(routes.apps))      // IDs of instances
	chosen := map[string]string{}                          // virtual addresses, by project and user-chosen address
	n.Services = slices.Grow(n.Services, len(routes.apps))

	for _, name := range slices.Sorted(maps.Keys(routes.apps)) { // so that no difference appears where there is none
		a := routes.withLocal(routes.apps[name])
		for _, in := range a.Instances {
			if !routes.localKnown && in.Cell == p.id { // after a restart, the containers still have questions
				unconfirmed = append(unconfirmed, in.Instance())
				if a.ForkOf != "" {
					unconfirmed[len(unconfirmed)-1].Fork = app.ForkWorkload
				}
			}
			if ip, err := netip.ParseAddr(in.IP); err == nil && !a.NoAddress {
				users[ip] = name
			}
			listed[in.ID] = true
		}

		for _, host := range a.RoutedHosts(member.Domains) {
			project := ""
			if slices.Contains(a.ProjectHosts, host) {
				_, project = app.SplitName(name)
			}
			hosts[project] = append(hosts[project], host)
		}

		if n.Range.Contains(a.Address) { // it may not be known yet, or be from an earlier range
			a.Clients = clientsOf(a, routes.apps, processes)
			if a.IsService {
				a.Clients = slices.Concat(a.Clients, bound[name])
			}
			s := p.serviceOf(a, subnets)
			s.Networks = shared[name]
			for _, at := range s.Addresses {
				chosen[app.ProjectOf(name)+" "+at.String()] = a.Address.String()
			}
			n.Services = append(n.Services, s)
		}
	}

	here := maps.Values(routes.local)
	if !routes.localKnown {
		here = slices.Values(unconfirmed)
	}

	local := make(map[netip.Addr]string, len(routes.local))
	servers := map[netip.Addr][]string{}
	ownSearch := map[netip.Addr]bool{}
	unlisted := map[netip.Addr]time.Time{}

	for in := range here {
		if ip, err := netip.ParseAddr(in.IP); err == nil && !in.SharesNetwork {
			local[ip] = app.ClientName(cmp.Or(n.RunsAs[in.App], in.App))
			users[ip] = in.App
			if !listed[in.ID] && in.Task == nil {
				unlisted[ip] = in.Since
			}
			if in.DNS != nil && len(in.DNS.Search) > 0 {
				ownSearch[ip] = true
			}
			if in.DNS != nil {
				project := app.ProjectOf(in.App)
				for _, server := range in.DNS.Servers {
					servers[ip] = append(servers[ip], cmp.Or(chosen[project+" "+server], server))
				}
			}
		}
	}

	n.Kept = keepAddresses(routes.kept, n.Services, users)
	if !slices.Equal(n.Kept, routes.kept) {
		routes.kept = n.Kept
		routes.tableChanged.Notify()
	}

	for project, list := range hosts {
		hosts[project] = slices.Compact(slices.Sorted(slices.Values(list)))
	}

	forAll := hosts[""]
	delete(hosts, "")
	return control.Config{
		PrivateNetwork: n,
		Containers:     local,
		Servers:        servers,
		Domains:        []string{routes.domain},
		Hosts:          forAll,
		ProjectHosts:   hosts,
		Router:         p.routerAddress(routes),
		OwnSearch:      ownSearch,
		Unlisted:       unlisted,
		Forks:          forkRoles(here),
		Interface:      p.tunnelName,
		Port:           app.TunnelPort,
	}
}

// forkRoles returns control.Config.Forks.
func forkRoles(here iter.Seq[app.Instance]) map[netip.Addr]app.ForkRole {
	roles := map[netip.Addr]app.ForkRole{}
	for in := range here {
		if ip, err := netip.ParseAddr(in.IP); err == nil && in.Fork != "" {
			roles[ip] = in.Fork
		}
	}
	return roles
}

// networkMembers returns all apps, and anything else that runs on this cell with fewer rights than the project: tasks,
// and apps that the routes don't have yet. The caller must hold rs.mu.
func (rs *Sync) networkMembers() map[string]wire.RouteConfig {
	more := map[string]wire.RouteConfig{}
	for _, in := range rs.local {
		_, known := rs.apps[in.App]
		if r := in.Routing; !known && r != nil && (r.Isolated || r.NoEgress) {
			more[in.App] = wire.RouteConfig{Networks: r.Networks, Isolated: r.Isolated, NoEgress: r.NoEgress}
		}
	}

	if len(more) == 0 {
		return rs.apps
	}

	maps.Copy(more, rs.apps)
	return more
}

// appsOfTasks returns cells.PrivateNetwork.RunsAs. A task with stricter limits than its app keeps these limits instead.
// The caller must hold rs.mu.
func (rs *Sync) appsOfTasks() map[string]string {
	var all map[string]string
	for _, in := range rs.local {
		if in.Task == nil || in.Routing == nil {
			continue
		}

		as, known := rs.apps[in.Routing.ProcessOf]
		isStricter := (in.Routing.Isolated && !as.Isolated) || (in.Routing.NoEgress && !as.NoEgress)
		if !known || isStricter {
			continue
		}
		if all == nil {
			all = map[string]string{}
		}
		all[in.App] = in.Routing.ProcessOf
	}
	return all
}

// processesOf returns each app's other processes, see app.Routing.ProcessOf. All names come from app.ClientName.
func processesOf(apps map[string]wire.RouteConfig) map[string][]string {
	all := map[string][]string{}
	for name, a := range apps {
		if a.ProcessOf != "" {
			of := app.ClientName(a.ProcessOf)
			all[of] = append(all[of], app.ClientName(name))
		}
	}

	for _, list := range all {
		slices.Sort(list)
	}
	return all
}

// isolatedClients returns, by service, the isolated apps that are bound to it, which need not share a network with it.
func isolatedClients(apps map[string]wire.RouteConfig) map[string][]string {
	all := map[string][]string{}
	for name, a := range apps {
		for _, service := range a.Services {
			if a.Isolated {
				all[service] = append(all[service], app.ClientName(name))
			}
		}
	}

	for _, list := range all {
		slices.Sort(list)
	}
	return all
}

// clientsOf returns the clients of an app and of the app's parent (ProcessOf), plus the clients' own processes, each
// with the same ports.
func clientsOf(a wire.RouteConfig, apps map[string]wire.RouteConfig, processes map[string][]string) []string {
	if len(processes) == 0 {
		return a.Clients
	}

	clients := slices.Concat(a.Clients, apps[a.ProcessOf].Clients)
	for _, c := range app.ParseClients(clients) {
		for _, name := range processes[c.Name] {
			clients = append(clients, app.Client{Name: name, Protocol: c.Protocol, Ports: c.Ports}.String())
		}
	}
	return clients
}

// confine adds the limits set on individual apps and tasks to n.
func confine(n *cells.PrivateNetwork, members map[string]wire.RouteConfig) {
	n.Isolated = map[string][]string{}
	n.NoEgress = map[string]bool{}
	for name, a := range members {
		if a.NoEgress {
			n.NoEgress[name] = true
		}
		if a.Isolated {
			n.Isolated[name] = app.JoinedNetworks(name, a.Networks)
		}
	}
}

// sharedNetworks returns each app's networks that also contain isolated apps or apps of other projects.
func sharedNetworks(apps map[string]wire.RouteConfig) map[string][]string {
	projects := map[string]string{} // by network; "": there are several, or an isolated app
	for name, a := range apps {
		project := app.ProjectOf(name)
		for _, network := range app.JoinedNetworks(name, a.Networks) {
			if other, ok := projects[network]; (ok && other != project) || a.Isolated {
				projects[network] = ""
			} else {
				projects[network] = project
			}
		}
	}

	shared := map[string][]string{}
	for name, a := range apps {
		for _, network := range app.JoinedNetworks(name, a.Networks) {
			if projects[network] == "" {
				shared[name] = append(shared[name], network)
			}
		}
	}
	return shared
}

// serviceOf describes how an app is reached. subnets holds the subnets of the other cells. An instance there with
// another address was started before the cell had the subnet, and a container elsewhere may have the same address.
//
// If no instance is healthy, starting instances count as ready: the members of a database cluster, for example, must
// find each other before any member can pass a health check. Otherwise they can only be reached at their own addresses.
func (p *PrivateNetwork) serviceOf(a wire.RouteConfig, subnets map[string]netip.Prefix) cells.Service {
	s := cells.Service{App: a.Name, Address: a.Address, Aliases: a.Aliases, Hostname: a.Hostname, DomainName: a.DomainName}
	for _, c := range app.ParseClients(a.Clients) {
		if c.Protocol == "" {
			s.Clients = append(s.Clients, c.Name)
		} else {
			s.PortClients = append(s.PortClients, c)
		}
	}

	for _, text := range a.Addresses {
		if ip, err := netip.ParseAddr(text); err == nil {
			s.Addresses = append(s.Addresses, ip)
		}
	}

	address := func(in wire.RouteInstance) (netip.Addr, bool) {
		ip, err := netip.ParseAddr(in.IP)
		return ip, err == nil && !in.Stray && (in.Cell == p.id || subnets[in.Cell].Contains(ip))
	}

	if a.Compose {
		s.Instances = composeInstances(a, address)
		s.Compose = composeNames(a)
		return s
	}

	healthy := slices.ContainsFunc(a.Instances, isHealthy)
	for _, in := range a.Instances {
		instance := in.Instance()
		ip, ok := address(in)
		if !ok || !(instance.Started() || instance.HasProcess()) {
			continue
		}

		starting := healthy && !instance.Started()
		unready := starting || (healthy && in.Unready) || isLeaving(in)
		s.Instances = append(s.Instances, cells.ServiceInstance{Index: in.Index, IP: ip, Unready: unready, Starting: starting})
	}
	return s
}
