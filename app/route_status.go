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

// A Backend is a port of an instance, as a router sees it.
type Backend struct {
	App      string    `json:"app"`
	Index    int       `json:"index"`
	Instance string    `json:"instance"` // unique per container: its GUID, or the ID of the placement if it has none
	Port     int       `json:"port"`     // of the container
	Addr     string    `json:"address"`  // host:port where the router connects
	Protocol Transport `json:"protocol,omitempty"`

	StopsWhenIdle bool `json:"stops_when_idle,omitempty"` // connecting to it may take as long as a start
}

// A BackendStatus is the current state of a Backend in one or more routers.
type BackendStatus struct {
	Backend
	InFlight int  `json:"in_flight"`         // open requests and connections
	Ejected  bool `json:"ejected,omitempty"` // outlier ejection: gets no requests because connections to it failed

	EjectedBy []string `json:"ejected_by,omitempty"` // cells whose routers have ejected it
}

// AddPortStats adds the counts of a cell's router if they belong to the same
// PortRoute.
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
