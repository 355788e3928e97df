// Package control starts and configures lattice-netd, the name server and tunnel of a cell. The program keeps running
// when lattice exits.
package control

import (
	"net/netip"
	"time"

	"lattice/app"
	"lattice/cells"
)

// NameServer is the address at which containers reach the name server, on every cell.
var NameServer = netip.AddrFrom4([4]byte{169, 254, 1, 1})

// A Config is everything that lattice-netd must know.
type Config struct {
	cells.PrivateNetwork

	// Containers maps the address of each container on this cell, healthy or not, to the container's app in the format
	// of app.ClientName. A container without an app maps to its project. Containers without a project can't resolve any
	// apps.
	Containers map[netip.Addr]string

	// Unlisted holds the start times of the instances in Containers that are not yet in the brain's routes. Until the
	// routes catch up, Services may lack the names of these instances and of the apps that the instances waited for.
	Unlisted map[netip.Addr]time.Time

	// Servers holds the name servers of containers that specify their own. These servers resolve names outside of the
	// cluster.
	Servers map[netip.Addr][]string
	// OwnSearch has the containers with search domains of their own, which replace the host's.
	OwnSearch map[netip.Addr]bool

	Forks map[netip.Addr]app.ForkRole // the containers of forks

	NoNames bool       // no name server: the machine has no containers
	Domains []string   // host names in these domains resolve to Router
	Hosts   []string   // more names that resolve to Router, sorted; "*.x.y" matches all names below x.y
	Router  netip.Addr // if zero, Domains and Hosts are resolved as on the host

	ProjectHosts map[string][]string // like Hosts, but only for the containers of each project

	Interface  string // name of the tunnel's interface, which exists while there are peers
	Port       int    // UDP port of the tunnel
	PrivateKey string // WireGuard, base64; empty: no tunnel

	// For tests.
	Listen     netip.AddrPort // of the name server; zero: NameServer, port 53
	ResolvConf string         // names the host's resolvers; empty: /etc/resolv.conf
}

// A Status describes the running program.
type Status struct {
	Error  string  // why the last Config isn't in effect in full; the program keeps trying
	Names  bool    // whether the name server answers
	Tunnel *Tunnel // nil: there are no peers

	// Dropped counts each container's DNS queries that exceeded a limit since the program started.
	Dropped map[netip.Addr]uint64
}

// A Tunnel is the state of the connections to other cells.
type Tunnel struct {
	Kernel bool // whether the kernel's WireGuard is in use
	MTU    int  // containers' links must use the same MTU
	Peers  []Peer
}

// sessionTime is how long WireGuard uses the keys of a handshake. The handshake is repeated after two minutes, so an
// older handshake means that nothing arrives.
const sessionTime = 3 * time.Minute

// Connected returns the cells that can be reached. The result is nil for a nil Tunnel.
func (t *Tunnel) Connected(now time.Time) []string {
	if t == nil {
		return nil
	}

	var all []string
	for _, p := range t.Peers {
		if now.Sub(p.LastHandshake) < sessionTime {
			all = append(all, p.Cell)
		}
	}
	return all
}

// A Peer is the state of the connection to another cell.
type Peer struct {
	Cell           string
	Endpoint       netip.AddrPort // where packets last came from, or as configured
	LastHandshake  time.Time      // zero before the first handshake
	Received, Sent int64          // bytes
}

// A Request is a message from lattice on the control socket. Each request is answered with a Status; an empty request
// asks only for that Status.
type Request struct {
	Config  *Config // replaces the previous configuration
	Replace string  // path of a program to execute in place of the running version; there is no answer
	Stop    bool    // remove the tunnel and end; there is no answer
}

// FilesEnv is the environment variable that lists the open files with which the
// program is started, as NAME=DESCRIPTOR with spaces between them. "control" is
// the socket for requests.
const FilesEnv = "LATTICE_NETD_FILES"

// StatusInterval is the time between checks of which machines are connected.
const StatusInterval = 3 * time.Second
