package clustertest_test

import (
	"maps"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

// An app that uses the network of another one runs on its cell, has its address, and starts again with it.
func TestSharedNetwork(t *testing.T) { clustertest.Virtual(t, testSharedNetwork) }

func testSharedNetwork(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.AddCell("b")
	port := clustertest.Port(t) // one that the other app doesn't use
	torrent := app.App{
		Name: "torrent.media", Spec: app.Spec{Image: clustertest.Image, NetworkOf: "vpn", Ports: []int{port}}, Scale: app.Scale{Instances: 1},
	}
	if _, err := c.CreateApp(t.Context(), torrent); err != nil {
		t.Fatal(err)
	}

	c.Wait("it waits for the other app", func() bool {
		all := c.Status("torrent.media").Instances
		return len(all) == 1 && all[0].Cause == app.CauseNetwork
	})

	c.Create("vpn.media", 1, app.Spec{})
	together := func(what string) {
		t.Helper()
		c.Wait(what, func() bool {
			vpn := c.Status("vpn.media").Instances
			torrent := c.Status("torrent.media").Instances
			return len(vpn) == 1 && len(torrent) == 1 && torrent[0].State == app.Running &&
				torrent[0].IP == vpn[0].IP && torrent[0].Cell == vpn[0].Cell
		})

		c.WaitRunning("torrent.media", 1)
		if status, body := c.Get("torrent-media", "/"); status != 200 || body != " from torrent.media/0" {
			t.Errorf("%s: got %d %q", what, status, body)
		}
	}

	together("they run together")
	before := containers(c, "torrent.media")
	if _, err := c.Restart(t.Context(), "vpn.media", 0); err != nil {
		t.Fatal(err)
	}

	c.Wait("the container is another", func() bool { return !maps.Equal(containers(c, "torrent.media"), before) })
	together("they run together after a restart")
	if n := c.Status("torrent.media").Instances[0].Crashes; n != 0 {
		t.Errorf("%d crashes are counted", n)
	}

	from := c.Status("vpn.media").Instances[0].Cell
	if err := c.Drain(t.Context(), from, 0); err != nil {
		t.Fatal(err)
	}

	c.Wait("both have moved", func() bool { return runningOn(c, "vpn.media")[from]+runningOn(c, "torrent.media")[from] == 0 })
	together("they run together on another cell")
}
