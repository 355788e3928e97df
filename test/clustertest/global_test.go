package clustertest_test

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestGlobalApp(t *testing.T) { clustertest.Virtual(t, testGlobalApp) }

func testGlobalApp(t *testing.T) {
	c := clustertest.New(t)
	a := c.AddCell("a")
	b := c.AddCell("b", "--drain-on-stop", "--drain-on-stop-timeout", "1h")
	if _, err := c.CreateApp(t.Context(),
		app.App{Name: "agent", Spec: app.Spec{Image: clustertest.Image}, Scale: app.Scale{Global: true}}); err != nil {
		t.Fatal(err)
	}

	c.WaitRunning("agent", 2)
	c.AddCell("c")
	c.WaitRunning("agent", 3)
	if got := runningOn(c, "agent"); !maps.Equal(got, map[string]int{"a": 1, "b": 1, "c": 1}) {
		t.Errorf("instances by cell: %v", got)
	}
	if _, err := c.Scale(t.Context(), "agent", 1); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("scale: %v", err)
	}

	containers := func() map[string]string {
		all := map[string]string{}
		for _, in := range c.Status("agent").Instances {
			all[in.Cell] = in.GUID
		}
		return all
	}

	before := containers()
	a.PowerOff()
	c.Wait("the instance waits for its cell", func() bool {
		for _, in := range c.Status("agent").Instances {
			if in.State == app.Unclaimed && strings.Contains(in.Reason, "cell a, which is gone") {
				return true
			}
		}
		return false
	})

	a.Start()
	c.WaitRunning("agent", 3)
	if now := containers(); now["b"] != before["b"] || now["c"] != before["c"] || now["a"] == "" {
		t.Errorf("containers were %v, after a restart of cell a %v", before, now)
	}

	b.Stop() // it must not wait for the instance to move
	if n := b.Containers(); n != 1 {
		t.Errorf("after a drain, cell b has %d containers", n)
	}
}

func TestAppsGoWhereTheHostsFolderIs(t *testing.T) {
	clustertest.Virtual(t, testAppsGoWhereTheHostsFolderIs)
}

func testAppsGoWhereTheHostsFolderIs(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	media := app.App{
		Name: "media", Spec: app.Spec{Image: clustertest.Image, Volumes: []app.Volume{{Source: "/srv/media/films", Path: "/films"}}},
		Scale: app.Scale{Instances: 1},
	}
	if _, err := c.CreateApp(t.Context(), media); err != nil {
		t.Fatal(err)
	}

	c.Wait("it is said which permission is missing", func() bool {
		return strings.Contains(c.Status("media").Instances[0].Reason, "permission to use /srv/media/films")
	})
	c.AddCell("b", "--allow-path", "/srv/media")
	c.WaitRunning("media", 1)
	if got := runningOn(c, "media"); got["b"] != 1 {
		t.Errorf("instances by cell: %v", got)
	}
}
