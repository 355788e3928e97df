package plan

import (
	"fmt"
	"testing"

	"lattice/app"
)

func TestDeploysKeepPortsLocal(t *testing.T) {
	const password = `, x-lattice: {route_options: {basic_auth: ["ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="]}}`
	const localDB, localWeb = "[127.0.0.1:5432:5432,local-by-default]", "[127.0.0.1:8080:80,local-by-default]"
	type deploy struct {
		service, want string
		hasURL        bool
	}

	for name, deploys := range map[string][]deploy{
		"a database": {
			{`image: postgres, ports: ["5432:5432"]`, localDB, false},
			{`image: postgres, ports: ["5432:5432", "0.0.0.0:5432:5432"]`, "[0.0.0.0:5432:5432]", false},
			{`image: postgres, ports: ["5432:5432"]`, localDB, false},
			{`image: postgres`, "[]", false},
		},
		"any port": {{`image: influxdb, ports: ["8086"]`, "[127.0.0.1:auto:8086,per-instance,local-by-default]", false}},
		"a password": {
			{`image: nginx, ports: ["8080:80"]`, "[8080:80]", true},
			{`image: nginx, ports: ["8080:80"]` + password, localWeb, true},
			{`image: nginx, ports: ["8080:80"]`, localWeb, true},
			{`image: nginx, ports: ["0.0.0.0:8080:80"]` + password, "[0.0.0.0:8080:80]", true},
		},
	} {
		dir := t.TempDir()
		var apps []app.Status
		for _, c := range deploys {
			file := "{name: shop, services: {web: {" + c.service + "}}}"
			_, apps = planOn(t, loadCompose(t, dir, file), apps, Options{})
			a := apps[0].App
			if got := fmt.Sprint(a.PortRoutes); got != c.want || a.NoRoutes == c.hasURL {
				t.Errorf("%s: %s: got %s, and the routes %s", name, c.service, got, a.RoutesText())
			}

			again, _ := planOn(t, loadCompose(t, dir, file), apps, Options{})
			if again.Steps[0].Action != Keep || len(again.Steps[0].ByHand) > 0 {
				t.Errorf("%s: %s: the next deploy has %+v, and %+v by hand", name, c.service, again.Steps[0].Changes, again.Steps[0].ByHand)
			}
		}
	}
}
