package placement_test

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func withSource(a app.App, source string) app.App {
	a.Volumes = append(a.Volumes, app.Volume{Source: source, Path: "/files"})
	return a
}

func TestPlanPathAffinity(t *testing.T) {
	host := func(id string, mb int) app.Cell {
		c := cell(id, mb)
		c.HostResources = app.HostResources{Paths: []string{"/srv", "/nas"}}
		if id != "a" {
			c.HostResources.Shared = []string{"/nas"}
		}
		return c
	}

	writers := []app.HostPathWriter{{App: "web"}}
	records := map[string]app.HostPaths{"default": {
		{Project: "default", Path: "/nas", Cell: "b", Shared: true, Writers: writers},
		{Project: "default", Path: "/srv/db", Cell: "b", Writers: writers},
	}}
	b := host("b", 300)
	db := withSource(web(1), "/srv/db")
	reader := withSource(web(1), "/srv/db")
	reader.Volumes[0].ReadOnly = true
	running := instances(idle(on(0, "b")))
	const waits = "unplaceable web/0: its data in /srv/db is on cell b"

	for _, tt := range []struct {
		name   string
		app    app.App
		placed []placement.Instance
		b      app.Cell
		want   string
	}{
		{"it starts where its data is", db, nil, b, "start web/0@b"},
		{"so does a reader", reader, nil, b, "start web/0@b"},
		{"new replicas share a directory", withSource(web(2), "/srv/new"), nil, b, "start web/0@a, start web/1@a"},
		{"an update stops first", withSource(rolling(1), "/srv/db"), running, b, "stop web/0@b, start web/0@b r2"},
		{"a new path stays on the machine", withSource(rolling(1), "/srv/new"), running, b, "stop web/0@b, start web/0@b r2"},
		{"its cell is dead", db, running, state(b, app.CellDead), waits + ", which doesn't answer"},
		{"its cell is unknown", db, nil, host("d", 300), waits + ", which doesn't answer"},
		{"its cell is draining", db, running, draining(b), waits + ", which is draining"},
		{"its cell is full", db, nil, host("b", 100), waits + ": needs 256 MiB"},
		{"its volume is elsewhere", withSource(withVolume(web(1)), "/srv/db"), nil, b, waits + ", but its volumes"},
		{"a shared path outlives its cell", withSource(web(1), "/nas"), running, state(b, app.CellDead), "stop web/0@b, start web/0@c"},
		{"a shared path is drained", withSource(web(1), "/nas"), running, draining(b), "stop web/0@b, start web/0@c"},
		{"NFS is handed over", withSource(rolling(1), "nfs://nas/db"), running, b, "stop web/0@b, start web/0@a r2"},
	} {
		in := planInput(apps(tt.app), tt.placed, cells(host("a", 4096), tt.b, host("c", 1024)))
		in.HostPaths = records
		in.VolumeCells = map[app.VolumeKey]string{{App: "web", Name: "data"}: "a"}
		if got := formatDecision(placement.Plan(in)); !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
