package appform

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// A RouteSet resolves the routes of an app.
type RouteSet struct {
	Status app.Status
	Domain string
}

// Same reports whether a and b have the same host and path.
func (s RouteSet) Same(a, b app.Route) bool {
	return s.host(a) == s.host(b) && strings.TrimRight(a.Path, "/") == strings.TrimRight(b.Path, "/")
}

func (s RouteSet) host(r app.Route) string {
	if strings.Contains(r.Host, ".") {
		return r.Host
	}
	return r.Host + "." + s.Domain
}

// Change adds and removes single routes. Default routes are written out first. Removing the last route leaves the
// app without routes, rather than with the defaults.
func (s RouteSet) Change(a *app.App, add, remove []string) error {
	if len(a.Routes) == 0 && !a.NoRoutes {
		a.Routes = s.Status.DefaultRoutes()
	}

	for _, text := range remove {
		r, err := app.ParseRoute(text)
		if err != nil {
			return err
		}

		n := len(a.Routes)
		a.Routes = slices.DeleteFunc(a.Routes, func(have app.Route) bool { return s.Same(have, r) && (r.Port == 0 || r.Port == have.Port) })
		if len(a.Routes) == n {
			return fmt.Errorf("can't remove %s: %s has no such route; it has %s",
				text, a.Name, app.App{Routing: app.Routing{Routes: a.Routes, NoRoutes: n == 0}}.RoutesText())
		}
	}

	for _, text := range add {
		r, err := app.ParseRoute(text)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(a.Routes, func(have app.Route) bool { return s.Same(have, r) }); i >= 0 {
			a.Routes[i].Port = r.Port // a host and path has one port
			continue
		}
		a.Routes = append(a.Routes, r)
	}

	a.NoRoutes = len(a.Routes) == 0
	return nil
}

// SetRedirect sets whether a route of a redirects to its primary URL. It fails if there is no other host to redirect to.
func (s RouteSet) SetRedirect(a *app.App, route app.Route, on bool) error {
	for i, r := range a.Routes {
		if !s.Same(r, route) {
			continue
		}

		options := *cmp.Or(r.Options, &app.RouteOptions{})
		options.Redirect = on
		a.Routes[i].Options = &options
		if on && a.RedirectHost(a.Routes[i], s.Domain) == "" {
			return fmt.Errorf("%s has no other host for %s to redirect to: add that first", a.Name, r.Host)
		}
	}
	return nil
}

// redirectInput returns an input for SetRedirect. 'ltc update' has no such flag.
func (s RouteSet) redirectInput(name string, on bool) input {
	in := flag(name, "", "", func(a *app.App, text string) error {
		route, err := app.ParseRoute(text)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(a.Routes, func(r app.Route) bool { return s.Same(r, route) }) {
			return fmt.Errorf("%s has no route %s: add that first", a.Name, text)
		}
		return s.SetRedirect(a, route, on)
	})
	in.args = nil
	return in
}
