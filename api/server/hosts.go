package server

import (
	"context"
	"net/url"
	"strings"
	"sync"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
	"lattice/app/appform"
)

// Limits on the DNS lookups of one request. maxReads limits the requests of a user.
const (
	maxLookups         = 100
	maxParallelLookups = 8
)

// webURLs returns the addresses of an app's HTTP routes.
func webURLs(status app.Status) (all []*url.URL) {
	for _, text := range status.URLs {
		if u, err := url.Parse(text); err == nil && strings.HasPrefix(u.Scheme, "http") {
			all = append(all, u)
		}
	}
	return all
}

func (s *server) routedHost(name, host string) app.RoutedHost {
	return app.RoutedHost{Host: host, App: name, Certificate: s.cfg.Settings.Certificate(host)}
}

func (s *server) listHosts(c *gin.Context) (all []app.RoutedHost, _ error) {
	for _, status := range s.cfg.Apps.Statuses() {
		if !callerOf(c).Sees(status.App.Name) {
			continue
		}

		seen := map[string]bool{}
		for _, u := range webURLs(status) {
			if !seen[u.Hostname()] {
				all = append(all, s.routedHost(status.App.Name, u.Hostname()))
			}
			seen[u.Hostname()] = true
		}
	}
	return all, nil
}

// checkProjectHosts only looks up names that the project has routes for, so callers can't use it to explore the brain's DNS.
func (s *server) checkProjectHosts(c *gin.Context) (all []api.CheckedHost, _ error) {
	for _, status := range s.cfg.Apps.ProjectStatuses(c.Param("name")) {
		for _, u := range webURLs(status) {
			all = append(all, api.CheckedHost{
				RoutedHost:  s.routedHost(status.App.Name, u.Hostname()),
				Path:        u.Path,
				URL:         u.String(),
				RedirectsTo: s.redirectOf(status, u),
			})
		}
	}

	ctx, cancel := context.WithTimeout(c.Request.Context(), api.DNSTimeout)
	defer cancel()
	lookUpHosts(ctx, all, s.cfg.Info)
	return all, nil
}

// redirectOf returns the host to which one of an app's addresses redirects, or "".
func (s *server) redirectOf(status app.Status, u *url.URL) string {
	routes := appform.RouteSet{Status: status, Domain: s.cfg.Info.Domain}
	for _, r := range status.App.Routes {
		if routes.Same(r, app.Route{Host: u.Hostname(), Path: u.Path}) {
			return status.App.RedirectHost(r, routes.Domain)
		}
	}
	return ""
}

// lookUpHosts sets the DNS state of all hosts.
func lookUpHosts(ctx context.Context, hosts []api.CheckedHost, cluster api.Info) {
	var lookups sync.WaitGroup
	slots := make(chan struct{}, maxParallelLookups)
	for i, h := range hosts {
		if i >= maxLookups {
			hosts[i].DNS = api.NewHostDNS(h.Host, cluster, nil, nil)
			continue
		}

		slots <- struct{}{}
		lookups.Go(func() {
			hosts[i].DNS = api.CheckDNS(ctx, h.Host, cluster)
			<-slots
		})
	}
	lookups.Wait()
}
