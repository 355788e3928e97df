package compose

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/yaml"
)

const routeKeys = "a route has host, path, port and options, such as basic_auth and allow"

// routes gives a the routes in the service's x-lattice, which replace the default routes, and returns the options for
// all routes, or nil. It must run after restrictAccess.
func (c converter) routes(a *app.App) *app.RouteOptions {
	routes, options, err := c.parseRoutes()
	restricts := func(o *app.RouteOptions) bool { return o != nil && len(o.BasicAuth)+len(o.AllowedIPs) > 0 }
	isProtected := restricts(options) || slices.ContainsFunc(routes, func(r app.Route) bool { return restricts(r.Options) })

	switch label := c.guardingLabel(); {
	case err != nil:
	case len(routes) > 0 && label != "" && !isProtected:
		err = app.Invalid("nothing would apply the label %s to its routes: give them basic_auth or allow, or remove the label", label)
	case len(routes) == 0 && options != nil && a.NoRoutes:
		err = errors.New("the service has no route for route_options: add routes, such as [www.example.com]")
	}
	if err != nil {
		c.addUnsupported("%s: %v", extension, err)
		a.NoRoutes = true // if the rest is applied anyway, no route may lack its password
		return nil
	}

	if routes == nil {
		c.suggestRoutes()
		return options
	}

	a.Routes = routes
	a.NoRoutes = len(routes) == 0
	for _, r := range routes {
		if r.Port != 0 {
			a.Ports = appendUnique(a.Ports, r.Port)
		}
	}
	return options
}

// namesRoutes reports whether the service's x-lattice has routes.
func (c converter) namesRoutes() bool {
	own, _ := c.service.Extensions[extension].(map[string]any)
	return own["routes"] != nil
}

// parseRoutes reads routes and route_options. Each result is nil if the service lacks the key.
func (c converter) parseRoutes() (routes []app.Route, options *app.RouteOptions, err error) {
	all, _ := c.project.Extensions[extension].(map[string]any) // extensionField reports anything else
	own, _ := c.service.Extensions[extension].(map[string]any)
	if all["routes"] != nil || all["route_options"] != nil {
		return nil, nil, errors.New("routes and route_options can't be at the top of the file: move them into a service")
	}
	if err := decodeExtension("route_options", routeKeys, own["route_options"], &options); err != nil || !c.namesRoutes() {
		return nil, options, err
	}

	list, isList := own["routes"].([]any)
	if !isList {
		return nil, nil, errors.New("routes must be a list, such as [www.example.com]")
	}

	routes = make([]app.Route, len(list))
	for i, item := range list {
		if text, isShort := item.(string); isShort {
			routes[i], err = app.ParseRoute(text)
		} else {
			err = decodeExtension("routes", routeKeys, item, &routes[i])
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return routes, options, nil
}

// decodeExtension decodes a value of x-lattice as in an app file. Numbers may be strings, as they are when they come from
// variables. key and knownKeys are for errors.
func decodeExtension(key, knownKeys string, value, into any) error {
	if value == nil {
		return nil
	}

	encoded, err := json.Marshal(value)
	if err != nil {
		return app.Invalid("%s: %v", key, err)
	}
	docs, err := yaml.Documents(encoded)
	if err != nil || len(docs) == 0 {
		return app.Invalid("%s contains characters that aren't allowed: remove them", key)
	}

	unknown, err := yaml.DecodeLoosely(docs[0], into)
	if err != nil {
		return app.Invalid("%s: %s", key, strings.TrimPrefix(err.Error(), "line 1: "))
	}
	if len(unknown) > 0 {
		return app.Invalid("%s: unknown key %.100q: %s", key, unknown[0], knownKeys)
	}
	return nil
}
