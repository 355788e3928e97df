package app

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A protection is the password or the allow list of a route. A deploy only removes protections that a deploy has set.
type protection struct {
	route  Route
	option string // a key of RouteOptions.Set
}

const (
	passwordOption = "basic-auth"
	allowOption    = "allow"
)

// values returns the users or the addresses of p. There are none if the route lacks the option.
func (p protection) values() []string {
	switch {
	case p.route.Options == nil:
		return nil
	case p.option == passwordOption:
		return p.route.Options.BasicAuth
	}
	return p.route.Options.AllowedIPs
}

// with returns the route of p with other values for the option.
func (p protection) with(values []string) Route {
	options := *cmp.Or(p.route.Options, &RouteOptions{})
	if p.option == passwordOption {
		options.BasicAuth = values
	} else {
		options.AllowedIPs = values
	}
	p.route.Options = options.clone()
	return p.route
}

func (p protection) noun() string {
	if p.option == passwordOption {
		return "password"
	}
	return "allow list"
}

func protectionsOf(routes ...Route) (all []protection) {
	for _, r := range routes {
		for _, option := range []string{passwordOption, allowOption} {
			if p := (protection{r, option}); len(p.values()) > 0 {
				all = append(all, p)
			}
		}
	}
	return all
}

// accessPassword returns the password for all routes as the protection of a route without a host.
func (a App) accessPassword() protection {
	return protection{Route{Options: &RouteOptions{BasicAuth: a.Access.BasicAuth}}, passwordOption}
}

// isFromFile reports whether the file of a has set p, or implies it by publishing the port at loopback only.
func (a App) isFromFile(p protection) bool {
	implied := p.isImplied() && a.isLoopbackOnly(p.route.Port, cmp.Or(a.Ports...))
	if implied || a.Declared == nil {
		return implied
	}
	if p.route.Host == "" {
		return slices.Equal(p.values(), a.Declared.Access.BasicAuth)
	}

	return slices.ContainsFunc(a.Declared.Routes, func(r Route) bool {
		return r.Host == p.route.Host && r.Path == p.route.Path && slices.Equal(p.values(), protection{r, p.option}.values())
	})
}

// manualProtections returns the protections of a's routes that no file is known to have set.
func (a App) manualProtections() []protection {
	return slices.DeleteFunc(protectionsOf(a.Routes...), a.isFromFile)
}

// HasManualProtections reports whether a route of a has a password or an allow list that no file is known to have set.
func (a App) HasManualProtections() bool { return len(a.manualProtections()) > 0 }

// KeepProtections returns a with the passwords and allow lists of now that no file has set. now is the app that a is
// about to replace, and has another name during a rename. The notes tell the user which protections are kept, and how
// to remove each. A protection that the file adds or changes also reaches the hosts that were added by hand.
func (a App) KeepProtections(now App) (kept App, notes []string) {
	password := now.accessPassword()
	if a.Access.BasicAuth == nil && len(password.values()) > 0 && !now.isFromFile(password) {
		a.Access.BasicAuth = password.values()
		notes = append(notes, a.Name+" keeps the password for all its routes, which isn't in the file: "+
			"'access: {basic_auth: []}' in an app file removes it")
	}

	manual := now.manualProtections()
	if len(manual) == 0 {
		return a.withFileProtectionsSpread(now), notes
	}

	a.Routes = slices.Clone(a.Routes)
	if len(a.Routes) == 0 && !a.NoRoutes {
		a.Routes = a.routesInPlaceOfDefaults(now)
	}

	for _, p := range longestPathFirst(manual) {
		hosts := a.hostsToProtect(p, now)
		if len(hosts) == 0 {
			notes = append(notes, fmt.Sprintf("%s no longer has the route %s: if you bring it back, set its %s again",
				a.Name, p.route.Host+p.route.Path, p.noun()))
		}
		for _, host := range hosts {
			a.protect(host, p, now)
		}
	}

	a = a.withFileProtectionsSpread(now)
	return a, append(notes, a.protectionNotes()...)
}

// routesInPlaceOfDefaults returns explicit routes for an app whose file defines no routes, because default routes can't
// have options. The result is the routes of now at default or protected hosts, without the protections that the file
// has set.
func (a App) routesInPlaceOfDefaults(now App) (routes []Route) {
	if a.Name == now.Name {
		a.HostLabel = now.HostLabel
	}
	manual := now.manualProtections()

	for _, r := range now.Routes {
		isDefault := r.Host == now.DefaultHost(0) || r.Host == now.DefaultHost(r.Port)
		isProtected := slices.ContainsFunc(manual, func(p protection) bool { return p.route.Host == r.Host })
		hasPort := r.Port == 0 || len(a.Ports) == 0 || slices.Contains(a.Ports, r.Port)
		if !hasPort || (!isDefault && !isProtected) {
			continue
		}

		for _, p := range protectionsOf(r) {
			if now.isFromFile(p) {
				r = protection{r, p.option}.with(nil)
			}
		}
		r.Host = a.hostAfterRename(r, now)
		routes = append(routes, r)
	}

	if len(routes) == 0 {
		routes = []Route{{Host: a.DefaultHost(0)}}
	}

	for i, r := range routes {
		allowed := protection{r, allowOption}
		if len(allowed.values()) == 0 && a.isLoopbackOnly(r.Port, cmp.Or(a.Ports...)) {
			routes[i] = allowed.with(LoopbackClients().AllowedIPs)
		}
	}
	return routes
}

// hostAfterRename returns the host that a has for a route of now. Default hosts follow the name of the app.
func (a App) hostAfterRename(r Route, now App) string {
	for _, port := range []int{0, r.Port} {
		if a.Name != now.Name && r.Host == now.DefaultHost(port) {
			return a.DefaultHost(port)
		}
	}
	return r.Host
}

// portOf returns the port that a route leads to, or 0 if the image decides.
func (a App) portOf(r Route) int { return cmp.Or(r.Port, cmp.Or(a.Ports...)) }

// hostsToProtect returns the hosts of a that need p, a protection of now: the protected host, any host that would be a
// new way to the protected port, and all new hosts if the protected host is gone or is routed to another port.
func (a App) hostsToProtect(p protection, now App) (hosts []string) {
	own := a.hostAfterRename(p.route, now)
	isGone := !slices.ContainsFunc(a.Routes, func(r Route) bool { return r.Host == own })
	port := now.portOf(p.route)
	hasMoved := a.portOf(p.route) != port

	for _, r := range a.Routes {
		former := a.formerRoutes(r.Host, now)
		ledToPort := slices.ContainsFunc(former, func(o Route) bool { return now.portOf(o) == port })
		mayLeadToPort := a.portOf(r) == port || a.portOf(r) == 0 || port == 0
		isUnchanged := slices.ContainsFunc(former, func(o Route) bool { return now.portOf(o) == a.portOf(r) })
		isNewWay := mayLeadToPort && !ledToPort && !isUnchanged
		if r.Host == own || isNewWay || ((isGone || hasMoved) && len(former) == 0) {
			hosts = append(hosts, r.Host)
		}
	}
	return sortedUnique(hosts)
}

// formerRoutes returns the routes that now has for a host of a.
func (a App) formerRoutes(host string, now App) []Route {
	return slices.DeleteFunc(slices.Clone(now.Routes), func(r Route) bool { return a.hostAfterRename(r, now) != host })
}

// protect applies p, a protection of now, to the same path at a host of a, and to the new routes below that path.
// a.Routes is modified.
func (a *App) protect(host string, p protection, now App) {
	pathOf := Route.barePath
	path := pathOf(p.route)
	former := a.formerRoutes(host, now)

	var serving *Route // the route that gets the requests for path
	for i, r := range a.Routes {
		if r.Host != host {
			continue
		}
		if IsWithin(path, pathOf(r)) && (serving == nil || len(r.Path) > len(serving.Path)) {
			serving = &r
		}

		its := protection{r, p.option}
		isOpen := len(its.values()) == 0
		isNew := !slices.ContainsFunc(former, func(o Route) bool { return pathOf(o) == pathOf(r) })
		isSame := host == p.route.Host && pathOf(r) == path
		changedInFile := a.isFromFile(its) && !now.isFromFile(its)
		inherits := pathOf(r) == path || (isNew && IsWithin(pathOf(r), path))
		if (isOpen && inherits) || (isSame && !changedInFile) {
			a.Routes[i] = its.with(p.values())
		}
	}

	if serving != nil && pathOf(*serving) != path {
		added := protection{*serving, p.option}.with(p.values())
		added.Path = p.route.Path
		a.Routes = append(a.Routes, added)
	}
}

// protectionNotes describes the manual protections of a, with the command that removes them and no others.
func (a App) protectionNotes() (notes []string) {
	for _, option := range []string{passwordOption, allowOption} {
		all := slices.DeleteFunc(protectionsOf(a.Routes...), func(p protection) bool { return p.option != option })
		var routes, flags []string
		for _, p := range all {
			if !a.isFromFile(p) {
				routes = append(routes, p.route.Host+p.route.Path)
				flags = append(flags, fmt.Sprintf("--route-option %q", p.route.Host+p.route.Path+":"+option+"="))
			}
		}
		if len(routes) == 0 {
			continue
		}

		if len(routes) == len(all) {
			flags = []string{"--route-option " + option + "="}
		}
		notes = append(notes, fmt.Sprintf("%s keeps the %s of %s, which isn't in the file: 'ltc update %[1]s %[4]s' removes it",
			a.Name, all[0].noun(), strings.Join(routes, ", "), strings.Join(flags, " ")))
	}

	return notes
}

// BypassWarnings describes how clients can get around the password or the allow list of a route: through a published
// port, or through a route that was added by hand although the source protects the whole site.
func (a App) BypassWarnings() (warnings []string) {
	all := slices.DeleteFunc(protectionsOf(a.Routes...), protection.isImplied)
	for _, r := range a.PortRoutes {
		i := slices.IndexFunc(all, func(p protection) bool { return a.bypasses(r, p) })
		if i < 0 {
			continue
		}

		advice := "remove that TCP route, or open it at 127.0.0.1 only"
		if a.Compose {
			advice = "move it from ports to expose and name the route in x-lattice.routes, or publish it at 127.0.0.1 only"
		}
		warnings = append(warnings, fmt.Sprintf("%s: the published port %s bypasses the %s of %s: %s",
			a.Name, r, all[i].noun(), all[i].route.Host+all[i].route.Path, advice))
	}

	for _, r := range a.Routes {
		i := slices.IndexFunc(all, func(p protection) bool {
			return p.route.Path == "" && a.portOf(p.route) == a.portOf(r) && a.isFromFile(p)
		})
		if i >= 0 && a.isOpenRoute(r) && !slices.ContainsFunc(a.Declared.Routes, func(o Route) bool { return o.Host == r.Host }) {
			warnings = append(warnings, fmt.Sprintf("%s: the route %s was added by hand, and lacks the %s of %s: put it into the file",
				a.Name, r.Host+r.Path, all[i].noun(), all[i].route.Host))
		}
	}
	return warnings
}

// HasBypass reports whether a published port of a gets clients around the password or the allow list of a route.
func (a App) HasBypass() bool {
	return slices.ContainsFunc(protectionsOf(a.Routes...), func(p protection) bool {
		return !p.isImplied() && slices.ContainsFunc(a.PortRoutes, func(r PortRoute) bool { return a.bypasses(r, p) })
	})
}

// bypasses reports whether other machines can use r to reach the port that p protects.
func (a App) bypasses(r PortRoute, p protection) bool {
	first, port := a.portOf(Route{Port: r.Port}), a.portOf(p.route)
	mayBeSame := port == 0 || first == 0 || (first <= port && port < first+r.Size())
	return mayBeSame && r.Protocol == TCP && !r.Address.IsLoopback()
}

// isOpenRoute reports whether the route has no protection of its own, and the app has no password either.
func (a App) isOpenRoute(r Route) bool {
	return len(protectionsOf(r)) == 0 && len(a.Access.BasicAuth) == 0
}

// isImplied reports whether p is the allow list that Lattice adds for a port that is only published on localhost.
func (p protection) isImplied() bool { return slices.Equal(p.values(), LoopbackClients().AllowedIPs) }
