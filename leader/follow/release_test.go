package follow

import (
	"testing"

	"lattice/app"
)

func TestInOrder(t *testing.T) {
	service := func(name string, spec app.Spec, dependencies ...string) update {
		a := app.App{Name: name, Spec: spec}
		for _, other := range dependencies {
			a.Origin.DependsOn = append(a.Origin.DependsOn, app.ComposeDependency{Service: other})
		}
		return update{app: a}
	}
	worker := app.Spec{}
	server := app.Spec{Ports: []int{80}}
	checked := app.Spec{Readiness: &app.Check{Type: app.CheckHTTP}}

	for name, tt := range map[string]struct {
		updates []update
		want    string
	}{
		"by name":            {[]update{service("b", worker), service("a", worker, "db")}, "ab"},
		"checks first":       {[]update{service("a", worker), service("b", server), service("c", checked)}, "cba"},
		"dependencies first": {[]update{service("a", checked, "b"), service("b", worker)}, "ba"},
		"a cycle":            {[]update{service("a", worker, "b"), service("b", worker, "a")}, "ab"},
	} {
		got := ""
		for _, u := range inOrder(tt.updates) {
			got += u.app.Name
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
