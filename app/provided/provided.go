// Package provided has the variables that Lattice gives to deploys, so that the same files work in a project and in its forks.
// All functions are pure.
package provided

import (
	"cmp"
	"maps"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
	"lattice/app/vcap"
)

// Names of variables.
const (
	ForkOf    = "LATTICE_FORK_OF"    // the parent of a fork; empty in other projects
	DomainURL = "LATTICE_DOMAIN_URL" // SCHEME://DOMAIN[:PORT] of the cluster's routers

	urlPrefix = "LATTICE_URL_"
)

var (
	urlName   = regexp.MustCompile(urlPrefix + `\w+`)
	reference = regexp.MustCompile(`\$\{(` + urlName.String() + `|` + ForkOf + `|` + DomainURL + `)\}`)
)

// IsName reports whether Lattice provides variables with such a name.
func IsName(name string) bool {
	return name == ForkOf || name == DomainURL || strings.HasPrefix(name, urlPrefix)
}

// URLName returns the name of the variable with an app's URL, such as LATTICE_URL_ADMIN_UI for admin-ui.shop.
func URLName(appName string) string {
	short, _ := app.SplitName(appName)
	return urlPrefix + strings.ToUpper(strings.ReplaceAll(short, "-", "_"))
}

// URLNamesIn returns the names of the variables for URLs that a text mentions.
func URLNamesIn(text string) []string { return urlName.FindAllString(text, -1) }

// DefaultURL returns the value of a variable such as LATTICE_URL_WEB for an app that doesn't exist yet.
func DefaultURL(variable, project string, routers app.Routers) string {
	short := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, urlPrefix), "_", "-"))
	return routers.PrimaryURL(&app.App{Name: app.JoinName(short, project)})
}

// NextURL returns the primary URL of an app once it has been deployed as a, which is from a file.
func NextURL(a app.App, known app.Addresses) string {
	if known.Routers.Domain == "" {
		return ""
	}

	a.Routes = slices.Clone(a.Routes)
	for _, r := range known.ByHand[a.Name] {
		if i := slices.IndexFunc(a.Routes, func(o app.Route) bool { return o.Host == r.Host && o.Path == r.Path }); i >= 0 {
			a.Routes[i] = r
		} else {
			a.Routes = append(a.Routes, r)
		}
	}
	return known.Routers.PrimaryURL(&a)
}

// AddressesIn returns vars.Addresses. For a brain that sends none, they follow from the URL of its domain. Without that, the result
// has no domain.
func AddressesIn(vars app.ProjectVariables) app.Addresses {
	base, err := url.Parse(vars.Provided[DomainURL])
	if vars.Addresses.Routers.Domain != "" || err != nil {
		return vars.Addresses
	}

	port, _ := strconv.Atoi(base.Port()) // it may have none
	if base.Scheme == "https" {
		certified := []string{"*." + base.Hostname()}
		return app.Addresses{Routers: app.Routers{Domain: base.Hostname(), HTTPSPort: cmp.Or(port, 443), Certified: certified, ACME: true}}
	}
	return app.Addresses{Routers: app.Routers{Domain: base.Hostname(), HTTPPort: port}}
}

// routesByHand returns an element of app.Addresses.ByHand.
func routesByHand(a app.App) (routes []app.Route) {
	if a.Declared == nil {
		return nil
	}

	for _, r := range a.Routes {
		r = withOnlyRedirects(r)
		if !slices.ContainsFunc(a.Declared.Routes, func(o app.Route) bool { return reflect.DeepEqual(withOnlyRedirects(o), r) }) {
			routes = append(routes, r)
		}
	}
	return routes
}

func withOnlyRedirects(r app.Route) app.Route {
	o := cmp.Or(r.Options, &app.RouteOptions{})
	r.Options = &app.RouteOptions{Redirect: o.Redirect, RedirectHTTPS: o.RedirectHTTPS}
	return r
}

// Add returns a copy of the stored variables of p with Provided set, and with references such as ${LATTICE_URL_WEB} in their values
// replaced. apps are the project's, and stored.Bound must be set.
func Add(stored app.ProjectVariables, p app.Project, apps []app.App, routers app.Routers) app.ProjectVariables {
	vars := stored.Clone()
	vars.Provided = map[string]string{DomainURL: routers.DomainURL(), ForkOf: cmp.Or(p.Fork, &app.Fork{}).Parent}
	vars.Addresses = app.Addresses{Routers: routers, ByHand: map[string][]app.Route{}}
	for _, a := range apps {
		vars.Provided[URLName(a.Name)] = routers.PrimaryURL(&a)
		if routes := routesByHand(a); routes != nil {
			vars.Addresses.ByHand[a.Name] = routes
		}
	}
	for _, services := range vars.Bound {
		for variable := range services {
			maps.Copy(vars.Provided, vcap.References(variable))
		}
	}

	for name, v := range vars.Values {
		v.Value = reference.ReplaceAllStringFunc(v.Value, func(text string) string {
			wanted := strings.Trim(text, "${}")
			if own, isSet := stored.Values[wanted]; isSet && (p.Fork == nil || own.OfFork) {
				v.Foreign = v.Foreign || own.Foreign
				return own.Value
			}
			if value, exists := vars.Provided[wanted]; exists {
				return value
			}
			return DefaultURL(wanted, p.Name, routers)
		})
		vars.Values[name] = v
	}
	return vars
}

// DiffersInFork reports whether a fork with these stored variables has another value for name than its parent. * stands for all of the
// project's own variables.
func DiffersInFork(stored app.ProjectVariables, name string) bool {
	for own, v := range stored.Values {
		if (name == own || name == "*") && (v.OfFork || reference.MatchString(v.Value)) {
			return true
		}
	}
	return IsName(name)
}
