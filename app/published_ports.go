package app

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// A Compose service normally sees the real addresses of clients. Where that is impossible, clients get addresses from
// the reserved range 240.0.0.0/4. Private addresses are never used, because mail servers and other programs trust such
// addresses.
var (
	// RemoteClient stands for all clients that have connected to the router of another machine.
	RemoteClient = netip.AddrFrom4([4]byte{240, 0, 0, 1})

	// IPv6Clients has an address for each /64 network, because containers have no IPv6.
	IPv6Clients = netip.PrefixFrom(netip.AddrFrom4([4]byte{241}), 8)
)

// IPv6Warning is the ClientAddressWarning about IPv6Clients.
var IPv6Warning = "containers have no IPv6, so a client that uses it appears with an address in " + IPv6Clients.String()

// RemoteClientTOS is the IP type of service by which a router asks another machine to use RemoteClient. The value is
// DSCP 11, which is reserved for local use.
const RemoteClientTOS = 11 << 2

// A PublishedPort is a port of the routers at which clients reach a port of an instance.
type PublishedPort struct {
	Address  netip.Addr // zero: all addresses
	External int
	Port     int // of the instance
	Protocol Transport
}

// OpenPortRoutes returns PortRoutes with the PerInstance routes replaced by ChosenPorts. The caller may modify the
// result.
func (a App) OpenPortRoutes() []PortRoute {
	fixed := slices.DeleteFunc(slices.Clone(a.PortRoutes), func(r PortRoute) bool { return r.PerInstance })
	return append(fixed, a.ChosenPorts...)
}

// PublishedPorts returns each port that is published for the instance with this index, ordered by the instance's port.
func (a App) PublishedPorts(index int) []PublishedPort {
	var all []PublishedPort
	for _, r := range a.OpenPortRoutes() {
		if r.PerInstance && r.Index != index {
			continue
		}
		for i := range r.Size() {
			all = append(all, PublishedPort{r.Address, r.ExternalPort + i, cmp.Or(r.Port, cmp.Or(a.Ports...)) + i, r.Protocol})
		}
	}

	slices.SortStableFunc(all, func(p, q PublishedPort) int {
		return cmp.Or(cmp.Compare(p.Port, q.Port), cmp.Compare(p.Protocol, q.Protocol))
	})
	return all
}

const sharedPortWarning = "it only gets the address of a client in X-Forwarded-For, and sees the router's private one"

// IsSharedPortWarning reports whether a result of ClientAddressWarning is about a port that the app shares with the router.
func IsSharedPortWarning(text string) bool { return strings.HasSuffix(text, sharedPortWarning) }

// ClientAddressWarning says which clients of r don't arrive with their own address, or returns "". routers are the
// cells on whose machines routers run, with "" for a brain without a cell. ipv6 says whether clients can reach any
// router over IPv6.
func (s *Status) ClientAddressWarning(r PortRoute, routers []string, ipv6 bool) string {
	if _, shared := s.App.RouterPorts[r.ExternalPort]; shared && r.Protocol == TCP && !r.Passthrough {
		return fmt.Sprintf("at port %d, %s", r.ExternalPort, sharedPortWarning)
	}

	for _, in := range s.Instances {
		i := slices.IndexFunc(routers, func(cell string) bool { return cell != in.Cell })
		if in.Cell == "" || i < 0 || (r.PerInstance && in.Index != r.Index) {
			continue
		}

		machine := "the brain's machine"
		if routers[i] != "" {
			machine = "cell " + routers[i]
		}
		return fmt.Sprintf("it runs on cell %s, so it doesn't see the address of a client that connects to %s, but %v",
			in.Cell, machine, RemoteClient)
	}

	if ipv6 && !r.Address.Is4() {
		return IPv6Warning
	}
	return ""
}

// ClosesPorts reports whether an app with these instances releases the ports in PortRoutes to other apps. Only Compose
// services do, while no container is running or about to start.
func (a App) ClosesPorts(instances []Instance) bool {
	ended := 0
	for _, in := range instances {
		if in.State == Completed && in.Index < a.Instances {
			ended++
		}
	}
	return a.Compose && len(a.PortRoutes) > 0 && (a.Stopped || ended >= a.Instances)
}
