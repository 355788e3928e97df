package app

import (
	"net/netip"
	"slices"
)

// Connections from containers to other machines in the cluster use the cell's address and a TCP source port in this
// range. The cell itself never connects to these machines from this range, so a router can tell containers from cells.
const (
	FirstContainerPort = 1024
	LastContainerPort  = 32767
)

// maxNodeEntries is how many addresses, and how many ports, of a Node count.
const maxNodeEntries = 256

// A Node lists the addresses and ports at which a brain or cell accepts connections that are not for apps. The value is
// zero if the node only listens on loopback.
type Node struct {
	Addresses    []netip.Addr `json:"addresses,omitempty"`     // the machine's IPv4 addresses, sorted and without loopback
	ControlPorts []uint16     `json:"control_ports,omitempty"` // TCP and UDP; in order
}

// Equal reports whether n and o have the same addresses and ports.
func (n Node) Equal(o Node) bool {
	return slices.Equal(n.Addresses, o.Addresses) && slices.Equal(n.ControlPorts, o.ControlPorts)
}

// Normalized returns a copy of n in order, without duplicates and addresses that a Node can't have,
// and with at most 256 addresses and ports.
func (n Node) Normalized() Node {
	n = MergeNodes(n)
	n.Addresses = slices.DeleteFunc(n.Addresses, func(a netip.Addr) bool { return !a.Is4() || a.IsLoopback() })
	return Node{n.Addresses[:min(len(n.Addresses), maxNodeEntries)], n.ControlPorts[:min(len(n.ControlPorts), maxNodeEntries)]}
}

// MergeNodes returns the addresses and ports of all nodes, in order.
func MergeNodes(nodes ...Node) (all Node) {
	for _, n := range nodes {
		all.Addresses = append(all.Addresses, n.Addresses...)
		all.ControlPorts = append(all.ControlPorts, n.ControlPorts...)
	}
	slices.SortFunc(all.Addresses, netip.Addr.Compare)
	slices.Sort(all.ControlPorts)
	return Node{slices.Compact(all.Addresses), slices.Compact(all.ControlPorts)}
}

// ContainerSources lets a router recognize connections from containers. The zero value matches no connections.
type ContainerSources struct {
	Range netip.Prefix `json:"range,omitzero"` // of the private network

	// Cells maps the machine addresses of every other cell to that cell's private address.
	Cells map[netip.Addr]netip.Addr `json:"cells,omitempty"`
}

// Unmasked returns the source of a connection. For a container on another cell, which is masqueraded behind the
// machine's address, the result is the cell's address in the private network.
func (s ContainerSources) Unmasked(from netip.AddrPort) netip.AddrPort {
	if cell, ok := s.Cells[from.Addr().Unmap()]; ok && FirstContainerPort <= from.Port() && from.Port() <= LastContainerPort {
		return netip.AddrPortFrom(cell, from.Port())
	}
	return from
}

// ContainerSources returns the sources by which the given node's router recognizes containers.
func (n ClusterNetwork) ContainerSources(node string) ContainerSources {
	s := ContainerSources{Range: n.Range}
	for id, other := range n.Nodes {
		subnet := n.Cells[id].Subnet
		for _, at := range other.Addresses {
			if !subnet.IsValid() || n.Range.Contains(at) || slices.Contains(n.Nodes[node].Addresses, at) {
				continue
			}
			if s.Cells == nil {
				s.Cells = map[netip.Addr]netip.Addr{}
			}
			if known, ok := s.Cells[at]; !ok || subnet.Addr().Less(known) { // the same in any order
				s.Cells[at] = subnet.Addr().Next()
			}
		}
	}

	return s
}
