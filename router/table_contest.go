package router

import (
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/ownership"
)

// Projects never share a route. The brain refuses a host that another project has, but doesn't know the NAME-PORT hosts
// of ports that only an image declares, and routes of earlier versions may overlap with these hosts.

// reserveHosts adds a reserved route for each of an app's hosts that looks like a NAME-PORT host, and at which it
// doesn't serve all paths. Otherwise web.shop could get web-shop-2 while web.shop-2 is stopped.
func reserveHosts(routes []appRoute, hosts []hostRule) []appRoute {
	for _, rule := range hosts {
		label, _, _ := strings.Cut(rule.host, ".")
		if strings.HasSuffix(strings.TrimRight(label, "0123456789"), "-") && findAppRoute(routes, rule.host, "") == nil {
			routes = append(routes, appRoute{host: rule.host, reserved: true})
		}
	}
	return routes
}

// oneProject returns the apps that get to serve a route, and remembers the other claimants in case these are removed.
// names is sorted.
func (b *TableBuilder) oneProject(key routeKey, names []string) []string {
	names = slices.DeleteFunc(names, func(name string) bool {
		return b.apps[name] == nil || findAppRoute(b.apps[name].routes, key.host, key.path) == nil
	})
	delete(b.contested, key)
	isReserved := func(name string) bool { return findAppRoute(b.apps[name].routes, key.host, key.path).reserved }
	if len(names) == 0 || (len(names) == 1 && !isReserved(names[0])) {
		return names
	}

	projects := make([]string, len(names))
	for i, name := range names {
		_, projects[i] = app.SplitName(name)
	}

	label, _, _ := strings.Cut(key.host, ".")
	at := slices.IndexFunc(names, func(name string) bool { return b.apps[name].defaultHost == key.host })
	if at < 0 {
		at = max(0, slices.Index(projects, ownership.LabelOwner(label, projects)))
	}

	var serving []string
	for i, name := range names {
		if projects[i] == projects[at] && !isReserved(name) {
			serving = append(serving, name)
		}
	}

	if len(serving) < len(names) {
		b.contested[key] = names
	}
	return serving
}
