package merge

import (
	"cmp"
	"slices"

	"lattice/app"
)

// routesOf returns the HTTP routes of a, with default routes written out.
func routesOf(a app.App) []app.Route {
	if a.HasDefaultRoutes() {
		return (&app.Status{App: a}).DefaultRoutes()
	}
	return a.Routes
}

func sameRoutes(a, b app.App) bool { return a.NoRoutes == b.NoRoutes && Equal(a.Routes, b.Routes) }

// mergeRoutes returns Routes and NoRoutes for merged, whose other fields are final. Adding a route by hand writes out the
// default routes, so they are written out in all versions. That way, they keep following the app's ports.
func mergeRoutes(merged, base, winner, other, silent app.App) (routes []app.Route, none bool) {
	if sameRoutes(other, base) {
		return winner.Routes, winner.NoRoutes
	}

	expand := func(a app.App) app.Routing {
		a.HostLabel = merged.HostLabel
		return app.Routing{Routes: routesOf(a)}
	}
	quiet := winner
	quiet.Routes = silent.Routes
	quiet.NoRoutes = !winner.HasDefaultRoutes()
	baseRoutes := expand(base)
	routes = slices.Clone(mergeValues(baseRoutes, expand(winner), expand(other), expand(quiet)).Routes)

	hasMain := func(all []app.Route) bool {
		return slices.ContainsFunc(all, func(r app.Route) bool { return r.Host == merged.DefaultHost(0) })
	}
	hasURL := hasMain(routes) && (hasMain(expand(other).Routes) || !hasMain(baseRoutes.Routes))
	lacksPort := func(r app.Route) bool {
		return r.Port != 0 && len(merged.Ports) > 0 && !slices.Contains(merged.Ports, r.Port)
	}
	routes = slices.DeleteFunc(routes, func(r app.Route) bool {
		hasHost := func(o app.Route) bool { return o.Host == r.Host }
		isDefault := r.Host == merged.DefaultHost(r.Port) && !slices.ContainsFunc(winner.Routes, hasHost)
		isReplaced := base.HasDefaultRoutes() && !winner.HasDefaultRoutes() && !hasURL
		wasRemoved := !slices.ContainsFunc(other.Routes, hasHost) && !other.HasDefaultRoutes()
		isRevived := wasRemoved && (!hasURL || slices.ContainsFunc(baseRoutes.Routes, hasHost)) // by a change of ports
		isStale := r.Host == merged.DefaultHost(r.Port) && lacksPort(r)
		return isStale || (isDefault && (isReplaced || isRevived))
	})
	for i, r := range routes {
		if lacksPort(r) && r.Port == cmp.Or(base.Ports...) { // the primary port has moved
			routes[i].Port = 0
		}
	}

	merged.Routes = nil
	merged.NoRoutes = false
	prefersDefaults := winner.HasDefaultRoutes() || (other.HasDefaultRoutes() && sameRoutes(winner, base) && sameRoutes(winner, silent))
	if prefersDefaults && Equal(routes, routesOf(merged)) {
		return nil, false
	}
	return routes, len(routes) == 0
}

// withoutConflicts returns routes without those whose port one of the preferred routes needs.
func withoutConflicts(routes, preferred []app.PortRoute) []app.PortRoute {
	isFixed := func(r app.PortRoute) bool { return r.ExternalPort != 0 && !r.PerInstance }
	return slices.DeleteFunc(slices.Clone(routes), func(r app.PortRoute) bool {
		displaces := func(p app.PortRoute) bool { return isFixed(p) && p.ConflictsWith(r) && slices.Contains(routes, p) }
		return isFixed(r) && !slices.Contains(preferred, r) && slices.ContainsFunc(preferred, displaces)
	})
}

// Options returns own with each option from shared that own doesn't set. Both may be nil.
func Options(shared, own *app.RouteOptions) *app.RouteOptions {
	return mergeValues(app.Route{}, app.Route{Options: own}, app.Route{Options: shared}, app.Route{}).Options
}
