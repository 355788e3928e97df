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

// assignPorts returns routes with an external port for those that have none: the port of
// the same route before the change (had), or the first free one in the range. taken returns
// what uses the port of a route, or "", and shared whether a route can have it nevertheless.
// The error is app.ErrPortInUse if a requested port is taken, or no port is free.
func assignPorts(
	routes, had []app.PortRoute, taken func(app.PortRoute) string, shared func(app.PortRoute) bool, from portRange,
) ([]app.PortRoute, error) {
	routes = slices.Clone(routes)
	for _, r := range routes {
		if r.ExternalPort == 0 || shared(r) {
			continue
		}
		if who := taken(r); who != "" {
			return nil, portError("cannot add the %s route %s: port %d is %s; choose another, or auto for any free port",
				r.Protocol, r, r.ExternalPort, who)
		}
	}
	for i := range routes {
		r := &routes[i]
		if r.ExternalPort != 0 {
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

// withExternalPorts returns a with external ports for all its TCP and UDP routes, and with its
// RouterPorts. was is the app before the change. The caller holds s.writeMu.
func (s *Scheduler) withExternalPorts(a, was app.App) (app.App, error) {
	a.RouterPorts = nil
	if len(a.PortRoutes) == 0 {
		return a, nil
	}
	reserved, routerPorts, inUse := s.cfg.ReservedPorts(), s.cfg.RouterPorts(), s.cfg.PortsInUse()
	mine := app.ProjectOf(a.Name)
	others := map[int][]portRouteOwner{}
	s.mu.Lock()
	for _, other := range s.apps {
		for _, r := range other.PortRoutes {
			if other.Name != a.Name {
				others[r.ExternalPort] = append(others[r.ExternalPort], portRouteOwner{r, other.Name})
			}
		}
	}
	s.mu.Unlock()
	taken := func(r app.PortRoute) string {
		if who := reserved[r.ExternalPort]; who != "" {
			return "used by " + who
		}
		if r.Protocol == app.TCP && slices.Contains(routerPorts, r.ExternalPort) {
			return "used by the router"
		}
		for _, o := range others[r.ExternalPort] {
			if !r.ConflictsWith(o.route) {
				continue
			}
			if _, project := app.SplitName(o.app); project != mine { // its name is not for everybody
				return "used by another project"
			}
			return fmt.Sprintf("used by a %s route of app %q", o.route.Protocol, o.app)
		}
		if slices.Contains(was.PortRoutes, r) {
			return "" // if it isn't open, nothing gets worse
		}
		if i := slices.IndexFunc(inUse, func(u app.PortInUse) bool { return u.Blocks(r) }); i >= 0 {
			return "used by " + inUse[i].By
		}
		return ""
	}
	shared := func(r app.PortRoute) bool {
		return r.Protocol == app.TCP && slices.Contains(routerPorts, r.ExternalPort) && r.SNI == "" && !r.ProxyProtocol
	}
	var err error
	a.PortRoutes, err = assignPorts(a.PortRoutes, was.PortRoutes, taken, shared, portRange{s.cfg.FirstTCPPort, s.cfg.LastTCPPort})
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
	return a, err
}
