package scheduler

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
)

// saveRange saves the range of a new private network, and gives an address in it to the apps that exist already.
func (s *Scheduler) saveRange() error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	n := s.network
	unaddressed := slices.DeleteFunc(slices.Collect(maps.Values(s.apps)), func(a app.App) bool { return a.Address.IsValid() })
	s.mu.Unlock()
	if !n.Range.IsValid() || len(n.Cells) > 0 {
		return nil
	}
	return s.write(app.StoreChange{PutNetwork: &n, PutApps: unaddressed})
}

// addAddresses gives an address to each app without an address. The caller holds s.writeMu.
func (s *Scheduler) addAddresses(apps []app.App) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.network.Range.IsValid() {
		return
	}

	taken := map[netip.Addr]bool{}
	for i, a := range apps {
		if !a.Address.IsValid() {
			apps[i].Address = s.network.AddressFor(a.Name, func(at netip.Addr) bool { return s.addresses[at] != "" || taken[at] })
			taken[apps[i].Address] = true
		}
	}
}

// UpdateNetwork makes a plan soon, because Config.NeedsHostPorts has a new answer.
func (s *Scheduler) UpdateNetwork() { s.planRequested.Notify() }

// ReportBrain adds a brain without a cell to the private network, so that the brain's router reaches instances and the
// brain's ports are closed to containers. No cell has the name.
func (s *Scheduler) ReportBrain(name string, r wire.BrainReport) {
	s.mu.Lock()
	defer s.mu.Unlock()

	r = wire.BrainReport{Tunnel: r.Tunnel, Node: r.Node.Normalized()}
	if had, ok := s.brains[name]; !ok || had.Tunnel != r.Tunnel || !had.Node.Equal(r.Node) {
		if s.brains == nil {
			s.brains = map[string]wire.BrainReport{}
		}
		s.brains[name] = r
		s.planRequested.Notify()
	}
}

// SetBrains sets the names of all brains. Brains without a cell stay in the private network even while down.
func (s *Scheduler) SetBrains(names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	brains := make(map[string]wire.BrainReport, len(names))
	for _, name := range names {
		brains[name] = s.brains[name]
	}
	s.brains = brains
}

// brainNode begins the keys of brains without a cell in app.ClusterNetwork.Nodes. They have no subnet under that key, so
// no connection from their machines is taken for a container's.
const brainNode = "brain:"

// Perimeter returns the private network, and the addresses and control ports that nodes have reported.
func (s *Scheduler) Perimeter() app.Perimeter {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := app.MergeNodes(slices.Collect(maps.Values(s.network.Nodes))...)
	p := app.Perimeter{Private: s.network.Range, Machines: all.Addresses}
	for _, port := range all.ControlPorts {
		p.Ports = append(p.Ports, app.PortRange{First: port, Last: port})
	}
	return p
}

// BrainNetwork returns the settings of the private network that the router and the tunnel of a brain without a cell
// need. Subnet is zero until the brain has reported a tunnel. changes.Peer announces changes.
func (s *Scheduler) BrainNetwork(name string) *wire.CellNetwork {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &wire.CellNetwork{
		Range:   s.network.Range,
		Subnet:  s.network.Cells[name].Subnet,
		Sources: s.network.ContainerSources(brainNode + name),
	}
}

// currentNodes returns the nodes as last reported, without the nodes that are gone. The caller holds s.mu.
func (s *Scheduler) currentNodes(cells []app.Cell) map[string]app.Node {
	nodes := map[string]app.Node{}
	for id, n := range s.network.Nodes {
		name, hasNoCell := strings.CutPrefix(id, brainNode)
		_, known := s.knownCells[name]
		if _, isBrain := s.brains[name]; (known != hasNoCell && (known || isBrain)) || time.Since(s.started) <= s.cfg.RestartGrace {
			nodes[id] = n
		}
	}

	for _, c := range cells {
		if n := s.reports[c.ID].Node; len(n.ControlPorts) > 0 {
			nodes[c.ID] = n.Normalized()
		}
	}

	for name, r := range s.brains {
		if len(r.Node.ControlPorts) > 0 {
			nodes[brainNode+name] = r.Node
		}
	}

	maps.DeleteFunc(nodes, func(_ string, n app.Node) bool { return len(n.ControlPorts) == 0 })
	return nodes
}

// NodeNetwork returns a joined node's part of the private network, or nil if no part is assigned yet.
func (s *Scheduler) NodeNetwork(name string) *wire.CellNetwork {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cellNetwork(name)
}

// updateNetwork returns the private network with subnets for new cells, the tunnels and nodes that
// cells have reported, and whether they need host ports, or nil if nothing has changed. Cells that
// are gone lose their tunnel.
func (s *Scheduler) updateNetwork(cells []app.Cell) *app.ClusterNetwork {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.network.Range.IsValid() {
		return nil
	}

	var missing []string
	changed := map[string]app.NetworkCell{}
	for id, c := range s.network.Cells {
		_, isBrain := s.brains[id]
		if _, known := s.knownCells[id]; !known && !isBrain && c.PublicKey != "" && time.Since(s.started) > s.cfg.RestartGrace {
			c.Tunnel = app.Tunnel{} // another machine may have its address by now
			changed[id] = c
		}
	}

	for _, name := range slices.Sorted(maps.Keys(s.brains)) {
		if s.brains[name].Tunnel != (app.Tunnel{}) && !slices.ContainsFunc(cells, func(c app.Cell) bool { return c.ID == name }) {
			cells = append(slices.Clip(cells), app.Cell{ID: name})
		}
	}

	for _, c := range cells {
		known, ok := s.network.Cells[c.ID]
		if !ok {
			missing = append(missing, c.ID)
			continue
		}

		now := known
		t := cmp.Or(s.reports[c.ID].Tunnel, s.brains[c.ID].Tunnel)
		if t != (app.Tunnel{}) && (t.PublicKey == known.PublicKey || !s.isKeyOfOther(c.ID, t.PublicKey, changed)) {
			now.Tunnel = t
		}
		if needs, certain := s.cfg.NeedsHostPorts(c.ID); certain && c.State == app.CellAlive {
			now.NoHostPorts = !needs
		}
		if now != known {
			changed[c.ID] = now
		}
	}

	nodes := s.currentNodes(cells)
	sameNodes := maps.EqualFunc(nodes, s.network.Nodes, app.Node.Equal)
	if len(missing)+len(changed) == 0 && sameNodes {
		return nil
	}

	n := s.network.WithCells(missing)
	n.Nodes = nodes
	for _, id := range missing {
		if c, ok := n.Cells[id]; ok { // otherwise the range is full
			needs, _ := s.cfg.NeedsHostPorts(id)
			c.NoHostPorts = !needs
			n.Cells[id] = c
		}
	}

	maps.Copy(n.Cells, changed)
	if len(changed) == 0 && len(n.Cells) == len(s.network.Cells) && sameNodes {
		return nil
	}
	return &n
}

// isKeyOfOther reports whether any other cell has the key, after applying changed. A cell could otherwise cut off
// another by reporting the victim's key. The caller holds s.mu.
func (s *Scheduler) isKeyOfOther(cell, key string, changed map[string]app.NetworkCell) bool {
	for id, c := range s.network.Cells {
		if now, ok := changed[id]; ok {
			c = now
		}
		if id != cell && c.PublicKey == key {
			return true
		}
	}
	return false
}

// CloseTunnel excludes a cell from the private network, until the cell reports a tunnel again.
func (s *Scheduler) CloseTunnel(cell string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.mu.Lock()
	r := s.reports[cell]
	r.Tunnel = app.Tunnel{}
	if _, ok := s.reports[cell]; ok {
		s.reports[cell] = r
	}
	n := s.network.WithCells(nil)
	s.mu.Unlock()

	c := n.Cells[cell]
	if c.PublicKey == "" {
		return nil
	}

	c.Tunnel = app.Tunnel{}
	n.Cells[cell] = c
	return s.commit(app.StoreChange{PutNetwork: &n})
}

// NetworkPeers returns the cells that others reach by WireGuard, by ID.
func (s *Scheduler) NetworkPeers() []app.NetworkPeer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peers
}

// Domains returns the domains, besides the cluster's, in which hosts with a route resolve to the routers for
// containers.
func (s *Scheduler) Domains() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.network.Domains
}

// SetDomain adds or removes an entry of Domains. The error is app.ErrInvalid if that's impossible.
func (s *Scheduler) SetDomain(_ context.Context, domain string, added bool) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	n, err := s.network.WithDomain(domain, added)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	return s.commit(app.StoreChange{PutNetwork: &n})
}

// applyNetwork replaces the private network. The caller holds s.mu.
func (s *Scheduler) applyNetwork(n app.ClusterNetwork) {
	before := s.network
	s.network = n
	s.peers = n.Peers()

	otherNodes := !maps.EqualFunc(before.Nodes, n.Nodes, app.Node.Equal) || (len(n.Nodes) > 0 && len(before.Cells) != len(n.Cells))
	for id, c := range n.Cells {
		if known, ok := before.Cells[id]; !ok || c.NoHostPorts != known.NoHostPorts || !slices.Equal(before.Domains, n.Domains) || otherNodes {
			s.notifyCell(id)
		}
		if before.Cells[id] != c || otherNodes {
			s.changes.Publish(changes.Peer, id)
		}
	}
}

// cellNetwork returns a cell's part of the private network. The caller holds s.mu.
func (s *Scheduler) cellNetwork(cell string) *wire.CellNetwork {
	c, ok := s.network.Cells[cell]
	if !ok {
		return nil
	}

	n := &wire.CellNetwork{
		Range:       s.network.Range,
		Subnet:      c.Subnet,
		NoHostPorts: c.NoHostPorts,
		Domains:     s.network.Domains,
		Egress:      map[string]app.Egress{},
	}
	n.Nodes = app.MergeNodes(slices.Collect(maps.Values(s.network.Nodes))...)
	n.Sources = s.network.ContainerSources(cell)

	for name, p := range s.projects {
		if p.Egress != nil || p.Fork != nil {
			s.addEgress(n, name)
		}
	}
	return n
}
