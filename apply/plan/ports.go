package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/apply"
)

// IsRouterPort reports whether r is for one of the ports of the HTTP router.
func IsRouterPort(s apply.State, r app.PortRoute) bool {
	return r.Protocol == app.TCP && r.Size() == 1 && !r.PerInstance && slices.Contains(s.RouterPorts, r.ExternalPort)
}

// permissionRefusal returns why the user may not have perm in the project of an app, or nil.
func permissionRefusal(s apply.State, name string, perm app.Permission, what string) error {
	if !s.NeedsPermissions {
		return nil
	}
	project := app.Project{Name: app.ProjectOf(name)}
	if i := slices.IndexFunc(s.Projects, func(p app.Project) bool { return p.Name == project.Name }); i >= 0 {
		project = s.Projects[i]
	}
	return project.Check(perm, what)
}

// fitPorts adapts the routes of a Compose service, whose file was written without Lattice in mind, to the cluster. have is the
// app so far.
func (d *Deployment) fitPorts(a *app.App, have app.App, state apply.State) {
	if !a.Compose {
		return
	}

	note := func(format string, args ...any) { d.Notes = append(d.Notes, a.Name+": "+fmt.Sprintf(format, args...)) }
	var routes []app.PortRoute
	for _, r := range a.PortRoutes {
		parts := []app.PortRoute{r}
		switch {
		case IsRouterPort(state, r):
			if err := passthroughRefusal(state, a.Name, r, have); err != nil {
				note("port %d only gets HTTP requests for localhost and the machine's addresses, because %v", r.ExternalPort, err)
			} else {
				parts[0].Passthrough = true
			}
		case r.PerInstance:
			// The file names no port that it could miss, and the service has a URL.
			refusal := permissionRefusal(state, a.Name, app.PermissionPorts, "ports of the routers")
			reasonToStayClosed := d.reasonToStayClosed(r, have)
			err := cmp.Or(refusal, reasonToStayClosed)
			isFork := state.Project(app.ProjectOf(a.Name)).Fork != nil // no permission would help
			if err != nil && r.ExternalPort == 0 && !hasPort(have, r) && !isFork {
				note("port %d is not published, because %v", r.Port, err)
				parts = nil
			}
		default:
			own := ownPorts(state, r.Protocol)
			for _, port := range slices.Sorted(maps.Keys(own)) {
				if r.Covers(port) {
					note("port %d is not opened, because %s uses it: use another port", port, own[port])
					parts = withoutPort(parts, port)
				}
			}
		}

		restricted := len(parts) == 0
		for _, part := range parts {
			if part.Protocol == app.TCP && part.Size() == 1 && !slices.Contains(a.Ports, part.Port) { // what is left of a range
				a.Ports = append(a.Ports, part.Port)
				restricted = true
			}
		}

		if restricted && r.Protocol == app.TCP && r.Address.IsValid() && a.HasDefaultRoutes() {
			a.NoRoutes = true // its URL would be a way past the address
		}
		routes = append(routes, parts...)
	}
	a.PortRoutes = routes
}

// reasonToStayClosed returns why a deploy doesn't begin to publish a port that the app has already, or nil. have is the app so far.
func (d *Deployment) reasonToStayClosed(r app.PortRoute, have app.App) error {
	isPublished := slices.ContainsFunc(have.PortRoutes, func(o app.PortRoute) bool { return o.Port == r.Port && o.Protocol == r.Protocol })
	if isPublished || !slices.Contains(have.Ports, r.Port) || !d.Files.IsStored() {
		return nil
	}
	return errors.New("the last deploy left it closed, and a change of variables doesn't open it: deploy the files again")
}

// hasPort reports whether a has the route that a file describes as r.
func hasPort(a app.App, r app.PortRoute) bool {
	return slices.ContainsFunc(a.PortRoutes, func(own app.PortRoute) bool { return own.Plain() == r.Plain() })
}

// passthroughRefusal returns why a service can't have a port of the HTTP router to itself, or nil.
func passthroughRefusal(s apply.State, name string, r app.PortRoute, have app.App) error {
	hasIt := func(h app.PortRoute) bool { return h.Passthrough && h.Plain().Endpoint() == r.Endpoint() }
	if slices.ContainsFunc(have.PortRoutes, hasIt) {
		return nil
	}

	for _, other := range s.Apps {
		// Apps that already share such a port must still be able to change.
		if other.App.Name != name && !other.PortsClosed && hasPort(have, r) &&
			slices.ContainsFunc(other.App.PortRoutes, r.ConflictsWith) {
			return fmt.Errorf("%s has it, too", other.App.Name)
		}
	}
	return permissionRefusal(s, name, app.PermissionPassthrough, "it for other hosts")
}

// ownPorts returns the ports that Lattice itself uses, with the purpose of each.
func ownPorts(s apply.State, protocol app.Transport) map[int]string {
	own := map[int]string{}
	maps.Copy(own, s.ReservedPorts)
	if protocol == app.UDP {
		own[app.TunnelPort] = "the private network"
		return own
	}

	for _, port := range s.RouterPorts {
		own[port] = "the router"
	}
	return own
}

// withoutPort returns routes without an external port, which may be in the middle of a range.
func withoutPort(routes []app.PortRoute, port int) (rest []app.PortRoute) {
	for _, r := range routes {
		if !r.Covers(port) {
			rest = append(rest, r)
			continue
		}

		for _, span := range [][2]int{{r.ExternalPort, port - 1}, {port + 1, r.LastExternalPort}} {
			part := r
			offset := r.Port - r.ExternalPort
			part.ExternalPort = span[0]
			part.Port = span[0] + offset
			part.LastExternalPort = span[1]
			part.LastPort = span[1] + offset
			if span[0] == span[1] {
				part.LastExternalPort = 0
				part.LastPort = 0
			}
			if span[0] <= span[1] {
				rest = append(rest, part)
			}
		}
	}

	return rest
}

// portConflicts describes the TCP and UDP routes that can't be added because another app has the port. Ports of the router
// can be shared. Compose services only need their ports while they run, which is for the brain to check.
func portConflicts(steps []Step, live map[string]app.App, routerPorts []int) []string {
	after := maps.Clone(live)
	for _, s := range steps {
		after[s.App] = s.Want
	}

	maps.DeleteFunc(after, func(_ string, a app.App) bool { return a.Compose })
	var problems []string
	for _, s := range steps {
		for _, r := range after[s.App].PortRoutes {
			if r.PerInstance || (r.Protocol == app.TCP && slices.Contains(routerPorts, r.ExternalPort)) {
				continue
			}
			for _, name := range slices.Sorted(maps.Keys(after)) {
				if name != s.App && r.ExternalPort != 0 && slices.ContainsFunc(after[name].OpenPortRoutes(), r.ConflictsWith) {
					problems = append(problems, fmt.Sprintf("%s: port %d is used by %s: choose another port for one of them", s.App, r.ExternalPort, name))
				}
			}
		}
	}

	return problems
}
