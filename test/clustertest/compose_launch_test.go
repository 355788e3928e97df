package clustertest_test

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/inspect"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
)

// A script may act as soon as it sees a container's first output, which can arrive before the cell's report.
func TestCommandsWaitForALaunch(t *testing.T) { clustertest.Virtual(t, testCommandsWaitForALaunch) }

func testCommandsWaitForALaunch(t *testing.T) {
	ctx := t.Context()
	c := clustertest.New(t)
	cell := c.AddCell("a")
	engine := apply.Env{Brain: c.Client, Progress: apply.Silent{}}
	project := source.ComposeProject{Name: "shop"}

	running := make(chan struct{}, 1)
	c.Program("unreported", func(p *fakehost.Process) int {
		cell.Disconnect()
		running <- struct{}{}
		return fakehost.Serve(p)
	})

	// launch returns when the service has a process. The brain hears of it after the delay.
	launch := func(service string, delay time.Duration) {
		a := app.App{Name: project.AppName(service), Spec: composeSpec(""), Scale: app.Scale{Instances: 1, Restart: app.RestartNever}}
		a.ApplySet = project.Name
		a.Command = []string{"unreported"}
		must(c.CreateApp(ctx, a))(t)
		<-running

		timer := time.AfterFunc(delay, cell.Reconnect)
		t.Cleanup(func() { timer.Stop() })
	}

	launch("exec", time.Second)
	if _, err := inspect.RunningContainer(ctx, &engine, project, "exec", 0); err != nil {
		t.Errorf("exec: %v", err)
	}

	launch("port", time.Second)
	_, err := inspect.PublishedPort(ctx, &engine, project, inspect.ComposePort{Service: "port", Port: 80})
	if err == nil || !strings.Contains(err.Error(), "no port 80") {
		t.Errorf("port: got %v, want a running container without that port", err)
	}

	launch("pause", time.Second)
	err = control.Pause(ctx, &engine, project, []string{"pause"}, true)
	if in := c.Status("pause.shop").Instances[0]; err != nil || !in.Paused {
		t.Errorf("pause: the container is %s, with the error %v", in.ContainerState(), err)
	}

	launch("kill", time.Second)
	if found, err := control.Kill(ctx, &engine, project, []string{"kill"}, "SIGKILL", false); err != nil || !found {
		t.Errorf("kill: found a container: %t, with the error %v", found, err)
	}

	launch("lost", time.Hour)
	began := time.Now()
	_, err = inspect.RunningContainer(ctx, &engine, project, "lost", 0)
	if err == nil || !strings.Contains(err.Error(), "is not running") || time.Since(began) > 11*time.Second {
		t.Errorf("without a report: got %v after %v", err, time.Since(began))
	}
}
