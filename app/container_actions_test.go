package app_test

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestContainerActions(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	created := app.Instance{State: app.Completed, ContainerStatus: app.ContainerStatus{CreatedAt: at(1)}}
	running := created
	running.State = app.Running
	running.StartedAt = at(2)
	healthy := running
	paused := running
	exited := running
	healthy.Health = app.HealthHealthy
	paused.Paused = true
	exited.State = app.Completed
	exited.Exits = 1
	exited.LastExit = &app.Exit{At: at(3)}
	stopped, again := exited, exited
	stopped.Cause = app.CauseStopped
	again.State = app.Running
	again.StartedAt = at(4)

	for _, c := range []struct {
		old, in app.Instance
		want    string
	}{
		{created, running, "start"}, {running, running, ""}, {created, exited, "start, die"}, {running, again, "die, start"},
		{exited, again, "start"}, {paused, stopped, "unpause, stop, die"}, {running, paused, "pause"},
		{created, healthy, "start, health_status: healthy"}, {app.Instance{}, app.Instance{State: app.Running}, ""},
	} {
		if got := strings.Join(app.ContainerActions(c.old, c.in), ", "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
