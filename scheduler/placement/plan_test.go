package placement_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

func web(n int) app.App {
	return app.App{
		Name: "web", Spec: app.Spec{Image: "img", MemoryMB: 256}, Scale: app.Scale{Instances: n}, AppStatus: app.AppStatus{Revision: 1},
	}.WithDefaults()
}

// updating returns web during a rollout from revision 1 to 2.
func updating(n int, o app.RolloutOptions) app.App {
	a := web(n)
	a.Revision = 2
	a.Rollout = &app.Rollout{RolloutOptions: o, From: 1, To: 2, State: app.RolloutRunning}
	return a
}

func rolling(n int) app.App  { return updating(n, app.RolloutOptions{Strategy: app.Rolling}) }
func recreate(n int) app.App { return updating(n, app.RolloutOptions{Strategy: app.Recreate}) }
func canary(n int) app.App   { return updating(n, app.RolloutOptions{Strategy: app.Canary}) }

func cell(id string, mb int) app.Cell {
	return app.Cell{ID: id, Zone: "z1", State: app.CellAlive, Capacity: app.Resources{MemoryMB: mb, DiskMB: 1000, Containers: 100}}
}

func in(c app.Cell, zone string) app.Cell        { c.Zone = zone; return c }
func state(c app.Cell, s app.CellState) app.Cell { c.State = s; return c }
func draining(c app.Cell) app.Cell               { c.Draining = true; return c }
func apps(as ...app.App) []app.App               { return as }
func cells(cs ...app.Cell) []app.Cell            { return cs }

func instances(ps ...placement.Instance) []placement.Instance { return ps }

// on returns a healthy instance of web at revision 1.
func on(index int, cell string) placement.Instance { return placed("web", index, cell) }

func placed(name string, i int, c string) placement.Instance {
	return placement.Instance{Health: placement.Healthy, Busy: true,
		Placement: app.Placement{ID: fmt.Sprint(name, i, c), App: name, Index: i, Cell: c, Revision: 1}}
}

// newer returns p at revision 2, placed one second later.
func newer(p placement.Instance) placement.Instance {
	p.Revision = 2
	p.At = p.At.Add(time.Second)
	p.ID = p.ID + "r2"
	return p
}

func later(p placement.Instance) placement.Instance { p.At = p.At.Add(time.Minute); return p }

func unhealthy(p placement.Instance) placement.Instance {
	p.Health = placement.Unhealthy
	return idle(p)
}
func unready(p placement.Instance) placement.Instance { p.Health = placement.Unhealthy; return p }
func unknown(p placement.Instance) placement.Instance { p.Health = placement.Unknown; return idle(p) }
func idle(p placement.Instance) placement.Instance    { p.Busy = false; return p }
func replace(p placement.Instance) placement.Instance { p.Replace = true; return p }
func neverReady(p placement.Instance) placement.Instance {
	p.NeverReady = true
	p.CrashReason = "not ready within 10m0s"
	return unhealthy(p)
}

func crashed(p placement.Instance, n int) placement.Instance {
	p.Crashes = n
	p.CrashReason = "exited with code 1"
	return unhealthy(p)
}

// ended is p after its process has ended for good.
func ended(p placement.Instance, cause app.Cause) placement.Instance {
	p.Ended = &app.Instance{State: app.Completed, Cause: cause}
	p.Busy = false
	if cause != app.CauseCompleted {
		p.Health = placement.Unhealthy
		p.CrashReason = "exited with code 1"
	}
	return p
}

// plan plans with two revisions of every app, which differ only in their number.
func plan(as []app.App, ps []placement.Instance, cs []app.Cell) placement.Decision {
	return placement.Plan(planInput(as, ps, cs))
}

func planInput(as []app.App, ps []placement.Instance, cs []app.Cell) placement.Input {
	f := placement.Input{Apps: as, Instances: ps, Cells: cs, Revisions: map[app.RevisionKey]*app.App{}}
	for _, a := range as {
		for n := uint64(1); n <= max(a.Revision, 2); n++ {
			r := a
			r.Revision = n
			f.Revisions[app.RevisionKey{App: a.Name, Number: n}] = &r
		}
	}
	return f
}

// formatDecision formats a decision as one line.
func formatDecision(d placement.Decision) string {
	var out []string
	add := func(what string, ps []app.Placement) {
		for _, p := range ps {
			s := fmt.Sprintf("%s %s/%d@%s", what, p.App, p.Index, p.Cell)
			if p.Revision > 1 {
				s += fmt.Sprint(" r", p.Revision)
			}
			out = append(out, s)
		}
	}

	add("stop", d.Stop)
	add("drain", d.Drain)
	add("start", d.Start)
	for _, p := range d.Tasks {
		out = append(out, fmt.Sprintf("task %s@%s", p.Name, p.Cell))
	}

	for _, r := range d.Unplaceable {
		what := fmt.Sprintf("%s/%d", r.App, r.Index)
		if r.Task != "" {
			what = "task " + r.Task
		}
		out = append(out, fmt.Sprintf("unplaceable %s: %s", what, r.Reason))
	}

	for _, t := range d.Rollouts {
		out = append(out, strings.TrimSuffix(fmt.Sprintf("%s %s: %s", t.App, t.State, t.Reason), ": "))
	}
	return strings.Join(out, ", ")
}

func TestPlan(t *testing.T) {
	two := cells(cell("a", 512), cell("b", 512))
	big := app.App{Name: "big", Scale: app.Scale{Instances: 1}, Spec: app.Spec{MemoryMB: 500}, AppStatus: app.AppStatus{Revision: 1}}
	for _, c := range []struct {
		name  string
		apps  []app.App
		have  []placement.Instance
		cells []app.Cell
		want  string
	}{
		{"nothing", nil, nil, two, ""},
		{"spreads", apps(web(2)), nil, two, "start web/0@a, start web/1@b"},
		{"leaves running instances alone", apps(web(2)), instances(on(0, "b"), on(1, "b")), two, ""},
		{"leaves an unhealthy instance alone", apps(web(1)), instances(crashed(on(0, "b"), 9)), two, ""},
		{"fills a missing index", apps(web(2)), instances(on(1, "a")), two, "start web/0@b"},
		{"scales down from the highest index", apps(web(1)), instances(on(0, "a"), on(1, "b")), two, "drain web/1@b"},
		{"stops a drained instance", apps(web(1)), instances(on(0, "a"), idle(on(1, "b"))), two, "stop web/1@b"},
		{"stops an unhealthy instance at once", apps(web(1)), instances(on(0, "a"), unhealthy(on(1, "b"))), two, "stop web/1@b"},
		{"lets one that isn't ready finish", apps(web(1)), instances(on(0, "a"), unready(on(1, "b"))), two, "drain web/1@b"},
		{"scales to zero", apps(web(0)), instances(on(0, "a")), two, "drain web/0@a"},
		{"stops removed apps", nil, instances(on(0, "a")), two, "stop web/0@a"},
		{"drains a duplicate index", apps(web(1)), instances(on(0, "a"), on(0, "b")), two, "drain web/0@b"},
		{"keeps the healthy duplicate", apps(web(1)), instances(unhealthy(on(0, "a")), on(0, "b")), two, "stop web/0@a"},
		{"replaces on a dead cell", apps(web(1)), instances(on(0, "a")),
			cells(state(cell("a", 512), app.CellDead), cell("b", 512)), "stop web/0@a, start web/0@b"},
		{"replaces on an unknown cell", apps(web(1)), instances(on(0, "x")), two, "stop web/0@x, start web/0@a"},
		{"waits for a suspect cell", apps(web(2)), instances(unknown(on(0, "a"))),
			cells(state(cell("a", 512), app.CellSuspect), cell("b", 512)), "start web/1@b"},
		{"zones before cells", apps(web(2)), nil,
			cells(in(cell("a", 512), "z1"), in(cell("b", 512), "z1"), in(cell("c", 512), "z2")), "start web/0@a, start web/1@c"},
		{"least used first", apps(web(1), big), instances(placed("big", 0, "a")), cells(cell("a", 1024), cell("b", 1024)), "start web/0@b"},
		{"larger first", apps(web(1), big), nil, cells(cell("a", 512)),
			"start big/0@a, unplaceable web/0: needs 256 MiB memory; a has 12 MiB memory free"},
		{"no cells", apps(web(1)), nil, nil, "unplaceable web/0: no cell has joined yet"},
		{"no room", apps(web(3)), nil, two[:1], "start web/0@a, start web/1@a, unplaceable web/2: needs 256 MiB memory; a has 0 MiB memory free"},
		{"no container left", apps(web(1)), nil, cells(app.Cell{ID: "a", State: app.CellAlive, Capacity: app.Resources{MemoryMB: 999}}),
			"unplaceable web/0: needs 256 MiB memory; a already runs its maximum of 0 containers"},
		{"only a suspect cell", apps(web(1)), nil, cells(state(cell("a", 512), app.CellSuspect)),
			"unplaceable web/0: needs 256 MiB memory; 1 cell does not answer"},

		{"restarts one instance, new before old", apps(web(1)), instances(replace(on(0, "a"))), two, "start web/0@b"},
		{"waits for the replacement", apps(web(1)), instances(replace(on(0, "a")), unhealthy(on(0, "b"))), two, ""},
		{"then drains the old instance", apps(web(1)), instances(replace(on(0, "a")), on(0, "b")), two, "drain web/0@a"},

		{"drains, new before old", apps(web(1)), instances(on(0, "a")), cells(draining(cell("a", 512)), cell("b", 512)), "start web/0@b"},
		{"drains without room", apps(web(1)), instances(on(0, "a")), cells(draining(cell("a", 512)), cell("b", 99)),
			"unplaceable web/0: needs 256 MiB memory; b has 99 MiB memory free; 1 cell is draining"},
		{"drained", apps(web(1)), instances(on(0, "a"), on(0, "b")), cells(draining(cell("a", 512)), cell("b", 512)), "drain web/0@a"},
		{"nothing new on a draining cell", apps(web(1)), nil, cells(draining(cell("a", 512)), cell("b", 512)), "start web/0@b"},

		{"rolls out one of four at a time", apps(rolling(4)), instances(on(0, "a"), on(1, "a"), on(2, "b"), on(3, "b")),
			cells(cell("a", 9999), cell("b", 9999)), "start web/0@a r2"},
		{"rolls out max_in_flight at a time", apps(updating(3, app.RolloutOptions{Strategy: app.Rolling, MaxInFlight: 2})),
			instances(on(0, "a"), on(1, "a"), on(2, "b")), cells(cell("a", 9999), cell("b", 9999)), "start web/0@b r2, start web/1@a r2"},
		{"waits while an instance is changing",
			apps(rolling(2)), instances(on(0, "a"), on(1, "b"), unhealthy(newer(on(0, "b")))), cells(cell("a", 9999), cell("b", 9999)), ""},
		{"continues when it is healthy", apps(rolling(2)), instances(on(0, "a"), on(1, "b"), newer(on(0, "b"))),
			cells(cell("a", 9999), cell("b", 9999)), "drain web/0@a, start web/1@a r2"},
		{"keeps the unhealthy old instance until then",
			apps(rolling(1)), instances(crashed(on(0, "a"), 3), unhealthy(newer(on(0, "b")))), two, ""},
		{"and then stops it", apps(rolling(1)), instances(crashed(on(0, "a"), 3), newer(on(0, "b"))), two, "stop web/0@a"},
		{"rollout done", apps(rolling(1)), instances(newer(on(0, "b"))), two, "web DONE"},
		{"rollout fails when the new revision is never ready",
			apps(rolling(1)), instances(on(0, "a"), neverReady(newer(on(0, "b")))), two, "web FAILED: instance 0: not ready within 10m0s"},
		{"rollout fails when the new revision crashes", apps(rolling(1)), instances(on(0, "a"), crashed(newer(on(0, "b")), 2)), two,
			"web FAILED: instance 0 crashed 2 times: exited with code 1"},
		{"tolerates one crash", apps(rolling(1)), instances(on(0, "a"), crashed(newer(on(0, "b")), 1)), two, ""},

		{"recreate: old instances stop first",
			apps(recreate(2)), instances(on(0, "a"), unhealthy(on(1, "b"))), two, "stop web/1@b, drain web/0@a"},
		{"recreate: waits until they are gone", apps(recreate(2)), instances(on(0, "a")), two, "drain web/0@a"},
		{"recreate: a new instance that is to restart stays until then",
			apps(recreate(1)), instances(on(0, "a"), replace(newer(on(0, "b")))), two, "drain web/0@a"},
		{"recreate: also if it was there first, as after a rollback",
			apps(recreate(1)), instances(replace(newer(on(0, "a"))), later(on(0, "b"))), two, "drain web/0@b"},
		{"recreate: then starts new ones", apps(recreate(2)), nil, two, "start web/0@a r2, start web/1@b r2"},

		{"a completed instance needs no cell", apps(web(1)), instances(ended(on(0, "x"), app.CauseCompleted)), two, ""},
		{"nor is it moved", apps(web(1)), instances(ended(on(0, "a"), app.CauseCompleted)), cells(draining(cell("a", 512)), cell("b", 512)), ""},
		{"nor does it take room", apps(web(2)), instances(ended(on(0, "a"), app.CauseCompleted)), cells(cell("a", 256)), "start web/1@a"},
		{"a restart runs it again", apps(web(1)), instances(replace(ended(on(0, "a"), app.CauseCompleted))), two, "start web/0@a"},
		{"scaled to zero, it goes", apps(web(0)), instances(ended(on(0, "a"), app.CauseCompleted)), two, "stop web/0@a"},
		{"rolls out over a completed instance", apps(rolling(1)), instances(ended(on(0, "a"), app.CauseCompleted)), two, "start web/0@a r2"},
		{"done when the new one has completed",
			apps(rolling(1)), instances(on(0, "a"), ended(newer(on(0, "b")), app.CauseCompleted)), two, "drain web/0@a"},
		{"fails if it fails for good", apps(rolling(1)), instances(on(0, "a"), ended(newer(on(0, "b")), "")), two,
			"web FAILED: instance 0 exited with code 1"},

		{"canary: only index 0", apps(canary(2)), instances(on(0, "a"), on(1, "b")), cells(cell("a", 9999), cell("b", 9999)), "start web/0@a r2"},
		{"canary: pauses", apps(canary(2)), instances(newer(on(0, "a")), on(1, "b")), two, "web PAUSED"},
		{"canary: other indices keep the old revision", apps(canary(3)), instances(newer(on(0, "a")), on(1, "b")), two, "start web/2@a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := formatDecision(plan(c.apps, c.have, c.cells)); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

// An instance that is still stopping uses resources of its cell.
func TestStoppingInstancesUseCapacity(t *testing.T) {
	f := placement.Input{
		Apps: apps(web(1)), Cells: cells(cell("a", 300)), Stopping: map[string]app.Resources{"a": {MemoryMB: 128, Containers: 1}},
	}
	if got, want := formatDecision(placement.Plan(f)), "unplaceable web/0: needs 256 MiB memory; a has 172 MiB memory free"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
