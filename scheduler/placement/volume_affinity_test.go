package placement_test

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func withVolume(a app.App) app.App {
	a.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
	return a
}

// Instances only run on the cell of their volumes, and two instances of the same index
// never share a volume.
func TestPlanVolumeAffinity(t *testing.T) {
	at := func(cell string) map[app.VolumeKey]string {
		return map[app.VolumeKey]string{{App: "web", Name: "data"}: cell}
	}
	one := withVolume(web(1))
	two := cells(cell("a", 1024), cell("b", 1024))
	both := func(a, b string) map[app.VolumeKey]string {
		return map[app.VolumeKey]string{{App: "web", Name: "data"}: a, {App: "web", Name: "log"}: b}
	}
	twice := one
	twice.Volumes = append([]app.Volume{{Source: "log", Path: "/log"}}, one.Volumes...)
	larger := withVolume(rolling(1))
	larger.MemoryMB = 600

	for _, tt := range []struct {
		name    string
		app     app.App
		placed  []placement.Instance
		cells   []app.Cell
		volumes map[app.VolumeKey]string
		want    string
		reason  string
	}{
		{"no volume yet", one, nil, two, nil, "start web/0@a", ""},
		{"runs where its volume is", one, nil, two, at("b"), "start web/0@b", ""},
		{"ignores the volume of another index",
			one, nil, two, map[app.VolumeKey]string{{App: "web", Name: "data", Index: 1}: "b"}, "start web/0@a", ""},
		{"no room there", one, nil, cells(cell("a", 1024), cell("b", 100)), at("b"), "unplaceable web/0",
			"volume web/data/0 is on cell b and nowhere else: needs 256 MiB memory; b has 100 MiB memory free"},
		{"the cell is gone", one, nil, two, at("c"), "unplaceable web/0",
			"cell c, which is gone: it waits until the cell is back; 'ltc volume remove web/data/0'"},
		{"the cell does not answer", one, nil, cells(cell("a", 1024), state(cell("b", 1024), app.CellSuspect)),
			at("b"), "unplaceable web/0", "which does not answer"},
		{"the cell is draining", one, instances(on(0, "b")), cells(cell("a", 1024), draining(cell("b", 1024))),
			at("b"), "unplaceable web/0", "is draining, and stays there"},
		{"volumes on two cells", twice, nil, two, both("a", "b"), "unplaceable web/0", "web/log/0 is on cell b and web/data/0 on cell a"},
		{"a second volume joins the first", twice, nil, two, at("b"), "start web/0@b", ""},
		{"a dead cell keeps the placement",
			one, instances(on(0, "b")), cells(cell("a", 1024), state(cell("b", 1024), app.CellDead)), at("b"), "unplaceable web/0", "which is gone"},
		{"unless it is surplus", withVolume(web(0)), instances(on(0, "b")),
			cells(cell("a", 1024), state(cell("b", 1024), app.CellDead)), at("b"), "stop web/0@b", ""},
		{"or its volume was removed", one, instances(on(0, "b")),
			cells(cell("a", 1024), state(cell("b", 1024), app.CellDead)), nil, "stop web/0@b, start web/0@a", ""},
		{"an update drains it first", withVolume(rolling(1)), instances(on(0, "a")), two, at("a"), "drain web/0@a", ""},
		{"then stops it and starts the new instance",
			withVolume(rolling(1)), instances(idle(on(0, "a"))), two, at("a"), "stop web/0@a, start web/0@a r2", ""},
		{"reuses the resources of the old instance",
			withVolume(rolling(1)), instances(idle(on(0, "a"))), cells(cell("a", 300)), at("a"), "stop web/0@a, start web/0@a r2", ""},
		{"no room for a larger instance",
			larger, instances(idle(on(0, "a"))), cells(cell("a", 500)), at("a"), "unplaceable web/0", "needs 600 MiB memory"},
		{"one at a time", withVolume(rolling(4)),
			instances(unhealthy(newer(on(0, "a"))), on(1, "a"), on(2, "a"), on(3, "a")), two, at("a"), "", ""},
		{"an unhealthy instance is replaced on the same cell",
			one, instances(replace(unhealthy(on(0, "b")))), two, at("b"), "stop web/0@b, start web/0@b", ""},
	} {
		f := planInput(apps(tt.app), tt.placed, tt.cells)
		f.VolumeCells = tt.volumes
		f.Revisions[app.RevisionKey{App: "web", Number: 1}].MemoryMB = 256

		d := placement.Plan(f)
		if got := formatDecision(d); !strings.HasPrefix(strings.Join(strings.Fields(got), " "), tt.want) || (tt.want == "" && got != "") {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
		if tt.reason != "" &&
			(len(d.Unplaceable) != 1 || !strings.Contains(d.Unplaceable[0].Reason, tt.reason) || d.Unplaceable[0].Cause != app.CauseVolume) {
			t.Errorf("%s: refused %+v, want %q", tt.name, d.Unplaceable, tt.reason)
		}
	}
}

// Apps that share a volume of their project run on one cell.
func TestPlanSharedVolumes(t *testing.T) {
	sharing := func(a app.App, names ...string) app.App {
		for _, name := range names {
			source, readOnly := strings.CutSuffix(name, ":ro")
			a.Volumes = append(a.Volumes, app.Volume{Source: source, Path: "/" + source, Shared: true, ReadOnly: readOnly})
		}
		return a
	}

	named := func(name string, a app.App) app.App { a.Name = name; return a }
	volumes := func(cellsOf ...string) map[app.VolumeKey]string {
		at := map[app.VolumeKey]string{}
		for _, text := range cellsOf {
			name, cell, _ := strings.Cut(text, "@")
			at[app.VolumeKey{Project: "default", Name: name}] = cell
		}
		return at
	}

	two := cells(cell("a", 1024), cell("b", 1024))
	for _, tt := range []struct {
		name    string
		apps    []app.App
		placed  []placement.Instance
		cells   []app.Cell
		volumes map[app.VolumeKey]string
		want    string
	}{
		{"all instances of all apps", apps(sharing(web(2), "data"), named("x", sharing(web(1), "data:ro"))), nil, two, nil,
			"start web/0@a, start x/0@a, start web/1@a"},
		{"a later app joins", apps(sharing(web(2), "data")), nil, two, volumes("data@b"), "start web/0@b, start web/1@b"},
		{"new volumes join the project's volumes", apps(sharing(web(1), "new")), nil, two, volumes("data@b"), "start web/0@b"},
		{"if there is room", apps(sharing(web(1), "new")), nil, cells(cell("a", 1024), cell("b", 100)), volumes("data@b"), "start web/0@a"},
		{"not another project's", apps(named("web.shop", sharing(web(1), "data"))), nil, two, volumes("data@b"), "start web.shop/0@a"},
		{"unless it is named", apps(named("web.shop", sharing(web(1), "data.default"))), nil, two, volumes("data@b"), "start web.shop/0@b"},
		{"the cell is gone", apps(sharing(web(1), "data")), nil, two, volumes("data@c"),
			"unplaceable web/0: its volume data is on cell c, which is gone"},
		{"the cell is draining", apps(sharing(web(1), "data")), instances(on(0, "b")), cells(cell("a", 1024), draining(cell("b", 1024))),
			volumes("data@b"), "unplaceable web/0: its volume data is on cell b, which is draining"},
		{"an app that writes is stopped before its update",
			apps(sharing(rolling(1), "data")), instances(idle(on(0, "a"))), two, volumes("data@a"), "stop web/0@a, start web/0@a r2"},
		{"an app that only reads is not",
			apps(sharing(rolling(1), "data:ro")), instances(idle(on(0, "a"))), two, volumes("data@a"), "start web/0@a r2"},
	} {
		f := planInput(tt.apps, tt.placed, tt.cells)
		f.VolumeCells = tt.volumes
		d := placement.Plan(f)
		got := formatDecision(d)
		if !strings.HasPrefix(got, tt.want) || (len(d.Unplaceable) == 0 && got != tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestPlanPrivilegedApps(t *testing.T) {
	a := web(1)
	a.Privileged = true
	trusting := cell("b", 1024)
	trusting.AllowsPrivileged = true
	if got := formatDecision(plan(apps(a), nil, cells(cell("a", 1024), trusting))); got != "start web/0@b" {
		t.Errorf("got %s", got)
	}

	d := plan(apps(a), nil, cells(cell("a", 1024), cell("b", 1024)))
	if len(d.Unplaceable) != 1 || !strings.Contains(d.Unplaceable[0].Reason, "2 cells do not allow privileged apps") {
		t.Errorf("got %s %+v", formatDecision(d), d.Unplaceable)
	}
}
