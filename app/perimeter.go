package app

import (
	"net/netip"
	"slices"
)

// A Perimeter lists the addresses that belong to the cluster. These addresses trust connections from the cluster's
// machines, so a machine must not connect there merely at a user's request.
type Perimeter struct {
	Private  netip.Prefix // the private network, if any
	Machines []netip.Addr // of brains and cells
	Ports    []PortRange  // the ports of Lattice and the host ports of instances, on Machines
}

var (
	thisNetwork = netip.MustParsePrefix("0.0.0.0/8")    // Linux connects to the machine itself
	nat64       = netip.MustParsePrefix("64:ff9b::/96") // RFC 6052: a gateway connects to the IPv4 address at its end

	// cloudMetadata has the metadata services that aren't link-local: Alibaba's, Azure's, and the IPv6 services of AWS
	// and Google.
	cloudMetadata = []netip.Addr{
		netip.MustParseAddr("100.100.100.200"), netip.MustParseAddr("168.63.129.16"),
		netip.MustParseAddr("fd00:ec2::254"), netip.MustParseAddr("fd20:ce::254"),
	}
)

// Check returns an ErrForbidden unless a machine of the cluster may connect to an address for a restricted user of a
// project. protocol is tcp or udp. The error depends only on the arguments, and so doesn't reveal whether anything
// listens there.
func (pm Perimeter) Check(p Project, protocol string, to netip.AddrPort) error {
	ip := canonicalAddr(to.Addr())
	to = netip.AddrPortFrom(ip, to.Port())
	never := func(what string) error {
		return Forbidden("%s is %s, to which Lattice only connects for admins", to, what)
	}
	isMachine := IsLoopback(ip) || slices.ContainsFunc(pm.Machines, func(m netip.Addr) bool { return canonicalAddr(m) == ip })
	switch {
	case !ip.IsGlobalUnicast() && !IsLoopback(ip), slices.Contains(cloudMetadata, ip):
		return never("a link-local, multicast or metadata address")
	case pm.Private.Contains(ip):
		return never("in the private network")
	case isMachine && slices.ContainsFunc(pm.Ports, func(r PortRange) bool { return r.First <= to.Port() && to.Port() <= r.Last }):
		return never("a port of the cluster")
	case p.Egress != nil && !p.Egress.Allows(protocol, to):
		return Forbidden("the project %s may not connect to %s: ask an admin to allow it with 'ltc project egress %[1]s RULE…'", p.Name, to)
	case isMachine:
		return p.Check(PermissionHostNetwork, to.String()+", which is on a machine of the cluster")
	}

	return nil
}

// IsLoopback reports whether a connection to ip ends at the connecting machine's own loopback interface.
func IsLoopback(ip netip.Addr) bool {
	ip = canonicalAddr(ip)
	return ip.IsLoopback() || ip.IsUnspecified() || thisNetwork.Contains(ip)
}

// canonicalAddr returns the address that a connection to ip ends at, without a zone.
func canonicalAddr(ip netip.Addr) netip.Addr {
	if ip = ip.WithZone("").Unmap(); nat64.Contains(ip) {
		return netip.AddrFrom4([4]byte(ip.AsSlice()[12:]))
	}
	return ip
}
