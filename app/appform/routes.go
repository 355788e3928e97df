package appform

import (
	"cmp"
	"fmt"
	"reflect"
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
// app without routes, rather than with the defaults. New routes inherit passwords and allow lists.
func (s RouteSet) Change(a *app.App, add, remove []string) error {
	if len(a.Routes) == 0 && !a.NoRoutes {
		a.Routes = s.Status.DefaultRoutes()
	}

	var removed []app.Route
	for _, text := range remove {
		r, err := app.ParseRoute(text)
		if err != nil {
			return err
		}

		i := slices.IndexFunc(a.Routes, func(have app.Route) bool { return s.Same(have, r) && (r.Port == 0 || r.Port == have.Port) })
		if i < 0 {
			return fmt.Errorf("can't remove %s: %s has no such route; it has %s",
				text, a.Name, app.App{Routing: app.Routing{Routes: a.Routes, NoRoutes: len(a.Routes) == 0}}.RoutesText())
		}
		removed = append(removed, a.Routes[i])
		a.Routes = slices.Delete(a.Routes, i, i+1)
	}
	for _, parent := range removed {
		a.Routes = slices.DeleteFunc(slices.Clone(a.Routes), func(r app.Route) bool { return a.IsInheritedBelow(r, parent) })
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

	// A path that the user has removed stays removed, although it was protected.
	wanted := a.Routes
	a.Routes = slices.DeleteFunc(a.InheritProtections(s.Status.App).Routes, func(r app.Route) bool {
		return s.has(s.Status.App.Routes, r) && !s.has(wanted, r)
	})
	a.NoRoutes = len(a.Routes) == 0
	return nil
}

func (s RouteSet) has(all []app.Route, r app.Route) bool {
	return slices.ContainsFunc(all, func(o app.Route) bool { return s.Same(o, r) })
}

// KeepProtections gives a, whose routes have all been replaced, the passwords and allow lists that its pages had. Default routes are
// only written out if they need any.
func (s RouteSet) KeepProtections(a *app.App) {
	next := *a
	if a.HasDefaultRoutes() {
		next.Routes = (&app.Status{App: next, Instances: s.Status.Instances}).DefaultRoutes()
	}
	if routes := next.InheritProtections(s.Status.App).Routes; !reflect.DeepEqual(routes, next.Routes) {
		a.Routes = routes
	}
}

// SetRedirect sets whether a route of a redirects to its primary URL. It fails if there is no other host to redirect to.
func (s RouteSet) SetRedirect(a *app.App, route app.Route, on bool) error {
	at := slices.IndexFunc(a.Routes, func(r app.Route) bool { return s.Same(r, route) })
	if at < 0 {
		return nil
	}

	for i, r := range a.Routes {
		if i == at || a.IsInheritedBelow(r, a.Routes[at]) {
			options := *cmp.Or(r.Options, &app.RouteOptions{})
			options.Redirect = on
			a.Routes[i].Options = &options
		}
	}
	if on && a.RedirectHost(a.Routes[at], s.Domain) == "" {
		return fmt.Errorf("%s has no other host for %s to redirect to: add that first", a.Name, a.Routes[at].Host)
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
		if !s.has(a.Routes, route) {
			return fmt.Errorf("%s has no route %s: add that first", a.Name, text)
		}
		return s.SetRedirect(a, route, on)
	})
	in.args = nil
	return in
}
