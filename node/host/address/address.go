// Package address finds the IP address at which other nodes reach this machine, and follows changes of that address.
//
// Begin with Follow. choose makes the decision.
package address

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Detect returns the address of the default route's interface, else the first address that doesn't belong to a
// loopback, bridge or tunnel of ours, else 127.0.0.1.
func Detect() netip.Addr { return current(netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil) }

// IsOwn reports whether an interface of this machine has an address.
func IsOwn(ip netip.Addr) bool {
	// After an error the list is empty, and no address counts as ours.
	all, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		own, err := netip.ParsePrefix(a.String())
		return err == nil && own.Addr() == ip
	})
}

// A network holds the candidate addresses from a machine's routes and interfaces.
type network struct {
	byDefault netip.Addr   // the source of the default route; zero: there is none
	toPeers   []netip.Addr // the sources of the routes to other nodes
	all       []netip.Addr // of interfaces that are up
}

// choose returns the address that a machine should advertise after last. A machine keeps an address that still
// reaches other nodes, for example when a VPN takes over the default route, and also while it has no network.
func choose(last netip.Addr, n network) netip.Addr {
	switch {
	case slices.Contains(n.toPeers, last):
		return last
	case n.byDefault.IsValid():
		return n.byDefault
	case len(n.toPeers) > 0:
		return n.toPeers[0]
	case len(n.all) == 0, slices.Contains(n.all, last):
		return last
	}

	return n.all[0]
}

// current applies choose to this machine. peers are the "ip:port" of other nodes.
func current(last netip.Addr, peers []string) netip.Addr {
	n := network{byDefault: source(netip.MustParseAddrPort("192.0.2.1:9"))}
	if n.byDefault == last {
		return last // the usual case, which needs none of the work below
	}

	for _, peer := range peers {
		if to, err := netip.ParseAddrPort(peer); err == nil {
			if from := source(to); from.IsValid() {
				n.toPeers = append(n.toPeers, from)
			}
		}
	}

	if !n.byDefault.IsValid() && len(n.toPeers) == 0 {
		n.all = interfaceAddresses()
	}
	return choose(last, n)
}

// source returns the address from which this machine sends packets to another machine, or zero if there is no route.
func source(to netip.AddrPort) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to)) // sends nothing, but selects the route
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	if from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(); from.IsGlobalUnicast() {
		return from
	}
	return netip.Addr{}
}

// TunnelPrefix begins the name of the private network's interface.
const TunnelPrefix = "lwg-"

// interfaceAddresses returns the addresses at which other machines may reach this machine, IPv4 first.
func interfaceAddresses() []netip.Addr {
	var all []netip.Addr
	interfaces, _ := net.Interfaces() // after an error the list is empty, and the address stays the same
	for _, i := range interfaces {
		if i.Flags&net.FlagLoopback != 0 || i.Flags&net.FlagUp == 0 || strings.HasPrefix(i.Name, TunnelPrefix) || isBridge(i.Name) {
			continue
		}
		addrs, _ := i.Addrs() // it may be gone by now
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
				all = append(all, p.Addr())
			}
		}
	}

	slices.SortStableFunc(all, func(a, b netip.Addr) int { return cmp.Compare(a.BitLen(), b.BitLen()) })
	return all
}

// isBridge reports whether an interface is a bridge, as used by container networks. A bridge's address is not the
// host's.
func isBridge(name string) bool {
	_, err := os.Stat(filepath.Join("/sys/class/net", name, "bridge"))
	return err == nil
}
