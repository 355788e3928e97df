package cloudfoundry

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
)

type manifestRoute struct {
	Route    string             `json:"route"`
	Protocol string             `json:"protocol"`
	Options  map[string]*string `json:"options"`
}

// routeParts are the keys with which manifests described routes up to cf 6: each host in each domain.
type routeParts struct {
	Host       string   `json:"host"`
	Hosts      []string `json:"hosts"`
	Domain     string   `json:"domain"`
	Domains    []string `json:"domains"`
	NoHostname bool     `json:"no-hostname"`
}

// randomWord is the placeholder that cf 6 replaced in routes.
const randomWord = "${random-word}"

func (p routeParts) hosts() []string { return with(append([]string{p.Host}, p.Hosts...), "", false) }
func (p routeParts) domains() []string {
	return with(append([]string{p.Domain}, p.Domains...), "", false)
}

func (p routeParts) isSet() bool { return len(p.hosts())+len(p.domains()) > 0 || p.NoHostname }

// routes combines the hosts and domains, or their defaults. word replaces randomWord. It stops beyond app.MaxRoutes.
func (p routeParts) routes(defaultHost, defaultDomain, word string) []manifestRoute {
	hosts, domains := p.hosts(), p.domains()
	if len(hosts) == 0 || p.NoHostname {
		hosts = []string{defaultHost}
	}
	if len(domains) == 0 {
		domains = []string{defaultDomain}
	}

	var all []manifestRoute
	for _, host := range hosts {
		if host = strings.ToLower(strings.ReplaceAll(host, randomWord, word)); host != "*" && !app.IsHostname(host) {
			host = toLabel(host)
		}

		for _, domain := range domains {
			if !p.NoHostname {
				domain = host + "." + domain
			}
			if all = append(all, manifestRoute{Route: domain}); len(all) > app.MaxRoutes {
				return all
			}
		}
	}

	return all
}

// tidyRoutes removes the settings of routes that others override, or that have no counterpart.
func (m *manifestApp) tidyRoutes() (ignored []string) {
	switch {
	case m.NoRoute && (len(m.Routes) > 0 || m.routeParts.isSet()):
		ignored = []string{"Its routes are ignored, because it has no-route."}
		m.Routes = nil
		m.routeParts = routeParts{}
	case len(m.Routes) > 0 && m.routeParts.isSet():
		ignored = []string{"The settings host, hosts, domain, domains and no-hostname are ignored, because it also has routes."}
		m.routeParts = routeParts{}
	case m.NoHostname && len(m.hosts()) > 0:
		ignored = []string{"Its hosts are ignored, because it has no-hostname."}
	}

	var options []string
	for _, r := range m.Routes {
		for name := range r.Options {
			if name != "loadbalancing" && name != "hash_header" {
				options = append(options, name)
				delete(r.Options, name)
			}
		}
	}

	if options != nil {
		ignored = append(ignored, "These route options are not supported, and are ignored: "+someNames(options)+".")
	}
	return ignored
}

// planRoutes returns the routing of an app with the routes of a manifest, and these routes.
func (c *call) planRoutes(s spaceRecord, a cfApp, m manifestApp) (app.Routing, []routeRecord, error) {
	next := a.next()
	before, err := c.routesOf([]cfApp{a})
	domains, err2 := c.allDomains()
	if err := cmp.Or(err, err2); err != nil {
		return app.Routing{}, nil, err
	}
	if m.NoRoute {
		for _, r := range before {
			next.Routing = c.withRoute(next, r.routeRecord, nil)
		}
		return next.Routing, nil, nil
	}

	word := c.derive("word", s.GUID, strings.ToLower(a.Name))[:8] // the same in each push, so that routes don't pile up
	if m.routeParts.isSet() {
		host := toLabel(a.Name)
		if m.RandomRoute {
			host = toLabel(word + "-" + host)
		}
		m.Routes = m.routeParts.routes(host, c.cfg.Domain, word)
	}
	if len(m.Routes) > app.MaxRoutes {
		return app.Routing{}, nil, unprocessable("An app can have %d routes.", app.MaxRoutes)
	}

	var added []routeRecord
	add := func(wanted manifestRoute) error {
		wanted.Route = strings.ReplaceAll(wanted.Route, randomWord, word)
		d, in, err := wanted.parse(domains)
		if err != nil {
			return err
		}

		r, _, err := c.claimRoute(s, d, in)
		if err != nil {
			return err
		}

		http2 := wanted.Protocol == "http2" || (wanted.Protocol == "" && slices.ContainsFunc(before, func(o cfRoute) bool {
			return o.url() == r.url() && o.destinations[0].http2
		}))
		next.Routing = c.withRoute(next, r, &destination{http2: http2})
		added = append(added, r)
		return nil
	}

	var forbidden error
	for _, wanted := range m.Routes {
		// Cloud Foundry ignores the old keys by now, so manifests still name the domains of platforms that are long gone.
		if err := add(wanted); errors.Is(err, app.ErrForbidden) && m.routeParts.isSet() {
			forbidden = err
		} else if err != nil {
			return app.Routing{}, nil, err
		}
	}

	if forbidden != nil {
		c.warn("For application '%.100s': Routes from host and domain that the space can't have are ignored: %v", m.Name, forbidden)
	}
	if len(added)+len(before) == 0 && (m.RandomRoute || m.DefaultRoute) {
		name := strings.ReplaceAll(cmp.Or(cmp.Or(m.hosts()...), a.Name), randomWord, word)
		err = add(manifestRoute{Route: c.freeHost(s, name, m.RandomRoute)})
	}
	return next.Routing, added, err
}

// freeHost returns the host for an app without routes: NAME, NAME-SPACE if another space has that,
// or a random one.
func (c *call) freeHost(s spaceRecord, name string, random bool) string {
	for _, host := range []string{toLabel(name), toLabel(name + "-" + s.Project)} {
		if _, _, err := c.claimRoute(s, domainRecord{Name: c.cfg.Domain}, routeRequest{Host: host}); err == nil && !random {
			return host
		}
	}

	host := app.TaskName(toLabel(name))
	// outside the project's own hosts
	if _, _, err := c.claimRoute(s, domainRecord{Name: c.cfg.Domain}, routeRequest{Host: host}); err != nil {
		room := max(1, app.MaxNameBytes-len("-"+s.Project))
		host = toLabel(host[max(0, len(host)-room):]) + "-" + s.Project
	}
	return host
}

func (r manifestRoute) withoutScheme() string {
	if _, rest, ok := strings.Cut(r.Route, "://"); ok {
		return rest
	}
	return r.Route
}

func (r manifestRoute) parse(domains []domainRecord) (d domainRecord, in routeRequest, err error) {
	host, path, _ := strings.Cut(r.withoutScheme(), "/")
	host, port, tcp := strings.Cut(strings.ToLower(host), ":")
	in.Path = "/" + path
	in.Options = r.Options

	if in.Host, d = splitHost(host, domains); tcp && d.Internal { // which must not become a port of the public routers
		return d, in, unprocessable("The internal route %.100q can't have a port: clients choose that.", r.Route)
	} else if tcp {
		in.Host = ""
		d = domainRecord{Name: host, TCP: true}
		in.Port, err = strconv.Atoi(port)
	}

	switch {
	case err != nil || host == "":
		err = unprocessable("The route %.100q must be HOST, HOST/PATH or HOST:PORT.", r.Route)
	case r.Protocol != "" && !((tcp && r.Protocol == "tcp") || (!tcp && (r.Protocol == "http1" || r.Protocol == "http2"))):
		err = unprocessable("The protocol of the route %.100q must be http1 or http2, or tcp if it has a port.", r.Route)
	}
	return d, in, err
}
