package placement_test

import (
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func task(name string, mb int, cell string) placement.Task {
	return placement.Task{Name: name, Cell: cell, App: &app.App{Name: name, Scale: app.Scale{Instances: 1}, Spec: app.Spec{MemoryMB: mb}}}
}

func TestPlanTasks(t *testing.T) {
	two := cells(cell("a", 512), cell("b", 512))
	for _, c := range []struct {
		name  string
		apps  []app.App
		tasks []placement.Task
		cells []app.Cell
		want  string
	}{
		{"spreads", nil, []placement.Task{task("x", 1, ""), task("y", 1, "")}, two, "task x@a, task y@b"},
		{"is never moved", nil, []placement.Task{task("x", 1, "a")}, two, ""},
		{"stays on a draining cell", nil, []placement.Task{task("x", 1, "a")}, cells(draining(cell("a", 512)), two[1]), ""},
		{"is ignored when its cell is gone", nil, []placement.Task{task("x", 1, "gone")}, two, ""},
		{"uses resources", apps(web(1)), []placement.Task{task("x", 300, "a")}, two, "start web/0@b"},
		{"after first instances, before second ones", apps(web(3)), []placement.Task{task("x", 256, "")}, two[:1],
			"start web/0@a, task x@a, unplaceable web/1: needs 256 MiB memory; " +
				"a has 0 MiB memory free, unplaceable web/2: needs 256 MiB memory; a has 0 MiB memory free"},
		{"larger first", nil, []placement.Task{task("x", 200, ""), task("y", 512, "")}, two[:1],
			"task y@a, unplaceable task x: needs 200 MiB memory; a has 0 MiB memory free"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := placement.Plan(placement.Input{Apps: c.apps, Tasks: c.tasks, Cells: c.cells})
			if got := formatDecision(d); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}

	d := placement.Plan(placement.Input{Tasks: []placement.Task{task("big", 600, "")}, Cells: two})
	if len(d.Unplaceable) != 1 || d.Unplaceable[0].Task != "big" || d.Unplaceable[0].App != "" || d.Unplaceable[0].Reason == "" {
		t.Errorf("got %+v, want a refusal of the task", d.Unplaceable)
	}
}
