package scheduler

import (
	"testing"
	"time"

	"lattice/app"
)

func TestWatchLeft(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		change func(*app.App, *app.Instance)
		want   time.Duration
	}{
		"new":             {func(*app.App, *app.Instance) {}, 2 * time.Second},
		"has run":         {func(_ *app.App, in *app.Instance) { in.Since = now.Add(-app.UpdateSettleTime) }, 0},
		"clock far ahead": {func(_ *app.App, in *app.Instance) { in.Since = now.Add(time.Hour) }, 0},
		"old version":     {func(_ *app.App, in *app.Instance) { in.Revision = 1 }, 0},
		"first version":   {func(a *app.App, _ *app.Instance) { a.Rollout = nil }, 0},
		"has a check":     {func(a *app.App, _ *app.Instance) { a.Readiness = &app.Check{Type: app.CheckCommand} }, 0},
		"no service":      {func(a *app.App, _ *app.Instance) { a.Compose = false }, 0},
	} {
		a := app.App{Spec: app.Spec{Compose: true}, AppStatus: app.AppStatus{Rollout: &app.Rollout{From: 1, To: 2, State: app.RolloutRunning}}}
		in := app.Instance{Revision: 2, State: app.Running, Since: now.Add(-time.Second)}
		c.change(&a, &in)
		if got := watchLeft(&a, in, now); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
