package clustertest_test

import (
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

// The brain guards ports by itself, so that it doesn't matter which client asks.
func TestBrainKeepsPortsLocal(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := clustertest.New(t)
		published := func(name, image string, port int) app.App {
			a := app.App{Name: name, Spec: app.Spec{Image: image, Ports: []int{port}}}
			a.PortRoutes = []app.PortRoute{{Port: port, PerInstance: true}}
			return a
		}

		must(0, c.PushImage("cluster/redis", c.Ready.Token))(t)
		db := must(c.CreateApp(t.Context(), published("db", "cluster/redis", 7000)))(t)
		if !db.NoRoutes || !db.PortRoutes[0].Address.IsLoopback() {
			t.Errorf("a database has %+v", db.Routing)
		}

		must(0, c.PushImage("cluster/web", c.Ready.Token))(t)
		web := must(c.CreateApp(t.Context(), published("web", "cluster/web", 80)))(t)
		if web.NoRoutes || web.PortRoutes[0].Address.IsValid() {
			t.Errorf("a web server has %+v", web.Routing)
		}

		web.Routes = []app.Route{{Host: "web", Options: &app.RouteOptions{AllowedIPs: []string{"10.0.0.0/8"}}}}
		web = must(c.UpdateApp(t.Context(), web, app.RolloutOptions{}, false))(t)
		if !web.PortRoutes[0].Address.IsLoopback() {
			t.Errorf("with an allow list, it has %+v", web.PortRoutes)
		}
	})
}
