package app

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Routers describes how browsers reach a cluster's routers. It decides the URLs of apps.
type Routers struct {
	Domain    string `json:"domain"`               // of the cluster
	HTTPPort  int    `json:"http_port,omitempty"`  // 0: 80
	HTTPSPort int    `json:"https_port,omitempty"` // 0: HTTPS is off

	Certified    []string `json:"certified,omitempty"`     // the sorted names in the user's own certificates, also wildcards
	ACME         bool     `json:"acme,omitempty"`          // public hosts get certificates when they need them
	DNSChallenge bool     `json:"dns_challenge,omitempty"` // so do wildcards
}

// HasCertificate reports whether browsers get a certificate for a host that isn't from the cluster's own CA. One that ACME has yet to
// issue counts, so that a URL doesn't change with the first visit.
func (r Routers) HasCertificate(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	_, hasOwn := slices.BinarySearch(r.Certified, host)
	_, hasWildcard := slices.BinarySearch(r.Certified, "*."+parent)
	canAsk := r.ACME && isPublicHost(host) && (r.DNSChallenge || !strings.HasPrefix(host, "*"))
	return r.HTTPSPort != 0 && (hasOwn || hasWildcard || canAsk)
}

// isPublicHost reports whether an ACME CA may issue a certificate for a host.
func isPublicHost(host string) bool {
	_, notAnAddress := netip.ParseAddr(host)
	isBelow := func(domain string) bool { return strings.HasSuffix("."+host, "."+domain) }
	return notAnAddress != nil && !slices.ContainsFunc([]string{"localhost", "local", "internal", "home.arpa"}, isBelow)
}

// VisibleTo returns r with only those of its certified names that cover one of hosts, or are in one of domains.
func (r Routers) VisibleTo(hosts, domains []string) Routers {
	r.Certified = slices.DeleteFunc(slices.Clone(r.Certified), func(name string) bool {
		only := Routers{HTTPSPort: 443, Certified: []string{name}}
		covers := func(host string) bool { return only.HasCertificate(r.Host(host)) }
		contains := func(domain string) bool { return strings.HasSuffix("."+name, "."+domain) }
		return name != "*."+r.Domain && !slices.ContainsFunc(hosts, covers) && !slices.ContainsFunc(domains, contains)
	})
	return r
}

// Host returns the full name of a route's host.
func (r Routers) Host(host string) string {
	if !strings.Contains(host, ".") {
		host += "." + r.Domain
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// Origin returns SCHEME://HOST[:PORT] for the full name of a host.
func (r Routers) Origin(host string, https bool) string {
	scheme, port := "http://", r.HTTPPort
	usual := 80
	if https {
		scheme, port = "https://", r.HTTPSPort
		usual = 443
	}
	if port == 0 || port == usual {
		return scheme + host
	}
	return scheme + host + ":" + strconv.Itoa(port)
}

// DomainURL returns the URL of the cluster's domain, with the scheme of the default hosts below it.
func (r Routers) DomainURL() string { return r.Origin(r.Domain, r.HasCertificate("any."+r.Domain)) }

// URL returns the URL of a route of a. It has https if there is a certificate, or if the route requires HTTPS, as it may behind a proxy.
func (r Routers) URL(a *App, route Route) string {
	host := r.Host(route.Host)
	needsHTTPS := a.Access.RedirectHTTPS || (route.Options != nil && route.Options.RedirectHTTPS)
	return r.Origin(host, needsHTTPS || r.HasCertificate(host)) + strings.TrimRight(route.Path, "/")
}

// PrimaryURL returns the URL that stands for a in output and variables.
func (r Routers) PrimaryURL(a *App) string { return r.URL(a, a.PrimaryRoute(r.Domain)) }

// URLs returns a URL for each route of an app, with the primary URL first. It leaves out the second default route of the primary port,
// which reaches the same port. The result is never nil.
func (r Routers) URLs(s *Status) []string {
	defaults := s.DefaultRoutes()
	hasSecond := len(defaults) > 1 && defaults[0].Port == 0

	routes := s.App.Routes
	if s.App.HasDefaultRoutes() {
		routes = defaults
	} else if primary, ok := s.App.primaryRoute(r.Domain); ok {
		routes = append([]Route{primary}, routes...)
	}

	urls := []string{}
	for _, route := range routes {
		isSecond := len(urls) > 0 && hasSecond && r.Host(route.Host) == r.Host(defaults[1].Host)
		if url := r.URL(&s.App, route); !isSecond && !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	return urls
}

// PrimaryRoute returns the route of a's primary URL. That is the route of its default host if all others are wildcards.
func (a *App) PrimaryRoute(domain string) Route {
	if route, ok := a.primaryRoute(domain); ok {
		return route
	}
	return Route{Host: a.DefaultHost(0)}
}

func (a *App) primaryRoute(domain string) (_ Route, ok bool) {
	first := slices.IndexFunc(a.Routes, func(r Route) bool { return !r.isWildcard() })
	if first < 0 {
		return Route{}, false
	}
	return a.bestRouteLike(a.Routes[first], domain), true
}

// RedirectHost returns the full name of the host to which a route of a sends its visitors, or "" if it serves them.
func (a *App) RedirectHost(route Route, domain string) string {
	if !route.redirects() {
		return ""
	}

	routers := Routers{Domain: domain}
	best := a.bestRouteLike(route, domain)
	if best.isWildcard() || routers.Host(best.Host) == routers.Host(route.Host) {
		return ""
	}
	return routers.Host(best.Host)
}

// bestRouteLike returns the best of the routes without a wildcard that have the same port as like, or else like. A route that doesn't
// redirect is better than one that does, and then the user's own domain is better than other hosts. Among equals, the first wins.
func (a *App) bestRouteLike(like Route, domain string) Route {
	candidates := slices.DeleteFunc(slices.Clone(a.Routes), func(r Route) bool {
		port, wanted := a.portOf(r), a.portOf(like)
		return r.isWildcard() || (port != wanted && port != 0 && wanted != 0) // 0: the image decides
	})
	if len(candidates) == 0 {
		return like
	}

	rank := func(r Route) (n int) {
		if r.redirects() {
			n += 2
		}
		if !a.isOwnDomain(r, domain) {
			n++
		}
		return n
	}
	return slices.MinFunc(candidates, func(r, other Route) int { return cmp.Compare(rank(r), rank(other)) })
}

// isOwnDomain reports whether a route has a full host name that works on other machines, and that Lattice hasn't made up.
func (a *App) isOwnDomain(r Route, domain string) bool {
	label, parent, isFull := strings.Cut(r.Host, ".")
	isDefault := label == a.DefaultHost(0) || label == a.DefaultHost(r.Port) || strings.HasSuffix(label, "-"+ProjectOf(a.Name))
	return isFull && !strings.HasSuffix(r.Host, ".localhost") && (parent != domain || !isDefault)
}

func (r Route) isWildcard() bool { return strings.HasPrefix(r.Host, "*") }

func (r Route) redirects() bool { return r.Options != nil && r.Options.Redirect }
