package merge

import (
	"slices"
	"testing"

	"lattice/app"
)

func TestDeployLeavesBindingsByHand(t *testing.T) {
	deploy := func(current app.App, bindings ...app.ServiceBinding) app.App {
		source := Source{App: app.App{Name: "web", Spec: app.Spec{Image: "web", Services: bindings}}.WithDefaults()}
		if len(bindings) > 0 {
			source.Stated = []string{"Services"}
		}
		return Deploy(source, current)
	}
	expect := func(a app.App, want ...app.ServiceBinding) {
		t.Helper()
		if !slices.Equal(a.Services, want) {
			t.Errorf("got %#v, want %#v", a.Services, want)
		}
	}

	byHand := app.ServiceBinding{Service: "db", Name: "reports", Variable: "REPORTS_URL"}
	db, cache := app.ServiceBinding{Service: "db"}, app.ServiceBinding{Service: "cache"}
	bound := deploy(app.App{Name: "web"}.WithDefaults())
	bound.Services = []app.ServiceBinding{byHand}

	declared := deploy(deploy(bound, db), db)
	expect(declared, byHand)
	expect(deploy(declared), byHand)
	expect(deploy(deploy(declared, db, cache)), byHand)

	renamed := app.ServiceBinding{Service: "db", Name: "main"}
	expect(deploy(bound, renamed), renamed)

	declared.Services = nil // unbound by hand
	expect(deploy(declared, db), db)
	expect(deploy(deploy(declared, db)))
}
