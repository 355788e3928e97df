package scheduler

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// A portRange is the range of ports for TCP and UDP routes that don't name one.
type portRange struct{ first, last int }

// A portRouteOwner is a route with the name of its app.
type portRouteOwner struct {
	route app.PortRoute
	app   string
}

// assignPorts returns routes with an external port for each route that lacks a port: the port of the same route before
// the change (had), or the first free port in the range. taken returns the user of a route's port, or "", and shared
// whether a route can have the port nevertheless. The error is app.ErrPortInUse if a requested port is taken, or no
// port is free.
func assignPorts(
	routes, had []app.PortRoute, taken func(app.PortRoute) string, shared func(app.PortRoute) bool, from portRange,
) ([]app.PortRoute, error) {
	routes = slices.Clone(routes)
	for _, r := range routes {
		if r.ExternalPort == 0 || r.PerInstance || shared(r) {
			continue
		}
		if who := taken(r); who != "" {
			return nil, portError("cannot add the %s route %s: port %s is %s; choose another, or auto for any free port",
				r.Protocol, r, r.ExternalPorts(), who)
		}
	}

	for i := range routes {
		r := &routes[i]
		if r.ExternalPort != 0 || r.PerInstance {
			continue
		}

		free := func(port int) bool {
			try := *r
			try.ExternalPort, try.SNI = port, "" // a dedicated port
			return !slices.ContainsFunc(routes, try.ConflictsWith) && taken(try) == ""
		}

		if at := slices.IndexFunc(had, func(h app.PortRoute) bool {
			return h.Port == r.Port && h.Protocol == r.Protocol && free(h.ExternalPort)
		}); at >= 0 {
			r.ExternalPort = had[at].ExternalPort
		} else if r.ExternalPort = from.firstFree(free); r.ExternalPort == 0 {
			return nil, portError("no port from %d to %d is free for a %s route: choose one outside this range, or extend it with --tcp-ports",
				from.first, from.last, r.Protocol)
		}
	}

	return routes, nil
}

// maxChosenPorts limits the ChosenPorts of an app, and so the time for which choosing them holds up all other changes.
const maxChosenPorts = app.MaxInstances

// choosePorts returns the ChosenPorts of a. Instances keep their ports, if still free. The error is app.ErrPortInUse,
// or app.ErrInvalid if there are too many.
func choosePorts(a app.App, taken func(app.PortRoute) string, from portRange) ([]app.PortRoute, error) {
	had := a.ChosenPorts
	a.ChosenPorts = nil
	used := a.OpenPortRoutes()
	fixed := len(used)
	if n := (len(a.PortRoutes) - fixed) * a.Instances; n > maxChosenPorts {
		return nil, app.Invalid("%s would publish %d ports or ranges for its instances: the limit is %d", a.Name, n, maxChosenPorts)
	}

	next := make([]int, len(a.PortRoutes)) // by route: all ports below it are used or were
	for index := range a.Instances {
		for n, r := range a.PortRoutes {
			if !r.PerInstance {
				continue
			}

			among := from
			if r.ExternalPort != 0 {
				among = portRange{r.ExternalPort, max(r.ExternalPort, r.LastExternalPort)}
			}

			at := func(port int) app.PortRoute {
				try := r
				try.Index = index
				try.ExternalPort = port
				try.LastExternalPort = 0
				if r.Size() > 1 {
					try.LastExternalPort = port + r.Size() - 1
				}
				return try
			}

			free := func(port int) bool {
				fits := among.first <= port && port+r.Size()-1 <= among.last
				return fits && !slices.ContainsFunc(used, at(port).ConflictsWith) && taken(at(port)) == ""
			}

			unused := func(port int) bool { return !slices.ContainsFunc(had, at(port).ConflictsWith) && free(port) }
			isKept := func(h app.PortRoute) bool { return h.Plain() == at(h.ExternalPort).Plain() && free(h.ExternalPort) }
			port := 0
			if i := slices.IndexFunc(had, isKept); i >= 0 {
				port = had[i].ExternalPort
			} else if port = (portRange{max(among.first, next[n]), among.last}).firstFree(unused); port != 0 {
				next[n] = port
			} else {
				port = among.firstFree(free)
			}
			if port == 0 {
				return nil, portError("cannot publish %s for instance %d of %s: all ports from %d to %d are already allocated; "+
					"use other ports, or fewer instances", r, index, a.Name, among.first, among.last)
			}
			used = append(used, at(port))
		}
	}
	if len(used) == fixed {
		return nil, nil
	}
	return used[fixed:], nil
}

// needsMorePorts reports whether the ports of an app must be assigned again: the app is scaled, or has released the
// ports and may be started by the change.
func (s *Scheduler) needsMorePorts(before, after app.App) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	perInstance := slices.ContainsFunc(after.PortRoutes, func(r app.PortRoute) bool { return r.PerInstance })
	return (before.Compose && before.ClosesPorts(s.instances(before.Name)) && !after.ClosesPorts(nil)) ||
		(perInstance && before.Instances != after.Instances)
}

// A portInUseError is an app.ErrPortInUse whose message is the text only.
type portInUseError string

func (e portInUseError) Error() string { return string(e) }
func (e portInUseError) Unwrap() error { return app.ErrPortInUse }

func portError(format string, args ...any) error { return portInUseError(fmt.Sprintf(format, args...)) }

// firstFree returns the first port for which ok returns true, or 0.
func (r portRange) firstFree(ok func(port int) bool) int {
	for port := max(1, r.first); port <= r.last; port++ {
		if ok(port) {
			return port
		}
	}
	return 0
}

// withExternalPorts returns a with external ports and safe addresses for all TCP and UDP routes, and with RouterPorts. was is the app
// before the change. The caller holds s.writeMu.
func (s *Scheduler) withExternalPorts(a, was app.App) (app.App, error) {
	a.RouterPorts = nil
	if len(a.PortRoutes) == 0 {
		a.ChosenPorts = nil
		return a, nil
	}

	a = a.GuardPorts(was)
	uses := s.portUses(a.Name, was)
	taken := uses.taken
	from := portRange{s.cfg.FirstTCPPort, s.cfg.LastTCPPort}
	if a.ClosesPorts(nil) { // the ports are checked when the app starts
		taken = func(app.PortRoute) string { return "" }
	}

	shared := func(r app.PortRoute) bool { return uses.atRouter(r) && taken(r) == "" }
	var err error
	for _, r := range a.PortRoutes {
		if a.Compose && !a.ClosesPorts(nil) && r.Address.IsValid() && s.cfg.LacksAddress != nil && s.cfg.LacksAddress(r.Address) &&
			!slices.ContainsFunc(uses.own, r.ConflictsWith) {
			return a, portError("%s cannot publish %s: %s", a.Name, r.Endpoint(), app.NoSuchAddress)
		}
		if who := taken(r); a.Compose && who != "" && r.ExternalPort != 0 && !r.PerInstance {
			return a, portError("%s cannot publish port %s, which is already allocated: it is %s; stop that, or choose another port",
				a.Name, r.Endpoint(), who)
		}
	}

	if a.PortRoutes, err = assignPorts(a.PortRoutes, was.PortRoutes, taken, shared, from); err != nil {
		return a, err
	}

	for _, r := range a.PortRoutes {
		if !shared(r) {
			continue
		}

		since, asked := was.RouterPorts[r.ExternalPort]
		if !asked {
			since = time.Now().UTC()
		}
		if a.RouterPorts == nil {
			a.RouterPorts = map[int]time.Time{}
		}
		a.RouterPorts[r.ExternalPort] = since
	}

	a.ChosenPorts, err = choosePorts(a, taken, from)
	return a, err
}

// portUses lists the users of the routers' ports, from the point of view of an app.
type portUses struct {
	project  string
	own      []app.PortRoute // that it has open
	others   []portRouteOwner
	reserved map[int]string
	router   []int
	programs []app.PortInUse
}

// portUses returns what has ports now. was is the app with this name, or zero.
func (s *Scheduler) portUses(name string, was app.App) portUses {
	u := portUses{project: app.ProjectOf(name), reserved: s.cfg.ReservedPorts(), router: s.cfg.RouterPorts(), programs: s.cfg.PortsInUse()}
	s.mu.Lock()
	defer s.mu.Unlock()

	holds := func(a app.App) bool {
		return len(a.PortRoutes) > 0 && (!a.Compose || !a.ClosesPorts(s.instances(a.Name)))
	}
	if holds(was) {
		u.own = was.OpenPortRoutes()
	}

	for _, other := range s.apps {
		if other.Name == name || !holds(other) {
			continue
		}
		for _, r := range other.OpenPortRoutes() {
			u.others = append(u.others, portRouteOwner{r, other.Name})
		}
	}
	return u
}

// atRouter reports whether r is a route that the HTTP router serves at the HTTP or HTTPS port.
func (u portUses) atRouter(r app.PortRoute) bool {
	return r.Protocol == app.TCP && slices.Contains(u.router, r.ExternalPort) &&
		r.SNI == "" && !r.ProxyProtocol && r.Size() == 1 && !r.PerInstance
}

// taken returns what keeps the app from having r, or "".
func (u portUses) taken(r app.PortRoute) string {
	for port, who := range u.reserved {
		if r.Covers(port) {
			return "used by " + who
		}
	}

	atRouter := u.atRouter(r)
	if r.Protocol == app.TCP && !atRouter && slices.ContainsFunc(u.router, r.Covers) {
		return "used by the router"
	}

	for _, o := range u.others {
		if !r.ConflictsWith(o.route) || (atRouter && !r.Passthrough && !o.route.Passthrough) {
			continue
		}
		if app.ProjectOf(o.app) != u.project { // its name is not for everybody
			return "used by another project"
		}
		return fmt.Sprintf("used by a %s route of app %q", o.route.Protocol, o.app)
	}

	if atRouter || slices.Contains(u.own, r) {
		return "" // if it isn't open, nothing gets worse
	}
	if i := slices.IndexFunc(u.programs, func(p app.PortInUse) bool { return p.Blocks(r) }); i >= 0 {
		return "used by " + u.programs[i].By
	}
	return ""
}
