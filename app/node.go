package app

import (
	"net/netip"
	"slices"
)

// A cell gives its containers' connections to other machines of the cluster its own address, and a
// TCP source port in this range, which it never uses for its own connections to them. That is how a
// router tells a container from its cell.
const (
	FirstContainerPort = 1024
	LastContainerPort  = 32767
)

// maxNodeEntries is how many addresses, and how many ports, of a Node count.
const maxNodeEntries = 256

// A Node is where a brain or cell accepts connections that are not for apps. It is zero for one that
// only listens on loopback, or whose version doesn't report it.
type Node struct {
	Addresses    []netip.Addr `json:"addresses,omitempty"`     // IPv4, of its machine, without loopback; in order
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
		all.Addresses, all.ControlPorts = append(all.Addresses, n.Addresses...), append(all.ControlPorts, n.ControlPorts...)
	}
	slices.SortFunc(all.Addresses, netip.Addr.Compare)
	slices.Sort(all.ControlPorts)
	return Node{slices.Compact(all.Addresses), slices.Compact(all.ControlPorts)}
}

// ContainerSources is how a router recognizes the connections of containers. The zero value
// recognizes none.
type ContainerSources struct {
	Range netip.Prefix `json:"range,omitzero"` // of the private network

	// Cells has the private address of each other cell, by the addresses of its machine.
	Cells map[netip.Addr]netip.Addr `json:"cells,omitempty"`
}

// Unmasked returns the source of a connection. For a container on another cell, which has borrowed
// the address of its machine, that is the cell's address in the private network.
func (s ContainerSources) Unmasked(from netip.AddrPort) netip.AddrPort {
	if cell, ok := s.Cells[from.Addr().Unmap()]; ok && FirstContainerPort <= from.Port() && from.Port() <= LastContainerPort {
		return netip.AddrPortFrom(cell, from.Port())
	}
	return from
}

// ContainerSources returns what the router of a node must know.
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
