package router

import (
	"net/netip"
	"net/url"

	"lattice/app"
)

// BuildTable returns the table of a new TableBuilder.
func BuildTable(statuses []app.Status, domain string, local func(cell string) bool) *Table {
	b := NewTableBuilder(domain, Ports{}, local)
	for i := range statuses {
		b.Set(&statuses[i])
	}
	return b.Table()
}

// LookupPort returns the apps that a request to localhost or an IP address reaches.
func (t *Table) LookupPort(host string, port int) []string {
	if r := t.lookupPort(host, "/", netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), uint16(port))); r != nil {
		return r.Apps
	}
	return nil
}

// Guards returns the routes whose access rules a request has to pass, as host and path.
func (t *Table) Guards(host, rawPath string) []string {
	path, _ := url.PathUnescape(rawPath)
	serving := t.Lookup(host, path)
	var all []string
	for _, r := range append(t.otherGuards(host, rawPath, serving), serving) {
		if r != nil && r.Policy != nil {
			all = append(all, r.Host+r.Path)
		}
	}
	return all
}

// CountRequests adds n successful requests to the statistics of an app, which is much faster than sending them.
func (r *Router) CountRequests(app string, n int) {
	for range n {
		r.statsOfApp(app).record(200, 0)
	}
}
