package execute

import (
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/plan"
	"lattice/apply/source"
)

func TestWhichForksARehearsalReplaces(t *testing.T) {
	releases := []app.Release{{Project: "shop", Number: 1, State: app.ReleaseFailed}, {Project: "shop", Number: 2, State: app.ReleaseRunning}}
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

func TestAMountedMigrationIsRehearsed(t *testing.T) {
	migration := app.App{Name: "migrate.shop", Spec: app.Spec{Image: "shop", Volumes: []app.Volume{{Grant: app.Grant{Dir: "/srv/shop"}}}}}
	for _, c := range []struct {
		repository             string
		isOn, isOneShot, wants bool
	}{
		{"", true, true, true},
		{"", true, false, false},
		{"", false, true, false},
		{"shop/shop", true, true, false},
	} {
		d := &plan.Deployment{
			Files: &source.Files{Source: source.Source{Repository: c.repository}},
			Steps: []plan.Step{{App: migration.Name, Action: plan.Keep, Want: migration, OneShot: c.isOneShot}},
			State: apply.State{
				Apps:     []app.Status{{App: migration}},
				Projects: []app.Project{{Name: "shop", Forks: app.ForkSettings{Rehearse: c.isOn}}},
			},
		}
		if got := needsRehearsal(&apply.Env{}, d, "shop"); got != c.wants {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
