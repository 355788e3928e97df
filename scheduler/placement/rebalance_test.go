package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func formatMoves(ms []app.RebalanceMove) string {
	var out []string
	for _, m := range ms {
		out = append(out, fmt.Sprintf("%s/%d %s→%s", m.App, m.Index, m.From, m.To))
	}
	return strings.Join(out, ", ")
}

func TestPlanRebalance(t *testing.T) {
	roomy := func(id, zone string) app.Cell { return in(cell(id, 1024), zone) }
	a, b := roomy("a", "z1"), roomy("b", "z1")
	labelled := roomy("b", "z1")
	labelled.Labels = map[string]string{"gpu": "yes"}
	gpu := web(1)
	gpu.PlacementRules.Require = map[string]string{"gpu": "yes"}
	single := web(2)
	single.PlacementRules.OnePerCell = true

	solo := func(name string, mb int) app.App {
		return app.App{
			Name: name, Scale: app.Scale{Instances: 1}, Spec: app.Spec{MemoryMB: mb}, AppStatus: app.AppStatus{Revision: 1},
		}.WithDefaults()
	}
	for _, c := range []struct {
		name  string
		apps  []app.App
		have  []placement.Instance
		cells []app.Cell
		want  string
	}{
		{"already balanced", apps(web(2)), instances(on(0, "a"), on(1, "b")), cells(a, b), ""},
		{"one app on one cell", apps(web(2)), instances(on(0, "a"), on(1, "a")), cells(a, b), "web/0 a→b"},
		{"an unused zone", apps(web(2)), instances(on(0, "a"), on(1, "b")), cells(a, b, roomy("c", "z2")), "web/0 a→c"},
		{"apps of one instance", apps(solo("x", 512), solo("y", 256), solo("z", 256)),
			instances(placed("x", 0, "a"), placed("y", 0, "a"), placed("z", 0, "a")), cells(a, b), "x/0 a→b"},
		{"not for a small difference", apps(solo("x", 24), solo("y", 24)), instances(placed("x", 0, "a"), placed("y", 0, "a")), cells(a, b), ""},
		{"placement rules first", apps(gpu), instances(on(0, "a")), cells(a, labelled), "web/0 a→b"},
		{"one per cell", apps(single), instances(on(0, "a"), on(1, "a")), cells(a, b), "web/0 a→b"},
		{"no room", apps(web(2)), instances(on(0, "a"), on(1, "a")), cells(a, cell("b", 99)), ""},
		{"not during a rollout", apps(rolling(2)), instances(on(0, "a"), on(1, "a")), cells(a, b), ""},
		{"not unhealthy instances", apps(web(2)), instances(on(0, "a"), unhealthy(on(1, "a"))), cells(a, b), ""},
		{"not while an instance is moving", apps(web(2)), instances(replace(on(0, "a")), on(1, "a")), cells(a, b), ""},
		{"not from a draining cell, which is emptied anyway", apps(web(2)), instances(on(0, "a"), on(1, "a")), cells(draining(a), b), ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := formatMoves(placement.PlanRebalance(planInput(c.apps, c.have, c.cells), 0)); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

// TestPlanRebalanceConverges fills cells at random, makes all moves, and checks that no
// further move is planned and no cell is overbooked.
func TestPlanRebalanceConverges(t *testing.T) {
	const movesEveryInstance = 2669178933914968126 // and then one of them again

	expectConvergence(t, movesEveryInstance)
	expectConvergence(t, rand.Uint64())
}

func expectConvergence(t *testing.T, seed uint64) {
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for round := range 60 {
		var as []app.App
		var ps []placement.Instance
		var cs []app.Cell
		for i := range 2 + r.IntN(10) {
			cs = append(cs, in(cell(fmt.Sprintf("c%02d", i), 2000+r.IntN(4000)), fmt.Sprint("z", r.IntN(3))))
		}

		used := map[string]int{}
		for i := range r.IntN(20) {
			a := app.App{Name: fmt.Sprint("app", i), Spec: app.Spec{MemoryMB: r.IntN(300)}, AppStatus: app.AppStatus{Revision: 1}}
			for j := range 1 + r.IntN(6) {
				c := cs[r.IntN(1+r.IntN(len(cs)))]
				used[c.ID] += a.MemoryMB
				if used[c.ID] > c.Capacity.MemoryMB {
					break
				}
				a.Instances = j + 1
				ps = append(ps, placed(a.Name, j, c.ID))
			}
			as = append(as, a)
		}

		for _, m := range placement.PlanRebalance(planInput(as, ps, cs), 0) {
			i := slices.IndexFunc(ps, func(p placement.Instance) bool { return p.ID == m.ID && p.Cell == m.From })
			ps[i].Cell = m.To
		}

		clear(used)
		for _, p := range ps {
			a := as[slices.IndexFunc(as, func(a app.App) bool { return a.Name == p.App })]
			used[p.Cell] += a.MemoryMB
		}

		for _, c := range cs {
			if used[c.ID] > max(c.Capacity.MemoryMB, 0)+300 { // the one that overflowed above
				t.Fatalf("round %d: %s has %d of %d MiB", round, c.ID, used[c.ID], c.Capacity.MemoryMB)
			}
		}

		if left := placement.PlanRebalance(planInput(as, ps, cs), 0); len(left) > 0 {
			t.Fatalf("round %d: still to move: %s", round, formatMoves(left))
		}
	}
}
