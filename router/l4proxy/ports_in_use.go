package l4proxy

import (
	"cmp"
	"net/netip"
	"slices"

	"lattice/app"
	"lattice/internal/sockets"
)

// namesPort is the port of name servers. A machine's own one often listens on loopback only, and
// isn't missed there by anybody else.
const namesPort = 53

// PortsInUse returns the ports that are unavailable to routes because of other programs on this machine.
func (p *Proxy) PortsInUse() ([]app.PortInUse, error) {
	local, err := p.addresses()
	if err != nil {
		return nil, err
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	var all []sockets.Socket
	for try, changes := 0, -1; try < 5 && changes != p.changes; try++ { // or a port that was just closed would seem to be another's
		changes = p.changes
		p.mu.Unlock()
		tcp, err1 := sockets.Waiting(sockets.Host, sockets.TCP)
		udp, err2 := sockets.Waiting(sockets.Host, sockets.UDP)

		p.mu.Lock()
		all = append(tcp, udp...)
		err = cmp.Or(err1, err2)
		if err != nil {
			return nil, err
		}
	}

	others := slices.DeleteFunc(all, p.servesApps)
	inUse := portsInUse(others, local)
	owners := map[string]bool{}
	for i := range inUse {
		owners[inUse[i].By] = true
	}

	p.programs = programsOf(owners, p.programs)
	for i := range inUse {
		inUse[i].By = p.programs[inUse[i].By]
	}
	return inUse, nil
}

// ServesApps reports whether a socket of this machine belongs to a route, or uses a port in Config.Ports.
func (p *Proxy) ServesApps(s sockets.Socket) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.servesApps(s)
}

// servesApps is ServesApps for callers that hold p.mu.
func (p *Proxy) servesApps(s sockets.Socket) bool {
	key := keyOf(s)
	if l := p.listeners[key]; (l != nil && l.sockets[s.Address.Addr()] != nil) || p.isRouterPort(key) {
		return true
	}
	return slices.ContainsFunc(p.ranges, func(r *socketRange) bool { return r.has(key, s.Address.Addr()) })
}

func keyOf(s sockets.Socket) listenerKey {
	if s.Network == sockets.UDP {
		return listenerKey{port: int(s.Address.Port()), protocol: app.UDP}
	}
	return listenerKey{port: int(s.Address.Port())}
}

// portsInUse returns which ports the sockets take from routes of a machine with these addresses,
// sorted. By is the socket's inode.
func portsInUse(others []sockets.Socket, local []netip.Addr) []app.PortInUse {
	var all []app.PortInUse
	taken := map[listenerKey]map[netip.Addr]string{} // inodes by address
	for _, s := range others {
		key := keyOf(s)
		in := app.PortInUse{Port: key.port, Protocol: key.protocol, Address: s.Address.Addr(), By: s.Inode}
		if in.Address.IsUnspecified() {
			in.Address = netip.IPv4Unspecified() // an IPv6 socket nearly always has both
		} else if !slices.Contains(local, in.Address) {
			continue
		}
		if taken[key] == nil {
			taken[key] = map[netip.Addr]string{}
		}
		if taken[key][in.Address] == "" {
			taken[key][in.Address] = s.Inode
			all = append(all, in)
		}
	}

	for key, at := range taken {
		free := func(a netip.Addr) bool { return at[a] == "" && !a.IsLoopback() }
		for _, a := range slices.SortedFunc(slices.Values(local), netip.Addr.Compare) {
			// A client that connects to localhost would reach the other program.
			if at[a] != "" && at[netip.IPv4Unspecified()] == "" && ((a.IsLoopback() && key.port != namesPort) || !slices.ContainsFunc(local, free)) {
				all = append(all, app.PortInUse{Port: key.port, Protocol: key.protocol, By: at[a]})
				break
			}
		}
	}

	slices.SortFunc(all, app.PortInUse.Compare)
	return all
}

// programsOf returns the names of the programs that have sockets, by inode, as far as permissions allow. known has the
// names found earlier.
func programsOf(inodes map[string]bool, known map[string]string) map[string]string {
	found := map[string]string{}
	missing := false
	for inode := range inodes {
		name, ok := known[inode]
		found[inode] = name
		missing = missing || !ok
	}

	if missing {
		for inode, program := range sockets.Programs(inodes, nil) {
			found[inode] = program.Name
		}
	}
	return found
}

// EachPublicPort calls f for the ports of each route that other machines may connect to. f must not use the Proxy.
func (p *Proxy) EachPublicPort(f func(protocol app.Transport, first, last int)) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for key, l := range p.listeners {
		for address := range l.sockets {
			if !address.IsLoopback() {
				f(key.protocol, key.port, max(key.port, key.last))
				break
			}
		}
	}
}
