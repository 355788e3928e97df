package cells

import (
	"context"
	"net/netip"
	"time"

	"lattice/app"
)

// A Network connects containers. Reserve and Release manage IP addresses and
// host ports (IPAM), Attach configures the kernel.
type Network interface {
	// Reserve allocates an IP address for a container of the app, and a host port for each of the container ports.
	// Other programs are kept from using these host ports. Nothing is connected until Attach is called.
	Reserve(guid, app string, ports []int) (Attachment, error)

	// Attach connects the network namespace of the process with the given PID.
	Attach(ctx context.Context, l Attachment, pid int) error

	// Release undoes Reserve and Attach. Having nothing to release is not an error.
	Release(ctx context.Context, guid string) error

	// Restore must be called once, before all other methods. Restore takes back the attachments of containers that
	// survived a restart, repairs their connections, and deletes everything else that this cell created earlier.
	Restore(ctx context.Context, attachments []Attachment) error
}

// Gates limit for how long containers can send and receive packets. The kernel enforces that, also without this process.
type Gates interface {
	// SetGates lets the packets of the containers with these addresses pass until the given times. Other containers are
	// not limited. A container needn't be attached yet. Connections survive if a closed gate opens again in time.
	SetGates(until map[netip.Addr]time.Time) error

	// Gates returns how much longer each address's gate stays open, or 0 for a closed gate. Addresses without a gate
	// are omitted. The result is nil if the host has no gates at all.
	Gates(of []netip.Addr) (map[netip.Addr]time.Duration, error)
}

// HostAddress is where containers reach their host.
var HostAddress = netip.AddrFrom4([4]byte{169, 254, 1, 1})

// An Attachment is the IP address and the host ports of an instance. Both stay the same for the life of the container.
type Attachment struct {
	GUID string `json:"guid"`
	// App is the app, whose project decides where the container can connect.
	App   string            `json:"app,omitzero"`
	IP    netip.Addr        `json:"ip"`
	Ports []app.PortMapping `json:"ports"`

	HostNetwork bool   `json:"host_network,omitempty"` // the container is in the host's network, and IP is the host's
	NetworkOf   string `json:"network_of,omitempty"`   // the GUID of the container that owns the shared network and IP

	Fork app.ForkRole `json:"fork,omitempty"` // set by the caller of Reserve; takes effect with Attach
}

// HasNetwork reports whether the container has its own network.
func (l Attachment) HasNetwork() bool { return !l.HostNetwork && l.NetworkOf == "" }

// NetNS describes the network namespace of a container.
type NetNS struct {
	PID         int // host PID of a process in the namespace
	Nameservers []netip.Addr
}
