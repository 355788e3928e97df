package agent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
)

// TestKeptState plays what happens to a kept container, and expects its state after each step: how long the next start waits, or
// why there is none. A number is an exit with that code; a long one comes after a minute.
func TestKeptState(t *testing.T) {
	for _, tt := range []struct {
		name        string
		policy      app.RestartPolicy
		steps, want string
	}{
		{"the pause doubles", app.RestartAlways, "1 0 1 long 1", "100ms 200ms 400ms 100ms 200ms"},
		{"success ends it", app.RestartOnFailure, "1 0", "100ms completed"},
		{"a long run doesn't renew the limit", "on-failure:2", "1 long 1", "100ms 100ms failed"},
		{"a user's start does", "on-failure:1", "1 1 start 1 1", "100ms failed 0s 100ms failed"},
		{"never", app.RestartNever, "1 start 0", "failed 0s completed"},
		{"a reboot is no crash", "on-failure:1", "lost lost 1", "0s 0s 100ms"},
		{"unless the file says no", app.RestartNever, "lost", "failed"},
		{"stop wins over the policy", app.RestartAlways, "stop start 1", "stopped 0s 100ms"},
		{"restart forgets the crashes", app.RestartAlways, "1 1 restart 1", "100ms 200ms 0s 100ms"},
		{"restart wins over the policy", app.RestartNever, "restart", "0s"},
		{"a signal that ends it is final", app.RestartAlways, "signal start", "stopped 0s"},
		{"a missing command isn't tried again", app.RestartAlways, "nocommand start", "command 0s"},
		{"unless it ran before", app.RestartAlways, "1 nocommand", "100ms 1s"},
		{"a missing image is", app.RestartNever, "noimage noimage", "1s 2s"},
		{"files over the limit would stay so", app.RestartAlways, "disk", "disk"},
	} {
		now := time.Unix(1e9, 0)
		r := record{Assignment: wire.Assignment{App: app.App{Scale: app.Scale{Restart: tt.policy}}}}
		r.keptState = newKeptState(r.Assignment, now)
		order := func(action app.OrderAction, active bool) {
			r.Assignment.App = r.Assignment.App.WithOrder(app.Order{Action: action}, now)
			for range 2 { // as if it was delivered twice
				r.takeOrders(r.Assignment.App.Orders, active, false)
			}
		}
		var got []string
		for step := range strings.FieldsSeq(tt.steps) {
			r.GUID, r.Over, r.Container.StartedAt = "guid", false, now
			end := processEnd{exit: &app.Exit{Code: 1}}
			switch step {
			case "0":
				end.cause = app.CauseCompleted
			case "long":
				now = now.Add(time.Minute)
			case "lost":
				end.err = errLost
			case "stop", "restart":
				order(app.OrderAction(step), true)
				end.ordered = r.mustStop()
			case "signal":
				end.signalled = true
			case "nocommand":
				end = processEnd{err: cells.ErrCommand, cause: app.CauseCommand}
			case "noimage":
				end = processEnd{err: cells.ErrImage, cause: app.CauseImage}
			case "disk":
				end.cause = app.CauseDisk
			}
			if step == "start" {
				r.GUID = ""
				order(app.OrderStart, false)
			} else {
				r.afterProcess(end, now)
			}
			switch {
			case !r.Idle:
				got = append(got, fmt.Sprint(remainingDelay(r.RetryAt, now)))
			case r.Cause == "":
				got = append(got, "failed")
			default:
				got = append(got, string(r.Cause))
			}
		}
		if got := strings.Join(got, " "); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
