package clustertest_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestTask(t *testing.T) { clustertest.Virtual(t, testTask) }

func testTask(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	for _, tt := range []struct {
		name, code string
		failed     bool
	}{{"good", "0", false}, {"bad", "3", true}} {
		task := app.Task{Name: tt.name, App: app.App{Spec: app.Spec{Image: clustertest.Image, Command: []string{"exit", tt.code, "bye"}}}}
		if _, err := c.CreateTask(t.Context(), task); err != nil {
			t.Fatal(err)
		}
		if got := waitForTask(t, c, tt.name); got.Failed != tt.failed || got.ExitCode == nil {
			t.Errorf("got %+v", got)
		}

		c.Wait("its log has arrived", func() bool { return hasLine(t, c, tt.name, "bye") })
		if _, err := c.CreateTask(t.Context(), task); errors.Is(err, app.ErrExists) == tt.failed {
			t.Errorf("%s again: got %v", tt.name, err)
		}
	}
}

// A task must not be started again after its machine was lost, because it may
// have done its work.
func TestTaskOfLostMachineRunsOnce(t *testing.T) {
	clustertest.Virtual(t, testTaskOfLostMachineRunsOnce)
}

func testTaskOfLostMachineRunsOnce(t *testing.T) {
	c := clustertest.New(t)
	a := c.AddCell("a")
	var starts atomic.Int32
	c.Program("count", func(p *clustertest.Process) int {
		starts.Add(1)
		<-p.Stopped
		return 0
	})

	if _, err := c.CreateTask(t.Context(),
		app.Task{Name: "job", App: app.App{Spec: app.Spec{Image: clustertest.Image, Command: []string{"count"}}}}); err != nil {
		t.Fatal(err)
	}

	c.Wait("the task runs", func() bool { return starts.Load() == 1 })
	c.AddCell("b")
	a.Stop() // the container keeps running
	a.Start()
	c.WaitAlive("a")
	c.Wait("the cell reports that the task still runs", func() bool {
		job, err := c.Task(t.Context(), "job")
		return err == nil && job.State == app.Running
	})

	a.PowerOff()
	a.Start()
	if got := waitForTask(t, c, "job"); !got.Failed || starts.Load() != 1 {
		t.Errorf("started %d times; got %+v", starts.Load(), got)
	}
}

// waitForTask waits until a task has ended.
func waitForTask(t *testing.T, c *clustertest.Cluster, name string) app.Task {
	t.Helper()
	var now app.Task
	c.Wait(name+" has ended", func() bool {
		var err error
		now, err = c.Task(t.Context(), name)
		return err == nil && now.State == app.Completed
	})
	return now
}
