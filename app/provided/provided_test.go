package provided

import (
	"testing"

	"lattice/app"
)

func TestReferencesInValues(t *testing.T) {
	routes := []app.Route{{Host: "*.example.com"}, {Host: "www.example.com", Path: "/api/"}}
	apps := []app.App{{Name: "admin_ui.shop"}, {Name: "api.shop", Routing: app.Routing{Routes: routes}}}
	for value, want := range map[string]string{
		"${LATTICE_URL_API}/v1":     "https://www.example.com:8443/api/v1",
		"${LATTICE_URL_ADMIN_UI}":   "https://admin_ui-shop.lab.test:8443",
		"${LATTICE_URL_NEW_APP}":    "https://new-app-shop.lab.test:8443",
		"${LATTICE_URL_CDN}":        "chosen",
		"<${LATTICE_FORK_OF}>":      "<>",
		"pa$$ ${HOME} $LATTICE_URL": "pa$$ ${HOME} $LATTICE_URL",
	} {
		stored := app.ProjectVariables{Values: map[string]app.Variable{"X": {Value: value}, "LATTICE_URL_CDN": {Value: "chosen"}}}
		if got := Add(stored, app.Project{Name: "shop"}, apps, "https://lab.test:8443").Env()["X"]; got != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
		if got := DiffersInFork(stored, "*"); got != (value != want) {
			t.Errorf("%s differs in a fork: %t", value, got)
		}
	}
}

func TestAForkIgnoresTheURLThatItsParentHasChosen(t *testing.T) {
	stored := app.ProjectVariables{Values: map[string]app.Variable{"X": {Value: "${LATTICE_URL_WEB}"}, "LATTICE_URL_WEB": {Value: "chosen"}}}
	p := app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop"}}
	if got := Add(stored, p, nil, "http://lab.test").Env()["X"]; got != "http://web-staging.lab.test" {
		t.Errorf("got %q", got)
	}
}
