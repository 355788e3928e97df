package app

import (
	"net/netip"
	"strings"
)

// A RouteStatus is the current state of a route in the brain's router.
// Requests and connections are totals of all routers.
type RouteStatus struct {
	Host         string          `json:"host,omitempty"`                    // "*.x.y" is a wildcard; for a PortRoute, the SNI name
	Path         string          `json:"path,omitempty"`                    // path prefix; empty: all paths
	ExternalPort int             `json:"external,omitempty"`                // of a PortRoute; 0: an HTTP route
	Protocol     Transport       `json:"protocol,omitempty"`                // of a PortRoute
	Address      netip.Addr      `json:"address,omitzero"`                  // of a PortRoute
	Problem      string          `json:"problem,omitempty"`                 // why the port could not be opened
	Apps         []string        `json:"apps"`                              // names of the apps that have this route
	Options      []string        `json:"options,omitempty" secret:"option"` // as KEY=VALUE
	Backends     []BackendStatus `json:"backends"`                          // healthy instances, sorted by app and index; never null

	LastExternalPort int `json:"last_external,omitempty"` // of a PortRoute with a range

	Connections *PortRouteStats `json:"connections,omitempty"` // of a PortRoute
}

// A Backend is a router's view of a port of an instance.
type Backend struct {
	App      string    `json:"app"`
	Index    int       `json:"index"`
	Instance string    `json:"instance"` // unique per container: the GUID, or else the ID of the placement
	Port     int       `json:"port"`     // of the container
	Addr     string    `json:"address"`  // host:port where the router connects
	Protocol Transport `json:"protocol,omitempty"`

	StopsWhenIdle bool `json:"stops_when_idle,omitempty"` // connecting may take as long as starting the instance
}

// A BackendStatus is the current state of a Backend in one or more routers.
type BackendStatus struct {
	Backend
	InFlight int  `json:"in_flight"`         // open requests and connections
	Ejected  bool `json:"ejected,omitempty"` // outlier ejection: the backend gets no requests because connections failed

	EjectedBy []string `json:"ejected_by,omitempty"` // the cells whose routers have ejected the backend
}

// AddPortStats adds the counts from a cell's router to r. Counts for a different PortRoute are ignored.
func (r *RouteStatus) AddPortStats(cell string, c PortRouteStats) {
	if r.ExternalPort == 0 || r.ExternalPort != c.ExternalPort || r.Protocol != c.Protocol ||
		r.Address != c.Address || r.Host != c.SNI || len(r.Apps) != 1 || r.Apps[0] != c.App {
		return
	}

	switch c.Problem {
	case NoSuchAddress: // another router may have it
	case "":
		if r.Problem == NoSuchAddress {
			r.Problem = ""
		}
	default:
		r.Problem = strings.TrimPrefix(r.Problem+"; on "+cell+": "+c.Problem, "; ")
	}

	if sum := r.Connections; sum != nil {
		sum.Open += c.Open
		sum.Total += c.Total
		sum.Failed += c.Failed
		sum.Received += c.Received
		sum.Sent += c.Sent
	}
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
	Backends   []BackendStatus         `json:"backends,omitempty"`     // the backends that are ejected or have open requests or connections
	PortRoutes []PortRouteStats        `json:"tcp,omitempty"`          // by port
	PortsInUse []PortInUse             `json:"ports_in_use,omitempty"` // ports that other programs have

	Floating map[string]bool `json:"floating,omitempty"` // whether the router holds each configured floating address
}

// RequestStats are the request counters of an app.
type RequestStats struct {
	StatusClasses [6]uint64 `json:"codes"`   // requests by response status class (2: 2xx); 0: the client disconnected
	Buckets       []uint64  `json:"buckets"` // histogram of durations
	TotalSeconds  float64   `json:"took"`    // sum of all durations, in seconds
}

// PortRouteStats are the connection counters of a PortRoute. For a UDP route, the packets from and to the same client
// port count as a connection.
type PortRouteStats struct {
	ExternalPort int        `json:"external"` // port of the router
	Protocol     Transport  `json:"protocol,omitempty"`
	Address      netip.Addr `json:"address,omitzero"` // zero: all addresses
	SNI          string     `json:"sni,omitempty"`    // TLS server name; empty: any
	App          string     `json:"app"`
	Problem      string     `json:"problem,omitempty"` // why the port could not be opened
	Open         int        `json:"open"`              // connections
	Total        uint64     `json:"total"`             // connections since the router started
	Failed       uint64     `json:"failed"`            // connections that no instance accepted, or that exceeded the limit
	Received     uint64     `json:"received"`          // bytes from clients
	Sent         uint64     `json:"sent"`              // bytes to clients
}
