package clustertest_test

import (
	"slices"
	"sync/atomic"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

func createOneOff(t *testing.T, c *clustertest.Cluster, spec app.Spec, autoRemove bool) {
	t.Helper()
	must(c.CreateApp(t.Context(), app.App{
		Name: "job", Spec: spec, Scale: app.Scale{Instances: 1, Restart: app.RestartNever},
		Origin: app.ComposeOrigin{OneOff: true, AutoRemove: autoRemove},
	}))(t)
}

func TestOneOffIsRemovedWithoutAClient(t *testing.T) {
	clustertest.Virtual(t, testOneOffIsRemovedWithoutAClient)
}

func testOneOffIsRemovedWithoutAClient(t *testing.T) {
	c := clustertest.NewWithCell(t)
	c.Program("job", func(*clustertest.Process) int { return 3 })
	spec := composeSpec("")
	spec.Command = []string{"job"}
	spec.Volumes = []app.Volume{{Source: "data", Path: "/data", Shared: true}, {Source: app.PathVolume("/cache"), Path: "/cache"}}
	createOneOff(t, c, spec, true)
	c.Wait("only its named volume is left", func() bool {
		volumes := must(c.Volumes(t.Context()))(t)
		return len(must(c.Apps(t.Context()))(t)) == 0 && len(volumes) == 1 && volumes[0].Name == "data" && !volumes[0].Removing
	})
}

func TestOneOffOfALostMachineRunsOnce(t *testing.T) {
	clustertest.Virtual(t, testOneOffOfALostMachineRunsOnce)
}

func testOneOffOfALostMachineRunsOnce(t *testing.T) {
	c := clustertest.New(t)
	var runs atomic.Int32
	c.Program("job", func(p *clustertest.Process) int { runs.Add(1); <-p.Stopped; return 0 })
	first := c.AddCell("a")
	spec := composeSpec("")
	spec.Command = []string{"job"}
	createOneOff(t, c, spec, false)
	c.Create("web", 1, app.Spec{})
	c.Wait("it runs", func() bool { return runs.Load() == 1 })
	c.AddCell("b")
	first.PowerOff()
	onB := func(name string) bool {
		return slices.ContainsFunc(c.Status(name).Instances, func(in app.Instance) bool { return in.Cell == "b" })
	}
	c.Wait("the app has moved", func() bool { return onB("web") })
	if onB("job") {
		t.Error("the one-off container has moved, too")
	}
}
