package plan

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
)

func TestOwnPortsAreRefused(t *testing.T) {
	state := apply.State{
		RouterPorts:   []int{80},
		ReservedPorts: map[int]string{2222: "SSH"},
		Projects:      []app.Project{{Name: "staging", Fork: &app.Fork{Parent: "shop"}}},
	}

	for name, c := range map[string]struct {
		app, port string
		had       []int
		isRefused bool
	}{
		"a new service":            {"git.shop", "2222:22", nil, true},
		"a new port":               {"git.shop", "2222:22", []int{3000}, true},
		"a service that has run":   {"git.shop", "2222:22", []int{22}, false},
		"a free port":              {"git.shop", "222:22", nil, false},
		"a range":                  {"git.shop", "2220-2230", nil, false},
		"the router's port":        {"git.shop", "80:3000", nil, false},
		"a fork, which opens none": {"git.staging", "2222:22", nil, false},
	} {
		route, err := app.ParsePortRoute(app.TCP, c.port)
		if err != nil {
			t.Fatal(err)
		}

		a := app.App{Name: c.app, Compose: true, PortRoutes: []app.PortRoute{route}}
		err = checkOwnPorts(a, app.App{Ports: c.had}, state)
		if (err != nil) != c.isRefused || (err != nil && !strings.Contains(err.Error(), "port 2222, because SSH uses it")) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
