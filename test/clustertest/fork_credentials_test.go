package clustertest_test

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestForksHaveTheirOwn(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*forkableShop){
		"database login":  (*forkableShop).testOwnDatabaseLogin,
		"server password": (*forkableShop).testPasswordChangesInTheData,
		"URLs":            (*forkableShop).testOwnURLs,
	} {
		runVirtual(t, name, func(t *testing.T) { test(newForkableShop(t)) })
	}
}

func (c *forkableShop) refresh(name string, state app.ForkState, problem string) {
	c.t.Helper()
	must(c.RefreshFork(c.t.Context(), name, app.ForkSource{}))(c.t)
	c.await(name, state, problem)
}

func (c *forkableShop) testOwnDatabaseLogin() {
	t, ctx := c.t, c.t.Context()
	db := addDatabasePrograms(t, c.Cluster)
	db.create("db.shop")
	parents := c.Status("db.shop").App.Env
	password := parents["POSTGRES_PASSWORD"]

	must(c.ChangeVariables(ctx, "shop", app.VariablesChange{Set: map[string]string{"PASTED": "db://" + password}, NoDeploy: true}))(t)
	must(c.SetSecret(ctx, "pgpass.shop", []byte("app:"+password), false))(t)
	must(0, c.update("web.shop", func(a *app.App) {
		a.Env["COPY"] = password
		a.Secrets = append(a.Secrets, app.SecretFile{Secret: "pgpass"})
	}))(t)
	time.Sleep(time.Minute)
	c.enableScrub()

	f := c.fork("staging")
	own := db.server.Load().Getenv("POSTGRES_PASSWORD")
	expectOwn := func(when string) {
		t.Helper()
		web := c.server("staging")
		service := db.waitReady("db.staging")
		variables := must(c.VariableValues(ctx, "staging"))(t)
		got := []string{web.Getenv("COPY"), string(web.Secrets[1].Content), string(service.Credentials["password"]), variables.Env()["PASTED"]}
		if !slices.Equal(got, []string{own, "app:" + own, `"` + own + `"`, "db://" + own}) {
			t.Errorf("%s, the server has %s, and its clients have %q", when, own, got)
		}

		all := encoded([]any{service, variables, must(c.Revisions(ctx, "db.staging"))(t), must(c.Revisions(ctx, "web.staging"))(t)})
		if strings.Contains(all, password) || strings.Contains(all, parents["SERVER_CERTIFICATE"]) {
			t.Errorf("%s, the fork has its parent's password or key: %s", when, all)
		}
	}
	expectOwn("at first")
	if !slices.Equal(f.ReplacedSecrets, []string{"pgpass"}) {
		t.Errorf("deploys leave the secrets %q alone", f.ReplacedSecrets)
	}

	c.refresh("staging", app.ForkReady, "")
	expectOwn("after a refresh")
	if db.server.Load().Getenv("POSTGRES_PASSWORD") != own || c.Status("db.shop").App.Env["POSTGRES_PASSWORD"] != password {
		t.Error("a server's password has changed")
	}

	c.Program("sh", func(p *clustertest.Process) int {
		if slices.Contains(p.Args, "ensure_login") {
			return 1
		}
		return 0
	})
	must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "locked"}))(t)
	c.await("locked", app.ForkReady, "db.locked doesn't accept the fork's own password")
}

func (c *forkableShop) testPasswordChangesInTheData() {
	t, ctx := c.t, c.t.Context()
	changes := make(chan string, 10)
	var fails atomic.Bool
	c.Program("sh", func(p *clustertest.Process) int {
		if fails.Load() {
			return 1
		}
		changes <- p.App + " to " + p.Getenv("LATTICE_NEW_POSTGRES_PASSWORD")
		return 0
	})
	expectChange := func(want string) {
		t.Helper()
		if len(changes) != 1 || <-changes != want {
			t.Errorf("want one change, of %s", want)
		}
	}

	must(0, c.update("web.shop", func(a *app.App) {
		a.Env["POSTGRES_PASSWORD"] = "live"
		a.Env["PGDATA"] = "/data"
	}))(t)
	time.Sleep(time.Minute)
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Set: map[string]string{"POSTGRES_PASSWORD": "test"}}))(t)
	c.fork("staging")
	expectChange("web.staging to test")

	must(0, c.update("web.staging", func(a *app.App) { a.Env["POSTGRES_PASSWORD"] = "mine" }))(t)
	time.Sleep(time.Minute)
	c.refresh("staging", app.ForkReady, "")
	expectChange("web.staging to mine")

	fails.Store(true)
	c.refresh("staging", app.ForkFailed, "can't give web.staging the fork's own password")
}

func (c *forkableShop) testOwnURLs() {
	must(0, c.update("web.shop", func(a *app.App) { a.Env["API"] = "https://example.com/v1" }))(c.t)
	time.Sleep(time.Minute)

	f := c.fork("staging")
	if got := c.server("staging").Getenv("API"); !slices.Contains(f.URLs, strings.TrimSuffix(got, "/v1")) {
		c.t.Errorf("the fork at %q sends its visitors to %s", f.URLs, got)
	}
}

func TestADefaultLifetimeCountsFromTheLastUse(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, func(t *testing.T) {
		c, ctx := newForkableShop(t), t.Context()
		before := map[string]time.Time{}
		for name, ttl := range map[string]*app.Duration{"visited": nil, "idle": nil, "fixed": new(app.Duration(24 * time.Hour))} {
			must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: name, ForkChange: app.ForkChange{TTL: ttl, Public: new(true)}}))(t)
			before[name] = c.await(name, app.ForkReady, "").ExpiresAt
		}

		time.Sleep(70 * time.Minute)
		c.waitStatus("web-visited", http.StatusOK)
		c.waitStatus("web-fixed", http.StatusOK)
		time.Sleep(20 * time.Minute)
		for name, expiry := range before {
			if later := must(c.Fork(ctx, name))(t).ExpiresAt.Sub(expiry); (later > time.Hour) != (name == "visited") {
				t.Errorf("%s expires %v later", name, later)
			}
		}

		f := must(c.ChangeFork(ctx, "fixed", app.ForkChange{DefaultTTL: true}))(t)
		if f.FixedExpiry || time.Until(f.ExpiresAt).Round(time.Hour) != app.DefaultForkTTL {
			t.Errorf("with the default again, it's %+v", f.Fork)
		}
	})
}

func TestForksReplaceValuesFromEnvFiles(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	w := newWorkbench(t, c, c.Client)
	w.write("app.env", "STRIPE_KEY=of-production\nPASTED=pay://of-production\nOTHER=1")
	w.write("compose.yaml", `services: {web: {image: IMAGE, env_file: [app.env], environment: {URL: "${LATTICE_URL_WEB}"}}}`)
	must(w.deploy("shop"))(t)
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Set: map[string]string{"STRIPE_KEY": "test"}}))(t)

	expect := func(when, want string) {
		t.Helper()
		env := c.Status("web.staging").App.Env
		if got := env["STRIPE_KEY"] + " " + env["PASTED"] + " " + env["OTHER"]; got != want {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
		if all := encoded(must(c.VariableValues(ctx, "staging"))(t)); strings.Contains(all, "of-production") {
			t.Errorf("%s, the fork's variables are %s", when, all)
		}
	}
	w.forkStaging()
	expect("at first", "test pay://test 1")
	w.expectNoChange("staging")

	w.write("app.env", "STRIPE_KEY=of-production\nPASTED=pay://of-production\nOTHER=2")
	must(w.deploy("staging"))(t)
	expect("after a local deploy", "test pay://test 2")

	for _, d := range must(c.ChangeVariables(ctx, "staging", app.VariablesChange{Set: map[string]string{"STRIPE_KEY": "mine"}}))(t) {
		expectDeploy(t, c.Client, d, app.ReleaseSucceeded, "")
	}
	expect("after a deploy on the brain", "mine pay://test 2")
}

func TestForksOfATemplateGetNewSecrets(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	editor := addUser(t, c, "editor", "shop")
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	must(c.UploadCatalog(ctx, "ours", false, tarOf("wiki/template.toml", `
variables.session = "${password:32}"
config.env = {SESSION_SECRET = "${session}", URL = "db://${session}", ENCRYPTION_KEY = "${base64:32}", DB_NAME = "${password}"}`,
		"wiki/compose.yaml", "services: {web: {image: cluster/shop/web, env_file: .env, volumes: ['data:/data']}}\nvolumes: {data: {}}")))(t)
	result := must(editor.DeployTemplate(ctx, app.TemplateRequest{Template: "wiki", Project: "shop"}))(t)
	expectDeploy(t, c.Client, result.Deploy, app.ReleaseSucceeded, "")
	parents := c.Status("web.shop").App.Env

	expectShared := func(name string, source app.ForkSource, want string) {
		t.Helper()
		must(editor.CreateFork(ctx, "shop", app.ForkRequest{Name: name, Source: source}))(t)
		f := must(editor.AwaitFork(ctx, name, ignoreStep))(t)
		own := c.Status("web." + name).App.Env
		all := encoded([]any{must(c.VariableValues(ctx, name))(t), must(c.Revisions(ctx, "web."+name))(t)})

		var shared []string
		for _, variable := range []string{"DB_NAME", "ENCRYPTION_KEY", "SESSION_SECRET"} {
			if strings.Contains(all, parents[variable]) || len(own[variable]) != len(parents[variable]) {
				shared = append(shared, variable)
			}
		}
		if strings.Join(shared, " ") != want || own["URL"] != "db://"+own["SESSION_SECRET"] || f.Error != "" {
			t.Errorf("%s shares %q, and has %v and the error %q", name, shared, own, f.Error)
		}
	}
	expectShared("bare-shop", app.ForkSource{NoData: true}, "DB_NAME")

	_, err := editor.CreateFork(ctx, "shop", app.ForkRequest{Name: "staging"})
	expectCatalogError(t, err, "ltc fork settings shop --share ENCRYPTION_KEY")
	_, err = editor.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Share: &[]string{"MISSPELT"}})
	expectCatalogError(t, err, "has no variable")
	must(editor.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Share: &[]string{"ENCRYPTION_KEY"}}))(t)
	expectShared("staging-shop", app.ForkSource{}, "DB_NAME ENCRYPTION_KEY")
}
