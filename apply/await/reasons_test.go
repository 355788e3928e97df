package await

import (
	"errors"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply"
)

func TestOnlyAShortageIsCalledNoRoom(t *testing.T) {
	for obstacle, isShortage := range map[app.Obstacle]bool{app.ObstacleRoom: true, "": true, app.ObstacleOwnCell: false} {
		missing := whatIsMissing([]app.Obstacle{obstacle})
		hint := placementHint([]app.Obstacle{obstacle})
		if (missing == "room") != isShortage || strings.Contains(hint, "less memory") != isShortage {
			t.Errorf("%q: got no %s, with the hint %q", obstacle, missing, hint)
		}
	}
}

func TestServiceWaitsOnlyForACellThatMayReturn(t *testing.T) {
	for obstacle, want := range map[app.Obstacle]bool{app.ObstacleRoom: true, app.ObstacleOwnCell: false, "": false} {
		if got := needsHelp(app.Instance{Cause: app.CauseVolume, Obstacle: obstacle}); got != want {
			t.Errorf("%q needs help: got %v, want %v", obstacle, got, want)
		}
	}
}

func TestUndoneReleasePromisesNothing(t *testing.T) {
	const output = "the worker continues, and keeps trying" // a line of the app's log
	c := &rolledOutCondition{}
	f := c.timeoutError(app.Status{}, time.Minute, time.Now())
	f.Err = errors.New("too slow")
	f.Details = append(f.Details, output)
	c.addAdvice(f, "lattice", "web")

	if got, want := strings.Join(f.Lines(), "|"), output+"|"+rolloutContinues; got != want {
		t.Errorf("while the rollout goes on: got %q, want %q", got, want)
	}
	if got, want := apply.FailureText(f), "too slow\n  "+output; got != want {
		t.Errorf("after it was undone: got %q, want %q", got, want)
	}
}
