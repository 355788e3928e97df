package placement_test

import (
	"fmt"
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func labelled(c app.Cell, key, value string) app.Cell {
	c.Labels = map[string]string{key: value}
	return c
}

func cpus(c app.Cell, milli int) app.Cell { c.Capacity.CPUMilli = milli; return c }

// withRules returns web with n instances and placement rules.
func withRules(n int, r app.PlacementRules) app.App {
	a := web(n)
	a.PlacementRules = r
	return a
}

func starting(p placement.Instance) placement.Instance { p.Starting = true; return unhealthy(p) }

func TestPlanPlacementRules(t *testing.T) {
	a, b := cell("a", 1024), cell("b", 1024)
	gpu := map[string]string{"gpu": app.AnyLabelValue}
	ssd := map[string]string{"disk": "ssd"}
	db := app.App{Name: "db", Scale: app.Scale{Instances: 1}, Spec: app.Spec{MemoryMB: 64}, AppStatus: app.AppStatus{Revision: 1}}
	half := web(1)
	half.CPUMilli = 500

	for _, c := range []struct {
		name  string
		apps  []app.App
		have  []placement.Instance
		cells []app.Cell
		o     placement.Options
		want  string
	}{
		{"requires a label", apps(withRules(2, app.PlacementRules{Require: gpu})), nil,
			cells(a, labelled(b, "gpu", "x")), placement.Options{}, "start web/0@b, start web/1@b"},
		{"requires another value of a label",
			apps(withRules(1, app.PlacementRules{Require: ssd})), nil, cells(a, labelled(b, "disk", "hdd")), placement.Options{},
			"unplaceable web/0: needs 256 MiB memory; 2 cells lack label disk=ssd"},
		{"preferred label beats empty cell", apps(withRules(1, app.PlacementRules{Prefer: ssd}), db),
			instances(placed("db", 0, "b")), cells(a, labelled(b, "disk", "ssd")), placement.Options{}, "start web/0@b"},
		{"spreading beats preferred label", apps(withRules(2, app.PlacementRules{Prefer: ssd})), nil,
			cells(a, labelled(b, "disk", "ssd")), placement.Options{}, "start web/0@b, start web/1@a"},
		{"preferred label is optional", apps(withRules(1, app.PlacementRules{Prefer: ssd})), nil,
			cells(a, labelled(cell("b", 99), "disk", "ssd")), placement.Options{}, "start web/0@a"},
		{"stays in its zones", apps(withRules(2, app.PlacementRules{Zones: []string{"z2"}})),
			nil, cells(a, in(b, "z2")), placement.Options{}, "start web/0@b, start web/1@b"},
		{"no such zone", apps(withRules(1, app.PlacementRules{Zones: []string{"z3", "z4"}})), nil, cells(a, b),
			placement.Options{}, "unplaceable web/0: needs 256 MiB memory; 2 cells are not in zone z3 or z4"},
		{"avoids another app", apps(withRules(1, app.PlacementRules{Avoid: []string{"db"}}), db),
			instances(placed("db", 0, "a")), cells(a, b), placement.Options{}, "start web/0@b"},
		{"is avoided by another app", apps(withRules(1, app.PlacementRules{Avoid: []string{"db"}}), db),
			instances(on(0, "a")), cells(a, b), placement.Options{}, "start db/0@b"},
		{"no cell without the avoided app",
			apps(withRules(1, app.PlacementRules{Avoid: []string{"db"}}), db), instances(placed("db", 0, "a")), cells(a), placement.Options{},
			"unplaceable web/0: needs 256 MiB memory; 1 cell runs an app that it must avoid"},
		{"one per cell", apps(withRules(3, app.PlacementRules{OnePerCell: true})), nil, cells(a, b), placement.Options{},
			"start web/0@a, start web/1@b, unplaceable web/2: needs 256 MiB memory; 2 cells already run one of its instances"},
		{"one per cell, replaced on the same cell", apps(withRules(1, app.PlacementRules{OnePerCell: true})),
			instances(replace(on(0, "a"))), cells(a), placement.Options{}, "start web/0@a"},
		{"no cpu left", apps(half), nil, cells(cpus(a, 400), cpus(b, 0)), placement.Options{},
			"unplaceable web/0: needs 256 MiB memory and 0.5 cores; the most any of 2 cells has free is 0.4 cores (a)"},
		{"enough cpu", apps(half), nil, cells(cpus(a, 400), cpus(b, 500)), placement.Options{}, "start web/0@b"},
		{"reports all shortages", apps(half), nil, cells(cpus(a, 400), cpus(cell("b", 99), 9000), draining(cell("c", 1024))), placement.Options{},
			"unplaceable web/0: needs 256 MiB memory and 0.5 cores; 1 of 2 cells have too little memory, at most 99 MiB memory (b); " +
				"1 of 2 cells have too little cpu, at most 0.4 cores (a); 1 cell is draining"},
		{"packs", apps(db, app.App{
			Name: "dc", Scale: app.Scale{Instances: 1}, Spec: app.Spec{MemoryMB: 64}, AppStatus: app.AppStatus{Revision: 1},
		}),
			nil, cells(a, b), placement.Options{Pack: true}, "start db/0@a, start dc/0@a"},
		{"packs, but spreads each app", apps(web(2)), nil, cells(a, b), placement.Options{Pack: true}, "start web/0@a, start web/1@b"},
		{"limits starts per cell", apps(web(3)), nil, cells(a, b), placement.Options{MaxStartsPerCell: 1},
			"start web/0@a, start web/1@b, unplaceable web/2: waiting for its turn: 2 cells have room, but 1 instance is already starting on each"},
		{"limits starts in total", apps(web(3)), instances(starting(on(0, "a"))), cells(a, b), placement.Options{MaxStarts: 2},
			"start web/1@b, unplaceable web/2: waiting for its turn: 2 instances are starting, which is the limit"},
		{"continues when one is healthy",
			apps(web(3)), instances(on(0, "a"), starting(on(1, "b"))), cells(a, b), placement.Options{MaxStarts: 2}, "start web/2@a"},
		{"continues when one has failed",
			apps(web(3)), instances(crashed(on(0, "a"), 1), starting(on(1, "b"))), cells(a, b), placement.Options{MaxStarts: 2}, "start web/2@a"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := planInput(c.apps, c.have, c.cells)
			f.Options = c.o
			if got := formatDecision(placement.Plan(f)); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestProjectsStartWhileAnotherUsesUpTheLimits(t *testing.T) {
	other := web(3)
	other.Name = "web.bank"
	for _, o := range []placement.Options{{MaxStarts: 2}, {MaxStartsPerCell: 2}} {
		f := planInput(apps(web(3), other), instances(starting(on(0, "a")), starting(on(1, "a"))), cells(cell("a", 8192)))
		f.Options = o
		f.Tasks = []placement.Task{{Name: "job.blog", App: &other}, {Name: "job.wiki", App: &other}}

		d := placement.Plan(f)
		if len(d.Start) != 1 || d.Start[0].App != "web.bank" || len(d.Tasks) != 1 || len(d.Unplaceable) != 4 {
			t.Errorf("%+v: got %s, want one start each for two other projects", o, formatDecision(d))
		}

		for _, u := range d.Unplaceable {
			if u.Cause != app.CauseTurn {
				t.Errorf("%+v: got %+v", o, u)
			}
		}
	}
}

func TestSharedQuotasShareTheirHeadroom(t *testing.T) {
	other := web(3)
	org := app.SharedQuota{Name: "org", Quota: app.Quota{MemoryMB: new(512)}}
	other.Name = "web.bank"
	f := planInput(apps(web(3), other), nil, cells(cell("a", 8192)))
	projects := []app.Project{{Name: "bank", SharedQuota: org}, {Name: app.DefaultProject, SharedQuota: org}}
	f.Headroom = app.Headrooms(projects, nil, map[string]app.QuotaUsage{"bank": {MemoryMB: 256}})

	for range 2 { // a plan doesn't change its input
		if d := placement.Plan(f); len(d.Start) != 3 {
			t.Errorf("got %s, want 3 starts", formatDecision(d))
		}
	}
}

func TestUnplaceableCauses(t *testing.T) {
	for _, c := range []struct {
		name    string
		options placement.Options
		cells   []app.Cell
		want    app.Cause
	}{
		{"no cell", placement.Options{}, nil, app.CauseRoom},
		{"no room", placement.Options{}, cells(cell("a", 300)), app.CauseRoom},
		{"start limit of all cells", placement.Options{MaxStarts: 1}, cells(cell("a", 1024)), app.CauseTurn},
		{"start limit of one cell", placement.Options{MaxStartsPerCell: 1}, cells(cell("a", 1024)), app.CauseTurn},
	} {
		f := planInput(apps(web(2)), nil, c.cells)
		f.Options = c.options
		unplaceable := placement.Plan(f).Unplaceable
		if len(unplaceable) == 0 {
			t.Fatalf("%s: everything was placed", c.name)
		}

		for _, u := range unplaceable {
			if u.Cause != c.want {
				t.Errorf("%s: got the cause %q of %q, want %q", c.name, u.Cause, u.Reason, c.want)
			}
		}
	}
}

// Of equally good cells the one with the image is chosen, but never a worse one.
func TestImageLocalityBreaksTies(t *testing.T) {
	f := planInput(apps(web(1)), nil, cells(cell("a", 1024), cell("b", 1024), cell("c", 1024)))
	f.Images = map[string][]string{"c": {"other", "img"}}
	if got := formatDecision(placement.Plan(f)); got != "start web/0@c" {
		t.Errorf("got %s, want it where the image is", got)
	}

	f.Instances = instances(placed("web", 1, "c"))
	f.Apps[0].Instances = 2
	if got := formatDecision(placement.Plan(f)); got != "start web/0@a" {
		t.Errorf("got %s, want it spread", got)
	}
}

// TestPlacementsDoNotAllocate compares plans that differ only in the number of instances.
func TestPlacementsDoNotAllocate(t *testing.T) {
	count := func(each int) float64 {
		f := emptyCluster(100, 20, each)
		return testing.AllocsPerRun(10, func() { placement.Plan(f) })
	}
	few, many := count(100), count(900)
	if each := (many - few) / (20 * 800); each > 0.01 {
		t.Errorf("%.3f allocations for a placement: %s", each, fmt.Sprint(few, many))
	}
}
