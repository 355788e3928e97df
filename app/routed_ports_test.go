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
