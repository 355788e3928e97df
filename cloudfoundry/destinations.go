package cloudfoundry

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"lattice/app"
)

// A destination is a process that a route points to.
type destination struct {
	app   cfApp
	port  int // 0: the primary one
	http2 bool
}

// withRoute returns the routing of an app with a route added, or removed if d is nil. Options that only Lattice knows
// are unchanged, and a new route inherits passwords and allow lists.
func (s *Server) withRoute(a app.App, r routeRecord, d *destination) app.Routing {
	routing := a.Routing
	switch {
	case r.Internal:
		routing.Aliases = with(a.Aliases, r.hostname(), d != nil)
	case r.Port != 0:
		same := func(p app.PortRoute) bool { return p.ExternalPort == r.Port && p.Protocol == app.TCP && p.SNI == "" }
		route, _ := first(a.PortRoutes, "Route", same)
		routing.PortRoutes = slices.DeleteFunc(slices.Clone(a.PortRoutes), same)
		if d != nil {
			route.ExternalPort = r.Port
			route.Port = cmp.Or(d.port, route.Port)

			// A TCP route is how cf asks for a port on the network. It can't name an address.
			route.AllAddresses = !route.Address.IsValid()
			routing.PortRoutes = append(routing.PortRoutes, route)
		}
	default:
		host := r.hostname()
		if r.Domain == s.cfg.Domain && r.Host != "" && !strings.ContainsAny(r.Host, ".*") {
			host = r.Host // which follows a change of the cluster's domain
		}

		all := httpRoutes(a)
		i := slices.IndexFunc(all, func(o app.Route) bool { return (o.Host == host || o.Host == r.hostname()) && o.Path == r.Path })
		if i < 0 {
			i = len(all)
			all = append(all, app.Route{Host: host, Path: r.Path})
		}
		if d == nil {
			all = slices.Delete(all, i, i+1)
		} else {
			all[i].Port = cmp.Or(d.port, all[i].Port)
			all[i].Options = routeOptions(all[i].Options, r, d.http2)
		}

		routing.Routes = all
		routing.NoRoutes = len(all) == 0
		if d != nil {
			mapped := a
			mapped.Routing = routing
			routing = mapped.InheritProtections(a).Routing
		}
	}

	return routing
}

func routeOptions(before *app.RouteOptions, r routeRecord, http2 bool) *app.RouteOptions {
	o := *cmp.Or(before, &app.RouteOptions{})
	o.LoadBalancing = app.LoadBalancing(r.Balance)
	if r.Balance == "least-connection" {
		o.LoadBalancing = app.LeastConnections
	}
	if o.LoadBalancing != app.HashBalance {
		o.HashOn = ""
	} else if r.HashHeader != "" {
		o.HashOn = hashOnHeader + r.HashHeader
	}
	if http2 {
		o.Protocol = app.ProtocolH2C
	} else if o.Protocol == app.ProtocolH2C {
		o.Protocol = ""
	}
	if reflect.ValueOf(o).IsZero() {
		return nil
	}
	return &o
}

// ports returns the known ports of the app, starting with the primary port.
func (a cfApp) ports() []int {
	if a.status != nil && len(a.status.KnownPorts()) > 0 {
		return a.status.KnownPorts()
	}
	if a.Lifecycle != "docker" {
		return []int{app.DefaultPort}
	}
	return nil
}

// portsFor returns the app's Spec.Ports plus the ports that routes point to.
func (a cfApp) portsFor(routing app.Routing) []int {
	ports := slices.Clone(a.ports())
	add := func(port int) {
		if port != 0 && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}

	for _, r := range routing.Routes {
		add(r.Port)
	}
	for _, r := range routing.PortRoutes {
		if r.Protocol == app.TCP {
			add(r.Port)
		}
	}

	if len(ports) == len(a.ports()) {
		return a.next().Ports
	}
	return ports
}

// setRouting changes the routes of an app at once, if it was ever started.
func (c *call) setRouting(a *cfApp, routing app.Routing) error {
	if reflect.DeepEqual(routing, a.next().Routing) {
		return nil
	}
	if a.status == nil {
		return c.record(a, func(rec *appRecord) { rec.Change.Routing = &routing })
	}

	next := a.status.App
	next.Routing = routing
	next.Ports = a.portsFor(routing)

	changed, err := c.lattice.UpdateApp(c.r.Context(), next, app.RolloutOptions{}, false)
	if err == nil {
		a.status.App = changed
	}
	return err
}

func (c *call) mapRoute(r routeRecord, d destination) error {
	return c.setRouting(&d.app, c.withRoute(d.app.next(), r, &d))
}

func (c *call) unmapRoute(r routeRecord, guid string) error {
	_, p, err := c.process(guid)
	if err != nil {
		return err
	}
	return c.setRouting(&p, c.withRoute(p.next(), r, nil))
}

func (s *Server) destinationGUID(r cfRoute, d destination) string {
	return s.derive("destination", s.routeGUID(r.routeRecord), d.app.GUID)
}

type destinationResource struct {
	GUID string `json:"guid"`
	App  struct {
		GUID    string `json:"guid"`
		Process struct {
			Type string `json:"type"`
		} `json:"process"`
	} `json:"app"`
	Weight    *int      `json:"weight"` // always nil
	Protocol  string    `json:"protocol"`
	Port      int       `json:"port"`
	CreatedAt timestamp `json:"created_at"`
	UpdatedAt timestamp `json:"updated_at"`
}

// protocol returns how the router talks to a destination: http1, http2 or tcp.
func (r routeRecord) protocol(d destination) string {
	switch {
	case r.Port != 0:
		return "tcp"
	case d.http2:
		return "http2"
	}
	return "http1"
}

func (c *call) destinationBody(r cfRoute, d destination) destinationResource {
	out := destinationResource{
		GUID:      c.destinationGUID(r, d),
		Protocol:  r.protocol(d),
		Port:      cmp.Or(d.port, cmp.Or(d.app.ports()...), app.DefaultPort),
		CreatedAt: timestamp(d.app.CreatedAt),
		UpdatedAt: timestamp(d.app.CreatedAt),
	}
	out.App.GUID = d.app.appGUID()
	out.App.Process.Type = d.app.processType()
	return out
}

func (c *call) destinationList(r cfRoute) []destinationResource {
	all := []destinationResource{}
	for _, d := range r.destinations {
		if c.r.PathValue("route") == "" || (c.matches("app_guids", d.app.appGUID()) && c.matches("guids", c.destinationGUID(r, d))) {
			all = append(all, c.destinationBody(r, d))
		}
	}
	return all
}

type destinationsBody struct {
	Destinations []destinationResource `json:"destinations"`
	Links        links                 `json:"links"`
}

func (c *call) showDestinations() (any, error) {
	r, err := c.pathRoute()
	links := c.selfLink()
	links["route"] = c.link("/v3/routes/" + c.routeGUID(r.routeRecord))
	return destinationsBody{c.destinationList(r), links}, err
}

// changeDestinations adds apps to a route, or with PATCH replaces them.
func (c *call) changeDestinations() (any, error) {
	var in struct {
		Destinations []struct {
			App struct {
				GUID    string
				Process struct{ Type string }
			}
			Port, Weight int
			Protocol     string
		}
	}

	r, err := c.pathRoute()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	wanted := map[string]destination{}
	for _, d := range in.Destinations {
		a, err := c.app(d.App.GUID)
		switch {
		case isNotFound(err):
			return nil, unprocessable("App(s) with guid(s) %q do not exist or you do not have access.", d.App.GUID)
		case err != nil:
			return nil, err
		case c.spaceOf(a) != r.Space:
			return nil, unprocessable("Routes cannot be mapped to destinations in different spaces.")
		case d.Weight != 0:
			return nil, unprocessable("Weights are not supported. Each instance gets the same share: scale the apps instead.")
		}

		p, err := a.processOfType(cmp.Or(d.App.Process.Type, webProcess))
		if err != nil {
			return nil, unprocessable("%s has no process of the type %.100q: add it to the Procfile or the manifest.", a.Name, d.App.Process.Type)
		}
		wanted[p.GUID] = destination{p, d.Port, d.Protocol == "http2"}
	}

	if err := c.saveRoute(r.routeRecord); err != nil {
		return nil, err
	}
	for _, d := range wanted {
		if err := c.mapRoute(r.routeRecord, d); err != nil {
			return nil, err
		}
	}

	for _, d := range r.destinations {
		if _, stays := wanted[d.app.GUID]; !stays && c.r.Method == http.MethodPatch {
			if err := c.unmapRoute(r.routeRecord, d.app.GUID); err != nil {
				return nil, err
			}
		}
	}
	return c.showDestinations()
}

func (c *call) pathDestination() (cfRoute, destination, error) {
	r, err := c.pathRoute()
	d, err2 := first(r.destinations, "Destination", func(d destination) bool {
		return c.destinationGUID(r, d) == c.r.PathValue("destination")
	})
	return r, d, cmp.Or(err, err2)
}

func (c *call) changeDestination() (any, error) {
	var in struct{ Protocol string }
	r, d, err := c.pathDestination()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	d.http2 = in.Protocol == "http2"
	return c.destinationBody(r, d), c.mapRoute(r.routeRecord, d)
}

func (c *call) removeDestination() (any, error) {
	r, d, err := c.pathDestination()
	if err != nil {
		return nil, err
	}
	if err := c.saveRoute(r.routeRecord); err != nil { // it stays
		return nil, err
	}
	return nil, c.unmapRoute(r.routeRecord, d.app.GUID)
}
