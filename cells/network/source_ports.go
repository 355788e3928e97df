//go:build linux

package network

import (
	"maps"
	"net"
	"net/netip"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"lattice/app"
)

// sourcePortRules are for the chain postrouting. The rules let routers on other machines tell containers from this
// host, see app.FirstContainerPort. All are for TCP to @machines outside of the private network:
//
//	ip saddr . ip saddr @containers oifname != LINKS snat to ip daddr map @sources:1024-32767
//	ip saddr . ip saddr @containers oifname != LINKS drop
//	oifname != "lo" tcp sport 1024-32767 fib saddr type local snat to :32768-60999
//
// The first rule would masquerade, but google/nftables can't give that a range of ports. The last rule only matters on
// hosts whose net.ipv4.ip_local_port_range was widened.
func (n *Network) sourcePortRules(private netip.Prefix) [][]expr.Any {
	const lastHostPort = 60999 // the end of the kernel's usual range
	port := binaryutil.BigEndian.PutUint16
	snatTo := func(address uint32, first, last uint16) []expr.Any {
		return []expr.Any{
			&expr.Immediate{Register: unix.NFT_REG_2, Data: port(first)}, &expr.Immediate{Register: unix.NFT_REG_3, Data: port(last)},
			&expr.NAT{
				Type:        expr.NATTypeSourceNAT,
				Family:      unix.NFPROTO_IPV4,
				Specified:   true,
				RegAddrMin:  address,
				RegProtoMin: unix.NFT_REG_2,
				RegProtoMax: unix.NFT_REG_3,
			},
		}
	}

	toMachine := concatExprs(inSet(destinationOffset, machinesSet), inPrefix(destinationOffset, expr.CmpOpNeq, private),
		protocol(unix.IPPROTO_TCP))
	fromContainer := concatExprs(n.inContainers(sourceOffset, sourceOffset), ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, n.prefix))
	source := []expr.Any{
		ipAddress(destinationOffset, reg1),
		&expr.Lookup{SourceRegister: reg1, DestRegister: reg1, IsDestRegSet: true, SetName: sourcesMap, SetID: setID(sourcesMap)},
	}

	fromHost := concatExprs(ifname(expr.MetaKeyOIFNAME, expr.CmpOpNeq, "lo\x00"), []expr.Any{
		&expr.Payload{DestRegister: reg1, Base: expr.PayloadBaseTransportHeader, Len: 2},
		&expr.Range{Op: expr.CmpOpEq, Register: reg1, FromData: port(app.FirstContainerPort), ToData: port(app.LastContainerPort)},
		&expr.Fib{Register: reg1, FlagSADDR: true, ResultADDRTYPE: true},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg1, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
	})

	return [][]expr.Any{
		concatExprs(toMachine, fromContainer, source, snatTo(reg1, app.FirstContainerPort, app.LastContainerPort)),
		concatExprs(toMachine, fromContainer, verdict(expr.VerdictDrop, "")),
		concatExprs(toMachine, fromHost, snatTo(0, app.LastContainerPort+1, lastHostPort)),
	}
}

// findSources looks up the elements of sourcesMap in the host's routes, and reports whether they have changed.
func (n *Network) findSources(machines []netip.Addr) (changed bool) {
	sources := map[string]string{}
	for _, to := range machines {
		if !to.Is4() {
			continue
		}
		if routes, err := n.links.RouteGet(to.AsSlice()); err == nil && len(routes) > 0 && routes[0].Src != nil { // or unreachable
			sources[string(to.AsSlice())] = ipString(routes[0].Src)
			if routes[0].Type == unix.RTN_LOCAL { // this only matters once a floating address has moved to another machine
				sources[string(to.AsSlice())] = ipString(n.neighborOf(routes[0].Src))
			}
		}
	}

	n.mu.Lock()
	defer n.mu.Unlock()

	changed = !maps.Equal(sources, n.sources)
	n.sources = sources
	return changed
}

// neighborOf returns another address of this host in the same subnet as own, or own if there is none.
func (n *Network) neighborOf(own net.IP) net.IP {
	all, _ := retryDump(func() ([]netlink.Addr, error) { return n.links.AddrList(nil, unix.AF_INET) }) // Repair tries again
	for _, a := range all {
		if a.Contains(own) && !a.IP.Equal(own) {
			return a.IP
		}
	}
	return own
}
