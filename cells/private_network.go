package cells

import (
	"net/netip"

	"lattice/app"
)

// A PrivateNetwork is what a cell must know to connect apps with each other.
type PrivateNetwork struct {
	Range    netip.Prefix // of the cluster; holds all subnets and virtual addresses
	Subnet   netip.Prefix // of this cell's containers
	Services []Service    // of all apps
	Peers    []Peer       // the other cells

	// Egress limits where containers may connect to outside of Range, by project.
	// Those of others can connect to everything but ControlPorts.
	Egress map[string]app.Egress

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

// A Service is an app as others reach it.
type Service struct {
	App       string     // unique name: NAME or NAME.PROJECT
	Address   netip.Addr // virtual; stays while instances come and go
	Instances []ServiceInstance
	Aliases   []string     // further names inside its project
	Addresses []netip.Addr // further ones, only for apps of its project
	Clients   []string     // apps of other projects that may connect to it, see app.Routing
	Networks  []string     // whose other apps may also connect to it, and find it by its name and aliases
}

// A ServiceInstance is a running instance. Connections to one that is no longer
// listed are reset.
type ServiceInstance struct {
	Index   int
	IP      netip.Addr
	Unready bool // gets no new connections through the virtual address, but keeps those that it has
}

// A Peer is another cell.
type Peer struct {
	Cell      string
	Subnet    netip.Prefix
	Endpoint  netip.AddrPort // of its tunnel
	PublicKey string         // WireGuard, base64
}

// A RefusedConnection is one that Egress didn't allow.
type RefusedConnection struct {
	From     netip.Addr
	To       netip.AddrPort
	Protocol string // tcp or udp
}
