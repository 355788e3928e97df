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

// OwnURLs returns app.Project.OwnURLs for the fork p.
func OwnURLs(p app.Project, parents []app.Status, routers app.Routers) map[string]string {
	byHost := map[string]string{}
	for _, s := range parents {
		copied := s.App
		if p.Fork.Source.Empty { // it only has what the files say
			copied = s.App.AsDeclared()
		}
		own, _ := Adapt(p, copied)
		own.HostLabel = ""
		routes := s.App.Routes
		if s.App.HasDefaultRoutes() {
			routes = s.DefaultRoutes()
		}

		for _, route := range routes {
			host := Host(p, route.Host)
			isCopied := slices.ContainsFunc(own.Routes, func(r app.Route) bool { return r.Host == host })
			switch {
			case route.Host == s.App.DefaultHost(route.Port) && len(own.Routes) == 0:
				host = own.DefaultHost(route.Port)
			case !isCopied && p.Fork.Source.Empty:
				host = own.PrimaryRoute(routers.Domain).Host
			}
			byHost[routers.Host(route.Host)] = routers.URL(&own, app.Route{Host: host, Options: route.Options})
		}
	}
	return byHost
}

// newOrigins leaves out the hosts that one of the user's chosen values names.
func newOrigins(own map[string]string, routers app.Routers, chosen map[string]string) origins {
	o := origins{byHost: maps.Clone(own), ports: []int{80, 443, routers.HTTPPort, routers.HTTPSPort}}
	for _, value := range chosen {
		for _, match := range urlOrigin.FindAllStringSubmatch(value, -1) {
			delete(o.byHost, strings.ToLower(match[2]))
		}
	}
	return o
}

// WithURLs returns r with the URLs of the fork p in place of those of its parent's apps. A host stays if a value for forks names it.
func (r Replacements) WithURLs(p app.Project, parents []app.Status, routers app.Routers) Replacements {
	r.urls = newOrigins(OwnURLs(p, parents, routers), routers, r.values)
	return r
}

// URLsInDeploys returns the replacements that keep the files of a deploy from bringing the parent's URLs back to the fork p, which has
// these variables. p must have its OwnURLs. A host stays if a variable that was set for the fork names it.
func URLsInDeploys(p app.Project, vars app.ProjectVariables, routers app.Routers) Replacements {
	return Replacements{urls: newOrigins(p.OwnURLs, routers, chosenValues(p, vars))}
}

// chosenValues returns the variables of the fork p that aren't mere copies of its parent's.
func chosenValues(p app.Project, vars app.ProjectVariables) map[string]string {
	env := vars.Env()
	maps.DeleteFunc(env, func(name, _ string) bool {
		return !vars.Values[name].OfFork && !vars.Values[name].UpdatedAt.After(p.Fork.CreatedAt)
	})
	return env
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
