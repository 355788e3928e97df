package fork

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"lattice/app"
)

// openPorts returns the ports of a that a stranger on another machine can reach.
func openPorts(a app.App) (ports []int) {
	routes := a.Routes
	if a.HasDefaultRoutes() {
		routes = (&app.Status{App: a}).DefaultRoutes()
	}

	for _, r := range routes {
		if !a.Access.Apply(r.Options).Restricts() {
			ports = append(ports, cmp.Or(r.Port, a.Ports[0]))
		}
	}
	for _, r := range a.PortRoutes {
		if !r.Address.IsLoopback() {
			ports = append(ports, r.Port)
		}
	}
	return ports
}

func TestForkIsNeverMoreOpenThanItsParent(t *testing.T) {
	protections := []*app.RouteOptions{nil, {AllowedIPs: []string{"10.0.0.0/8"}}, {BasicAuth: []string{"ann:hash"}}}
	published := []string{"127.0.0.1:8081:80", "127.0.0.1:8082:81", "8083:80", "192.0.2.1:8084:81"}
	hosts := []string{"shop", "web", "web-shop", "web-shop-81", "web.example.com", "web-example.com"}

	rapid.Check(t, func(t *rapid.T) {
		parent := app.App{Name: "web.shop", Spec: app.Spec{Ports: []int{80, 81}}}
		parent.NoRoutes = rapid.Bool().Draw(t, "no routes")
		for _, text := range rapid.SliceOfDistinct(rapid.SampledFrom(published), rapid.ID).Draw(t, "published") {
			r, err := app.ParsePortRoute(app.TCP, text)
			if err != nil {
				t.Fatal(err)
			}
			parent.PortRoutes = append(parent.PortRoutes, r)
		}
		for _, host := range rapid.SliceOfN(rapid.SampledFrom(hosts), 0, 2).Draw(t, "hosts") {
			port := rapid.SampledFrom([]int{0, 80, 81}).Draw(t, "port")
			parent.Routes = append(parent.Routes, app.Route{Host: host, Port: port, Options: rapid.SampledFrom(protections).Draw(t, "options")})
		}

		p := stagingOfShop()
		derived, _ := Derive(p, parent)
		fromFile := parent
		fromFile.Name = "web.staging"
		deployed, _ := Confine(p, fromFile)

		for _, a := range []app.App{derived, deployed} {
			for _, port := range openPorts(a) {
				if !slices.Contains(openPorts(parent), port) {
					t.Fatalf("port %d is only open in the fork: %s", port, asJSON(a.Routing))
				}
			}
			if err := Check(p, a); err != nil {
				t.Fatal(err)
			}
		}
	})
}
