package ownership

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
)

// Claim returns after with HostLabel and ProjectHosts set, if who may change an app from before to after. before is the
// zero App for a new app. An app keeps its existing names, and may share hosts with other apps in the project. If the
// host for new default routes is unavailable, a random suffix is added.
//
// The error is ErrInvalid if a name is taken, and ErrForbidden if only an admin can assign the name.
func (n *Names) Claim(who app.Principal, before, after app.App) (app.App, error) {
	project := app.ProjectOf(after.Name)
	var had []claim
	if before.Name != "" {
		had = n.claims(&before)
	}
	if after.HasDefaultRoutes() && !slices.ContainsFunc(had, func(c claim) bool { return c.kind == defaultHost }) {
		after.HostLabel = n.freeLabel(who, after)
	}

	after.ProjectHosts = nil
	for _, c := range n.claims(&after) {
		isNew := !slices.Contains(had, c)
		if isNew {
			rights := who
			if n.isInProject(c, project) {
				rights = app.System()
			}
			if err := n.check(rights, &after, c); err != nil {
				return app.App{}, err
			}
		}

		byLimitedUser := (isNew && !who.HasAllProjects()) || slices.Contains(before.ProjectHosts, c.name)
		if byLimitedUser && c.kind == routeHost && !isWithin(c.name, n.domain) {
			after.ProjectHosts = append(after.ProjectHosts, c.name)
		}
	}

	slices.Sort(after.ProjectHosts)
	after.ProjectHosts = slices.Compact(after.ProjectHosts)
	return after, nil
}

// isInProject reports whether some app of the project has a host already.
func (n *Names) isInProject(c claim, project string) bool {
	return (c.isHost() && slices.Contains(n.hosts[c.name], project)) ||
		(c.kind == serverName && slices.Contains(n.serverNames[c.name], project))
}

// freeLabel returns a HostLabel with which a may have its default routes.
func (n *Names) freeLabel(who app.Principal, a app.App) string {
	project := app.ProjectOf(a.Name)
	refused := func(c claim) bool {
		// Within a project, the app web-8080 would get some of the requests for the port 8080 of web.
		return c.kind == defaultHost && (n.check(who, &a, c) != nil || hasOther(n.defaultHosts[c.name], a.Name))
	}
	for range 10 { // no suffix helps against a project that is named like a port: then Claim refuses the host
		if !hasOther(n.numbered[n.qualify(a.DefaultHost(0))], project) && !slices.ContainsFunc(n.claims(&a), refused) {
			break
		}
		a.HostLabel = app.App{Name: a.Name}.DefaultHost(0) + "-" + strings.ToLower(rand.Text()[:4])
	}
	return a.HostLabel
}

// Adopt returns a, which the cluster has lost track of, without the routes whose hosts other projects have taken
// since. lost has these hosts.
func (n *Names) Adopt(a app.App) (_ app.App, lost []string) {
	if a.HasDefaultRoutes() {
		a.HostLabel = n.freeLabel(app.System(), a)
		return a, nil
	}

	a.Routes = slices.DeleteFunc(slices.Clone(a.Routes), func(r app.Route) bool {
		taken := n.check(app.System(), &a, claim{routeHost, n.qualify(r.Host)}) != nil
		if taken {
			lost = append(lost, r.Host)
		}
		return taken
	})
	a.NoRoutes = len(a.Routes) == 0
	return a, lost
}

// Findings returns a warning for each name of a that would be refused as a new claim. who has the rights of the
// project's most limited editor. Names that admins commonly add, such as shared networks, are skipped.
func (n *Names) Findings(who app.Principal, a app.App) []app.Finding {
	var all []app.Finding
	project := app.ProjectOf(a.Name)
	warn := func(message, fix string) {
		if f := (app.Finding{Check: "names of " + a.Name, State: app.FindingWarning, Message: message, Fix: fix}); !slices.Contains(all, f) {
			all = append(all, f)
		}
	}

	isShared := func(network string) bool { return hasOther(n.networks[network], project) }
	for _, c := range n.claims(&a) {
		if c.kind == networkClaim && !strings.HasPrefix(c.name, project+"_") {
			continue
		}
		if err := n.check(who, &a, c); err != nil {
			problem, advice, _ := strings.Cut(err.Error(), ": ")
			warn(problem+"; the app keeps it, but it would be refused now", advice)
		}
		if c.kind == aliasClaim && strings.Contains(c.name, ".") && !app.IsClusterAlias(c.name) &&
			slices.ContainsFunc(app.JoinedNetworks(a.Name, a.Networks), isShared) {
			warn(fmt.Sprintf("the alias %s has a dot, so other projects in the app's shared networks can't resolve it", c.name),
				"if they need it, add an alias without a dot, or a route")
		}
	}

	return all
}
