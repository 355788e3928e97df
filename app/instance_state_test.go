package app

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

var predicates = map[string]func(Instance) bool{
	"Started":         Instance.Started,
	"Up":              Instance.Up,
	"Ready":           Instance.Ready,
	"InService":       Instance.InService,
	"Accepting":       Instance.Accepting,
	"AwaitsReadiness": Instance.AwaitsReadiness,
	"HasProcess":      Instance.HasProcess,
	"OnItsWay":        Instance.OnItsWay,
	"Unplaceable":     Instance.Unplaceable,
	"Restarting":      Instance.Restarting,
	"Leaving":         Instance.Leaving,
	"AtRest":          Instance.AtRest,
	"Failed":          Instance.Failed,
	"Halted":          Instance.Halted,
	"Succeeded":       Instance.Succeeded,
	"TCP":             func(in Instance) bool { return in.Routable(TCP) },
	"UDP":             func(in Instance) bool { return in.Routable(UDP) },
}

// truePredicates returns the sorted names of the predicates that hold for an instance.
func truePredicates(in Instance) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(predicates)), func(name string) bool { return !predicates[name](in) })
}

func TestWhenAnInstanceCountsAsUp(t *testing.T) {
	const serves = "Started Up Ready InService Accepting TCP UDP"
	kept := ContainerStatus{CreatedAt: time.Unix(1, 0)}

	for _, tt := range []struct {
		name string
		in   Instance
		want string
	}{
		{"new", Instance{State: Unclaimed}, "OnItsWay"},
		{"no room", Instance{State: Unclaimed, Reason: "x", Cause: CauseRoom}, "Unplaceable"},
		{"waits for its turn", Instance{State: Unclaimed, Reason: "x", Cause: CauseTurn}, ""},
		{"starting", Instance{State: Claimed, GUID: "g"}, "OnItsWay HasProcess"},
		{"starting again", Instance{State: Claimed, Crashes: 1}, "Restarting"},
		{"crashed", Instance{State: Crashed, Crashes: 1}, "Restarting"},
		{"not ready yet", Instance{State: Running, Unready: true}, "Started Up AwaitsReadiness OnItsWay"},
		{"no longer ready", Instance{State: Running, Unready: true, Cause: CauseUnready}, "Started Up AwaitsReadiness"},
		{"no lease", Instance{State: Running, Unready: true, Cause: CauseLease}, "Started Up AwaitsReadiness"},
		{"unhealthy service", Instance{State: Running, Unready: true, Health: HealthUnhealthy}, "Started Up AwaitsReadiness TCP UDP"},
		{"service that doesn't listen", Instance{State: Running, NotListening: true}, "Started Up Ready InService OnItsWay UDP"},
		{"running", Instance{State: Running}, serves},
		{"recovered", Instance{State: Running, Crashes: 1}, serves},
		{"asleep", Instance{State: Running, Sleep: &SleepStatus{State: SleepAsleep}}, serves},
		{"paused by a user", Instance{State: Running, ContainerStatus: ContainerStatus{Paused: true}}, serves},
		{"stray", Instance{State: Running, Stray: true}, "Started Up Ready"},
		{"draining", Instance{State: Running, Draining: true}, "Started Up Ready Leaving"},
		{"stopping", Instance{State: Running, Stopping: true}, "Started Leaving"},
		{"stopped", Instance{State: Completed, Cause: CauseStopped, ContainerStatus: kept}, "Halted AtRest"},
		{"done", Instance{State: Completed, Cause: CauseCompleted}, "Succeeded"},
		{"failed", Instance{State: Completed, Crashes: 1}, "Failed"},
	} {
		want := slices.Sorted(strings.FieldsSeq(tt.want))
		if got := truePredicates(tt.in); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", tt.name, got, want)
		}

		tt.in.PausedFor = "a backup"
		if got := truePredicates(tt.in); !slices.Equal(got, want) {
			t.Errorf("%s, during a backup: got %v, want %v", tt.name, got, want)
		}
	}
}
