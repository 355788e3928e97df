package router

import (
	"slices"
	"strings"

	"lattice/app"
)

// A stopped app has no routes, as in Cloud Foundry, but keeps its hosts, because clients still send their cookies and
// passwords. Neither another project's wildcard nor an app with a port of the router gets those requests.

// stoppedHosts returns the keys that an app has in Table.stopped.
func stoppedHosts(s *app.Status, domain string) []string {
	if !s.App.Stopped {
		return nil
	}

	var hosts []string
	for _, rule := range hostRules(s, domain) {
		hosts = append(hosts, strings.TrimPrefix(rule.host, "*"))
	}
	return hosts
}

// setStopped records the result of stoppedHosts for an app.
func (b *TableBuilder) setStopped(name string, hosts []string) {
	if slices.Equal(b.stopped[name], hosts) {
		return
	}

	b.beginEdit()
	b.stoppedChanged = true
	if len(hosts) == 0 {
		delete(b.stopped, name)
		return
	}
	b.stopped[name] = hosts
}

// stoppedProjects returns the value for Table.stopped.
func (b *TableBuilder) stoppedProjects() map[string]string {
	projects := map[string]string{}
	for name, hosts := range b.stopped {
		for _, host := range hosts {
			projects[host] = max(projects[host], app.ProjectOf(name)) // the same on every router if projects overlap
		}
	}
	return projects
}

// keeperOf returns the project whose stopped app has a normalized host, or "". Wildcards only count if the asterisk
// stands for fewer than the first n bytes of host.
func (t *Table) keeperOf(host []byte, n int) string {
	if len(t.stopped) == 0 {
		return ""
	}

	for i := range n {
		if i > 0 && host[i] != '.' {
			continue
		}
		if project := t.stopped[string(host[i:])]; project != "" {
			return project
		}
	}
	return ""
}
