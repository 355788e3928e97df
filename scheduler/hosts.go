package scheduler

import (
	"crypto/rand"
	"strings"

	"lattice/app"
)

// withFreeHosts returns a with default routes whose host names no other project has. The error is
// app.ErrInvalid if another project has a host name of a's own routes. The caller holds s.writeMu.
func (s *Scheduler) withFreeHosts(a app.App) (app.App, error) {
	for {
		host := s.hostConflict(a)
		switch {
		case host == "":
			return a, nil
		case len(a.Routes) > 0 && host == s.cfg.ReservedHost:
			return a, app.Invalid("the host name %s belongs to Lattice itself: use another one", host)
		case len(a.Routes) > 0:
			return a, app.Invalid("the host name %s belongs to an app in another project: use another one, or remove that route first; 'ltc routes' lists the routes", host)
		}
		a.HostLabel = ""
		a.HostLabel = a.DefaultHost(0) + "-" + strings.ToLower(rand.Text()[:4])
	}
}

// hostConflict returns a host name of a that is reserved or that an app in another project has, or "".
func (s *Scheduler) hostConflict(a app.App) string {
	mine := map[string]bool{}
	for _, h := range s.hostsOf(a) {
		if h == s.cfg.ReservedHost {
			return h
		}
		mine[h] = true
	}
	_, project := app.SplitName(a.Name)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range s.apps {
		if _, p := app.SplitName(other.Name); p == project {
			continue
		}
		for _, h := range s.hostsOf(other) {
			if mine[h] {
				return h
			}
		}
	}
	return ""
}

// hostsOf returns the host names of a's routes.
func (s *Scheduler) hostsOf(a app.App) []string {
	var hosts []string
	switch {
	case len(a.Routes) > 0:
		for _, r := range a.Routes {
			hosts = append(hosts, r.Host)
		}
	case !a.NoRoutes:
		hosts = append(hosts, a.DefaultHost(0))
		for _, port := range a.Ports {
			hosts = append(hosts, a.DefaultHost(port))
		}
	}
	for i, h := range hosts {
		if !strings.Contains(h, ".") {
			hosts[i] = h + "." + s.cfg.Domain
		}
	}
	return hosts
}
