package app_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
)

func TestBuildsAreSizedForTheCells(t *testing.T) {
	cell := func(id string, memoryMB, diskMB int) app.Cell {
		return app.Cell{ID: id, State: app.CellAlive, Capacity: app.Resources{MemoryMB: memoryMB, DiskMB: diskMB}}
	}
	small := cell("small", 800, 1000)
	large := cell("large", 8000, 100_000)
	busy := cell("busy", 2000, 10_000)
	busy.Used = app.Resources{MemoryMB: 1950, DiskMB: 8192}
	dead := large
	dead.State = app.CellDead
	running := app.BuildRequest{}.Task()
	running.State = app.Running
	running.Attempts = []app.Attempt{{Cell: "busy"}}

	for _, tt := range []struct {
		name  string
		ask   app.BuildRequest
		cells []app.Cell
		tasks []app.Task
		want  string
	}{
		{"the defaults", app.BuildRequest{}, []app.Cell{small, large}, nil, "1024 8192"},
		{"less on a small cell", app.BuildRequest{}, []app.Cell{small, dead}, nil, "700 875"},
		{"what was asked for", app.BuildRequest{MemoryMB: 800, DiskMB: 10}, []app.Cell{small}, nil, "800 10"},
		{"too much", app.BuildRequest{DiskMB: 1001}, []app.Cell{small}, nil, "it needs 1001 MiB of disk, and small has 1000 MiB left"},
		{"a cell that apps have filled", app.BuildRequest{}, []app.Cell{busy}, nil, "it needs 128 MiB of memory, and busy has 50 MiB left"},
		{"after another build", app.BuildRequest{}, []app.Cell{busy}, []app.Task{running}, "939 8192"},
		{"no cell yet", app.BuildRequest{}, nil, nil, "0 0"},
	} {
		r, err := tt.ask.SizedFor(tt.cells, tt.tasks)
		got := fmt.Sprint(r.MemoryMB, r.DiskMB)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestBuildsShareCachesOnlyWithTheSameRights(t *testing.T) {
	name := func(project string, rights ...string) string { return app.Build{Projects: rights}.CacheName(project) }
	all := map[string]bool{}
	for _, cache := range []string{name("a"), name("a", "a"), name("b", "b"), name("a", "a", "b"), name("b", "a", "b"), name("a", "a", "c")} {
		all[cache] = true
	}
	all[app.Build{Projects: []string{"a"}, CommonImages: true}.CacheName("a")] = true
	if len(all) != 7 || name("a") != "" || name("a", "a", "b") != name("a", "b", "a") {
		t.Errorf("got %v", all)
	}
}

func TestBuildsGetAShareOfTheFreeMemory(t *testing.T) {
	cell := func(capacityMB, usedMB, availableMB int) app.Cell {
		c := app.Cell{State: app.CellAlive, HostStatus: &app.HostStatus{MemoryFreeMB: availableMB}}
		c.Capacity.MemoryMB = capacityMB
		c.Used.MemoryMB = usedMB
		return c
	}
	large := []app.Cell{cell(2000, 0, 2000), cell(16000, 4000, 14000)}

	for name, c := range map[string]struct {
		project app.Project
		cells   []app.Cell
		want    int
	}{
		"the emptiest cell":    {app.Project{}, large, 6000},
		"apps without a limit": {app.Project{}, []app.Cell{cell(16000, 0, 5000)}, 2500},
		"a small cell":         {app.Project{}, large[:1], app.DefaultBuildMemoryMB},
		"a huge cell":          {app.Project{}, []app.Cell{cell(99000, 0, 99000)}, 8192},
		"a quota":              {app.Project{Quota: app.Quota{MemoryMB: new(9000)}}, large, app.DefaultBuildMemoryMB},
		"the project's limit":  {app.Project{BuildMemoryMB: 512}, large, 512},
	} {
		if got := (app.BuildRequest{}).WithLimitsOf(c.project, c.cells).PreferredMemoryMB; got != c.want {
			t.Errorf("%s: got %d MiB, want %d", name, got, c.want)
		}
	}
}
