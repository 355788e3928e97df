package wire

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"lattice/app"
)

// A RouteUpdate is a change of the route table that the brain sends to the
// router of a cell. The first update of a stream is Full.
type RouteUpdate struct {
	Version     uint64        `json:"version"`          // increases with each update; routers report the version in use
	Full        bool          `json:"whole,omitempty"`  // Apps is the complete table, not just changes
	Domain      string        `json:"domain,omitempty"` // the cluster's domain; only if Full
	Apps        []RouteConfig `json:"apps,omitempty"`   // new or changed apps
	RemovedApps []string      `json:"gone,omitempty"`   // names

	Certificates *CertificateSettings `json:"certificates,omitempty"`  // only if Full; nil: unchanged
	DashboardURL string               `json:"dashboard_url,omitempty"` // for redirects of its host; only if Full; empty: unchanged
	Proxies      string               `json:"proxies,omitempty"`       // that all routers trust, separated by commas; only if Full

	Peers []app.NetworkPeer `json:"peers,omitempty"` // all peers in the private network; empty if unchanged

	Network *CellNetwork `json:"network,omitempty"` // for brains, along with Peers, and in the copy that a node keeps
}

// CertificateSettings are the cluster's settings for the certificates of routers.
type CertificateSettings struct {
	ACMEURL      string `json:"acme_url,omitempty"`      // of the ACME directory; empty: no ACME
	ACMEEmail    string `json:"acme_email,omitempty"`    // for the account
	ACMERoots    string `json:"acme_roots,omitempty"`    // the CAs to trust for ACMEURL, in PEM; empty: the machine's
	DNSChallenge bool   `json:"dns_challenge,omitempty"` // the leader adds DNS records
}

// RouteConfig is the part of an app that routers need. The only secrets included are those for checking the
// passwords of routes and forks.
type RouteConfig struct {
	Name      string          `json:"name"`
	Ports     []int           `json:"ports,omitempty"`
	Routes    []app.Route     `json:"routes,omitempty"`
	NoRoutes  bool            `json:"no_routes,omitempty"`
	HostLabel string          `json:"host_label,omitempty"`
	Address   netip.Addr      `json:"address,omitzero"` // App.Address
	Aliases   []string        `json:"aliases,omitempty"`
	Addresses []string        `json:"addresses,omitempty"`
	Clients   []string        `json:"clients,omitempty"`
	ProcessOf string          `json:"process_of,omitempty"`
	Networks  []string        `json:"networks,omitempty"`
	Services  []string        `json:"services,omitempty"` // App.BoundServices
	IsService bool            `json:"is_service,omitempty"`
	Isolated  bool            `json:"isolated,omitempty"`
	NoEgress  bool            `json:"no_egress,omitempty"`
	Instances []RouteInstance `json:"instances,omitempty"`
	Awaited   bool            `json:"awaited,omitempty"` // Status.Awaited
	Stopped   bool            `json:"stopped,omitempty"`

	Compose   bool         `json:"compose,omitempty"`    // Spec.Compose
	Names     ServiceNames `json:"names,omitzero"`       // only with Compose
	NoAddress bool         `json:"no_address,omitempty"` // the app uses the cell's network, another app's network, or no network

	Hostname   string `json:"hostname,omitempty"`    // see ContainerOptions
	DomainName string `json:"domain_name,omitempty"` // see ContainerOptions

	PortRoutes []app.PortRoute `json:"port_routes,omitempty"`

	// StandIns is the result of App.StandIns.
	StandIns []app.RoutedPort `json:"stand_ins,omitempty"`

	PortsClosed bool `json:"ports_closed,omitempty"` // Status.PortsClosed

	Access     app.AccessRules `json:"access,omitzero"`
	ForkOf     string          `json:"fork_of,omitempty"`                     // Status.ForkOf
	ForkAuth   []string        `json:"fork_auth,omitempty" secret:"password"` // Status.ForkAuth
	ForkKey    string          `json:"fork_key,omitempty" secret:"value"`     // Status.ForkKey
	SleepPaths []string        `json:"sleep_paths,omitempty"`

	RouterPorts  map[int]time.Time `json:"router_ports,omitempty"`  // see AppStatus
	ChosenPorts  []app.PortRoute   `json:"chosen_ports,omitempty"`  // see AppStatus
	ProjectHosts []string          `json:"project_hosts,omitempty"` // see AppStatus
}

// A RouteInstance is the part of an Instance that routers need, at a third of the size. Every node keeps a
// RouteInstance for each instance in the cluster.
type RouteInstance struct {
	ID       string `json:"id,omitempty"`
	App      string `json:"app"`
	Index    int    `json:"index"`
	Revision uint64 `json:"revision"`
	GUID     string `json:"guid,omitempty"`
	Cell     string `json:"cell,omitempty"`

	State        app.State        `json:"state"`
	Since        time.Time        `json:"since"`
	Health       app.HealthStatus `json:"health,omitempty"`
	Unready      bool             `json:"unready,omitempty"`
	Draining     bool             `json:"draining,omitempty"`
	Stopping     bool             `json:"stopping,omitempty"`
	Stray        bool             `json:"stray,omitempty"`
	NotListening bool             `json:"not_listening,omitempty"`

	StopsWhenIdle bool `json:"stops_when_idle,omitempty"` // see Instance.StopsWhenIdle

	IP    string            `json:"ip,omitempty"`
	Host  string            `json:"host,omitempty"`
	Ports []app.PortMapping `json:"ports,omitempty"`
}

// NewRouteInstance returns the part of in that routers need.
func NewRouteInstance(in *app.Instance) RouteInstance {
	return RouteInstance{
		ID:            in.ID,
		App:           in.App,
		Index:         in.Index,
		Revision:      in.Revision,
		GUID:          in.GUID,
		Cell:          in.Cell,
		State:         in.State,
		Since:         in.Since,
		Unready:       in.Unready,
		Draining:      in.Draining,
		Stopping:      in.Stopping,
		Stray:         in.Stray,
		Health:        in.Health,
		NotListening:  in.NotListening,
		IP:            in.IP,
		Host:          in.Host,
		Ports:         in.Ports,
		StopsWhenIdle: in.StopsWhenIdle(),
	}
}

// Instance is the inverse of NewRouteInstance.
func (in RouteInstance) Instance() app.Instance {
	var sleep *app.SleepStatus
	if in.StopsWhenIdle {
		sleep = &app.SleepStatus{SleepPolicy: app.SleepPolicy{Stop: true}}
	}
	return app.Instance{
		ID:           in.ID,
		App:          in.App,
		Index:        in.Index,
		Revision:     in.Revision,
		GUID:         in.GUID,
		Cell:         in.Cell,
		State:        in.State,
		Since:        in.Since,
		Unready:      in.Unready,
		Draining:     in.Draining,
		Stopping:     in.Stopping,
		Stray:        in.Stray,
		Health:       in.Health,
		NotListening: in.NotListening,
		IP:           in.IP,
		Host:         in.Host,
		Ports:        in.Ports,
		Sleep:        sleep,
	}
}

// NewRouteConfig returns the part of s that routers need.
func NewRouteConfig(s app.Status) RouteConfig {
	r := RouteConfig{
		Name:        s.App.Name,
		Ports:       s.App.Ports,
		Routes:      s.App.Routes,
		NoRoutes:    s.App.NoRoutes,
		HostLabel:   s.App.HostLabel,
		RouterPorts: s.App.RouterPorts,
		Address:     s.App.Address,
		Aliases:     s.App.Aliases,
		Addresses:   s.App.Addresses,
		Clients:     s.App.Clients,
		Networks:    s.App.Networks,
		Awaited:     s.Awaited,
		Stopped:     s.App.Stopped,
	}
	r.Isolated = s.App.Isolated
	r.Services = s.App.BoundServices()
	r.IsService = s.App.IsDatabase()
	r.NoEgress = s.App.NoEgress
	r.Access = s.App.Access
	r.ForkAuth = s.ForkAuth
	r.ForkKey = s.ForkKey
	r.ForkOf = s.ForkOf
	r.Compose = s.App.Compose
	r.Names = serviceNames(s)
	r.Hostname = s.App.Hostname
	r.DomainName = s.App.DomainName
	r.NoAddress = s.App.HostNetwork || s.App.NetworkOf != "" || s.App.NoNetwork
	r.ProjectHosts = s.App.ProjectHosts
	r.PortRoutes = s.App.PortRoutes
	r.StandIns = s.App.StandIns()
	r.ProcessOf = s.App.ProcessOf
	r.ChosenPorts = s.App.ChosenPorts
	r.PortsClosed = s.PortsClosed
	r.SleepPaths = s.App.SleepPaths
	r.Instances = slices.Grow(r.Instances, len(s.Instances))

	for _, in := range s.Instances {
		if in.Cell != "" {
			r.Instances = append(r.Instances, NewRouteInstance(&in))
		}
	}
	return r
}

// Status is the inverse of NewRouteConfig. The instances are stored in buffer if there is enough capacity. buffer may
// be nil.
func (r RouteConfig) Status(buffer []app.Instance) app.Status {
	instances := slices.Grow(buffer[:0], len(r.Instances))
	for _, in := range r.Instances {
		in.Ports = app.WithStandIns(in.Ports, r.StandIns)
		instances = append(instances, in.Instance())
	}

	// A leader of version 0.4.0 repeats the fork's password here. As the app's own, it would refuse visitors who have the fork's cookie.
	if slices.Equal(r.Access.BasicAuth, r.ForkAuth) {
		r.Access.BasicAuth = nil
	}

	return app.Status{
		App: app.App{
			Name: r.Name,
			Spec: app.Spec{Ports: r.Ports, Access: r.Access, Compose: r.Compose},
			Routing: app.Routing{
				Routes:     r.Routes,
				NoRoutes:   r.NoRoutes,
				PortRoutes: r.PortRoutes,
				Aliases:    r.Aliases,
				Addresses:  r.Addresses,
				Clients:    r.Clients,
				Networks:   r.Networks,
				Isolated:   r.Isolated,
				NoEgress:   r.NoEgress,
				ProcessOf:  r.ProcessOf,
				SleepPaths: r.SleepPaths,
			},
			AppStatus: app.AppStatus{
				Stopped:      r.Stopped,
				HostLabel:    r.HostLabel,
				ProjectHosts: r.ProjectHosts,
				RouterPorts:  r.RouterPorts,
				Address:      r.Address,
				ChosenPorts:  r.ChosenPorts,
			},
		},
		Instances:   instances,
		Awaited:     r.Awaited,
		PortsClosed: r.PortsClosed,
		ForkOf:      r.ForkOf,
		ForkAuth:    r.ForkAuth,
		ForkKey:     r.ForkKey,
	}
}

// WithLocalInstances returns r with the instances of the given cell replaced
// by their local state, which is newer than the brain's. Instances missing
// in local state are dropped. Draining and Stray are the brain's decisions
// and stay unchanged, and an instance that the brain is stopping stays
// Stopping.
func (r RouteConfig) WithLocalInstances(cell string, has map[string]app.Instance) RouteConfig {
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

		now.Draining = in.Draining
		now.Stopping = now.Stopping || in.Stopping
		now.Stray = in.Stray
		all = append(all, NewRouteInstance(&now))
	}

	r.Instances = all
	return r
}

// A RouterReport is the state of a cell's router.
type RouterReport struct {
	Cell    string `json:"cell"`
	Version uint64 `json:"version"` // the latest RouteUpdate.Version applied since the router started, or 0

	// Draining holds the open requests of draining instances, by container GUID. The counts cover requests through the
	// cell's router, and requests from other apps to instances on the cell.
	Draining map[string]app.OpenRequests `json:"draining,omitempty"`

	Stats *app.RouterStats `json:"counts,omitempty"` // nil: unchanged

	// Tunnels lists the other cells whose containers this cell reaches through the private network. The router uses no
	// host ports on these cells. Nil: not known yet.
	Tunnels []string `json:"tunnels"`

	Brain *BrainReport `json:"brain,omitempty"` // only from a brain
}

// A BrainReport holds the facts about a brain that the leader can't learn in any other way.
type BrainReport struct {
	// Tunnel and Node are only set by a brain without a cell. Cells send both in their CellReport.
	Tunnel app.Tunnel `json:"tunnel,omitzero"` // zero if the brain has no tunnel
	Node   app.Node   `json:"node,omitzero"`

	// Problems and Unreachable are only set by a brain that doesn't lead.
	Problems []app.Problem `json:"problems,omitempty"` // work that keeps failing there
	// Unreachable lists the backends to which the router has repeatedly failed to connect since the last report.
	Unreachable []app.Backend `json:"unreachable,omitempty"`
}

// RoutedHosts returns the hosts of r's routes that are in any of the domains.
func (r RouteConfig) RoutedHosts(domains []string) []string {
	var hosts []string
	for _, route := range r.Routes {
		if slices.ContainsFunc(domains, func(d string) bool { return route.Host == d || strings.HasSuffix(route.Host, "."+d) }) {
			hosts = append(hosts, route.Host)
		}
	}
	return hosts
}

// ServiceNames holds the additional information that name servers need for a Compose service.
type ServiceNames struct {
	Origin        app.ComposeOrigin   `json:"origin,omitzero"`          // only the service name and the container name
	AliasNetworks map[string][]string `json:"alias_networks,omitempty"` // see Routing
	Links         map[string]string   `json:"links,omitempty"`          // see Routing

	Replicas int  `json:"replicas,omitempty"` // App.DesiredInstances
	Down     bool `json:"down,omitempty"`     // no container is going to start: the service is stopped, or all containers have ended
}

// serviceNames returns the names of a Compose service. They are zero for other apps.
func serviceNames(s app.Status) ServiceNames {
	a := s.App
	ended := 0
	if !a.Compose {
		return ServiceNames{}
	}

	for _, in := range s.Instances {
		if in.State == app.Completed {
			ended++
		}
	}

	return ServiceNames{
		Origin:        app.ComposeOrigin{Service: a.Origin.Service, ContainerName: a.Origin.ContainerName},
		AliasNetworks: a.AliasNetworks,
		Links:         a.Links,
		Replicas:      a.DesiredInstances(),
		Down:          ended >= a.DesiredInstances(),
	}
}
