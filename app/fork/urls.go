package fork

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
)

var urlOrigin = regexp.MustCompile(`\b(http|ws)s?://([\w-]+(?:\.[\w-]+)*)(?::(\d+))?`)

// origins turn the public URLs of a parent into those of its fork. The fork can't connect to the parent's, but its visitors' browsers
// can. The zero value changes nothing.
type origins struct {
	byHost map[string]string // the fork's SCHEME://HOST[:PORT], by the full name of the parent's host
	ports  []int             // of the routers
}

// WithURLs returns r with the URLs of the fork p in place of those of its parent's apps. A host stays if a value for forks names it.
func (r Replacements) WithURLs(p app.Project, parents []app.Status, routers app.Routers) Replacements {
	r.urls = origins{byHost: map[string]string{}, ports: []int{80, 443, routers.HTTPPort, routers.HTTPSPort}}
	for _, s := range parents {
		own, _ := Adapt(p, s.App)
		own.HostLabel = ""
		routes := s.App.Routes
		if s.App.HasDefaultRoutes() {
			routes = s.DefaultRoutes()
		}

		for _, route := range routes {
			host := Host(p, route.Host)
			if route.Host == s.App.DefaultHost(route.Port) && len(own.Routes) == 0 {
				host = own.DefaultHost(route.Port)
			}
			r.urls.byHost[routers.Host(route.Host)] = routers.URL(&own, app.Route{Host: host, Options: route.Options})
		}
	}

	for value := range maps.Values(r.values) {
		for _, match := range urlOrigin.FindAllStringSubmatch(value, -1) {
			delete(r.urls.byHost, strings.ToLower(match[2]))
		}
	}
	return r
}

func (o origins) replace(text string) string {
	if len(o.byHost) == 0 {
		return text
	}

	return urlOrigin.ReplaceAllStringFunc(text, func(origin string) string {
		match := urlOrigin.FindStringSubmatch(origin)
		own, isParents := o.byHost[strings.ToLower(match[2])]
		port, _ := strconv.Atoi(cmp.Or(match[3], "80")) // a number that is too large is no router's port
		if !isParents || !slices.Contains(o.ports, port) {
			return origin
		}
		return match[1] + strings.TrimPrefix(own, "http")
	})
}
