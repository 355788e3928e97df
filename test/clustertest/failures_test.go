package clustertest_test

import (
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestCrashedInstanceRestartsWithBackoff(t *testing.T) {
	clustertest.Virtual(t, testCrashedInstanceRestartsWithBackoff)
}

func testCrashedInstanceRestartsWithBackoff(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	exit := make(chan int)
	c.Program("crash", func(p *clustertest.Process) int {
		select {
		case code := <-exit:
			return code
		case <-p.Stopped:
			return 0
		}
	})

	c.Create("web", 1, app.Spec{Command: []string{"crash"}, Check: app.Check{Type: app.CheckNone}})
	for crashes := 1; crashes <= 4; crashes++ {
		exit <- 3
		c.Wait("the crash is counted", func() bool {
			in := c.Status("web").Instances[0]
			return in.Crashes == crashes && (in.State == app.Running || crashes == 4)
		})
	}

	in := c.Status("web").Instances[0]
	if in.State != app.Crashed || time.Until(in.RetryAt) < time.Second || in.Reason != "exited with code 3" {
		t.Errorf("after four crashes, got %+v", in)
	}
}

func TestLimitedRestarts(t *testing.T) { clustertest.Virtual(t, testLimitedRestarts) }

func testLimitedRestarts(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	web := app.App{
		Name: "web", Spec: app.Spec{Image: clustertest.Image, Command: []string{"exit", "3"}, Check: app.Check{Type: app.CheckNone}},
		Scale: app.Scale{Instances: 1, Restart: "on-failure:2"},
	}
	if _, err := c.CreateApp(t.Context(), web); err != nil {
		t.Fatal(err)
	}

	c.Wait("it isn't started again", func() bool {
		all := c.Status("web").Instances
		return len(all) == 1 && all[0].State == app.Completed && !all[0].Succeeded()
	})
	c.Wait("its last line has arrived", func() bool { return hasLine(t, c, "web", "it isn't started again") })
	if n := countLines(t, c, "web", "started the container"); n != 3 {
		t.Errorf("it was started %d times, want 3", n)
	}
}

func TestMissingCommand(t *testing.T) { clustertest.Virtual(t, testMissingCommand) }

func testMissingCommand(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	if _, err := c.CreateApp(t.Context(), app.App{
		Name: "web", Spec: app.Spec{Image: clustertest.Image, Command: []string{"/bin/nothing"}}, Scale: app.Scale{Instances: 1},
	}); err != nil {
		t.Fatal(err)
	}
	c.Wait("the start has failed", func() bool { return c.Status("web").Instances[0].Cause == app.CauseCommand })
}

func TestInstancesOfDeadCellMove(t *testing.T) { clustertest.Virtual(t, testInstancesOfDeadCellMove) }

func testInstancesOfDeadCellMove(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	b := c.AddCell("b")
	c.Create("web", 4, app.Spec{})
	b.PowerOff()
	c.Wait("all instances run on the other cell", func() bool { return runningOn(c, "web")["a"] == 4 })
	c.WaitRunning("web", 4)
	if status, _ := c.Get("web", "/"); status != 200 {
		t.Errorf("got status %d", status)
	}

	b.Start()
	c.WaitAlive("b")
	if on := runningOn(c, "web"); on["a"] != 4 {
		t.Errorf("instances moved back: %v", on)
	}
}

// runningOn returns the number of an app's running instances on each cell.
func runningOn(c *clustertest.Cluster, name string) map[string]int {
	on := map[string]int{}
	for _, in := range c.Status(name).Instances {
		if in.State == app.Running && !in.Stopping {
			on[in.Cell]++
		}
	}
	return on
}

func TestRestartsKeepInstances(t *testing.T) { clustertest.Virtual(t, testRestartsKeepInstances) }

func testRestartsKeepInstances(t *testing.T) {
	c := clustertest.New(t)
	a := c.AddCell("a")
	c.AddCell("b")
	c.Create("web", 4, app.Spec{})
	before := containers(c, "web")

	check := func(what string) {
		t.Helper()
		c.WaitRunning("web", 4)
		if status, _ := c.Get("web", "/"); status != 200 {
			t.Errorf("after the restart of %s: got status %d", what, status)
		}
		if now := containers(c, "web"); !maps.Equal(now, before) {
			t.Errorf("after the restart of %s: got containers %v, want %v", what, now, before)
		}
	}
	c.Brain.Stop()
	c.Brain.Start()
	check("the brain")
	a.Stop()
	if status, _ := c.Get("web", "/"); status != 200 {
		t.Errorf("while a cell is stopped: got status %d", status)
	}

	a.Start()
	check("a cell")
}

func TestCellWorksWithoutBrain(t *testing.T) { clustertest.Virtual(t, testCellWorksWithoutBrain) }

func testCellWorksWithoutBrain(t *testing.T) {
	c := clustertest.New(t)
	a := c.AddCell("a", "--router")
	c.Create("web", 1, app.Spec{Env: map[string]string{"GREETING": "hello"}})
	responds := func() bool { _, body := a.Get("web", "/"); return body == "hello from web/0" }
	c.Wait("the cell's router responds", responds)
	c.Brain.PowerOff()
	if !responds() {
		t.Error("the cell's router doesn't respond without the brain")
	}

	a.Get("web", "/exit/1")
	c.Wait("the instance was restarted without the brain", responds)
	a.Stop()
	a.Start()
	c.Wait("the cell's router responds after a restart without the brain", responds)
	c.Brain.Start()
	c.WaitRunning("web", 1)
}

func TestNetworkPartition(t *testing.T) { clustertest.Virtual(t, testNetworkPartition) }

func testNetworkPartition(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	b := c.AddCell("b", "--router")
	c.Create("web", 2, app.Spec{})
	c.Wait("the cell's router responds", func() bool { status, _ := b.Get("web", "/"); return status == 200 })
	b.Disconnect()
	c.Wait("both instances run on the connected cell", func() bool { return runningOn(c, "web")["a"] == 2 })
	b.Reconnect()
	c.WaitAlive("b")
	c.WaitRunning("web", 2)
	c.Wait("the superfluous instance is gone", func() bool { return b.Containers() == 0 })
}

// A process that has done its work is not started again, whatever happens to its cell.
func TestCompletedInstances(t *testing.T) { clustertest.Virtual(t, testCompletedInstances) }

func testCompletedInstances(t *testing.T) {
	c := clustertest.New(t)
	a := c.AddCell("a")
	var starts atomic.Int32
	c.Program("work", func(p *clustertest.Process) int {
		if starts.Add(1) == 1 {
			return 3 // on-failure starts it again
		}
		return 0
	})

	check := app.Check{Type: app.CheckNone}
	create := func(name string, restart app.RestartPolicy, spec app.Spec) {
		t.Helper()
		spec.Image = clustertest.Image
		if _, err := c.CreateApp(t.Context(), app.App{Name: name, Spec: spec, Scale: app.Scale{Instances: 1, Restart: restart}}); err != nil {
			t.Fatal(err)
		}
	}

	create("work", app.RestartOnFailure, app.Spec{Command: []string{"work"}, Check: check})
	create("once", app.RestartNever, app.Spec{Command: []string{"exit", "3", "bye"}, Check: check})
	ended := func() bool {
		work := c.Status("work").Instances
		once := c.Status("once").Instances
		return len(work) == 1 && work[0].Succeeded() && work[0].Cell == "" && len(once) == 1 &&
			once[0].State == app.Completed && once[0].Reason == "exited with code 3"
	}
	c.Wait("both have ended", ended)
	a.PowerOff()
	a.Start()
	c.WaitAlive("a")
	c.Brain.Stop()
	c.Brain.Start()
	a.Stop()
	c.AddCell("b")
	c.Create("web", 1, app.Spec{}) // so that the brain has planned again
	if !ended() || starts.Load() != 2 {
		t.Errorf("started %d times; got %+v", starts.Load(), c.Status("work").Instances)
	}
	if _, err := c.Restart(t.Context(), "work", app.NoIndex); err != nil {
		t.Fatal(err)
	}
	c.Wait("it ran again", func() bool { return starts.Load() == 3 && ended() })
}
