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

// formatTable writes a table as "host/path=app/index@addr,… …".
func formatTable(t *router.Table) string {
	var lines []string
	for _, r := range t.Routes() {
		var bs []string
		for _, b := range r.Backends {
			bs = append(bs, fmt.Sprintf("%s/%d@%s", b.App, b.Index, b.Addr))
		}
		lines = append(lines, r.Host+r.Path+"="+strings.Join(bs, ","))
	}
	return strings.Join(lines, " ")
}

// instanceOn is a running instance of "web" on cell c; it has the ports 8080 and 9090.
func instanceOn(index int, c string) app.Instance {
	return app.Instance{
		ID: fmt.Sprintf("p%d", index), GUID: fmt.Sprintf("g%d", index), App: "web", Index: index, Cell: c, State: app.Running,
		IP: fmt.Sprintf("10.0.0.%d", index+1), Host: c,
		Ports: []app.PortMapping{{Container: 8080, Host: 60000 + 2*index}, {Container: 9090, Host: 60001 + 2*index}},
	}
}

func with(in app.Instance, change func(*app.Instance)) app.Instance {
	change(&in)
	return in
}

func webApp(routes []app.Route, ins ...app.Instance) app.Status {
	return app.Status{App: app.App{Name: "web", Routing: app.Routing{Routes: routes}}, Instances: ins}
}

func TestBuildTable(t *testing.T) {
	w := []app.Route{{Host: "w"}}
	now := time.Now()
	cases := []struct {
		name string
		in   []app.Status
		want string
	}{
		{"nothing", nil, ""},
		{"default routes", []app.Status{webApp(nil, instanceOn(0, "b"))},
			"web-8080.lab=web/0@b:60000 web-9090.lab=web/0@b:60001 web.lab=web/0@b:60000"},
		{"local cell", []app.Status{webApp(w, instanceOn(0, "here"), instanceOn(1, "b"))}, "w.lab=web/0@10.0.0.1:8080,web/1@b:60002"},
		{"local cell, no address of its own",
			[]app.Status{webApp(w, with(instanceOn(0, "here"), func(i *app.Instance) { i.IP = "" }))}, "w.lab=web/0@here:60000"},
		{"IPv6", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.Host = "fd00::1" }))}, "w.lab=web/0@[fd00::1]:60000"},
		{"no host port", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.Ports[0].Host = 0 }))},
			"w.lab=web/0@10.0.0.1:8080"},
		{"no ports", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.Ports = nil }))}, "w.lab="},
		{"no routes",
			[]app.Status{{App: app.App{Name: "web", Routing: app.Routing{NoRoutes: true}}, Instances: []app.Instance{instanceOn(0, "b")}}}, ""},
		{"no instances, ports named", []app.Status{{App: app.App{Name: "web", Spec: app.Spec{Ports: []int{80}}}}}, "web-80.lab= web.lab="},
		{"only claimed", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.State = app.Claimed }))}, "w.lab="},
		{"not ready", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.Unready = true }), instanceOn(1, "b"))},
			"w.lab=web/1@b:60002"},
		{"draining", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.Draining = true }), instanceOn(1, "b"))},
			"w.lab=web/1@b:60002"},
		{"stopping", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.Stopping = true }), instanceOn(1, "b"))},
			"w.lab=web/1@b:60002"},
		{"draining", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.Draining = true }), instanceOn(1, "b"))},
			"w.lab=web/1@b:60002"},
		{"not ready", []app.Status{webApp(w, with(instanceOn(0, "b"), func(i *app.Instance) { i.Unready = true }), instanceOn(1, "b"))},
			"w.lab=web/1@b:60002"},
		{"stray", []app.Status{webApp(nil, with(instanceOn(0, "b"), func(i *app.Instance) { i.Stray = true }))}, "web.lab="},
		{"one index twice: newer revision",
			[]app.Status{webApp(w, instanceOn(0, "b"), with(instanceOn(0, "c"), func(i *app.Instance) { i.Revision = 1 }))}, "w.lab=web/0@c:60000"},
		{"one index twice: longer running", []app.Status{webApp(w,
			with(instanceOn(0, "b"), func(i *app.Instance) { i.Since = now }),
			with(instanceOn(0, "c"), func(i *app.Instance) { i.Since = now.Add(-time.Second) }))}, "w.lab=web/0@c:60000"},
		{"by index", []app.Status{webApp(w, instanceOn(2, "b"), instanceOn(0, "b"))}, "w.lab=web/0@b:60000,web/2@b:60004"},
		{"port of a route", []app.Status{webApp([]app.Route{{Host: "w", Port: 9090}}, instanceOn(0, "b"))}, "w.lab=web/0@b:60001"},
		{"port nobody has", []app.Status{webApp([]app.Route{{Host: "w", Port: 1}}, instanceOn(0, "b"))}, "w.lab="},
		{"hosts and paths",
			[]app.Status{webApp([]app.Route{{Host: "X.org."}, {Host: "*"}, {Host: "*.y.org", Path: "/a/"}, {Host: "x.org", Path: "/"}},
				instanceOn(0, "b"))},
			"*.lab=web/0@b:60000 *.y.org/a=web/0@b:60000 x.org=web/0@b:60000"},
		{"two ports, one route",
			[]app.Status{webApp([]app.Route{{Host: "w"}, {Host: "w", Port: 8080}, {Host: "w", Port: 9090}}, instanceOn(0, "b"))},
			"w.lab=web/0@b:60000,web/0@b:60001"},
		{"two apps, one route", []app.Status{
			webApp(w, instanceOn(1, "b"), instanceOn(0, "b")),
			{App: app.App{Name: "also", Routing: app.Routing{Routes: w}}, Instances: []app.Instance{
				with(instanceOn(5, "b"), func(i *app.Instance) { i.App = "also" }),
			}},
		}, "w.lab=also/5@b:60010,web/0@b:60000,web/1@b:60002"},
		{"host too long", []app.Status{webApp([]app.Route{{Host: strings.Repeat("a", 260)}}, instanceOn(0, "b"))}, ""},
	}

	local := func(cell string) bool { return cell == "here" }
	for _, c := range cases {
		if got := formatTable(router.BuildTable(c.in, "lab", local)); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
		slices.Reverse(c.in)
		if got := formatTable(router.BuildTable(c.in, "lab", local)); got != c.want {
			t.Errorf("%s, other order:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestPreferTunnels(t *testing.T) {
	older := with(instanceOn(1, "b"), func(i *app.Instance) { i.IP = "172.30.0.2" }) // from before the cell had its subnet
	s := webApp([]app.Route{{Host: "w"}}, instanceOn(0, "b"), older, instanceOn(2, "c"))
	shared := s.Instances
	router.PreferTunnels(&s, map[string]netip.Prefix{"b": netip.MustParsePrefix("10.0.0.0/24")})
	got := formatTable(router.BuildTable([]app.Status{s}, "lab", nil))
	want := "w.lab=web/0@10.0.0.1:8080,web/1@b:60002,web/2@c:60004"
	if got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
	if shared[0].Ports[0].Host != 60000 {
		t.Error("the status of others was changed")
	}
}
