package router_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/router"
)

// portApp returns an app that asked for ports of the router at a time, in seconds.
func portApp(name string, since int64, routes ...app.PortRoute) app.Status {
	s := webApp(nil, with(instanceOn(0, "b"), func(i *app.Instance) { i.App = name }))
	s.App.Name = name
	s.App.PortRoutes = routes
	s.App.RouterPorts = map[int]time.Time{}
	for _, r := range routes {
		s.App.RouterPorts[r.ExternalPort] = time.Unix(since, 0)
	}
	return s
}

// TestLocalhost checks who gets requests for localhost and the machine's addresses: the first app
// that asked for the router's port, and the next one when that is gone.
func TestLocalhost(t *testing.T) {
	b := router.NewTableBuilder("lab", router.Ports{HTTP: 80, HTTPS: 443}, nil)
	web := portApp("web", 1, app.PortRoute{ExternalPort: 80, Port: 9090})
	second := portApp("a", 2, app.PortRoute{ExternalPort: 80}, app.PortRoute{ExternalPort: 443}, app.PortRoute{ExternalPort: 5432})
	one := portApp("one", 3, app.PortRoute{ExternalPort: 80, Address: netip.MustParseAddr("10.0.0.1")})
	for _, s := range []*app.Status{&second, &web, &one} {
		b.Set(s)
	}

	who := func(table *router.Table) string {
		var all []string
		for _, host := range []string{"localhost", "LocalHost:8080", "127.0.0.1", "[::1]:80", "10.0.0.1:80", "web", "localhost.example", ""} {
			all = append(all, fmt.Sprint(host, table.LookupPort(host, 80)))
		}
		return strings.Join(append(all, fmt.Sprint("https", table.LookupPort("localhost", 443), table.LookupPort("localhost", 5432))), ", ")
	}

	table := b.Table()
	if got, want := who(table),
		"localhost[web], LocalHost:8080[web], 127.0.0.1[web], [::1]:80[web], "+
			"10.0.0.1:80[one], web[], localhost.example[], [], https[a] []"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}

	for _, r := range table.Routes() {
		if r.Host == router.LocalhostAt(80) && (len(r.Backends) != 1 || r.Backends[0].Port != 9090) {
			t.Errorf("got %+v, want the port that the route names", r.Backends)
		}
	}

	b.Remove("web")
	if got := b.Table().LookupPort("localhost", 80); !slices.Equal(got, []string{"a"}) {
		t.Errorf("after the first app was removed, %v answers", got)
	}
}

// TestLoopbackOnly checks that the default routes of a port that is only published on loopback
// aren't open to others, either.
func TestLoopbackOnly(t *testing.T) {
	loopback := netip.MustParseAddr("127.0.0.1")
	for _, c := range []struct {
		routes []app.PortRoute
		want   string // the hosts that only the router's machine can use
	}{
		{nil, ""},
		{[]app.PortRoute{{ExternalPort: 1, Address: loopback}}, "web-8080.lab web.lab"},
		{[]app.PortRoute{{ExternalPort: 1, Port: 9090, Address: loopback}}, "web-9090.lab"},
		{[]app.PortRoute{{ExternalPort: 1, Port: 8080, Address: loopback}, {ExternalPort: 2}}, ""},
		{[]app.PortRoute{{ExternalPort: 1, Address: loopback, Protocol: app.UDP}}, ""},
		{[]app.PortRoute{{ExternalPort: 80, Address: loopback}}, "localhost:80 web-8080.lab web.lab"},
	} {
		b := router.NewTableBuilder("lab", router.Ports{HTTP: 80}, nil)
		s := portApp("web", 1, c.routes...)
		b.Set(&s)
		r := router.New(router.Options{})
		r.Swap(b.Table())

		var got []string
		for _, route := range r.RouteStatuses() {
			if strings.Contains(strings.Join(route.Options, " "), "127.0.0.0/8") {
				got = append(got, route.Host)
			}
		}

		if text := strings.Join(got, " "); text != c.want {
			t.Errorf("%v: got %q, want %q", c.routes, text, c.want)
		}
	}
}
