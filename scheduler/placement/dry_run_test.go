package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

// formatDryRun formats a dry run as one line.
func formatDryRun(r app.DryRun) string {
	var parts []string
	list := func(what string, ps []app.Placement) {
		for _, p := range ps {
			parts = append(parts, fmt.Sprintf("%s %d@%s r%d", what, p.Index, p.Cell, p.Revision))
		}
	}

	list("stop", r.Stop)
	list("start", r.Start)
	if r.Keep > 0 {
		parts = append(parts, fmt.Sprint("keep ", r.Keep))
	}

	for _, x := range r.Unplaceable {
		parts = append(parts, fmt.Sprintf("unplaceable %d", x.Index))
	}
	if r.Incomplete {
		parts = append(parts, "incomplete")
	}
	return strings.Join(parts, ", ")
}

func TestDryRun(t *testing.T) {
	cells := []app.Cell{
		{ID: "a", State: app.CellAlive, Capacity: app.Resources{MemoryMB: 512, Containers: 100}},
		{ID: "b", State: app.CellAlive, Capacity: app.Resources{MemoryMB: 512, Containers: 100}},
	}
	web := func(revision uint64, n int, change ...func(*app.App)) app.App {
		a := app.App{Name: "web", Scale: app.Scale{Instances: n}, Spec: app.Spec{MemoryMB: 128}, AppStatus: app.AppStatus{Revision: revision}}
		for _, f := range change {
			f(&a)
		}
		return a
	}

	rolls := func(s app.Strategy) func(*app.App) {
		return func(a *app.App) {
			a.Rollout = &app.Rollout{RolloutOptions: app.RolloutOptions{Strategy: s}, From: 1, To: 2, State: app.RolloutRunning}
		}
	}

	on := func(index int, cell string, h Health) Instance {
		return Instance{
			Placement: app.Placement{ID: fmt.Sprint("p", index), App: "web", Index: index, Cell: cell, Revision: 1}, Health: h, Busy: true,
		}
	}

	two := []Instance{on(0, "a", Healthy), on(1, "b", Healthy)}
	for _, tt := range []struct {
		name   string
		app    app.App
		placed []Instance
		want   string
	}{
		{"create", web(1, 2), nil, "start 0@a r1, start 1@b r1"},
		{"does not fit", web(1, 1, func(a *app.App) { a.MemoryMB = 9999 }), nil, "unplaceable 0"},
		{"fits in part", web(1, 3, func(a *app.App) { a.MemoryMB = 512 }), nil, "start 0@a r1, start 1@b r1, unplaceable 2"},
		{"scale up", web(1, 3), two, "start 2@a r1, keep 2"},
		{"scale down", web(1, 1), two, "stop 1@b r1, keep 1"},
		{"no change", web(1, 2), two, "keep 2"},
		{"rolling", web(2, 2, rolls(app.Rolling)), two, "stop 0@a r1, stop 1@b r1, start 0@a r2, start 1@b r2"},
		{"recreate", web(2, 2, rolls(app.Recreate)), two, "stop 0@a r1, stop 1@b r1, start 0@a r2, start 1@b r2"},
		{"canary", web(2, 2, rolls(app.Canary)), two, "stop 0@a r1, start 0@a r2, keep 1"},
	} {
		old := web(1, 2)
		f := Input{Apps: []app.App{tt.app}, Instances: tt.placed, Cells: slices.Clone(cells), Revisions: map[app.RevisionKey]*app.App{
			{App: "web", Number: 1}: &old, {App: "web", Number: 2}: &tt.app,
		}}
		if tt.app.Revision == 1 {
			f.Revisions = map[app.RevisionKey]*app.App{{App: "web", Number: 1}: &tt.app}
		}
		if got := formatDryRun(DryRun(f, tt.app, func() bool { return true })); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestDryRunTimeout(t *testing.T) {
	a := app.App{Name: "web", Scale: app.Scale{Instances: 1}, AppStatus: app.AppStatus{Revision: 1}}
	f := Input{Apps: []app.App{a}, Cells: []app.Cell{{ID: "a", State: app.CellAlive, Capacity: app.Resources{Containers: 1}}}}
	if r := DryRun(f, a, func() bool { return false }); !r.Incomplete || len(r.Start) != 1 {
		t.Errorf("got %+v", r)
	}
}
