package clustertest_test

import (
	"slices"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
)

// In an upgrade, a cell may say goodbye before gossip has settled from the brain's restart.
func TestRollingRestartReplacesNothing(t *testing.T) {
	clustertest.Virtual(t, testRollingRestartReplacesNothing)
}

func testRollingRestartReplacesNothing(t *testing.T) {
	c := clustertest.New(t)
	cells := []*clustertest.Node{c.AddCell("a"), c.AddCell("b")}
	c.Create("web", 2, app.Spec{})
	c.WaitRunning("web", 2)

	containers := func() (guids []string) {
		for _, in := range c.Status("web").Instances {
			guids = append(guids, in.GUID)
		}
		return guids
	}
	before := containers()

	for _, gap := range []time.Duration{0, 20 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond} {
		c.Brain.Stop()
		c.Brain.Start()
		for _, cell := range cells {
			time.Sleep(gap)
			cell.Stop()
			time.Sleep(10 * time.Second)
			cell.Start()
		}

		time.Sleep(10 * time.Second)
		c.WaitRunning("web", 2)
		if after := containers(); !slices.Equal(after, before) {
			t.Fatalf("with %v between restarts, the containers %v became %v", gap, before, after)
		}
	}
}
