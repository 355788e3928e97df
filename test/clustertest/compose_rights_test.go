package clustertest_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// Otherwise a project could wait for another to publish a port, and then get its connections.
func TestAnExitedServiceCannotTakeItsPortBack(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	must(c.SetSecret(ctx, "key.shop", []byte("1"), false))(t)
	a := app.App{Name: "once.shop", Spec: composeSpec(""), Scale: app.Scale{Instances: 1, Restart: app.RestartNever}}
	a.Command = []string{"exit", "0"}
	a.Secrets = []app.SecretFile{{Secret: "key"}}
	a.PortRoutes = []app.PortRoute{{}}
	a = must(c.CreateApp(ctx, a))(t)
	waitContainer(c, a.Name, app.ContainerExited, 1)
	must(c.CreateApp(ctx, app.App{
		Name: "web.blog", Spec: composeSpec(""), Scale: app.Scale{Instances: 1}, Routing: app.Routing{PortRoutes: a.PortRoutes},
	}))(t)

	_, restart := c.Restart(ctx, a.Name, -1)
	_, one := c.Restart(ctx, a.Name, 0)
	_, scale := c.Scale(ctx, a.Name, 2)
	for what, err := range map[string]error{"restart": restart, "restart of an instance": one, "scale": scale} {
		if !errors.Is(err, app.ErrPortInUse) {
			t.Errorf("%s: got %v, want a refusal because of the port", what, err)
		}
	}
	must(c.SetSecret(ctx, "key.shop", []byte("2"), false))(t)
	if !c.Status(a.Name).App.Stopped {
		t.Error("a new secret starts it")
	}
}

func TestServicesThatIgnoreAStopCanOnlyDoubleTheQuota(t *testing.T) {
	clustertest.Virtual(t, testServicesThatIgnoreAStopCanOnlyDoubleTheQuota)
}

func testServicesThatIgnoreAStopCanOnlyDoubleTheQuota(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	c.Program("stubborn", func(p *clustertest.Process) int { <-p.Killed; return 137 })
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Quota: &api.QuotaChange{MemoryMB: new(128)}}))(t)

	for _, name := range []string{"a.shop", "b.shop", "c.shop"} {
		createService(t, c, name, app.RestartOnFailure, "stubborn")
		waitContainer(c, name, app.ContainerRunning, 0)
		order(t, c, name, app.OrderKill)
		waitContainer(c, name, app.ContainerExited, 1)
	}

	start := func(name string) bool {
		_, err := c.Order(ctx, name, app.Order{Action: app.OrderStart})
		return err == nil
	}

	for _, name := range []string{"a.shop", "b.shop"} {
		c.Wait(name+" starts", func() bool { return start(name) })
		waitContainer(c, name, app.ContainerRunning, 1)
		must(c.Order(ctx, name, app.Order{Action: app.OrderStop, Timeout: new(app.Duration(time.Hour))}))(t)
	}

	if start("c.shop") {
		t.Fatal("three containers run under a quota for one")
	}

	order(t, c, "a.shop", app.OrderKill)
	order(t, c, "b.shop", app.OrderKill)
	c.Wait("c.shop starts", func() bool { return start("c.shop") })
}

// The hook would run when an admin starts the service.
func TestHooksCannotUseImagesOfOtherProjects(t *testing.T) {
	clustertest.Virtual(t, testHooksCannotUseImagesOfOtherProjects)
}

func testHooksCannotUseImagesOfOtherProjects(t *testing.T) {
	ann := addUser(t, clustertest.New(t), "editor", "shop")
	a := app.App{Name: "web.shop", Spec: composeSpec("")}
	a.Image = "cluster/shop/web"
	a.PreStart = []app.Hook{{Image: "cluster/blog/web"}}
	if _, err := ann.CreateApp(t.Context(), a); err == nil || !strings.Contains(err.Error(), "can't use the image cluster/blog/web") {
		t.Errorf("got %v, want a refusal", err)
	}
}
