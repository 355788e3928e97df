package clustertest_test

import (
	"maps"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

func TestRestoredBrain(t *testing.T) { clustertest.Virtual(t, testRestoredBrain) }

func testRestoredBrain(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.Create("web", 2, app.Spec{})
	before := containers(c, "web")
	if err := c.PushImage("cluster/later", c.Ready.Token); err != nil {
		t.Fatal(err)
	}

	backup := c.Backup()
	if _, err := c.CreateApp(t.Context(),
		app.App{Name: "later", Spec: app.Spec{Image: "cluster/later"}, Scale: app.Scale{Instances: 1}}); err != nil {
		t.Fatal(err)
	}

	c.WaitRunning("later", 1)
	c.Brain.Stop()
	c.Restore(backup)
	c.Brain.Start()
	c.WaitRunning("web", 2)
	if now := containers(c, "web"); !maps.Equal(now, before) {
		t.Errorf("got containers %v, want %v", now, before)
	}

	// What is newer than the backup keeps running until somebody decides.
	c.Wait("there is a stray", func() bool {
		strays, err := c.Strays(t.Context())
		return err == nil && len(strays) == 1
	})
	if p, err := c.PruneImages(t.Context(), api.PruneRequest{IncludePushed: true}); err != nil || len(p.Images) > 0 {
		t.Errorf("the image of a stray is not in use: %+v, %v", p, err)
	}
	if _, err := c.AdoptStrays(t.Context(), "later"); err != nil {
		t.Fatal(err)
	}
	c.WaitRunning("later", 1)
}
