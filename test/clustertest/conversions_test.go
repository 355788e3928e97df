package clustertest_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestNothingReturnsToAConvertedDirectory(t *testing.T) {
	clustertest.Virtual(t, testNothingReturnsToAConvertedDirectory)
}

func testNothingReturnsToAConvertedDirectory(t *testing.T) {
	ctx := t.Context()
	dir := t.TempDir()
	c := clustertest.New(t)
	c.AddCell("a", "--allow-path", dir)
	original := app.Spec{Image: clustertest.Image, Volumes: []app.Volume{{Source: dir, Path: "/data"}}}
	c.Create("forgotten", 1, original)
	must(c.SetStopped(ctx, "forgotten", true))(t)
	c.Create("db", 1, original)

	c.Create("copy", 1, app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/to", Shared: true}}})
	conversion := app.Conversion{Name: dir, Cell: "a", Volume: app.VolumeKey{Name: "data", Project: app.DefaultProject}}
	db := c.Status("db").App
	db.Volumes = app.Conversions{conversion}.Apply(app.DefaultProject, db.Volumes)
	db.Command = []string{"exit", "1"}
	must(c.UpdateApp(ctx, db, app.RolloutOptions{}, false))(t)

	c.Wait("the rollout has failed", func() bool { return c.Status("db").App.Rollout.State == app.RolloutFailed })
	if a := c.Status("db").App; a.UsesHost() {
		t.Errorf("after a failed rollout: got %v", a.Volumes)
	}

	_, startErr := c.SetStopped(ctx, "forgotten", false)
	_, taskErr := c.CreateTask(ctx, app.Task{Name: "dump", App: app.App{Spec: original}})
	for what, err := range map[string]error{"start": startErr, "task": taskErr} {
		if !strings.Contains(fmt.Sprint(err), "outdated files") {
			t.Errorf("%s on the original: got %v", what, err)
		}
	}
}
