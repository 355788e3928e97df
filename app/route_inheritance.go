package app

import (
	"slices"
	"strings"
)

// InheritProtections returns a, an edit of before, with the passwords and allow lists that its new routes need: a route that is a new
// way to a protected page is protected in the same way, and so is a path whose own route has gone while its host stays. It is
// KeepProtections for changes by hand, so it doesn't matter who has set a protection. The routes of a must be written out.
func (a App) InheritProtections(before App) App {
	a.Routes = slices.Clone(a.Routes)
	for _, p := range longestPathFirst(slices.DeleteFunc(protectionsOf(before.Routes...), protection.isImplied)) {
		for _, host := range a.hostsToProtect(p, before) {
			a.protect(host, p, before)
		}
	}
	return a
}

// longestPathFirst sorts protections in the order in which the router tries their routes.
func longestPathFirst(all []protection) []protection {
	slices.SortStableFunc(all, func(p, q protection) int { return len(q.route.Path) - len(p.route.Path) })
	return all
}

// IsProtected reports whether r has a password or an allow list of its own.
func (r Route) IsProtected() bool { return len(protectionsOf(r)) > 0 }

// IsInheritedBelow reports whether r only serves to give a path below parent the protection that another host of a has there. Such a
// route is removed and redirected together with parent.
func (a App) IsInheritedBelow(r, parent Route) bool {
	isBelow := r.Host == parent.Host && r.barePath() != parent.barePath() && IsWithin(r.barePath(), parent.barePath())
	isOriginal := func(o Route) bool { return o.Host != r.Host && o.Path == r.Path && o.IsProtected() }
	return isBelow && r.Port == parent.Port && r.IsProtected() && slices.ContainsFunc(a.Routes, isOriginal)
}

func (r Route) barePath() string { return strings.TrimRight(r.Path, "/") }

// withFileProtectionsSpread returns a, which is about to replace now, with the passwords and allow lists that its file has added or
// changed also at the hosts that were added by hand. A host keeps what it was given on purpose, which may be nothing.
func (a App) withFileProtectionsSpread(now App) App {
	if a.Declared == nil {
		return a
	}

	a.Routes = slices.Clone(a.Routes)
	for _, p := range longestPathFirst(protectionsOf(a.Declared.Routes...)) {
		former := now.declaredValues(p)
		if p.isImplied() || slices.Equal(former, p.values()) {
			continue
		}

		for _, host := range a.handMadeHosts(a.portOf(p.route)) {
			if len(former) > 0 {
				a.replaceValues(host, p, former)
			} else if !a.fileLeavesOpen(p) {
				a.protect(host, p, now)
			}
		}
	}
	return a
}

// declaredValues returns the users or the addresses that the file of a has for the route and the option of p.
func (a App) declaredValues(p protection) []string {
	for _, r := range a.LastDeclared().Routes {
		if r.Host == p.route.Host && r.Path == p.route.Path {
			return protection{r, p.option}.values()
		}
	}
	return nil
}

// handMadeHosts returns the hosts of a that lead to a port, and that its file doesn't have.
func (a App) handMadeHosts(port int) (hosts []string) {
	for _, r := range a.Routes {
		if a.portOf(r) == port && !slices.ContainsFunc(a.Declared.Routes, func(o Route) bool { return o.Host == r.Host }) {
			hosts = append(hosts, r.Host)
		}
	}
	return sortedUnique(hosts)
}

// fileLeavesOpen reports whether the file of a also serves the pages of p without that kind of protection, at another host.
func (a App) fileLeavesOpen(p protection) bool {
	covers := func(r Route) bool { return IsWithin(p.route.barePath(), r.barePath()) }
	return slices.ContainsFunc(a.Declared.Routes, func(r Route) bool {
		isProtected := slices.ContainsFunc(protectionsOf(a.Declared.Routes...), func(q protection) bool {
			return q.option == p.option && q.route.Host == r.Host && covers(q.route)
		})
		return covers(r) && a.portOf(r) == a.portOf(p.route) && !isProtected
	})
}

// replaceValues gives the values of p to those routes of a host that have inherited its former ones. a.Routes is modified.
func (a *App) replaceValues(host string, p protection, former []string) {
	for i, r := range a.Routes {
		its := protection{r, p.option}
		if r.Host == host && IsWithin(r.barePath(), p.route.barePath()) && slices.Equal(its.values(), former) {
			a.Routes[i] = its.with(p.values())
		}
	}
}
