package apply

import (
	"testing"

	"lattice/app"
	"lattice/app/fork"
)

func TestWhichForksARehearsalReplaces(t *testing.T) {
	releases := []app.Deploy{{Project: "shop", Number: 1, State: app.DeployFailed}, {Project: "shop", Number: 2, State: app.DeployRunning}}
	for _, c := range []struct {
		name, parent        string
		purpose             app.ForkPurpose
		byRelease, byUpdate bool
	}{
		{"rehearsal-1-shop", "shop", app.ForkRehearsal, true, false},
		{"rehearsal-2-shop", "shop", app.ForkRehearsal, false, false},
		{"rehearsal-update-shop", "shop", app.ForkRehearsal, false, true},
		{"rehearsal-3-shop", "shop", app.ForkManual, false, false},
		{"rehearsal-update-shop", "shop", app.ForkPreview, false, false},
		{"rehearsal-1-blog", "blog", app.ForkRehearsal, false, false},
	} {
		f := app.ForkStatus{Name: c.name, Fork: app.Fork{Parent: c.parent, Purpose: c.purpose}}
		if isReplacedBy(f, "shop", 3, releases) != c.byRelease || isReplacedBy(f, "shop", 0, releases) != c.byUpdate {
			t.Errorf("want %+v", c)
		}
	}
}

func TestAForksVariablesKeepItsBuiltImage(t *testing.T) {
	f, err := Load(t.Context(), Source{Dir: forkCheckout(t, "", "compose.override.yaml", "services: {web: {image: !reset null, build: .}}")})
	if err != nil {
		t.Fatal(err)
	}
	first, err := Plan(f, State{}, Options{})
	if err != nil {
		t.Fatal(err)
	}

	p := app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop"}}
	web, _ := fork.Derive(p, first.Steps[0].Want)
	source := first.Source()
	source.Apps[web.Name] = source.Apps["web.shop"]
	if f, err = LoadStored(t.Context(), p.Name, source, app.ProjectVariables{}, []app.Status{{App: web}}); err != nil {
		t.Fatal(err)
	}
	if !f.keepsCurrentImage(f.specs[0].App) {
		t.Error("the fork would get whatever its parent has built since the last deploy")
	}
}
