package probe

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/database"
)

// A Page is the start of one of an app's routes, or one of its published ports.
type Page struct {
	App string `json:"app"`

	// Host is as in app.Route, or the SNI of a published port. The Path of a route begins with a slash.
	Host string `json:"host"`
	Path string `json:"path"`

	// Published is the routers' port of a published port, and 0 for a route.
	Published int `json:"published,omitempty"`

	// Port is the container's port when the page was listed, or 0 if that is unknown.
	Port int `json:"port,omitempty"`

	IsDefault bool `json:"is_default,omitempty"`

	// OnlyPort means that the page gets no request, and works if its port accepts connections.
	OnlyPort bool `json:"only_port,omitempty"`
}

func (p Page) String() string {
	switch {
	case p.Published != 0:
		return fmt.Sprintf("the published port %d", p.Published)
	case p.OnlyPort:
		return "the route " + p.Host + strings.TrimSuffix(p.Path, "/")
	}
	return fmt.Sprintf("GET %s on %s", p.Path, p.Host)
}

// Answer returns a clause that says how p has answered.
func (p Page) Answer(code int) string {
	if p.OnlyPort {
		return fmt.Sprintf("%s accepts connections for %s", p.App, p)
	}
	return fmt.Sprintf("%s answers %s with the status %d", p.App, p, code)
}

// Is reports whether both are the same page of the same app, wherever that leads.
func (p Page) Is(other Page) bool { return p.App == other.App && p.hasAddressOf(other) }

func (p Page) hasAddressOf(other Page) bool {
	return p.Host == other.Host && p.Path == other.Path && p.Published == other.Published
}

// pagesOf returns the pages of an app, with the routes first.
func pagesOf(s app.Status) (pages []Page) {
	isDatabase := s.App.IsDatabase() || database.ForImage(database.Image{Name: s.App.Image}) != nil
	if isDatabase || s.App.Image == "" || s.App.NoImpliedChecks || s.App.Origin.OneOff {
		return nil
	}

	primary := primaryPort(s)
	routes := s.App.Routes
	if s.App.HasDefaultRoutes() {
		// The default routes of the other ports may speak any protocol.
		all := s.DefaultRoutes()
		routes = all[:min(len(all), 1)]
	}
	for _, r := range routes {
		path := "/" + strings.TrimPrefix(r.Path, "/")
		pages = append(pages, Page{App: s.App.Name, Host: r.Host, Path: path, Port: cmp.Or(r.Port, primary), IsDefault: len(s.App.Routes) == 0})
	}

	for _, r := range s.App.PortRoutes {
		if r.Protocol == app.TCP && r.Size() == 1 && !r.PerInstance {
			pages = append(pages, Page{App: s.App.Name, Host: r.SNI, Published: r.ExternalPort, Port: cmp.Or(r.Port, primary), OnlyPort: true})
		}
	}
	return pages
}

// primaryPort returns the port that a route without one leads to, or 0 if that isn't known yet.
func primaryPort(s app.Status) int {
	if serving := servingInstances(s); len(serving) > 0 && len(serving[0].Ports) > 0 {
		return serving[0].Ports[0].Container
	}
	return cmp.Or(s.KnownPorts()...)
}

// servingInstances returns the instances that routers send requests to. The ready instances of the current revision come first.
func servingInstances(s app.Status) []app.Instance {
	all := slices.DeleteFunc(slices.Clone(s.Instances), func(in app.Instance) bool { return !in.Routable(app.TCP) || in.Paused })
	best := slices.DeleteFunc(slices.Clone(all), func(in app.Instance) bool { return !in.IsCurrent(s.App) || !in.Ready() })
	if len(best) > 0 {
		return best
	}
	return all
}

// successors returns the pages of now that take the place of those that were noted. A page that the user has removed has none.
func successors(noted, now []Page) (pages []Page) {
	for _, page := range noted {
		next, isFound := successor(page, noted, now)
		if !isFound || slices.ContainsFunc(pages, next.Is) {
			continue
		}

		next.Port = page.Port
		next.OnlyPort = page.OnlyPort
		pages = append(pages, next)
	}
	return pages
}

func successor(page Page, noted, now []Page) (next Page, isFound bool) {
	isOwn := func(other Page) bool { return other.App == page.App }
	keepsARoute := slices.ContainsFunc(noted, func(other Page) bool {
		return isOwn(other) && other.Published == 0 && slices.ContainsFunc(now, other.Is)
	})
	isRenamed := func(other Page) bool {
		return !keepsARoute && isOwn(other) && page.Published == 0 && other.Path == page.Path
	}

	// A renamed service is another app, which has taken the route over.
	for _, matches := range []func(Page) bool{page.Is, page.hasAddressOf, isRenamed} {
		i := slices.IndexFunc(now, matches)
		if i < 0 {
			continue
		}

		// When the user removes the first port, the default route passes to the next one, which may speak any protocol.
		keepsPort := slices.ContainsFunc(now, func(other Page) bool { return isOwn(other) && other.Port == page.Port })
		hadNextPort := slices.ContainsFunc(noted, func(other Page) bool { return isOwn(other) && other.Port == now[i].Port })
		hasLostItsPort := now[i].IsDefault && !keepsPort && hadNextPort
		return now[i], !hasLostItsPort
	}
	return Page{}, false
}

// byTarget groups the pages that get the same answer, so that only the first of each group has to be asked. portOf returns the container's
// port to which a page leads now.
func byTarget(pages []Page, portOf func(Page) int) (groups [][]Page) {
	for _, page := range pages {
		i := slices.IndexFunc(groups, func(group []Page) bool {
			first := group[0]
			isCovered := page.OnlyPort || (!first.OnlyPort && first.Path == page.Path)
			return first.App == page.App && isCovered && portOf(first) == portOf(page)
		})
		if i < 0 {
			groups = append(groups, []Page{page})
			continue
		}
		groups[i] = append(groups[i], page)
	}
	return groups
}
