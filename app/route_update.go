package app

import (
	"net/netip"
	"slices"
	"time"
)

// A RouteUpdate is a change of the route table that the brain sends to the
// router of a cell. The first update of a stream is Full.
type RouteUpdate struct {
	Version     uint64        `json:"version"`          // increases; routers report the version they use
	Full        bool          `json:"whole,omitempty"`  // Apps is the complete table, not just changes
	Domain      string        `json:"domain,omitempty"` // the cluster's domain; only if Full
	Apps        []RouteConfig `json:"apps,omitempty"`   // new or changed apps
	RemovedApps []string      `json:"gone,omitempty"`   // names

	Peers []NetworkPeer `json:"peers,omitempty"` // of the private network; all of them, or none if unchanged

	Network *CellNetwork `json:"network,omitempty"` // for brains, along with Peers, and in the copy that a node keeps
}

// RouteConfig is what routers need to know of an app. Its only secrets are
// the password hashes for basic authentication.
type RouteConfig struct {
	Name      string          `json:"name"`
	Ports     []int           `json:"ports,omitempty"`
	Routes    []Route         `json:"routes,omitempty"`
	NoRoutes  bool            `json:"no_routes,omitempty"`
	HostLabel string          `json:"host_label,omitempty"`
	Address   netip.Addr      `json:"address,omitzero"` // App.Address
	Aliases   []string        `json:"aliases,omitempty"`
	Addresses []string        `json:"addresses,omitempty"`
	Clients   []string        `json:"clients,omitempty"`
	ProcessOf string          `json:"process_of,omitempty"`
	Networks  []string        `json:"networks,omitempty"`
	Isolated  bool            `json:"isolated,omitempty"`
	NoEgress  bool            `json:"no_egress,omitempty"`
	Instances []RouteInstance `json:"instances,omitempty"`
	Awaited   bool            `json:"awaited,omitempty"` // Status.Awaited
	Stopped   bool            `json:"stopped,omitempty"`

	Compose   bool         `json:"compose,omitempty"`    // Spec.Compose
	Names     ServiceNames `json:"names,omitzero"`       // only with Compose
	NoAddress bool         `json:"no_address,omitempty"` // it uses the network of its cell or of another app, or none

	PortRoutes []PortRoute `json:"port_routes,omitempty"`

	PortsClosed bool `json:"ports_closed,omitempty"` // Status.PortsClosed

	Access     AccessRules `json:"access,omitzero"`
	SleepPaths []string    `json:"sleep_paths,omitempty"`

	RouterPorts  map[int]time.Time `json:"router_ports,omitempty"`  // see AppStatus
	ChosenPorts  []PortRoute       `json:"chosen_ports,omitempty"`  // see AppStatus
	ProjectHosts []string          `json:"project_hosts,omitempty"` // see AppStatus
}

// A RouteInstance is what routers need to know of an Instance. Every node keeps one for each instance of the cluster,
// and it has a third of the size.
type RouteInstance struct {
	ID       string `json:"id,omitempty"`
	App      string `json:"app"`
	Index    int    `json:"index"`
	Revision uint64 `json:"revision"`
	GUID     string `json:"guid,omitempty"`
	Cell     string `json:"cell,omitempty"`

	State        State        `json:"state"`
	Since        time.Time    `json:"since"`
	Health       HealthStatus `json:"health,omitempty"`
	Unready      bool         `json:"unready,omitempty"`
	Draining     bool         `json:"draining,omitempty"`
	Stopping     bool         `json:"stopping,omitempty"`
	Stray        bool         `json:"stray,omitempty"`
	NotListening bool         `json:"not_listening,omitempty"`

	StopsWhenIdle bool `json:"stops_when_idle,omitempty"` // see Instance.StopsWhenIdle

	IP    string        `json:"ip,omitempty"`
	Host  string        `json:"host,omitempty"`
	Ports []PortMapping `json:"ports,omitempty"`
}

// ForRoutes returns the part of in that routers need.
func (in *Instance) ForRoutes() RouteInstance {
	return RouteInstance{
		ID: in.ID, App: in.App, Index: in.Index, Revision: in.Revision, GUID: in.GUID, Cell: in.Cell,
		State: in.State, Since: in.Since, Unready: in.Unready, Draining: in.Draining, Stopping: in.Stopping, Stray: in.Stray,
		Health: in.Health, NotListening: in.NotListening, IP: in.IP, Host: in.Host, Ports: in.Ports, StopsWhenIdle: in.StopsWhenIdle(),
	}
}

// Instance is the inverse of Instance.ForRoutes.
func (in RouteInstance) Instance() Instance {
	var sleep *SleepStatus
	if in.StopsWhenIdle {
		sleep = &SleepStatus{SleepPolicy: SleepPolicy{Stop: true}}
	}
	return Instance{
		ID: in.ID, App: in.App, Index: in.Index, Revision: in.Revision, GUID: in.GUID, Cell: in.Cell,
		State: in.State, Since: in.Since, Unready: in.Unready, Draining: in.Draining, Stopping: in.Stopping, Stray: in.Stray,
		Health: in.Health, NotListening: in.NotListening, IP: in.IP, Host: in.Host, Ports: in.Ports, Sleep: sleep,
	}
}

// RouteConfig returns the part of s that routers need.
func (s Status) RouteConfig() RouteConfig {
	r := RouteConfig{
		Name: s.App.Name, Ports: s.App.Ports, Routes: s.App.Routes, NoRoutes: s.App.NoRoutes,
		HostLabel: s.App.HostLabel, RouterPorts: s.App.RouterPorts, Address: s.App.Address, Aliases: s.App.Aliases,
		Addresses: s.App.Addresses, Clients: s.App.Clients, Networks: s.App.Networks, Awaited: s.Awaited, Stopped: s.App.Stopped,
	}
	r.Isolated, r.NoEgress, r.Access = s.App.Isolated, s.App.NoEgress, s.App.Access
	r.Compose, r.Names, r.NoAddress = s.App.Compose, s.serviceNames(), s.App.HostNetwork || s.App.NetworkOf != "" || s.App.NoNetwork
	r.ProjectHosts, r.PortRoutes, r.ProcessOf = s.App.ProjectHosts, s.App.PortRoutes, s.App.ProcessOf
	r.ChosenPorts, r.PortsClosed, r.SleepPaths = s.App.ChosenPorts, s.PortsClosed, s.App.SleepPaths
	r.Instances = slices.Grow(r.Instances, len(s.Instances))
	for _, in := range s.Instances {
		if in.Cell != "" {
			r.Instances = append(r.Instances, in.ForRoutes())
		}
	}
	return r
}

// SameRoutes reports whether two instances are equal in the fields that RouteConfig keeps.
func (in *Instance) SameRoutes(other *Instance) bool {
	return in.ID == other.ID && in.App == other.App && in.Index == other.Index &&
		in.Revision == other.Revision && in.GUID == other.GUID && in.Cell == other.Cell &&
		in.State == other.State && in.Since.Equal(other.Since) && in.Unready == other.Unready &&
		in.Draining == other.Draining && in.Stopping == other.Stopping && in.Stray == other.Stray &&
		in.Health == other.Health && in.NotListening == other.NotListening && in.StopsWhenIdle() == other.StopsWhenIdle() &&
		in.IP == other.IP && in.Host == other.Host && slices.Equal(in.Ports, other.Ports)
}

// Status is the inverse of Status.RouteConfig. Its instances use the memory of buffer, which may be nil, if they fit.
func (r RouteConfig) Status(buffer []Instance) Status {
	instances := slices.Grow(buffer[:0], len(r.Instances))
	for _, in := range r.Instances {
		instances = append(instances, in.Instance())
	}
	return Status{
		App: App{
			Name: r.Name, Spec: Spec{Ports: r.Ports, Access: r.Access, Compose: r.Compose},
			Routing: Routing{
				Routes: r.Routes, NoRoutes: r.NoRoutes, PortRoutes: r.PortRoutes, Aliases: r.Aliases,
				Addresses: r.Addresses, Clients: r.Clients, Networks: r.Networks, Isolated: r.Isolated, NoEgress: r.NoEgress,
				ProcessOf: r.ProcessOf, SleepPaths: r.SleepPaths,
			},
			AppStatus: AppStatus{
				Stopped: r.Stopped, HostLabel: r.HostLabel, ProjectHosts: r.ProjectHosts, RouterPorts: r.RouterPorts, Address: r.Address,
				ChosenPorts: r.ChosenPorts,
			},
		},
		Instances: instances, Awaited: r.Awaited, PortsClosed: r.PortsClosed,
	}
}

// WithLocalInstances returns r with the instances of the given cell replaced
// by their local state, which is newer than the brain's. Instances missing
// in local state are dropped. Draining and Stray are the brain's decisions
// and stay unchanged, and an instance that the brain is stopping stays
// Stopping.
func (r RouteConfig) WithLocalInstances(cell string, has map[string]Instance) RouteConfig {
	all := make([]RouteInstance, 0, len(r.Instances))
	for _, in := range r.Instances {
		if in.Cell != cell {
			all = append(all, in)
			continue
		}
		now, ok := has[in.ID]
		if !ok {
			continue
		}
		now.Draining, now.Stopping, now.Stray = in.Draining, now.Stopping || in.Stopping, in.Stray
		all = append(all, now.ForRoutes())
	}
	r.Instances = all
	return r
}

// A RouterReport is the state of a cell's router.
type RouterReport struct {
	Cell    string `json:"cell"`
	Version uint64 `json:"version"` // latest RouteUpdate.Version applied; 0: none since the router started

	// Draining has the open requests of instances that get no new ones, by container GUID: those
	// through the cell's router, and those that other apps have sent to instances on the cell.
	Draining map[string]OpenRequests `json:"draining,omitempty"`

	Stats *RouterStats `json:"counts,omitempty"` // nil: unchanged

	// Tunnels has the other cells whose containers this one reaches through the
	// private network. Its router uses no host ports of these. Nil: not known yet.
	Tunnels []string `json:"tunnels"`

	Brain *BrainReport `json:"brain,omitempty"` // only from a brain
}

// A BrainReport is what a brain says about itself, as far as the leader has no other way to know it.
type BrainReport struct {
	// These two are only set by a brain without a cell. A cell has them in its CellReport.
	Tunnel Tunnel `json:"tunnel,omitzero"` // zero: it has none
	Node   Node   `json:"node,omitzero"`

	// These two are only set by a brain that doesn't lead.
	Problems    []Problem `json:"problems,omitempty"`    // work that keeps failing there
	Unreachable []Backend `json:"unreachable,omitempty"` // to which its router has repeatedly failed to connect since the last report
}

// RouterStats are counters since the router started, and current values.
type RouterStats struct {
	Requests        uint64 `json:"requests"`    // received
	Unrouted        uint64 `json:"unrouted"`    // matched no route or were malformed
	Retries         uint64 `json:"retries"`     // attempts after a request's first
	ConnectFailures uint64 `json:"unreachable"` // attempts that failed to connect
	Ejections       uint64 `json:"ejections"`   // outlier ejections of instances
	Aborted         uint64 `json:"aborted"`     // responses that ended prematurely
	Connections     int64  `json:"connections"` // open client connections
	Routes          int    `json:"routes"`      // HTTP routes

	MaxConnections       int    `json:"max_connections,omitempty"`         // the limit for Connections
	DroppedAtClientLimit uint64 `json:"dropped_at_client_limit,omitempty"` // connections refused because their client had too many
	DroppedAtTotalLimit  uint64 `json:"dropped_at_total_limit,omitempty"`  // connections refused or cut off because the router was full
	Reclaimed            uint64 `json:"reclaimed,omitempty"`               // idle connections and UDP flows closed to make room

	Apps       map[string]RequestStats `json:"apps,omitempty"`         // apps that have a route
	Backends   []BackendStatus         `json:"backends,omitempty"`     // those with open requests or connections, or ejected
	PortRoutes []PortRouteStats        `json:"tcp,omitempty"`          // by port
	PortsInUse []PortInUse             `json:"ports_in_use,omitempty"` // ports that other programs have

	Floating map[string]bool `json:"floating,omitempty"` // whether it holds each of its floating addresses
}

// RequestStats are the request counters of an app.
type RequestStats struct {
	StatusClasses [6]uint64 `json:"codes"`   // requests by response status class (2: 2xx); 0: the client disconnected
	Buckets       []uint64  `json:"buckets"` // histogram of durations
	TotalSeconds  float64   `json:"took"`    // sum of all durations, in seconds
}

// PortRouteStats are the connection counters of a PortRoute. The connections of a
// UDP route are its sessions: the packets from and to the same port of a client.
type PortRouteStats struct {
	ExternalPort int        `json:"external"` // port of the router
	Protocol     Transport  `json:"protocol,omitempty"`
	Address      netip.Addr `json:"address,omitzero"` // zero: all addresses
	SNI          string     `json:"sni,omitempty"`    // TLS server name; empty: any
	App          string     `json:"app"`
	Problem      string     `json:"problem,omitempty"` // why the port could not be opened
	Open         int        `json:"open"`              // connections
	Total        uint64     `json:"total"`             // connections since the router started
	Failed       uint64     `json:"failed"`            // no instance accepted them, or the connection limit was reached
	Received     uint64     `json:"received"`          // bytes from clients
	Sent         uint64     `json:"sent"`              // bytes to clients
}
