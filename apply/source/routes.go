package source

import (
	"slices"

	"lattice/app"
	"lattice/app/merge"
)

// WithRouteOptions returns a with options on all its routes, unless a route has its own value. options may be nil.
func WithRouteOptions(a, have app.App, options *app.RouteOptions) app.App {
	if options == nil {
		return a
	}

	a.Routes = WrittenOutRoutes(a, have)
	for i, r := range a.Routes {
		a.Routes[i].Options = merge.Options(options, r.Options)
	}
	return a.WithDefaults()
}

// WrittenOutRoutes returns a copy of the routes of a, or its default routes. have is the current app, or zero.
func WrittenOutRoutes(a, have app.App) []app.Route {
	if !a.HasDefaultRoutes() {
		return slices.Clone(a.Routes)
	}
	a.HostLabel = have.HostLabel
	return (&app.Status{App: a}).DefaultRoutes()
}
