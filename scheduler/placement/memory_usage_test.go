package placement_test

import (
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func unlimited(a app.App) app.App { a.MemoryMB = 0; return a }

func using(mb int, p placement.Instance) placement.Instance { p.UsedMB = mb; return p }

func TestInstancesWithoutALimitCountWithWhatTheyUse(t *testing.T) {
	const (
		byUsage  = "; it has no memory limit, so its actual usage is counted"
		recreate = "; it doesn't fit beside the old instance: 'ltc update web --strategy recreate' stops that one first"
	)
	one := cells(cell("a", 500))
	two := cells(cell("a", 500), cell("b", 500))
	hog := unlimited(web(1))
	hog.Name = "hog"
	withVolume := unlimited(rolling(1))
	withVolume.Volumes = []app.Volume{{Source: "data", Path: "/data"}}

	for _, c := range []struct {
		name  string
		apps  []app.App
		have  []placement.Instance
		cells []app.Cell
		want  string
	}{
		{"a limit must fit beside it", apps(hog, web(1)), instances(using(300, placed("hog", 0, "a"))), one,
			"unplaceable web/0: needs 256 MiB memory; a has 200 MiB memory free"},
		{"the cell where less is used is better", apps(hog, unlimited(web(1)), func() app.App { a := hog; a.Name = "idle"; return a }()),
			instances(using(300, placed("hog", 0, "a")), using(5, placed("idle", 0, "b"))), two, "start web/0@b"},
		{"nothing moves off a cell that is overbooked", apps(hog), instances(using(900, placed("hog", 0, "a"))), two, ""},
		{"an app that was never measured fits even there", apps(hog, unlimited(web(1))), instances(using(900, placed("hog", 0, "a"))), one,
			"start web/0@a"},
		{"new instances are expected to use the same", apps(unlimited(web(3))), instances(using(200, on(0, "a"))), one,
			"start web/1@a, unplaceable web/2: needs 200 MiB memory; a has 100 MiB memory free" + byUsage},
		{"until they are measured", apps(unlimited(web(3))), instances(using(200, on(0, "a")), unhealthy(on(1, "a"))), one,
			"unplaceable web/2: needs 200 MiB memory; a has 100 MiB memory free" + byUsage},
		{"an update that fits", apps(unlimited(rolling(1))), instances(using(250, on(0, "a"))), one, "start web/0@a r2"},
		{"an update that doesn't", apps(unlimited(rolling(1))), instances(using(300, on(0, "a"))), one,
			"unplaceable web/0: needs 300 MiB memory; a has 200 MiB memory free" + byUsage + recreate},
		{"the same with a limit", apps(rolling(1)), instances(on(0, "a")), cells(cell("a", 300)),
			"unplaceable web/0: needs 256 MiB memory; a has 44 MiB memory free" + recreate},
		{"an update that stops the old instance anyway", apps(withVolume), instances(using(900, idle(on(0, "a")))), one,
			"stop web/0@a, start web/0@a r2"},
	} {
		if got := formatDecision(plan(c.apps, c.have, c.cells)); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestRecreateIsOnlyAdvisedIfItHelps(t *testing.T) {
	in := planInput(apps(rolling(1)), instances(on(0, "a")), cells(cell("a", 300)))
	in.Revisions[app.RevisionKey{App: "web", Number: 2}].MemoryMB = 301
	if got, want := formatDecision(placement.Plan(in)), "unplaceable web/0: needs 301 MiB memory; a has 44 MiB memory free"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
