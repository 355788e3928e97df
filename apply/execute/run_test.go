package execute

import (
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/manifest"
	"lattice/apply/plan"
)

func TestApplyRunsOneShotServicesBeforeChanges(t *testing.T) {
	completed := app.Status{Instances: []app.Instance{{State: app.Completed, Cause: app.CauseCompleted}}}
	for web, want := range map[plan.Action]bool{plan.Keep: false, plan.Create: true, plan.Update: true} {
		d := Job{Applying: true, Steps: []plan.Step{
			{App: "seed", Action: plan.Keep, OneShot: true, Have: completed},
			{App: "migrate", Action: plan.Keep, OneShot: true, Have: completed, DependsOn: []manifest.Dependency{{App: "seed"}}},
			{App: "web", Action: web, DependsOn: []manifest.Dependency{{App: "migrate"}}}, {App: "other", Action: plan.Update},
		}}
		for i := range d.Steps {
			d.Steps[i].Want.Compose = true
		}

		c := newConvergence(New(&apply.Env{}), d)
		c.startOnlyChanged(false)
		if c.services[0].start != want || c.services[1].start != want {
			t.Errorf("%s: got %v and %v, want %v", web, c.services[0].start, c.services[1].start, want)
		}
	}
}
