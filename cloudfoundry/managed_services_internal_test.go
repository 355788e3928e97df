package cloudfoundry

import (
	"testing"
	"time"

	"lattice/app"
)

func TestCreationState(t *testing.T) {
	crashed := app.Instance{State: app.Crashed, Crashes: 4}
	loading := app.Instance{State: app.Running, Unready: true}
	for name, c := range map[string]struct {
		in       app.Instance
		unproven bool
		age      time.Duration
		want     string
	}{
		"not placed yet":   {app.Instance{State: app.Unclaimed}, true, 0, operationInProgress},
		"slow pull":        {app.Instance{State: app.Claimed}, true, time.Hour, operationInProgress},
		"slow first start": {loading, false, 2 * time.Minute, operationInProgress},
		"ready":            {app.Instance{State: app.Running}, true, 0, operationSucceeded},
		"no room":          {app.Instance{State: app.Unclaimed, Reason: "no room"}, true, 0, operationFailed},
		"never started":    {crashed, true, time.Hour, operationFailed},
		"never ready":      {app.Instance{State: app.Running, Unready: true, Cause: app.CauseReadyTimeout}, false, 0, operationFailed},
		"later crash":      {crashed, false, time.Hour, operationSucceeded},
		"later restart":    {loading, false, time.Hour, operationSucceeded},
	} {
		a := app.App{Scale: app.Scale{Instances: 1}, AppStatus: app.AppStatus{Unproven: c.unproven, CreatedAt: time.Now().Add(-c.age)}}
		if got, _ := creationState(app.Status{App: a, Instances: []app.Instance{c.in}}); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
