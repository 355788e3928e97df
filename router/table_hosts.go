package router

import (
	"net/url"
	"strings"
	"time"

	"lattice/app"
)

// AppURLs returns a URL for each route of an app, with the primary URL first. The URLs have the scheme and port of
// routerURL (http://DOMAIN[:PORT]). The second default route of the primary port is left out, because that route points
// to the same place. The result is never nil.
func AppURLs(status app.Status, domain, routerURL string) []string {
	scheme, port := "http", ""
	if u, err := url.Parse(routerURL); err == nil && u.Host != "" {
		scheme, port = u.Scheme, u.Port()
	}
	if port != "" {
		port = ":" + port
	}

	second := "" // host of the primary port's second route
	if defaults := status.DefaultRoutes(); len(defaults) > 1 {
		second = qualifyHost(defaults[1].Host, domain)
	}

	urls := []string{}
	seen := make(map[string]bool)
	for _, r := range hostRules(&status, domain) {
		if len(urls) > 0 && r.host == second {
			continue
		}
		u := scheme + "://" + r.host + port + r.path
		if !seen[u] {
			seen[u] = true
			urls = append(urls, u)
		}
	}

	return urls
}

// A hostRule is an app.Route with the domain and defaults filled in.
type hostRule struct {
	host string // normalized, see normalizeHost
	path string // without a trailing slash
	port int    // container port; 0: the primary one

	options *app.RouteOptions
	since   time.Time // of a route at a port of the router: when the app first asked for it
}

// hostRules returns the routes of an app, or the default routes if the app doesn't define any. There may be duplicates.
func hostRules(s *app.Status, domain string) []hostRule {
	routes := s.App.Routes
	if s.App.HasDefaultRoutes() {
		routes = s.DefaultRoutes()
	}

	rules := make([]hostRule, 0, len(routes))
	for _, r := range routes {
		rule := hostRule{host: qualifyHost(r.Host, domain), path: strings.TrimRight(r.Path, "/"), port: r.Port, options: r.Options}
		if rule.host != "" {
			rules = append(rules, rule)
		}
	}
	return rules
}

// qualifyHost returns the normalized host, with domain appended if host has no dot, or "" if the result is too long for
// a host name.
func qualifyHost(host, domain string) string {
	if !strings.Contains(host, ".") {
		host += "." + domain
	}
	var buf [maxHostLen]byte
	return string(normalizeHost(&buf, host))
}
