package ownership

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"lattice/app"
)

// A claim is a name that an app uses, and that other projects could want too.
type claim struct {
	kind claimKind
	name string // hosts include the cluster's domain
}

type claimKind int

const (
	routeHost    claimKind = iota // of an HTTP route; may be a wildcard
	defaultHost                   // of a default route
	serverName                    // of a TCP route; may be a wildcard
	portAddress                   // a port of the HTTP router that is published at one address
	networkClaim                  // a shared network that the app names
	aliasClaim
)

func (c claim) isHost() bool { return c.kind == routeHost || c.kind == defaultHost }

// Names records which project has which name, and decides who may claim a name. Names is immutable and does no I/O.
type Names struct {
	domain       string
	reserved     []string
	projects     []app.Project
	projectNames []string

	// The values are the projects that have the key.
	hosts       map[string][]string // of HTTP routes
	serverNames map[string][]string
	bases       map[string][]string // default hosts without a port: each also stands for its NAME-PORT hosts
	numbered    map[string][]string // HOST for a route's host HOST-NUMBER that isn't named after its project
	routerPorts map[string][]string
	networks    map[string][]string
	aliases     map[string][]string    // see IsClusterAlias
	inNetwork   map[[2]string][]string // by network, and name or alias of an app

	defaultHosts map[string][]string // the apps that have the key as a default host, by their unique names
}

// NewNames returns the names of a cluster. domain is the cluster's domain, and reserved are the full host names that no app
// may take. projects must include projects that only have users so far. The apps' projects are added.
func NewNames(domain string, reserved []string, projects []app.Project, apps iter.Seq[app.App]) *Names {
	n := &Names{
		domain:      domain,
		reserved:    reserved,
		projects:    projects,
		hosts:       map[string][]string{},
		serverNames: map[string][]string{},
		bases:       map[string][]string{},
		numbered:    map[string][]string{},
		routerPorts: map[string][]string{},
		networks:    map[string][]string{},
		inNetwork:   map[[2]string][]string{},
		aliases:     map[string][]string{},

		defaultHosts: map[string][]string{},
	}

	for _, p := range projects {
		n.projectNames = append(n.projectNames, p.Name)
	}
	for a := range apps {
		n.add(&a)
	}

	slices.Sort(n.projectNames)
	n.projectNames = slices.Compact(n.projectNames)
	return n
}

func (n *Names) add(a *app.App) {
	name, project := app.SplitName(a.Name)
	n.projectNames = append(n.projectNames, project)
	for _, c := range n.claims(a) {
		if c.kind == serverName {
			addHolder(n.serverNames, c.name, project)
		} else if c.kind == aliasClaim && app.IsClusterAlias(c.name) {
			addHolder(n.aliases, c.name, project)
		} else if c.isHost() {
			addHolder(n.hosts, c.name, project)
			if c.kind == defaultHost {
				addHolder(n.defaultHosts, c.name, a.Name)
			}
			if base, ok := n.withoutPort(c.name, project); ok {
				addHolder(n.numbered, base, project)
			}
		}
	}

	if a.HasDefaultRoutes() {
		addHolder(n.bases, n.qualify(a.DefaultHost(0)), project)
	}
	for port := range a.RouterPorts {
		addHolder(n.routerPorts, strconv.Itoa(port), project)
	}

	for _, network := range app.JoinedNetworks(a.Name, a.Networks) {
		addHolder(n.networks, network, project)
		addHolder(n.inNetwork, [2]string{network, name}, project)
		for _, alias := range a.Aliases {
			addHolder(n.inNetwork, [2]string{network, alias}, project)
		}
	}
}

func addHolder[K comparable](holders map[K][]string, key K, project string) {
	if !slices.Contains(holders[key], project) {
		holders[key] = append(holders[key], project)
	}
}

// claims returns the names that a uses. The hosts of ports that only its image declares are missing.
func (n *Names) claims(a *app.App) []claim {
	var all []claim
	if a.HasDefaultRoutes() {
		for _, port := range append([]int{0}, a.Ports...) {
			all = append(all, claim{defaultHost, n.qualify(a.DefaultHost(port))})
		}
	}

	for _, r := range a.Routes {
		all = append(all, claim{routeHost, n.qualify(r.Host)})
	}

	for _, r := range a.PortRoutes {
		if r.SNI != "" {
			all = append(all, claim{serverName, n.qualify(r.SNI)})
		}
		if _, ok := a.RouterPorts[r.ExternalPort]; ok && r.Protocol == app.TCP && r.Address.IsValid() && !r.Address.IsLoopback() {
			all = append(all, claim{portAddress, strconv.Itoa(r.ExternalPort)})
		}
	}

	for _, network := range a.Networks {
		all = append(all, claim{networkClaim, network})
	}
	for _, alias := range a.Aliases {
		all = append(all, claim{aliasClaim, alias})
	}
	return all
}

// check decides whether who may give a name to a. Users of all projects may have any name that is free. The error is
// ErrInvalid if the name is taken, and ErrForbidden if it takes an admin. Errors never name another project or its
// apps, and have a colon between the problem and the advice.
func (n *Names) check(who app.Principal, a *app.App, c claim) error {
	project := app.ProjectOf(a.Name)
	switch {
	case (c.isHost() || c.kind == serverName) && slices.Contains(n.reserved, c.name):
		return app.Invalid("host name %s belongs to Lattice itself: use another one", c.name)
	case c.isHost() && n.isTaken(c.name, project):
		return app.Invalid("host name %s belongs to an app in another project: use another one, or remove that route first; "+
			"'ltc app routes' lists the routes", c.name)
	case c.kind == aliasClaim && hasOther(n.aliases[c.name], project):
		return app.Invalid("the name %s belongs to an app in another project: use another one", c.name)
	case who.HasAllProjects():
		return nil
	}

	switch c.kind {
	case defaultHost:
		owner := LabelOwner(n.label(c.name), n.projectNames)
		if (owner != project && owner != app.DefaultProject) || n.isGivenAway(c.name, project) {
			return app.Forbidden("the host name %s belongs to another project: choose the app's routes with -R, or use another port", c.name)
		}
	case routeHost, serverName:
		return n.checkHost(who, c.name, project)
	case portAddress:
		if hasOther(n.routerPorts[c.name], project) { // a route for one address would take precedence over theirs
			return app.Forbidden("another project has port %s of the routers: leave out the address, or use another port", c.name)
		}
	case networkClaim:
		return n.checkNetwork(who, a, c.name)
	case aliasClaim:
		for _, network := range app.JoinedNetworks(a.Name, a.Networks) {
			if n.isOthersInNetwork(who, network, c.name) {
				return app.Forbidden("the name %s belongs to another project in the shared network %s: use another alias", c.name, network)
			}
		}
	}

	return nil
}

// checkNetwork decides whether a limited user may let a join a shared network.
func (n *Names) checkNetwork(who app.Principal, a *app.App, network string) error {
	name, project := app.SplitName(a.Name)
	allows := func(p app.Project) bool { return p.Name == project && slices.Contains(p.Networks, network) }
	switch {
	case n.mayJoin(who, network):
		return nil
	case !slices.ContainsFunc(n.projects, allows):
		return app.Forbidden("%s can't join the shared network %s, in which it would reach other projects: "+
			"ask an admin to run 'ltc project allow %s --network %[2]s', or use a network such as %[3]s_backend", a.Name, network, project)
	case who.DeployRights().CommonHosts: // the user could do the same with 'ltc apply'
		return nil
	}

	for _, known := range append([]string{name}, a.Aliases...) { // it would get connections that are meant for the other app
		if n.isOthersInNetwork(who, network, known) {
			return app.Forbidden("the name %s belongs to another project in the shared network %s: use another name", known, network)
		}
	}
	return nil
}

// isOthersInNetwork reports whether a project that who has no access to has an app with a name or alias in a shared network.
func (n *Names) isOthersInNetwork(who app.Principal, network, name string) bool {
	return slices.ContainsFunc(n.inNetwork[[2]string{network, name}], func(p string) bool { return !who.HasProject(p) })
}

// isTaken reports whether an app of another project has a host, or would share NAME-PORT hosts with it.
func (n *Names) isTaken(host, project string) bool {
	base, isNumbered := n.withoutPort(host, project)
	return hasOther(n.hosts[host], project) || (isNumbered && hasOther(n.bases[base], project))
}

// checkHost decides whether a limited user may choose a host, which may be a wildcard, for an app of the project.
func (n *Names) checkHost(who app.Principal, host, project string) error {
	name, isWildcard := strings.CutPrefix(host, "*.")
	zone, owners := n.zoneOf(name)
	switch {
	case isWildcard && isWithin(n.domain, name):
		return app.Forbidden("the wildcard %s would match the hosts of all projects: use single hosts, or ask an admin to add the route", host)
	case hasOther(n.hosts[host], project) || hasOther(n.serverNames[host], project) || n.isBelowOthersWildcard(name, zone, project):
		return app.Forbidden("the host name %s belongs to another project: use another one", host)
	case slices.Contains(owners, project) && isWildcard && ((zone == name && len(owners) > 1) || n.othersHaveNamesBelow(name, project)):
		return app.Forbidden("the wildcard %s would match hosts of another project: use single hosts, or ask an admin to add the route", host)
	case slices.Contains(owners, project):
		return nil
	case who.DeployRights().CommonHosts && (len(owners) == 0 || slices.Equal(owners, []string{app.DefaultProject})) &&
		!(isWildcard && n.othersHaveNamesBelow(name, project)):
		return nil
	}

	own := n.qualify(app.App{Name: app.JoinName("NAME", project)}.DefaultHost(0))
	if app.ValidateDomain(name) != nil || name == n.domain {
		return app.Forbidden("only admins can add a route for %s: use a host such as %s", host, own)
	}

	return app.Forbidden("the host name %s is not in a domain of the project %s: use one such as %s, or ask an admin to run "+
		"'ltc project add-domain %s %s'", host, project, own, project, name)
}

// zoneOf returns the smallest part of the name space around a name that has owners, and these projects. It is a
// domain that admins have given to projects, or a host directly below the cluster's domain.
func (n *Names) zoneOf(name string) (zone string, owners []string) {
	for zone = name; zone != "" && zone != n.domain; zone = parentDomain(zone) {
		if owners = n.givenTo(zone); owners != nil {
			return zone, owners
		}
		if label := n.label(zone); label != "" {
			if owner := LabelOwner(label, n.projectNames); owner != app.DefaultProject {
				return zone, []string{owner}
			}
			return zone, append(n.givenTo(n.domain), app.DefaultProject)
		}
	}

	return "", nil
}

// givenTo returns the projects that admins have given exactly this domain.
func (n *Names) givenTo(domain string) (projects []string) {
	for _, p := range n.projects {
		if slices.Contains(p.Domains, domain) {
			projects = append(projects, p.Name)
		}
	}
	return projects
}

func (n *Names) isGivenAway(host, project string) bool {
	owners := n.givenTo(host)
	return owners != nil && !slices.Contains(owners, project)
}

// isBelowOthersWildcard reports whether another project has a wildcard for name inside zone. Wider wildcards don't
// count, so that *.org can't lock a project out of an assigned domain.
func (n *Names) isBelowOthersWildcard(name, zone, project string) bool {
	for parent := parentDomain(name); len(parent) > len(zone) || (parent == zone && n.label(zone) != ""); parent = parentDomain(parent) {
		if hasOther(n.hosts["*."+parent], project) || hasOther(n.serverNames["*."+parent], project) {
			return zone != ""
		}
	}
	return false
}

// othersHaveNamesBelow reports whether other projects have hosts or domains that the wildcard of parent matches.
func (n *Names) othersHaveNamesBelow(parent, project string) bool {
	isBelow := func(name string) bool { return name != parent && isWithin(name, parent) }
	for _, names := range []map[string][]string{n.hosts, n.serverNames} {
		for name, holders := range names {
			if isBelow(name) && hasOther(holders, project) {
				return true
			}
		}
	}
	return slices.ContainsFunc(n.projects, func(p app.Project) bool { return p.Name != project && slices.ContainsFunc(p.Domains, isBelow) })
}

// mayJoin reports whether a shared network belongs to a project that who has access to. PROJECT_default belongs to
// PROJECT even before the project exists, because the project's apps will join automatically. Any other network belongs
// to the project whose name is the longest prefix, as in PROJECT_NAME, unless a project with a shorter name got there
// first.
func (n *Names) mayJoin(who app.Principal, network string) bool {
	if project, ok := strings.CutSuffix(network, "_default"); ok {
		return who.HasProject(project) && !n.hasRival(who, network)
	}

	owner := ""
	for _, project := range slices.Concat(n.projectNames, who.Projects) {
		if strings.HasPrefix(network, project+"_") && len(project) > len(owner) {
			owner = project
		}
	}
	return owner != "" && who.HasProject(owner) && !n.hasRival(who, network)
}

// hasRival reports whether a network has apps of another project that it could be named after.
func (n *Names) hasRival(who app.Principal, network string) bool {
	return slices.ContainsFunc(n.networks[network], func(p string) bool { return !who.HasProject(p) && strings.HasPrefix(network, p+"_") })
}

// LabelOwner returns the project that owns a label directly below the cluster's domain: the PROJECT in NAME-PROJECT or
// NAME-PROJECT-PORT, or else DefaultProject. If several projects match, such as c and b-c in a-b-c, the longest wins.
func LabelOwner(label string, projects []string) string {
	owner := ""
	base, _ := cutPort(label)
	for _, p := range projects {
		if p != app.DefaultProject && len(p) > len(owner) && (hasLabelSuffix(label, p) || hasLabelSuffix(base, p)) {
			owner = p
		}
	}
	return cmp.Or(owner, app.DefaultProject)
}

func hasLabelSuffix(label, project string) bool {
	rest, ok := strings.CutSuffix(label, project)
	return ok && strings.HasSuffix(rest, "-")
}

// cutPort returns a label without the -PORT suffix, and reports whether the suffix was present.
func cutPort(label string) (string, bool) {
	name, port, _ := strings.CutLast(label, "-")
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || port[0] == '0' {
		return label, false
	}
	return name, true
}

// withoutPort returns the default host of which host could be a NAME-PORT host. The number at the end of a project's
// name, as in web-shop-2 of the project shop-2, is no port.
func (n *Names) withoutPort(host, project string) (string, bool) {
	label := n.label(host)
	base, ok := cutPort(label)
	if !ok || hasLabelSuffix(label, project) {
		return "", false
	}
	return n.qualify(base), true
}

// label returns the first label of a host directly below the cluster's domain, or "".
func (n *Names) label(host string) string {
	if label, parent, _ := strings.Cut(host, "."); parent == n.domain {
		return label
	}
	return ""
}

func (n *Names) qualify(host string) string {
	if strings.Contains(host, ".") {
		return host
	}
	return host + "." + n.domain
}

func parentDomain(name string) string {
	_, parent, _ := strings.Cut(name, ".")
	return parent
}

// isWithin reports whether name is domain or below it.
func isWithin(name, domain string) bool {
	rest, ok := strings.CutSuffix(name, domain)
	return ok && (rest == "" || strings.HasSuffix(rest, "."))
}

func hasOther(projects []string, project string) bool {
	return slices.ContainsFunc(projects, func(p string) bool { return p != project })
}
