package clustertest_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

func TestForksGetOnlyWhatWasGiven(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*forkableShop){
		"password":      (*forkableShop).testPasswordEndsWithItsReaders,
		"once":          (*forkableShop).testPasswordIsReplacedOnce,
		"admin":         (*forkableShop).testPasswordEndsWithTheAdminToken,
		"secrets":       (*forkableShop).testReplacedSecrets,
		"room":          (*forkableShop).testProductionTakesTheRoom,
		"quota":         (*forkableShop).testProductionTakesTheQuota,
		"compose quota": (*forkableShop).testQuotaStopsSeveralComposeForks,
		"token":         (*forkableShop).testTokenForPreviews,
	} {
		runVirtual(t, name, func(t *testing.T) { test(newForkableShop(t)) })
	}
}

// waitLogin waits until the app web of a fork answers a password with a status.
func (c *forkableShop) waitLogin(fork, password string, want int) {
	c.t.Helper()
	c.Wait(fmt.Sprint("the login at ", fork, " ends in ", want), func() bool {
		req := must(http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://"+c.Brain.HTTP, nil))(c.t)
		req.Host = "web-" + fork + "." + c.Ready.Domain
		req.SetBasicAuth(app.ForkUser, password)
		res := must(clustertest.HTTPClient(c.t).Do(req))(c.t)
		res.Body.Close()
		return res.StatusCode == want
	})
}

func (c *forkableShop) testPasswordEndsWithItsReaders() {
	t, ctx := c.t, c.t.Context()
	first := c.fork("staging").Password
	reader := addUser(t, c.Cluster, "editor", "shop")
	addUser(t, c.Cluster, "editor", "shop", "blog")
	must(reader.Fork(ctx, "staging"))(t)
	c.Brain.Stop()
	c.Brain.Start()

	must(0, c.RemoveUser(ctx, "shop-blog-editor"))(t)
	c.waitLogin("staging", first, http.StatusOK)

	expectWork(t, "the reader's removal", must(c.DryRunRemoveUser(ctx, "shop-editor"))(t).Work, app.WorkForkPassword)
	must(0, c.RemoveUser(ctx, "shop-editor"))(t)
	c.waitLogin("staging", first, http.StatusUnauthorized)
	second := must(c.Fork(ctx, "staging"))(t).Password
	c.waitLogin("staging", second, http.StatusOK)

	third := must(c.ChangeFork(ctx, "staging", app.ForkChange{NewPassword: true}))(t).Password
	c.waitLogin("staging", second, http.StatusUnauthorized)
	c.waitLogin("staging", third, http.StatusOK)
}

func (c *forkableShop) testPasswordIsReplacedOnce() {
	t, ctx := c.t, c.t.Context()
	c.fork("staging")
	reader := addUser(t, c.Cluster, "editor", "shop")
	token := must(reader.AddNamedToken(ctx, api.NamedTokenRequest{Name: "ci"}))(t).Token
	must(reader.Fork(ctx, "staging"))(t)
	must(c.ClientWithToken(token).Fork(ctx, "staging"))(t)
	must(0, c.RemoveUser(ctx, "shop-editor"))(t)

	replacements := 0
	must(0, c.Events(ctx, app.EventQuery{Kind: app.EventAudit + ".released", Limit: -1}, false, func(e app.Event) error {
		if strings.Contains(e.Message, "was replaced") {
			replacements++
		}
		return nil
	}))(t)
	if replacements != 1 {
		t.Errorf("the password was replaced %d times", replacements)
	}
}

func (c *forkableShop) testPasswordEndsWithTheAdminToken() {
	t, ctx := c.t, c.t.Context()
	first := c.fork("staging").Password
	c.waitLogin("staging", first, http.StatusOK)

	admin := c.ClientWithToken(must(c.ChangeAccount(ctx, api.AccountChange{NewToken: true}))(t).Token)
	c.waitLogin("staging", first, http.StatusUnauthorized)
	c.waitLogin("staging", must(admin.Fork(ctx, "staging"))(t).Password, http.StatusOK)
}

func (c *forkableShop) testReplacedSecrets() {
	t, ctx := c.t, c.t.Context()
	must(0, c.update("web.shop", func(a *app.App) {
		a.Env["MAIL_PASSWORD"] = "of-production"
		a.Env["MAIL_URL"] = "smtp://shop:of-production@mail"
	}))(t)
	c.WaitRunning("web.shop", 1)

	change := app.ForkSettingsChange{Set: map[string]string{"MAIL_PASSWORD": "test"}, Secrets: map[string]string{"key": "test-key"}}
	c.expectError(onlyError(c.ChangeForkSettings(ctx, "shop", change)), `shop has no secret "test-key"`)
	must(c.SetSecret(ctx, "test-key.shop", []byte("for tests"), false))(t)
	must(c.ChangeForkSettings(ctx, "shop", change))(t)

	c.fork("staging")
	web := c.server("staging")
	if url, key := web.Getenv("MAIL_URL"), string(web.Secrets[0].Content); url != "smtp://shop:test@mail" || key != "for tests" {
		t.Errorf("the fork has the URL %q and the key %q", url, key)
	}
	if revisions := encoded(must(c.Revisions(ctx, "web.staging"))(t)); strings.Contains(revisions, "of-production") {
		t.Errorf("the fork's revisions have the password: %s", revisions)
	}

	must(0, c.RemoveSecret(ctx, "test-key.shop"))(t)
	c.expectError(onlyError(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "second"})), "--secret key=")
}

func (c *forkableShop) testProductionTakesTheRoom() {
	t, ctx := c.t, c.t.Context()
	c.fork("staging")
	cell := c.Cell("a")
	free := cell.Capacity.MemoryMB - cell.Used.MemoryMB
	c.Create("hog.staging", 1, app.Spec{MemoryMB: free})
	c.WaitRunning("hog.staging", 1)

	waiting := func(name string, memoryMB int) {
		spec := app.Spec{Image: clustertest.Image, MemoryMB: memoryMB}
		must(c.CreateApp(ctx, app.App{Name: name, Spec: spec, Scale: app.Scale{Instances: 1}}))(t)
	}
	waiting("late.staging", 64)
	c.Create("web.bank", 1, app.Spec{MemoryMB: free / 2})
	c.WaitRunning("web.bank", 1)
	must(0, c.update("web.shop", func(a *app.App) { a.MemoryMB = 128 }))(t)
	c.Wait("production has its new version", func() bool { return c.Status("web.shop").App.Rollout.State == app.RolloutDone })

	what := app.Build{Image: "cluster/shop/new", Builder: clustertest.Image}
	build := must(c.CreateBuild(ctx, app.BuildRequest{Build: what, Project: "shop"}))(t)
	c.Wait("the build has a cell", func() bool { return must(c.Task(ctx, build.Name))(t).CurrentAttempt() != nil })

	waiting("huge.bank", free)
	time.Sleep(time.Minute)
	for _, name := range []string{"late.staging", "huge.bank"} {
		if in := c.Status(name).Instances[0]; in.Cause != app.CauseRoom {
			t.Errorf("%s is %s: %s", name, in.State, in.Reason)
		}
	}
}

func (c *forkableShop) testProductionTakesTheQuota() {
	t, ctx := c.t, c.t.Context()
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Quota: &api.QuotaChange{MemoryMB: new(96)}}))(t)
	c.fork("older")
	time.Sleep(time.Second)
	c.fork("newer")

	must(c.Scale(ctx, "web.shop", 2))(t)
	c.WaitRunning("web.shop", 2)
	time.Sleep(time.Minute)
	if older, newer := c.Status("web.older").App, c.Status("web.newer").App; older.Stopped || !newer.Stopped {
		t.Errorf("the older fork is stopped: %t; the newer one: %t", older.Stopped, newer.Stopped)
	}
	if older, newer := must(c.Fork(ctx, "older"))(t), must(c.Fork(ctx, "newer"))(t); older.Stopped || !newer.Stopped {
		t.Errorf("the older fork shows as stopped: %t; the newer one: %t", older.Stopped, newer.Stopped)
	}
	c.expectError(onlyError(c.SetStopped(ctx, "web.newer", false)), "its forks count, too")
	c.expectError(onlyError(c.Scale(ctx, "web.shop", 4)), "the project shop uses 64 MiB")
}

// A stopped Compose service keeps its container, which still counts as an instance.
func (c *forkableShop) testQuotaStopsSeveralComposeForks() {
	t, ctx := c.t, c.t.Context()
	must(0, c.update("web.shop", func(a *app.App) { a.Compose = true }))(t)
	time.Sleep(time.Minute)
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Quota: &api.QuotaChange{MemoryMB: new(96)}}))(t)
	c.fork("older")
	time.Sleep(time.Second)
	c.fork("newer")

	must(c.Scale(ctx, "web.shop", 3))(t)
	time.Sleep(2 * time.Minute)
	if older, newer := c.Status("web.older").App, c.Status("web.newer").App; !newer.Compose || !older.Stopped || !newer.Stopped {
		t.Errorf("got %+v and %+v, want two stopped Compose services", older, newer)
	}
}

func (c *forkableShop) testTokenForPreviews() {
	t, ctx := c.t, c.t.Context()
	c.fork("staging")
	setPreviews(t, c.Cluster, app.PreviewSettings{Data: true})
	request := api.NamedTokenRequest{Name: "ci", Projects: []string{"shop"}, Previews: true}
	ci := c.ClientWithToken(must(addUser(t, c.Cluster, "editor", "shop").AddNamedToken(ctx, request))(t).Token)

	p := must(ci.ProvidePreview(ctx, "shop", app.PreviewRequest{Branch: "pr"}))(t)
	if f := must(ci.AwaitFork(ctx, p.Fork, ignoreStep))(t); f.State != app.ForkReady {
		t.Fatalf("the preview is %s: %s", f.State, f.Error)
	}
	must(ci.Scale(ctx, "web."+p.Fork, 2))(t)

	for what, err := range map[string]error{
		"read production":          onlyError(ci.App(ctx, "web.shop")),
		"scale production":         onlyError(ci.Scale(ctx, "web.shop", 0)),
		"set production's secret":  onlyError(ci.SetSecret(ctx, "key.shop", []byte("x"), false)),
		"change the fork settings": onlyError(ci.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Rehearse: new(true)})),
		"make another fork":        onlyError(ci.CreateFork(ctx, "shop", app.ForkRequest{Name: "copy"})),
		"make a preview public":    onlyError(ci.ChangeFork(ctx, p.Fork, app.ForkChange{Public: new(true)})),
		"read another fork":        onlyError(ci.Fork(ctx, "staging")),
		"remove another fork":      ci.RemoveFork(ctx, "staging"),
		"preview another project":  onlyError(ci.ProvidePreview(ctx, "bank", app.PreviewRequest{Branch: "pr"})),
	} {
		if !errors.Is(err, app.ErrNotFound) && !errors.Is(err, app.ErrForbidden) {
			t.Errorf("%s: got %v", what, err)
		}
	}
	if c.PushImage("cluster/shop/web", ci.Token()) == nil {
		t.Error("the token has pushed production's image")
	}
	if slices.ContainsFunc(must(ci.Apps(ctx))(t), func(s app.Status) bool { return app.ProjectOf(s.App.Name) != p.Fork }) {
		t.Error("the token sees apps outside of its preview")
	}

	must(0, ci.RemoveFork(ctx, p.Fork))(t)
	expectPreviewGone(t, c.Cluster, p.Fork)
}
