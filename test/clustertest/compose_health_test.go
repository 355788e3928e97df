package clustertest_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

// composeSpec returns a Compose service without a check.
func composeSpec(greeting string) app.Spec {
	return app.Spec{
		Compose: true, Image: clustertest.Image, Ports: []int{8080}, Check: app.Check{Type: app.CheckNone},
		Env: map[string]string{"GREETING": greeting},
	}
}

// setSpec starts a rollout.
func setSpec(t *testing.T, c *clustertest.Cluster, name string, spec app.Spec) {
	t.Helper()
	a := c.Status(name).App
	a.Spec = spec
	must(c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t)
}

func TestUnhealthyInstancesGetRequestsIfNoneIsHealthy(t *testing.T) {
	clustertest.Virtual(t, testUnhealthyInstancesGetRequestsIfNoneIsHealthy)
}

func testUnhealthyInstancesGetRequestsIfNoneIsHealthy(t *testing.T) {
	c := clustertest.NewWithCell(t)
	dir := t.TempDir()
	spec := composeSpec("hello")
	spec.Readiness = &app.Check{
		Type: app.CheckCommand, Command: "test -f " + dir + "/$GUID", Interval: app.Duration(app.MinCheckInterval), Failures: 2,
	}
	c.Create("web", 2, spec)
	waitHealth := func(want ...app.HealthStatus) {
		c.Wait(fmt.Sprint("the instances are ", want), func() bool {
			return slices.EqualFunc(c.Status("web").Instances, want, func(in app.Instance, h app.HealthStatus) bool { return in.Health == h })
		})
	}
	waitHealth(app.HealthUnhealthy, app.HealthUnhealthy)
	c.WaitRunning("web", 2)

	second := c.Status("web").Instances[1].GUID
	if err := os.WriteFile(filepath.Join(dir, second), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	waitHealth(app.HealthUnhealthy, app.HealthHealthy)
	c.Wait("only the healthy one gets requests", func() bool {
		for range 10 {
			if _, body := c.Get("web", "/"); body != "hello from web/1" {
				return false
			}
		}
		return true
	})
}

func TestUpdateOfAServiceWithoutCheckWaitsUntilItListens(t *testing.T) {
	clustertest.Virtual(t, testUpdateOfAServiceWithoutCheckWaitsUntilItListens)
}

func testUpdateOfAServiceWithoutCheckWaitsUntilItListens(t *testing.T) {
	c := clustertest.NewWithCell(t)
	listen := make(chan struct{})
	c.Program("slow", func(p *clustertest.Process) int {
		select {
		case <-listen:
			if p.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "new") })}) != nil {
				return 1
			}
		case <-p.Stopped:
		}
		<-p.Stopped
		return 0
	})

	c.Create("web", 1, composeSpec("old"))
	spec := composeSpec("")
	spec.Command = []string{"slow"}
	setSpec(t, c, "web", spec)
	c.Wait("the new instance runs", func() bool {
		return slices.ContainsFunc(c.Status("web").Instances, func(in app.Instance) bool { return in.NotListening })
	})

	for range 100 {
		if _, body := c.Get("web", "/"); body != "old from web/0" {
			t.Fatalf("got %q before the new instance listens", body)
		}
	}
	close(listen)
	c.Wait("the new instance answers", func() bool { _, body := c.Get("web", "/"); return body == "new" })
}

func TestFailedChecksAndHooksKeepTheOldVersion(t *testing.T) {
	clustertest.Virtual(t, testFailedChecksAndHooksKeepTheOldVersion)
}

func testFailedChecksAndHooksKeepTheOldVersion(t *testing.T) {
	c := clustertest.NewWithCell(t)
	c.Create("web", 1, composeSpec("old"))
	unhealthy, hooked := composeSpec("new"), composeSpec("new")
	unhealthy.Readiness = &app.Check{Type: app.CheckCommand, Command: "echo no disk; false", Interval: app.Duration(app.MinCheckInterval)}
	hooked.PostStart = []app.Hook{{Command: []string{"sh", "-c", "echo no disk >&2; exit 3"}}}

	for _, spec := range []app.Spec{unhealthy, hooked} {
		setSpec(t, c, "web", spec)
		c.Wait("the update has failed", func() bool { return c.Status("web").App.Rollout.State == app.RolloutFailed })
		if r := c.Status("web").App.Rollout; !strings.Contains(r.Reason, "no disk") {
			t.Errorf("got the reason %q", r.Reason)
		}
		c.WaitRunning("web", 1)
		if _, body := c.Get("web", "/"); body != "old from web/0" {
			t.Errorf("got %q", body)
		}
	}
}

func TestHooksRunInOrder(t *testing.T) { clustertest.Virtual(t, testHooksRunInOrder) }

func testHooksRunInOrder(t *testing.T) {
	c := clustertest.NewWithCell(t)
	file := filepath.Join(t.TempDir(), "hooks")
	hook := func(word string) app.Hook {
		return app.Hook{Command: []string{"sh", "-c", "echo $WORD >>" + file}, Env: map[string]string{"WORD": word}}
	}
	spec := composeSpec("")
	spec.PostStart = []app.Hook{hook("one"), hook("two")}
	spec.PreStop = []app.Hook{hook("stop")}
	c.Create("web", 1, spec)
	if got := string(must(os.ReadFile(file))(t)); got != "one\ntwo\n" {
		t.Errorf("got %q when it runs", got)
	}

	must(c.Scale(t.Context(), "web", 0))(t)
	c.WaitRunning("web", 0)
	if got := string(must(os.ReadFile(file))(t)); got != "one\ntwo\nstop\n" {
		t.Errorf("got %q after its stop", got)
	}
}
