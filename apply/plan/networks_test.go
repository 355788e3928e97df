package plan

import (
	"fmt"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/source"
)

func TestProjectsShareNoNetworkByAccident(t *testing.T) {
	member := func(name string, networks ...string) app.Status {
		return app.Status{App: app.App{Name: name, Spec: app.Spec{Image: "box"}, Routing: app.Routing{Networks: networks}}}
	}
	namesake := member("db.shop_admin", "shop_admin_net")

	for _, c := range []struct {
		name, key, settings string
		apps                []app.Status
		isRefused           bool
	}{
		{"the same name", "admin_net", "", []app.Status{namesake}, true},
		{"a default network", "admin_default", "", []app.Status{member("db.shop_admin")}, true},
		{"another name", "net", "", []app.Status{namesake}, false},
		{"shared on purpose", "admin_net", "external: true, name: shop_admin_net", []app.Status{namesake}, false},
		{"shared so far", "admin_net", "", []app.Status{namesake, member("db.shop", "shop_admin_net")}, false},
		{"a guest", "admin_net", "", []app.Status{member("proxy.edge", "shop_admin_net")}, false},
	} {
		file := fmt.Sprintf("{networks: {%s: {%s}}, services: {web: {image: box, networks: [%[1]s]}}}", c.key, c.settings)
		f, err := source.Load(t.Context(), source.Source{Dir: projectTree(t, "compose.yaml", file)})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := New(f, directories.Layout{}, apply.State{Apps: c.apps}, Options{}); (err != nil) != c.isRefused {
			t.Errorf("%s: got %v, want a refusal: %t", c.name, err, c.isRefused)
		}
	}
}
