package scheduler

import (
	"slices"
	"testing"

	"lattice/app"
)

func TestEveryCellMustRuleOutClients(t *testing.T) {
	for name, tt := range map[string]struct {
		second app.Instance
		want   bool
	}{
		"confirmed":        {app.Instance{Index: 1, Cause: app.CauseDataChanged, NoClients: true}, true},
		"no evidence":      {app.Instance{Index: 1, Cause: app.CauseDataChanged}, false},
		"not compared yet": {app.Instance{Index: 1}, false},
		"another revision": {app.Instance{Index: 1, Revision: 2, Cause: app.CauseDataChanged, NoClients: true}, false},
	} {
		s := app.Status{Instances: []app.Instance{{Cause: app.CauseDataChanged, NoClients: true}, tt.second}}
		s.App.Rollout = &app.Rollout{Data: app.RolloutData{Pending: []int{0, 1}}}
		if got := hadNoClients(s); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestDependenciesOfARelease(t *testing.T) {
	apps := map[string]app.App{}
	for name, needs := range map[string]string{"api.shop": "db", "db.shop": "web", "job.shop": "old"} {
		a := app.App{Name: name}
		a.StopBefore = []string{needs}
		apps[name] = a
	}

	release := []app.DataUse{{App: "job.shop", Needs: []string{"new.shop"}}}
	for needs, want := range map[string][]string{
		"api.shop": {"api.shop", "db.shop"},  // through a cycle
		"job.shop": {"job.shop", "new.shop"}, // as the release has it
		"db.other": nil,
	} {
		if got := dependencies(app.DataUse{App: "web.shop", Needs: []string{needs}}, release, apps); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", needs, got, want)
		}
	}
}
