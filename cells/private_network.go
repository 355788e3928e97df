package cells

import (
	"cmp"
	"net/netip"
	"slices"

	"lattice/app"
)

// A PrivateNetwork is the configuration that a cell needs to connect apps with each other.
type PrivateNetwork struct {
	Range    netip.Prefix // the cluster's range, which holds all subnets and virtual addresses
	Subnet   netip.Prefix // the subnet of this cell's containers
	Services []Service    // an entry for every app
	Peers    []Peer       // the other cells

	// Kept has the addresses that the names of Compose services resolve to, or once did. Former addresses come first,
	// in the order in which their containers left.
	Kept []KeptAddress

	// Egress limits where containers may connect to outside of Range, by app.ForkRole.EgressKey.
	// Containers without a limit can connect to everything but ControlPorts.
	Egress map[string]app.Egress

	// NoEgress has the apps and tasks that can't connect to anything outside of Range, by unique name.
	NoEgress map[string]bool

	// Isolated has the networks of apps and tasks that don't reach their whole project, by unique name.
	Isolated map[string][]string

	// RunsAs has the apps that tasks on this cell run as, by unique names. Such a task reaches the same apps as its app does.
	RunsAs map[string]string

	// Containers can't connect to ControlPorts, over TCP and UDP, neither on this host nor on Machines, which are all
	// addresses of all machines of the cluster. The range of host ports on these machines is closed to containers, too.
	ControlPorts []uint16
	Machines     []netip.Addr

	// Nodes are the addresses that brain and cells advertise. Only these addresses can connect to host ports.
	Nodes []netip.Addr

	// NoHostPorts closes the host ports of containers in Subnet: all routers
	// reach these at their own addresses.
	NoHostPorts bool
}

// MayConnect reports whether the containers of the app or task with the given unique name may connect to an address by
// a protocol, tcp or udp. Programs that connect on a container's behalf need this check, because the firewall treats
// their connections as the host's.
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
	name = cmp.Or(n.RunsAs[name], name)
	client := app.ClientName(name)
	project := app.ProjectOf(name)
	other := app.ProjectOf(s.App)

	networks, isolated := n.Isolated[name]
	if i := slices.IndexFunc(n.Services, func(own Service) bool { return own.App == name }); i >= 0 && !isolated {
		networks = n.Services[i].Networks
	}

	return (!isolated && (project == other || slices.Contains(s.Clients, project))) || slices.Contains(s.Clients, client) ||
		slices.ContainsFunc(s.Networks, func(network string) bool { return slices.Contains(networks, network) }) ||
		slices.ContainsFunc(s.PortClients, func(c app.Client) bool { return c.Name == client && c.Allows(protocol, port) })
}

// A Service describes how an app is reached over the private network.
type Service struct {
	App         string     // unique name: NAME or NAME.PROJECT
	Address     netip.Addr // virtual; stays while instances come and go
	Instances   []ServiceInstance
	Aliases     []string     // additional names within the app's project
	Addresses   []netip.Addr // additional addresses, only for apps of the same project
	Clients     []string     // the apps of other projects that may connect to any port, as app.Client.Name
	PortClients []app.Client // the apps that may connect to specific ports
	Networks    []string     // the networks whose apps may also connect to this app and resolve its name and aliases

	Hostname   string `json:",omitempty"` // of all instances, if the user has chosen one
	DomainName string `json:",omitempty"` // follows each instance's host name

	Compose *ComposeNames `json:",omitempty"` // nil unless the app is a Compose service
}

// ComposeNames are the additional names that a Compose service has or can resolve, compared with other apps.
type ComposeNames struct {
	Networks      []string                // all networks that the service has joined
	AliasNetworks map[string][]string     // see app.Routing
	Links         map[string]string       // see app.Routing
	Containers    map[netip.Addr][]string // the names of each container, in lower case; reverse lookups return the first

	Replicas  int  // how many containers should run
	Down      bool // no container is going to start
	NoAddress bool // see wire.RouteConfig
}

// FixedAddress returns the fixed address of a Compose service within the project. The result is the zero Addr unless
// the Compose file assigns exactly one address.
func (s Service) FixedAddress() netip.Addr {
	if s.Compose == nil || len(s.Addresses) != 1 {
		return netip.Addr{}
	}
	return s.Addresses[0]
}

// A KeptAddress belongs to a Compose service even after the container with that address is gone, because clients may
// have resolved the service's name only once. No other app gets the address.
type KeptAddress struct {
	IP        netip.Addr
	App       string     // unique name
	Index     int        // the index of the replica that last had the address
	ID        string     // the instance that last had the address, and gets the address back after a restart
	Successor netip.Addr // the address to which new connections from containers are redirected; zero for no redirection
}

// has reports whether ip is the virtual address of s, or the address of an instance.
func (s Service) has(ip netip.Addr) bool {
	return s.Address == ip || slices.ContainsFunc(s.Instances, func(in ServiceInstance) bool { return in.IP == ip })
}

// A ServiceInstance is a running instance. Connections to an instance that is no longer listed are reset.
type ServiceInstance struct {
	Index   int
	IP      netip.Addr
	Unready bool // gets no new connections through the virtual address; existing connections stay open

	// Starting is set until the instance passes its startup check, unless it belongs to a Compose service or no other one is healthy.
	Starting bool `json:",omitempty"`

	// Only for Compose services:
	ID string `json:",omitempty"` // app.Instance.ID
	// Current is the instance has the replica's names: it is neither leaving nor waiting to replace another.
	Current  bool `json:",omitempty"`
	Draining bool `json:",omitempty"` // new connections must not go to the instance's own address either
}

// A Peer is another cell.
type Peer struct {
	Cell      string
	Subnet    netip.Prefix
	Endpoint  netip.AddrPort // the peer's end of the tunnel
	PublicKey string         // WireGuard, base64
}

// A RefusedConnection is a connection that Egress didn't allow. A destination of port 53 at HostAddress means that the
// project sent the name server too many packets.
type RefusedConnection struct {
	From     netip.Addr
	To       netip.AddrPort
	Protocol string // tcp or udp
}
