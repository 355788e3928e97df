package clustertest_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
)

func TestUndoGivesEditorsNoAccess(t *testing.T) { clustertest.Virtual(t, testUndoGivesEditorsNoAccess) }

func testUndoGivesEditorsNoAccess(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a", "--allow-privileged", "--allow-path", "/srv")
	editor := addUser(t, c, "editor", "shop")
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	c.Create("root.shop", 1, app.Spec{Privileged: true})
	c.Create("site.shop", 1, app.Spec{Volumes: []app.Volume{
		{Source: "/srv/shop/data", Path: "/d", ReadOnly: true, Grant: app.Grant{Dir: "/srv/shop", Proof: "x"}},
	}})
	c.WaitRunning("root.shop", 1)
	c.WaitRunning("site.shop", 1)

	ctx := app.WithReleaseKey(t.Context(), "key")
	d := must(editor.BeginRelease(ctx, app.ReleaseRequest{Project: "shop", Trigger: app.TriggerUp, Key: "key"}))(t)
	must(0, editor.RemoveApp(ctx, "site.shop", false))(t)
	a := must(editor.UpdateApp(ctx, c.Status("root.shop").App, app.RolloutOptions{}, false))(t)

	must(0, c.RemoveApp(t.Context(), "root.shop", false))(t)
	time.Sleep(5 * time.Second)
	a.Image = "cluster/shop/web"
	a.Digest = ""
	a.Privileged = false
	a.Declared = &app.Declared{Spec: app.Spec{Ports: make([]int, 10_000)}}
	if _, err := editor.CreateApp(ctx, a); !errors.Is(err, app.ErrInvalid) {
		t.Fatalf("a huge record of the source: got %v, want a refusal", err)
	}

	a.Declared = nil
	must(editor.CreateApp(ctx, a))(t)

	must(0, editor.ReportRelease(ctx, d.ID, app.ReleaseReport{Progress: app.ReportedFailed}))(t)
	expectDeploy(t, c.Client, d, app.ReleaseFailed, "")
	for _, s := range must(c.Apps(t.Context()))(t) {
		if s.App.Privileged || s.App.HasGrants() {
			t.Errorf("%s has its access to the cell again", s.App.Name)
		}
	}
}

// releaseEdit changes web.shop in a local release, and leaves the release open.
func releaseEdit(t *testing.T, c *clustertest.Cluster, who *client.Client, edit func(*app.App)) app.Release {
	t.Helper()
	key := app.NewGUID()
	ctx := app.WithReleaseKey(t.Context(), key)
	apps := []string{"web.shop"}
	d := must(who.BeginRelease(ctx, app.ReleaseRequest{Project: "shop", Trigger: app.TriggerUp, Key: key, Apps: apps, Changed: apps}))(t)

	a := c.Status("web.shop").App
	edit(&a)
	must(who.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
	time.Sleep(app.ReleaseLease / 2)
	return d
}

func TestUndoOfRemovedPrivileges(t *testing.T) { clustertest.Virtual(t, testUndoOfRemovedPrivileges) }

func testUndoOfRemovedPrivileges(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a", "--allow-privileged")
	editor := addUser(t, c, "editor", "shop").Client
	c.Create("web.shop", 1, app.Spec{Privileged: true})

	drop := func(a *app.App) { a.Privileged = false }
	cancel := func(who *client.Client, d app.Release, privileged bool) {
		t.Helper()
		must(0, who.CancelRelease(ctx, d.ID))(t)
		out := expectDeploy(t, c.Client, d, app.ReleaseCancelled, "")
		if got := c.Status("web.shop").App.Privileged; got != privileged {
			t.Fatalf("privileged is %t after:\n%s", got, out)
		}
	}

	cancel(editor, releaseEdit(t, c, c.Client, func(a *app.App) { a.Env = map[string]string{"A": "1"} }), true)
	d := releaseEdit(t, c, c.Client, drop)
	if err := editor.CancelRelease(ctx, d.ID); !errors.Is(err, app.ErrForbidden) {
		t.Fatalf("got %v, want a refusal", err)
	}
	cancel(c.Client, d, true)

	permissions := []app.Permission{app.PermissionPrivileged}
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Allow: permissions}))(t)
	cancel(editor, releaseEdit(t, c, editor, drop), true)
	d = releaseEdit(t, c, editor, drop)
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Disallow: permissions}))(t)
	cancel(editor, d, false)
}

func TestFailureOfAnAdminsRelease(t *testing.T) { clustertest.Virtual(t, testFailureOfAnAdminsRelease) }

func testFailureOfAnAdminsRelease(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a", "--allow-privileged")
	c.Create("web.shop", 1, app.Spec{Privileged: true})

	for _, editorsProject := range []string{"blog", "shop"} {
		addUser(t, c, "editor", editorsProject)
		d := releaseEdit(t, c, c.Client, func(a *app.App) { a.Privileged = false })
		must(0, c.ReportRelease(t.Context(), d.ID, app.ReleaseReport{Progress: app.ReportedFailed}))(t)
		out := expectDeploy(t, c.Client, d, app.ReleaseFailed, "")
		if got := c.Status("web.shop").App.Privileged; got != (editorsProject == "blog") {
			t.Fatalf("with an editor of %s, privileged is %t after:\n%s", editorsProject, got, out)
		}
	}
}

func TestUndoAfterARevocation(t *testing.T) { clustertest.Virtual(t, testUndoAfterARevocation) }

func testUndoAfterARevocation(t *testing.T) {
	c := clustertest.NewWithCell(t)
	editor := addUser(t, c, "editor", "shop")
	permissions := []app.Permission{app.PermissionHostNetwork}
	networks := []string{"proxy"}
	must(c.ChangeProject(t.Context(), "shop", api.ProjectChange{Allow: permissions, AllowNetworks: networks}))(t)
	drain := app.LogDrain{Name: "out.shop", LogReceiver: app.LogReceiver{URL: "https://logs.invalid"}}
	must(editor.PutLogDrain(t.Context(), drain, false))(t)
	c.Create("web.shop", 1, app.Spec{})
	a := c.Status("web.shop").App
	a.Networks = networks
	must(editor.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t)

	failAfter := func(change api.ProjectChange, want int) {
		t.Helper()
		key := app.NewGUID()
		ctx := app.WithReleaseKey(t.Context(), key)
		req := app.ReleaseRequest{Project: "shop", Trigger: app.TriggerUp, Key: key, Changed: []string{"db.shop"}}
		d := must(editor.BeginRelease(ctx, req))(t)
		a.Networks = nil
		must(editor.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
		must(0, editor.RemoveLogDrain(ctx, "out.shop"))(t)
		must(c.ChangeProject(t.Context(), "shop", change))(t)
		c.Brain.Stop()
		c.Brain.Start()

		out := expectDeploy(t, c.Client, d, app.ReleaseInterrupted, "")
		if len(c.Status("web.shop").App.Networks) != want || len(must(c.LogDrains(t.Context()))(t)) != want {
			t.Fatalf("want %d networks and drains after:\n%s", want, out)
		}
	}
	failAfter(api.ProjectChange{}, 1)
	failAfter(api.ProjectChange{Disallow: permissions, DisallowNetworks: networks}, 0)
}

func TestRollbackToADirectory(t *testing.T) { clustertest.Virtual(t, testRollbackToADirectory) }

func testRollbackToADirectory(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a", "--allow-path", "/srv")
	editor := addUser(t, c, "editor", "shop")
	c.Create("web.shop", 1, app.Spec{})

	mount := app.Volume{Source: "/srv/shop/data", Path: "/d", ReadOnly: true, Grant: app.Grant{Dir: "/srv/shop", Proof: "x"}}
	for _, volumes := range [][]app.Volume{{mount}, nil} {
		d := releaseEdit(t, c, c.Client, func(a *app.App) {
			a.Compose = true
			a.Volumes = volumes
		})
		must(0, c.ReportRelease(ctx, d.ID, app.ReleaseReport{Progress: app.ReportedSucceeded}))(t)
	}

	rollBackWith := func(env map[string]string) (app.Release, error) {
		time.Sleep(time.Minute)
		a := c.Status("web.shop").App
		a.Env = env
		must(editor.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
		return c.RollBackProject(ctx, app.ProjectRollback{Project: "shop"})
	}
	if _, err := rollBackWith(map[string]string{"LD_PRELOAD": "x"}); err == nil || !strings.Contains(err.Error(), "an editor may have") {
		t.Fatalf("got %v, want a refusal", err)
	}
	expectDeploy(t, c.Client, must(rollBackWith(nil))(t), app.ReleaseSucceeded, "")
}
