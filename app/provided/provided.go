// Package provided has the variables that Lattice gives to deploys, so that the same files work in a project and in its forks.
// All functions are pure.
package provided

import (
	"cmp"
	"maps"
	"net/url"
	"regexp"
	"slices"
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

// URL returns the URL of an app's first route without a wildcard, or else of its default host. It's empty if domainURL is.
func URL(a app.App, domainURL string) string {
	base, err := url.Parse(domainURL)
	if err != nil || base.Host == "" {
		return ""
	}

	route := app.Route{Host: a.DefaultHost(0)}
	if i := slices.IndexFunc(a.Routes, func(r app.Route) bool { return !strings.Contains(r.Host, "*") }); i >= 0 {
		route = a.Routes[i]
	}
	if !strings.Contains(route.Host, ".") {
		route.Host += "." + base.Hostname()
	}
	if base.Port() != "" {
		route.Host += ":" + base.Port()
	}
	return base.Scheme + "://" + route.Host + strings.TrimRight(route.Path, "/")
}

// DefaultURL returns the value of a variable such as LATTICE_URL_WEB for an app that doesn't exist yet.
func DefaultURL(variable, project, domainURL string) string {
	short := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, urlPrefix), "_", "-"))
	return URL(app.App{Name: app.JoinName(short, project)}, domainURL)
}

// Add returns a copy of the stored variables of p with Provided set, and with references such as ${LATTICE_URL_WEB} in their values
// replaced. apps are the project's, and stored.Bound must be set.
func Add(stored app.ProjectVariables, p app.Project, apps []app.App, domainURL string) app.ProjectVariables {
	vars := stored.Clone()
	vars.Provided = map[string]string{DomainURL: domainURL, ForkOf: cmp.Or(p.Fork, &app.Fork{}).Parent}
	for _, a := range apps {
		vars.Provided[URLName(a.Name)] = URL(a, domainURL)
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
			return DefaultURL(wanted, p.Name, domainURL)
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
