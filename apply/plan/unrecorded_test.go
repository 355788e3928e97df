package plan

import (
	"testing"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

func TestFirstDeployAfterTheRecordWasLost(t *testing.T) {
	const both = "memory_mb: 200, env: {A: a}"
	for name, tt := range map[string]struct{ have, file, want string }{
		"perhaps set by hand": {have: both, want: both},
		"the file differs":    {have: both, file: "memory_mb: 64, env: {A: b}", want: "memory_mb: 64, env: {A: b}"},
		"privileges":          {have: "privileged: true"},
	} {
		state := apply.State{Apps: []app.Status{{App: webSpec(t, tt.have).App.WithRecoveredRecord()}}}
		d, err := New(&source.Files{Set: "site", Specs: []manifest.Spec{webSpec(t, tt.file)}}, directories.Layout{}, state, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if missing := appdiff.Diff(d.Steps[0].Want, webSpec(t, tt.want).App); len(missing) > 0 {
			t.Errorf("%s: these changes are missing: %v", name, missing)
		}
	}
}

func TestDeployUnmerged(t *testing.T) {
	const site = "routes: [{host: web, " + annsPassword + "}, {host: a.org}]"
	for name, tt := range map[string]struct {
		last, have, sent, want string
		isCompose              bool
	}{
		"set by hand":           {have: site, sent: "env: {A: a}", want: "env: {A: a}, " + site},
		"removed from the file": {last: site, have: site},
		"from x-lattice":        {last: site, have: site, want: site, isCompose: true},
	} {
		parse := func(fields string) app.App {
			a := webSpec(t, "tcp_routes: [{external: 81}], "+fields).App
			a.Compose = tt.isCompose
			return a.WithDefaults()
		}
		a := parse(tt.have)
		a.Declared = app.Declare(parse(tt.last))

		for range 2 {
			a = merge.DeployUnmerged(parse(tt.sent), a)
			if missing := appdiff.Diff(a, parse(tt.want)); len(missing) > 0 {
				t.Errorf("%s: these changes are missing: %v", name, missing)
			}
		}
	}
}

func TestPortLeavesLoopbackWithoutARecord(t *testing.T) {
	p := variablesProject{T: t}
	p.deploy(source.Source{Dir: p.checkout("ports: ['127.0.0.1:8000:80']", nil)}, "map[]")
	p.state.Apps[0].App.Declared = nil
	p.deploy(source.Source{Dir: p.checkout("ports: ['8000:80']", nil)}, "map[]")
	if a := p.state.Apps[0].App; !a.HasDefaultRoutes() {
		t.Errorf("got the routes %v, want the default ones", a.Routes)
	}
}

func TestVariablesOfARepositoryStayOutOfEnvFiles(t *testing.T) {
	p := variablesProject{T: t}
	p.vars.Values = map[string]app.Variable{"A": {Name: "A", Value: "stored", Repository: "url"}, "B": {Name: "B", Repository: "url"}}
	p.deploy(pushOf(p.checkout("env_file: .env, environment: {C: '${A}'}", texts{".env": "A=file"})), "map[A:file C:stored]")
}
