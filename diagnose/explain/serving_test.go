package explain_test

import (
	"strings"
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

func TestDatabaseInMaintenance(t *testing.T) {
	running := []app.Instance{{State: app.Running}}
	web := app.Status{App: app.App{Name: "web.shop", Spec: app.Spec{Image: "web"}, Scale: app.Scale{Instances: 1}}, Instances: running}
	web.App.Origin.DependsOn = []app.ComposeDependency{{Service: "db"}}
	mounts := []app.Volume{{Source: "old", Path: app.UpgradeDir}}
	none := app.Check{Type: app.CheckNone}
	kill := app.ContainerOptions{StopSignal: "SIGKILL"}

	for _, tt := range []struct {
		spec app.Spec
		want string
	}{
		{app.Spec{Volumes: mounts}, "is being upgraded"},
		{app.Spec{Volumes: mounts, Check: none, ContainerOptions: kill}, "is being restored"},
		{app.Spec{Check: none, ContainerOptions: kill}, "is being restored"},
	} {
		db := app.Status{App: app.App{Name: "db.shop", Spec: tt.spec, Scale: app.Scale{Instances: 1}}, Instances: running}
		db.App.Image = "postgres"
		db.App.ServiceTemplate = "postgres"
		facts := explain.Input{Program: "ltc", Apps: []app.Status{db}}

		if e := explain.App(facts, db, explain.AnyInstance); !e.Healthy || !strings.Contains(e.Summary, "db.shop "+tt.want) {
			t.Errorf("got %+v, want a healthy database that %s", e, tt.want)
		}
		if e := explain.App(facts, web, explain.AnyInstance); !strings.Contains(e.Summary, "which it depends on, "+tt.want) {
			t.Errorf("got %+v, want a client whose database %s", e, tt.want)
		}
	}
}
