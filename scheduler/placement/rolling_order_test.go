package placement_test

import (
	"slices"
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

// For every combination of states of three members, a rollout stops at most one healthy member, and only if all are healthy.
func TestRolloutKeepsTheMajority(t *testing.T) {
	states := []func(index int) []placement.Instance{
		func(i int) []placement.Instance { return instances(idle(on(i, "a"))) },
		func(i int) []placement.Instance { return instances(newer(on(i, "a"))) },
		func(i int) []placement.Instance { return instances(crashed(on(i, "a"), 5)) },
		func(i int) []placement.Instance { return instances(unhealthy(newer(on(i, "a")))) },
		func(i int) []placement.Instance { return instances(unknown(on(i, "a"))) },
		func(i int) []placement.Instance { return instances(unknown(on(i, "gone"))) },
		func(int) []placement.Instance { return nil },
	}

	n := len(states)
	for _, source := range []string{"data", "nfs://nas/db"} {
		for choice := range n * n * n {
			placed := slices.Concat(states[choice%n](0), states[choice/n%n](1), states[choice/n/n](2))
			d := plan(apps(withSource(rolling(3), source)), placed, cells(cell("a", 4096)))

			var healthy, outdated, stopped int
			for _, inst := range placed {
				stops := slices.Contains(slices.Concat(d.Stop, d.Drain), inst.Placement)
				if inst.Crashes > 0 && !stops {
					t.Errorf("%s, case %d: the crashed member %d isn't replaced: %s", source, choice, inst.Index, formatDecision(d))
				}
				if inst.Health != placement.Healthy {
					continue
				}

				healthy++
				if inst.Revision == 1 {
					outdated++
				}
				if stops {
					stopped++
				}
			}

			want := 0
			if healthy == 3 && outdated > 0 {
				want = 1
			}
			if stopped != want {
				t.Errorf("%s, case %d: %d of %d healthy members stop, want %d: %s", source, choice, stopped, healthy, want, formatDecision(d))
			}
		}
	}
}

func TestRollingOrder(t *testing.T) {
	secondIsDown := func(o app.RolloutOptions) app.App {
		a := withVolume(updating(2, o))
		a.Rollout.Down = []int{1}
		return a
	}
	ignoring := secondIsDown(app.RolloutOptions{IgnoreDown: true})
	first := idle(on(0, "a"))
	second := unhealthy(newer(on(1, "a")))

	for _, tt := range []struct {
		name   string
		app    app.App
		placed []placement.Instance
		want   string
	}{
		{"an app without data also begins with what is down", rolling(2), instances(first, crashed(on(1, "a"), 3)), "start web/1@a r2"},
		{"a higher limit still waits", secondIsDown(app.RolloutOptions{MaxInFlight: 2}), instances(first, second),
			"unplaceable web/0: waits until instance 1 is healthy; 'ltc update web --ignore-down' proceeds without it"},
		{"but not for its own restarts", withVolume(updating(2, app.RolloutOptions{MaxInFlight: 2})), instances(first, second),
			"stop web/0@a, start web/0@a r2"},
		{"the flag overrides it", ignoring, instances(first, crashed(second, 3)), "stop web/0@a, start web/0@a r2"},
		{"and lets the rollout end", ignoring, instances(newer(first), crashed(second, 3)), "web DONE"},
	} {
		if got := formatDecision(plan(apps(tt.app), tt.placed, cells(cell("a", 4096)))); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestDrainStopsOneWriterOfAnAppAtATime(t *testing.T) {
	placed := instances(idle(on(0, "a")), idle(on(1, "a")))
	d := plan(apps(withSource(web(2), "nfs://nas/db")), placed, cells(draining(cell("a", 1024)), cell("b", 1024)))
	if got, want := formatDecision(d), "stop web/0@a, start web/0@b"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
