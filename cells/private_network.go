package cells

import (
	"net/netip"
	"slices"

	"lattice/app"
)

// A PrivateNetwork is what a cell must know to connect apps with each other.
type PrivateNetwork struct {
	Range    netip.Prefix // of the cluster; holds all subnets and virtual addresses
	Subnet   netip.Prefix // of this cell's containers
	Services []Service    // of all apps
	Peers    []Peer       // the other cells

	// Kept has the addresses that the names of Compose services resolve to, or once did. Former ones come first,
	// in the order in which their containers left.
	Kept []KeptAddress

	// Egress limits where containers may connect to outside of Range, by project.
	// Containers of other projects can connect to everything but ControlPorts.
	Egress map[string]app.Egress

	// NoEgress has the apps and tasks that can't connect to anything outside of Range, by unique name.
	NoEgress map[string]bool

	// Isolated has the networks of apps and tasks that don't reach their whole project, by unique name.
	Isolated map[string][]string

	// Containers can't connect to ControlPorts, over TCP and UDP, neither on
	// this host nor on Machines, which are all addresses of all machines of the
	// cluster. Nor can they connect to the range of host ports there.
	ControlPorts []uint16
	Machines     []netip.Addr

	// Nodes are the addresses that brain and cells advertise. Only they can
	// connect to host ports.
	Nodes []netip.Addr

	// NoHostPorts closes the host ports of containers in Subnet: all routers
	// reach these at their own addresses.
	NoHostPorts bool
}

// MayConnect reports whether the containers of the app or task with a unique name may connect to an
// address by a protocol, tcp or udp. It is for programs that connect on their behalf, which the
// firewall takes for the host.
func (n PrivateNetwork) MayConnect(name, protocol string, to netip.AddrPort) bool {
	ip := to.Addr().Unmap()
	if n.Range.Contains(ip) {
		return slices.ContainsFunc(n.Services, func(s Service) bool { return s.has(ip) && n.admits(s, name, protocol, to.Port()) })
	}
	var limits app.Project
	if e, ok := n.Egress[app.ProjectOf(name)]; ok {
		limits.Egress = &e
	}
	closed := slices.Contains(n.Machines, ip) && slices.Contains(n.ControlPorts, to.Port())
	return !closed && !n.NoEgress[name] && app.Perimeter{Private: n.Range}.Check(limits, protocol, to) == nil
}

// admits reports whether the app or task with a unique name may connect to a port of s.
func (n PrivateNetwork) admits(s Service, name, protocol string, port uint16) bool {
	client := app.ClientName(name)
	project := app.ProjectOf(name)
	other := app.ProjectOf(s.App)
	networks, isolated := n.Isolated[name]
	if i := slices.IndexFunc(n.Services, func(own Service) bool { return own.App == name }); i >= 0 && !isolated {
		networks = n.Services[i].Networks
	}
	return !isolated && (project == other || slices.Contains(s.Clients, project)) || slices.Contains(s.Clients, client) ||
		slices.ContainsFunc(s.Networks, func(network string) bool { return slices.Contains(networks, network) }) ||
		slices.ContainsFunc(s.PortClients, func(c app.Client) bool { return c.Name == client && c.Allows(protocol, port) })
}

// A Service is an app as others reach it.
type Service struct {
	App         string     // unique name: NAME or NAME.PROJECT
	Address     netip.Addr // virtual; stays while instances come and go
	Instances   []ServiceInstance
	Aliases     []string     // further names inside its project
	Addresses   []netip.Addr // further ones, only for apps of its project
	Clients     []string     // apps of other projects that may connect to all of its ports, as app.Client.Name
	PortClients []app.Client // apps that may connect to some of its ports
	Networks    []string     // whose other apps may also connect to it, and find it by its name and aliases

	Compose *ComposeNames `json:",omitempty"` // nil: it is no Compose service
}

// ComposeNames are the names that a Compose service has, or knows, beyond what other apps have.
type ComposeNames struct {
	Networks      []string                // all that it is in
	AliasNetworks map[string][]string     // see app.Routing
	Links         map[string]string       // see app.Routing
	Containers    map[netip.Addr][]string // names of each container, in lower case; the first is the one for reverse lookups

	Replicas  int  // how many should run
	Down      bool // no container is going to start
	NoAddress bool // see wire.RouteConfig
}

// FixedAddress returns the address by which its project knows a Compose service, if the file gives it exactly one, or else zero.
func (s Service) FixedAddress() netip.Addr {
	if s.Compose == nil || len(s.Addresses) != 1 {
		return netip.Addr{}
	}
	return s.Addresses[0]
}

// A KeptAddress belongs to a Compose service even after the container that had it is gone, because clients may have resolved
// the service's name only once. No other app gets it.
type KeptAddress struct {
	IP        netip.Addr
	App       string     // unique name
	Index     int        // of the replica that had it last
	ID        string     // of the instance that had it last, which gets it again when it restarts
	Successor netip.Addr // where new connections of containers go; zero: they aren't redirected
}

// has reports whether ip is the virtual address of s, or the address of an instance.
func (s Service) has(ip netip.Addr) bool {
	return s.Address == ip || slices.ContainsFunc(s.Instances, func(in ServiceInstance) bool { return in.IP == ip })
}

// A ServiceInstance is a running instance. Connections to one that is no longer
// listed are reset.
type ServiceInstance struct {
	Index   int
	IP      netip.Addr
	Unready bool // gets no new connections through the virtual address, but keeps those that it has

	// Only for Compose services:
	ID       string `json:",omitempty"` // app.Instance.ID
	Current  bool   `json:",omitempty"` // it has the names of its replica: it isn't leaving, or waiting to replace another one
	Draining bool   `json:",omitempty"` // it must get no new connections at its own address either
}

// A Peer is another cell.
type Peer struct {
	Cell      string
	Subnet    netip.Prefix
	Endpoint  netip.AddrPort // of its tunnel
	PublicKey string         // WireGuard, base64
}

// A RefusedConnection is one that Egress didn't allow. If it is to port 53 of HostAddress, the project sent
// the name server too many packets.
type RefusedConnection struct {
	From     netip.Addr
	To       netip.AddrPort
	Protocol string // tcp or udp
}
