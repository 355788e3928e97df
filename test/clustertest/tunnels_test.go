package clustertest_test

import (
	"slices"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

// Instances have host ports only as long as a router on another machine can't reach them
// through the private network. No request fails while that changes.
func TestHostPortsAreForRoutersWithoutTunnel(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(testing.TB, ...string) *clustertest.Cluster{
		"Brain": clustertest.New, "BrainWithCell": clustertest.NewWithCell,
	} {
		runVirtual(t, name, func(t *testing.T) {
			c := start(t)
			if name == "BrainWithCell" {
				c.Create("alone", 1, app.Spec{})
				if in := c.Status("alone").Instances[0]; in.Ports[0].Host != 0 {
					t.Errorf("on the only machine, an instance has a host port: %+v", in.Ports)
				}
			}

			gate := c.AddCell("gate", "--router")
			c.AddCell("b")
			c.Create("web", 3, app.Spec{})
			c.Wait("the cell's router responds", func() bool { status, _ := gate.Get("web", "/"); return status == 200 })

			for _, works := range []bool{false, true, false} {
				c.SetTunnels(works)
				c.Wait("host ports follow the tunnels", func() bool {
					for _, n := range []*clustertest.Node{c.Brain, gate} {
						if status, text := n.Get("web", "/"); status != 200 {
							t.Fatalf("tunnels work: %t: got status %d: %s", works, status, text)
						}
					}

					for _, in := range c.Status("web").Instances {
						if (in.Ports[0].Host == 0) != works {
							return false
						}
					}
					return works == !slices.Contains(c.Cell("b").Unreachable, "gate")
				})
			}
		})
	}
}
