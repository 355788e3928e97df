package fork

import (
	"strings"

	"lattice/app"
)

// CheckHosts returns an ErrConflict if routes of apps that lead to different places would become the same route in the fork p, as those
// of a.b.example.com and a-b.example.com would. apps are the parent's, or those of files.
func CheckHosts(p app.Project, apps []app.App) error {
	type target struct {
		host, app string
		port      int
	}

	targets := map[string]target{}
	for _, a := range apps {
		routes := a.Routes
		if a.HasDefaultRoutes() {
			routes = (&app.Status{App: a}).DefaultRoutes()
		}

		for _, r := range routes {
			own := target{host: r.Host, app: a.Name, port: r.Port}
			if own.port == 0 && len(a.Ports) > 0 {
				own.port = a.Ports[0]
			}

			route := Host(p, r.Host) + strings.TrimRight(r.Path, "/")
			other, isTaken := targets[route]
			if isTaken && !isSameHost(p, other.host, own.host) && (other.app != own.app || other.port != own.port) {
				return app.Conflict("the hosts %s of %s and %s of %s would both become %s in the fork: rename one of them",
					other.host, other.app, own.host, own.app, Host(p, r.Host))
			}
			targets[route] = own
		}
	}
	return nil
}

// isSameHost reports whether two hosts may be one, which apps share on purpose. A host can be written with the cluster's domain, and a
// default host follows the project.
func isSameHost(p app.Project, a, b string) bool {
	inParent := func(host string) string { return strings.Replace(host, "-"+p.Name, "-"+p.Fork.Parent, 1) }
	isShortFor := func(short, full string) bool {
		return !strings.Contains(short, ".") && strings.HasPrefix(full, short+".")
	}
	a, b = inParent(a), inParent(b)
	return a == b || isShortFor(a, b) || isShortFor(b, a)
}
