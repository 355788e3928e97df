package app

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Sizes in a ClusterNetwork.
const (
	minNetworkBits = 8
	maxNetworkBits = 18
	addressBits    = 4 // apps' addresses take a 16th of the range
)

// CellSubnetBits is the prefix length of a cell's subnet, which has room for 1,021 containers.
const CellSubnetBits = 22

// TunnelPort is the UDP port at which machines reach each other's containers.
const TunnelPort = 51820

// A ClusterNetwork records how the addresses of the private network are allocated. The first 16th of the range is for
// the addresses of apps; the rest is divided into a container subnet for each cell.
type ClusterNetwork struct {
	Range netip.Prefix           `json:"range"`           // IPv4, /8 to /18
	Cells map[string]NetworkCell `json:"cells"`           // by ID
	Nodes map[string]Node        `json:"nodes,omitempty"` // by cell ID; "" for a brain without a cell

	// Domains lists the domains, besides the cluster's, in which hosts with a route resolve to the routers for
	// containers.
	Domains []string `json:"domains,omitempty"` // in order
}

// WithDomain returns n with a domain added or removed. Errors are ErrInvalid or
// ErrNotFound.
func (n ClusterNetwork) WithDomain(domain string, added bool) (ClusterNetwork, error) {
	switch {
	case !n.Range.IsValid():
		return n, Invalid("this cluster has no private network, so containers resolve all names as their cell does")
	case !IsHostname(domain) || !strings.Contains(domain, "."):
		return n, Invalid("invalid domain %s: use a name such as example.com, in lower case", quote(domain))
	}

	i, found := slices.BinarySearch(n.Domains, domain)
	switch {
	case !added && !found:
		return n, fmt.Errorf("domain %q %w", domain, ErrNotFound)
	case !added:
		n.Domains = slices.Delete(slices.Clone(n.Domains), i, i+1)
	case !found:
		n.Domains = slices.Insert(slices.Clone(n.Domains), i, domain)
	}
	return n, nil
}

// A NetworkCell is a cell in the private network.
type NetworkCell struct {
	Subnet netip.Prefix `json:"subnet"` // the addresses of the cell's containers
	Tunnel

	// NoHostPorts is set while all routers reach the cell's containers at their
	// own addresses, so that these need no ports on the host.
	NoHostPorts bool `json:"no_host_ports,omitempty"`
}

// A Tunnel is the WireGuard endpoint of a cell. The value is zero if the cell has no such endpoint or was revoked.
type Tunnel struct {
	Endpoint  netip.AddrPort `json:"endpoint,omitzero"`
	PublicKey string         `json:"public_key,omitempty"` // base64

	// Blocked is set if a firewall on the cell drops tunnel traffic for the cell's containers.
	Blocked bool `json:"blocked,omitempty"`
}

// A NetworkPeer is a cell that others connect to.
type NetworkPeer struct {
	Cell string `json:"cell"`
	NetworkCell
}

// Peers returns the cells that can be reached by WireGuard, by ID.
func (n ClusterNetwork) Peers() []NetworkPeer {
	var all []NetworkPeer
	for _, id := range slices.Sorted(maps.Keys(n.Cells)) {
		if c := n.Cells[id]; c.PublicKey != "" {
			all = append(all, NetworkPeer{id, c})
		}
	}
	return all
}

// ValidateNetworkRange returns an ErrInvalid unless a cluster can use r.
func ValidateNetworkRange(r netip.Prefix) error {
	if !r.IsValid() || !r.Addr().Is4() || r.Bits() < minNetworkBits || r.Bits() > maxNetworkBits || r != r.Masked() {
		return Invalid("the private network %v must be an IPv4 network of /%d to /%d, such as 10.192.0.0/11", r, minNetworkBits, maxNetworkBits)
	}
	return nil
}

// Addresses returns the part of the range for the addresses of apps.
func (n ClusterNetwork) Addresses() netip.Prefix {
	return netip.PrefixFrom(n.Range.Addr(), n.Range.Bits()+addressBits)
}

// WithCells returns n with a subnet permanently assigned to each of the given cells. If the range is full, some cells
// get no subnet.
func (n ClusterNetwork) WithCells(ids []string) ClusterNetwork {
	used := make(map[netip.Prefix]bool, len(n.Cells))
	for _, c := range n.Cells {
		used[c.Subnet] = true
	}

	all := make(map[string]NetworkCell, len(n.Cells)+len(ids))
	maps.Copy(all, n.Cells)
	next := uint32(1) << (CellSubnetBits - n.Range.Bits() - addressBits)
	end := uint32(1) << (CellSubnetBits - n.Range.Bits())

	for _, id := range ids {
		for ; next < end && !all[id].Subnet.IsValid(); next++ {
			if s := netip.PrefixFrom(addOffset(n.Range.Addr(), next<<(32-CellSubnetBits)), CellSubnetBits); !used[s] {
				all[id] = NetworkCell{Subnet: s}
			}
		}
	}

	n.Cells = all
	return n
}

// AddressFor returns a free address for an app, or the zero address if all are taken. A recreated app gets the same
// address as before, unless that address is now in use.
func (n ClusterNetwork) AddressFor(name string, used func(netip.Addr) bool) netip.Addr {
	h := fnv.New32a()
	h.Write([]byte(name))
	size := uint32(1)<<(32-n.Addresses().Bits()) - 2 // without the first and the last
	for i := range size {
		if a := addOffset(n.Range.Addr(), 1+(h.Sum32()%size+i)%size); !used(a) {
			return a
		}
	}
	return netip.Addr{}
}

func addOffset(a netip.Addr, by uint32) netip.Addr {
	b := a.As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+by)
	return netip.AddrFrom4(b)
}
