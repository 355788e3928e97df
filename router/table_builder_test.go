package router_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/router"
	"lattice/test/tier"
)

// TestTableBuilderIsIncremental changes apps at random and compares the table with a new
// one. It also swaps the tables into a router and checks its upstreams.
func TestTableBuilderIsIncremental(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 1))
	local := func(cell string) bool { return cell == "c0" }
	b := router.NewTableBuilder("lab", router.Ports{}, local)
	r := router.New(router.Options{})
	apps := map[string]app.Status{}

	for round := range 3000 {
		for range 1 + rnd.IntN(3) {
			name := fmt.Sprintf("app%d", rnd.IntN(8))
			if rnd.IntN(5) == 0 {
				delete(apps, name)
				b.Remove(name)
				continue
			}
			s := randomApp(rnd, name)
			apps[name] = s
			b.Set(&s)
		}

		var all []app.Status
		for _, s := range apps {
			all = append(all, s)
		}

		got, want := b.Table(), router.BuildTable(all, "lab", local)
		if formatTable(got) != formatTable(want) {
			t.Fatalf("round %d:\n got %s\nwant %s", round, formatTable(got), formatTable(want))
		}

		for _, route := range got.Routes() {
			host := route.Host
			if host[0] == '*' {
				host = "some" + host[1:]
			}
			a := got.Lookup(host, route.Path+"/x")
			b := want.Lookup(host, route.Path+"/x")
			if a == nil || a.Host != b.Host || a.Path != b.Path || !slices.Equal(a.Apps, b.Apps) {
				t.Fatalf("round %d: %s is routed to %v, want %v", round, host, a, b)
			}
		}

		if rnd.IntN(4) > 0 { // otherwise the router misses one
			r.Swap(got)
			checkUpstreams(t, r, got)
		}
	}
}

// checkUpstreams checks that the router has upstreams for exactly the instances in the
// table.
func checkUpstreams(t *testing.T, r *router.Router, table *router.Table) {
	t.Helper()
	want := map[app.Backend]bool{}
	for _, route := range table.Routes() {
		for _, b := range route.Backends {
			want[*b] = true
		}
	}

	for _, s := range r.Counts().Backends {
		if !want[s.Backend] {
			t.Fatalf("%v is there once too often, or not in the table", s.Backend)
		}
		delete(want, s.Backend)
	}

	if len(want) > 0 {
		t.Fatalf("not known: %v", want)
	}
}

func randomApp(rnd *rand.Rand, name string) app.Status {
	s := app.Status{App: app.App{Name: name, Routing: app.Routing{NoRoutes: rnd.IntN(10) == 0}, Spec: app.Spec{Ports: []int{8080}}}}
	hosts := []string{"a", "b", "*", "*.x", "a.org"}
	paths := []string{"", "/", "/p", "/p/q"}
	for range rnd.IntN(4) {
		s.App.Routes = append(s.App.Routes, app.Route{
			Host: hosts[rnd.IntN(len(hosts))], Path: paths[rnd.IntN(len(paths))], Port: []int{0, 8080, 9090}[rnd.IntN(3)],
		})
	}

	for i := range rnd.IntN(4) {
		in := app.Instance{
			ID: fmt.Sprint(name, i), GUID: fmt.Sprint(name, i, rnd.IntN(2)), App: name, Index: i, Cell: fmt.Sprintf("c%d", rnd.IntN(3)),
			State: app.Running, IP: "10.0.0.1", Host: "h", Unready: rnd.IntN(5) == 0,
		}
		for p := range 1 + rnd.IntN(2) {
			in.Ports = append(in.Ports, app.PortMapping{Container: 8080 + 1010*p, Host: 60000 + 10*i + p})
		}
		s.Instances = append(s.Instances, in)
	}

	return s
}

// TestRoundRobinSurvivesRouteChanges checks that a rebuilt route keeps its round-robin
// position.
func TestRoundRobinSurvivesRouteChanges(t *testing.T) {
	a, c := startInstance(t, "a", nil), startInstance(t, "c", nil)
	b := router.NewTableBuilder("lab", router.Ports{}, nil)
	two := appStatus("web", addr(a), addr(c))
	b.Set(&two)
	r, client := startRouter(t, b.Table())
	order := ""

	for i := range 10 {
		_, body := get(t, client, "http://web.lab/")
		order += body
		two.Instances[0].Revision = uint64(i + 1)
		two.Instances[1].Ports = append(two.Instances[1].Ports, app.PortMapping{Container: 100 + i, Host: 1})
		b.Set(&two)
		r.Swap(b.Table())
	}
	if order != "acacacacac" {
		t.Errorf("the turns were %s", order)
	}
}

// TestOneChangeInALargeTableIsFast checks that it takes at most a millisecond.
func TestOneChangeInALargeTableIsFast(t *testing.T) {
	tier.Integration(t)
	const n = 100_000
	ss := manyApps(n)
	b := router.NewTableBuilder("lab", router.Ports{}, nil)
	for i := range ss {
		b.Set(&ss[i])
	}

	r := router.New(router.Options{})
	r.Swap(b.Table())
	var took []time.Duration
	for i := range 101 {
		s := &ss[i*997%n]
		s.Instances[0].GUID += "x"
		start := time.Now()
		b.Set(s)
		r.Swap(b.Table())
		took = append(took, time.Since(start))
	}

	slices.Sort(took)
	t.Logf("one change among %d: median %v, worst %v", n, took[50], took[100])
	if took[0] > time.Millisecond && !raced { // a busy machine delays some changes, but rebuilding the table would delay all
		t.Errorf("the fastest change among %d took %v, want at most 1 ms", n, took[0])
	}
	if got := formatTable(b.Table()); got != formatTable(router.BuildTable(ss, "lab", nil)) {
		t.Error("the table differs from a new one")
	}
}
