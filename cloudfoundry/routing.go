package cloudfoundry

import (
	"cmp"
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"lattice/app"
)

// A routeRecord is a route, which can exist without a destination. In Lattice, the route is an HTTP route, a TCP route
// or an alias of each destination app.
type routeRecord struct {
	Host, Domain, Path string
	Port               int // of a TCP route
	Internal           bool
	Balance            string // round-robin, least-connection or hash; empty: the default
	HashHeader         string `json:",omitempty"` // for hash; empty: ltc has chosen something else than a header
	Space              string // GUID
	Metadata           metadata
	CreatedAt          time.Time
}

func (r routeRecord) hostname() string { return strings.TrimPrefix(r.Host+".", ".") + r.Domain }

func (r routeRecord) url() string {
	if r.Port != 0 {
		return r.Domain + ":" + strconv.Itoa(r.Port)
	}
	return r.hostname() + r.Path
}

// routeGUID returns the GUID of a route, which follows from its URL.
func (s *Server) routeGUID(r routeRecord) string {
	if r.Port != 0 {
		r.Domain = "" // all resolve to the same routers
	}
	return s.derive("route", r.url())
}

// A cfRoute is a route with the apps that it points to.
type cfRoute struct {
	routeRecord
	destinations []destination
}

// httpRoutes returns a copy of the routes of an app, or the default route if that applies.
func httpRoutes(a app.App) []app.Route {
	if len(a.Routes) > 0 || a.NoRoutes {
		return slices.Clone(a.Routes)
	}
	return slices.DeleteFunc((&app.Status{App: a}).DefaultRoutes(), func(r app.Route) bool { return r.Port != 0 })
}

// routesOf returns the routes of apps.
func (c *call) routesOf(apps []cfApp) ([]cfRoute, error) {
	domains, err := c.allDomains()
	if err != nil {
		return nil, err
	}

	var all []cfRoute
	index := map[string]int{}
	add := func(r routeRecord, d destination) {
		r.Space = c.spaceOf(d.app)
		r.CreatedAt = d.app.CreatedAt
		guid := c.routeGUID(r)
		if stored, ok := c.routes.get(guid); ok && stored.Space == r.Space {
			stored.Balance = r.Balance
			stored.HashHeader = r.HashHeader
			r = stored
		}
		if _, ok := index[guid]; !ok {
			index[guid] = len(all)
			all = append(all, cfRoute{routeRecord: r})
		}
		all[index[guid]].destinations = append(all[index[guid]].destinations, d)
	}

	for _, a := range apps {
		next := a.next()
		for _, r := range httpRoutes(next) {
			host, domain := splitHost(r.Host, domains)
			o := cmp.Or(r.Options, &app.RouteOptions{})
			route := routeRecord{Host: host, Domain: domain.Name, Path: r.Path, Balance: strings.TrimSuffix(string(o.LoadBalancing), "s")}
			if header, ok := strings.CutPrefix(o.HashOn, hashOnHeader); ok {
				route.HashHeader = header
			}
			add(route, destination{a, r.Port, o.Protocol == app.ProtocolH2C})
		}

		for _, r := range next.PortRoutes {
			if r.Protocol == app.TCP && r.SNI == "" {
				add(routeRecord{Domain: c.tcpDomain(), Port: r.ExternalPort}, destination{app: a, port: r.Port})
			}
		}

		for _, alias := range next.Aliases {
			if host, domain := splitHost(alias, domains); domain.Internal {
				add(routeRecord{Host: host, Domain: domain.Name, Internal: true}, destination{app: a})
			}
		}
	}

	return all, nil
}

// allRoutes returns the routes in all spaces that the user has access to, including routes without apps.
func (c *call) allRoutes() ([]cfRoute, error) {
	apps, err := c.allApps()
	all, err2 := c.routesOf(withProcesses(apps))
	spaces, err3 := c.allSpaces()
	if err := cmp.Or(err, err2, err3); err != nil {
		return nil, err
	}

	mapped := map[string]bool{}
	for _, r := range all {
		mapped[c.routeGUID(r.routeRecord)] = true
	}

	for _, r := range c.routes.all() {
		if !mapped[c.routeGUID(r)] && slices.ContainsFunc(spaces, func(s spaceRecord) bool { return s.GUID == r.Space }) {
			all = append(all, cfRoute{routeRecord: r})
		}
	}
	return all, nil
}

func (c *call) route(guid string) (cfRoute, error) {
	all, err := c.allRoutes()
	if err != nil {
		return cfRoute{}, err
	}
	return first(all, "Route", func(r cfRoute) bool { return c.routeGUID(r.routeRecord) == guid })
}

func (c *call) pathRoute() (cfRoute, error) { return c.route(c.r.PathValue("route")) }

type routeResource struct {
	common
	Protocol     string                `json:"protocol"` // http or tcp
	Host         string                `json:"host"`
	Path         string                `json:"path"`
	Port         *int                  `json:"port"`
	URL          string                `json:"url"`
	Destinations []destinationResource `json:"destinations"`
	Options      balancing             `json:"options"`
}

// balancing has the options of a route.
type balancing struct {
	Method     string `json:"loadbalancing,omitempty"`
	HashHeader string `json:"hash_header,omitempty"`
}

// hashOnHeader is in front of a header's name in app.RouteOptions.HashOn.
const hashOnHeader = "header:"

func (c *call) routeResource(r cfRoute) routeResource {
	guid := c.routeGUID(r.routeRecord)
	domain := c.derive("domain", r.Domain)
	out := routeResource{
		common: c.newCommon("routes", guid, "", r.CreatedAt, time.Time{}, r.Metadata,
			paths{"space": "spaces/" + r.Space, "destinations": "routes/" + guid + "/destinations", "domain": "domains/" + domain},
			relationships{"space": to(r.Space), "domain": to(domain)}),
		Protocol:     "http",
		Host:         r.Host,
		Path:         r.Path,
		Port:         nullable(r.Port),
		URL:          r.url(),
		Destinations: c.destinationList(r),
		Options:      balancing{r.Balance, r.HashHeader},
	}

	if r.Port != 0 {
		out.Protocol = "tcp"
	}
	return out
}

func (c *call) listRoutes() (any, error) {
	routes, err := c.allRoutes()
	if err != nil {
		return nil, err
	}
	if guid := c.r.PathValue("guid"); guid != "" {
		if _, err := c.app(guid); err != nil {
			return nil, err
		}
		c.query.Set("app_guids", guid)
	}

	var all []routeResource
	for _, r := range routes {
		var apps []string
		for _, d := range r.destinations {
			apps = append(apps, d.app.appGUID())
		}

		port := strconv.Itoa(r.Port)
		if c.matches("app_guids", apps...) && c.matches("hosts", r.Host) &&
			c.matches("paths", r.Path) && c.matches("ports", port, strings.TrimPrefix(port, "0")) &&
			c.inSpace(r.Space) && c.matches("domain_guids", c.derive("domain", r.Domain)) && c.matches("service_instance_guids") {
			all = append(all, c.routeResource(r))
		}
	}

	return pageOf(c, all)
}

func (c *call) showRoute() (any, error) {
	r, err := c.pathRoute()
	if err != nil {
		return nil, err
	}
	return c.withIncluded(c.routeResource(r))
}

// setOptions applies the options of a request, in which null removes one.
func (r *routeRecord) setOptions(options map[string]*string) error {
	for name, value := range options {
		value := *cmp.Or(value, new(""))
		switch name {
		case "loadbalancing":
			r.Balance = strings.TrimSuffix(value, "s")
		case "hash_header":
			r.HashHeader = value
		default:
			return unprocessable("The only route options are loadbalancing and hash_header. See --route-option in `ltc update --help --all`.")
		}
	}

	switch {
	case len(options) == 0:
	case !slices.Contains([]string{"", "round-robin", "least-connection", "hash"}, r.Balance):
		return unprocessable("The route option loadbalancing must be round-robin, least-connection or hash.")
	case r.Balance == "hash" && r.HashHeader == "", r.Balance != "hash" && options["hash_header"] != nil:
		return unprocessable("The route options loadbalancing=hash and hash_header need each other.")
	case r.Balance != "hash":
		r.HashHeader = ""
	}
	return nil
}

// A routeRequest creates or changes a route.
type routeRequest struct {
	Host, Path    string
	Port          int
	Options       map[string]*string
	Metadata      metadata
	Relationships struct{ Space, Domain ref }
}

func (c *call) createRoute() (any, error) {
	var in routeRequest
	if err := c.decode(&in); err != nil {
		return nil, err
	}

	s, err := c.space(in.Relationships.Space.Data.GUID)
	d, err2 := c.domain(in.Relationships.Domain.Data.GUID)
	if err := cmp.Or(err, err2); err != nil {
		return nil, err
	}

	anyPort := d.TCP && in.Port == 0
	if anyPort {
		in.Port = firstTCPPort
	}

	r, exists, err := c.claimRoute(s, d, in)
	for anyPort && (exists || errors.Is(err, app.ErrInvalid)) && in.Port < lastTCPPort {
		in.Port++
		r, exists, err = c.claimRoute(s, d, in)
	}

	switch {
	case err != nil:
		return nil, err
	case exists:
		return nil, unprocessable("Route already exists with host '%s' for domain '%s'.", r.Host, r.Domain)
	}
	return c.routeResource(cfRoute{routeRecord: r}), c.routes.put(c.routeGUID(r), r)
}

// claimRoute returns a route that a space already has or may take, without storing anything. The error is
// app.ErrInvalid if the route belongs to somebody else.
func (c *call) claimRoute(s spaceRecord, d domainRecord, in routeRequest) (r routeRecord, exists bool, err error) {
	r = routeRecord{
		Host:      strings.ToLower(in.Host),
		Domain:    d.Name,
		Path:      strings.TrimRight(in.Path, "/"),
		Port:      in.Port,
		Internal:  d.Internal,
		Space:     s.GUID,
		Metadata:  in.Metadata,
		CreatedAt: time.Now(),
	}
	known, err := c.route(c.routeGUID(r))
	if err == nil && known.Space == s.GUID {
		r = known.routeRecord
		err = r.setOptions(in.Options)
		return r, true, err
	}

	others := c.routes.where(func(o routeRecord) bool {
		return o.Space != s.GUID && o.Port == r.Port && (r.Port != 0 || o.hostname() == r.hostname())
	})
	switch {
	case ignoreNotFound(err) != nil:
		return r, false, err
	case err == nil || len(others) > 0:
		return r, false, app.Invalid("The route %s belongs to another space: use another one.", r.url())
	case d.Org != "" && d.Org != s.Org:
		return r, false, unprocessable("Invalid domain. Domain '%s' is not available in this organization.", d.Name)
	case d.TCP != (r.Port != 0), d.TCP && r.Host+r.Path != "":
		return r, false, unprocessable("Routes of a TCP domain, such as %s, have a port and no host or path. Others have no port.", c.tcpDomain())
	case d.Internal && r.Path != "":
		return r, false, unprocessable("Paths are not supported for internal domains.")
	}

	if err := r.setOptions(in.Options); err != nil {
		return r, false, err
	}

	// Lattice knows the apps that the user doesn't see, and what the project may use.
	trial := app.App{
		Name:    app.JoinName(app.TaskName("route"), s.Project),
		Spec:    app.Spec{Image: anyImage},
		Routing: app.Routing{NoRoutes: true},
	}
	trial.Routing = c.withRoute(trial, r, &destination{})
	_, err = c.lattice.DryRunCreate(c.r.Context(), trial)
	return r, false, err
}

// saveRoute stores a route that no other space has reserved. Apps made with ltc can use a reserved route anyway.
func (s *Server) saveRoute(r routeRecord) error {
	if stored, ok := s.routes.get(s.routeGUID(r)); ok && (stored.Space != r.Space || reflect.DeepEqual(stored, r)) {
		return nil
	}
	return s.routes.put(s.routeGUID(r), r)
}

func (c *call) changeRoute() (any, error) {
	var in routeRequest
	r, err := c.pathRoute()
	if err != nil {
		return nil, err
	}
	if err := c.decode(&in); err != nil {
		return nil, err
	}
	if err := r.setOptions(in.Options); err != nil {
		return nil, err
	}

	r.Metadata = r.Metadata.merge(in.Metadata)
	for _, d := range r.destinations {
		if err := c.mapRoute(r.routeRecord, d); err != nil {
			return nil, err
		}
	}
	return c.routeResource(r), c.saveRoute(r.routeRecord)
}

func (c *call) deleteRoute() (any, error) {
	r, err := c.pathRoute()
	if err != nil {
		return nil, err
	}
	return nil, c.removeRoutes(func(o cfRoute) bool { return o.url() == r.url() })
}

// removeRoutes deletes the user's routes that are wanted.
func (c *call) removeRoutes(wanted func(cfRoute) bool) error {
	all, err := c.allRoutes()
	if err != nil {
		return err
	}

	for _, r := range all {
		if !wanted(r) {
			continue
		}
		for _, d := range r.destinations {
			if err := c.unmapRoute(r.routeRecord, d.app.GUID); err != nil {
				return err
			}
		}

		if err := c.routes.deleteWhere(func(o routeRecord) bool { return o.Space == r.Space && o.url() == r.url() }); err != nil {
			return err
		}
	}

	return nil
}

// deleteUnmapped deletes the routes of a space that point to no app.
func (c *call) deleteUnmapped() (any, error) {
	s, err := c.space(c.r.PathValue("guid"))
	if err != nil {
		return nil, err
	}
	if c.query.Get("unmapped") != "true" {
		return nil, unprocessable("Mass delete not supported for mapped routes. Use 'unmapped=true' parameter to delete all unmapped routes.")
	}
	return nil, c.removeRoutes(func(r cfRoute) bool { return len(r.destinations) == 0 && r.Space == s.GUID })
}
