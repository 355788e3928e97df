package router

import "lattice/app"

// RouteStatuses returns all routes in the table, sorted by host and path.
func (r *Router) RouteStatuses() []app.RouteStatus {
	routes := r.table.Load().Routes()
	all := make([]app.RouteStatus, len(routes))
	for i, route := range routes {
		all[i] = app.RouteStatus{Host: route.Host, Path: route.Path, Apps: route.Apps, Backends: make([]app.BackendStatus, len(route.Backends))}
		if route.Policy != nil {
			all[i].Options = route.Policy.options.KeyValues()
		}
		ups := *route.upstreams.Load()
		for n := range route.Backends {
			all[i].Backends[n] = ups[n].Status()
		}
	}

	return all
}
