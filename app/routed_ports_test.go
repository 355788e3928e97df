package app

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// publishing returns an app that publishes its ports, given in pairs of an external port and a container port.
func publishing(pairs ...int) (a App) {
	for pair := range slices.Chunk(pairs, 2) {
		a.PortRoutes = append(a.PortRoutes, PortRoute{ExternalPort: pair[0], Port: pair[1], Protocol: TCP})
		if !slices.Contains(a.Ports, pair[1]) {
			a.Ports = append(a.Ports, pair[1])
		}
	}
	return a
}

func TestRoutedPorts(t *testing.T) {
	routing := func(port int, options *RouteOptions) App {
		return App{Spec: Spec{Ports: []int{port}}, Routing: Routing{Routes: []Route{{Host: "shop", Port: port, Options: options}}}}
	}

	for name, c := range map[string]struct {
		before, after App
		want          []RoutedPort
	}{
		"moved":            {publishing(1, 80), publishing(1, 81), []RoutedPort{{80, 81, true, true}, {80, 81, false, true}}},
		"both moved":       {publishing(1, 80), publishing(2, 81), []RoutedPort{{80, 81, true, false}}},
		"first one gone":   {publishing(1, 80, 2, 81), publishing(2, 81), []RoutedPort{{81, 81, false, false}}},
		"from the image":   {publishing(1, 80), App{}, []RoutedPort{{80, 0, true, false}}},
		"no routes":        {publishing(1, 80), App{Routing: Routing{NoRoutes: true}}, nil},
		"route":            {routing(80, nil), routing(81, nil), []RoutedPort{{80, 81, false, true}}},
		"protection drops": {routing(80, LoopbackClients()), routing(81, nil), []RoutedPort{{80, 81, false, false}}},
	} {
		if got := RoutedPorts(c.before, c.after, 80); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestStandInsOfWrittenOutRoutes(t *testing.T) {
	lan := &RouteOptions{AllowedIPs: []string{"10.99.0.0/24"}}
	web := func(port int, more ...Route) App {
		a := publishing(8099, port)
		a.Name = "web"
		a.Routes = append(more, Route{Host: "web", Options: lan})
		for i := range more {
			a.Routes[i].Port = port
		}
		return a
	}
	guarded := []Route{{Host: "web-80", Options: lan}}
	withAdmin := []Route{{Host: "web-80"}, {Host: "web-80", Path: "/admin", Options: lan}}

	for name, c := range map[string]struct {
		before, after []Route
		want          bool
	}{
		"same allow list":  {guarded, []Route{{Host: "web-81", Options: lan}}, true},
		"open before":      {[]Route{{Host: "web-80"}}, []Route{{Host: "web-81"}}, true},
		"same path":        {withAdmin, []Route{{Host: "web-81"}, {Host: "web-81", Path: "/admin", Options: lan}}, true},
		"no allow list":    {guarded, []Route{{Host: "web-81"}}, false},
		"other allow list": {guarded, []Route{{Host: "web-81", Options: LoopbackClients()}}, false},
		"path is gone":     {withAdmin, []Route{{Host: "web-81"}}, false},
		"new open path":    {guarded, []Route{{Host: "web-81", Options: lan}, {Host: "web-81", Path: "/admin"}}, false},
		"no former host":   {nil, []Route{{Host: "web-81"}}, false},
		"another host":     {guarded, []Route{{Host: "shop"}}, false},
	} {
		want := []RoutedPort{{From: 80, To: 81, StandsIn: c.want}}
		if got := RoutedPorts(web(80, c.before...), web(81, c.after...), 80); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestStandInsOpenNoNewWay(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() App {
		var pairs []int
		for _, external := range random.Perm(4)[:1+random.IntN(3)] {
			pairs = append(pairs, 1+external, 80+random.IntN(4))
		}
		return publishing(pairs...)
	}

	for range 2000 {
		before, after := draw(), draw()
		after.Rollout = &Rollout{State: RolloutRunning, Baseline: Baseline{Routes: RoutedPorts(before, after, before.Ports[0])}}
		var ports []PortMapping
		for _, port := range before.Ports {
			ports = append(ports, PortMapping{Container: port})
		}

		for _, mapping := range WithStandIns(ports, after.StandIns())[len(ports):] {
			for _, r := range after.PortRoutes {
				former := PortRoute{ExternalPort: r.ExternalPort, Port: mapping.StandIn, Protocol: TCP}
				if r.Port == mapping.Container && !slices.Contains(before.PortRoutes, former) {
					t.Fatalf("from %v to %v, %v reaches the port %d", before.PortRoutes, after.PortRoutes, r, mapping.StandIn)
				}
			}
		}
	}
}
