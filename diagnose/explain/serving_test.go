package explain_test

import (
	"testing"

	"lattice/app"
	"lattice/diagnose/explain"
)

func TestStoppedDependency(t *testing.T) {
	db := app.Status{App: app.App{Name: "db.shop"}}
	db.App.Stopped = true
	facts := explain.Input{Program: "ltc", Apps: []app.Status{db}}

	for dependency, isHealthy := range map[app.ComposeDependency]bool{
		{Service: "db"}:                 false,
		{Service: "cache"}:              true,
		{Service: "db", Optional: true}: true,
		{Service: "db", Condition: "service_completed_successfully"}: true,
	} {
		a := app.App{Name: "web.shop", Spec: app.Spec{Image: "web"}, Scale: app.Scale{Instances: 1}}
		a.Origin.DependsOn = []app.ComposeDependency{dependency}

		e := explain.App(facts, app.Status{App: a, Instances: []app.Instance{{State: app.Running}}}, explain.AnyInstance)
		if e.Healthy != isHealthy || (!isHealthy && e.Suggestions[0].Command != "ltc start db.shop") {
			t.Errorf("%+v: got %+v", dependency, e)
		}
	}
}
