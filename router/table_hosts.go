package router

import (
	"strings"
	"time"

	"lattice/app"
)

// A hostRule is an app.Route with the domain and defaults filled in.
type hostRule struct {
	host string // normalized, see normalizeHost
	path string // without a trailing slash
	port int    // container port; 0: the primary one

	options      *app.RouteOptions
	redirectHost string    // see app.App.RedirectHost
	since        time.Time // of a route at a port of the router: when the app first asked for it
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
		rule.redirectHost = s.App.RedirectHost(r, domain)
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
