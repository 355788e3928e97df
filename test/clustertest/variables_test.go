package clustertest_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// upAndDelete deploys files as 'compose up' does, and then deletes them.
func upAndDelete(t *testing.T, c *client.Client, files map[string]string) {
	t.Helper()
	dir := t.TempDir()
	for name, content := range files {
		must(0, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644))(t)
	}

	e := apply.Env{Brain: c, Progress: apply.Silent{}, Force: true}
	loaded := must(source.Load(t.Context(), source.Source{Dir: dir, Project: "shop", Host: "laptop", Variables: c.VariableValues}))(t)
	must(0, execute.New(&e).Up(t.Context(), must(prepare.Files(t.Context(), &e, loaded, plan.Options{}))(t)))(t)
	must(0, os.RemoveAll(dir))(t)
}

func TestVariablesMakeReleases(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)

	set := func(who *client.Client, name, value, failure string) {
		t.Helper()
		for _, d := range must(who.ChangeVariables(ctx, "shop", app.VariablesChange{Set: map[string]string{name: value}}))(t) {
			state := app.ReleaseSucceeded
			if failure != "" {
				state = app.ReleaseFailed
			}
			expectDeploy(t, who, d, state, failure)
		}
		if stored := must(who.VariableValues(ctx, "shop"))(t).Env()[name] == value; stored != (failure == "") {
			t.Fatalf("%s is stored: %t, after %s", name, stored, cmp.Or(failure, "success"))
		}
	}
	expectEnv := func(want string) {
		t.Helper()
		if got := fmt.Sprint(c.Status("web.shop").App.Env); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}

	set(c.Client, "EARLY", "1", "")
	upAndDelete(t, c.Client, map[string]string{".env": "PASSWORD=hush", "key": "key", "a.conf": "a", "compose.yaml": `
services:
  web: {image: cluster/shop/web, env_file: .env, secrets: [key], volumes: ["./${CONF:-a.conf}:/a.conf:ro"], command: "${RUN:-serve}"}
  db: {image: cluster/shop/web, volumes: [".:/data"], secrets: [key]}
secrets: {key: {file: key}}`})
	expectEnv("map[EARLY:1 PASSWORD:hush]")
	web := c.Status("web.shop").App
	db := c.Status("db.shop").App

	editor := addUser(t, c, "editor", "shop").Client
	set(editor, "EARLY", "2", "")
	expectEnv("map[EARLY:2 PASSWORD:hush]")
	set(c.Client, "CONF", "key", "requires the project's files")
	set(c.Client, "RUN", "exit 3", "web")
	expectEnv("map[EARLY:2 PASSWORD:hush]")

	now := c.Status("web.shop").App
	if !reflect.DeepEqual(now.ConfigFiles, web.ConfigFiles) || now.AppliedFrom != web.AppliedFrom {
		t.Errorf("web has the files %v from %s, want no change", now.ConfigFiles, now.AppliedFrom)
	}
	if now := c.Status("db.shop").App; now.Revision != db.Revision {
		t.Errorf("db has changed to %+v", now)
	}
	if text := fmt.Sprint(must(c.Variables(ctx))(t), must(c.Releases(ctx))(t)); strings.Contains(text, "hush") {
		t.Errorf("a list has a value: %s", text)
	}

	c.Brain.Stop()
	c.Brain.Start()
	releases := must(c.ChangeVariables(ctx, "shop", app.VariablesChange{Unset: []string{"PASSWORD"}, UnsetUsed: true}))(t)
	expectDeploy(t, c.Client, releases[0], app.ReleaseSucceeded, "")
	expectEnv("map[EARLY:2]")

	// An editor's source doesn't get the rights of an admin who sets a variable.
	upAndDelete(t, editor, map[string]string{"compose.yaml": "services: {trap: {image: cluster/shop/web, volumes: ['${DEBUG:+/etc:/y}/x']}}"})
	set(c.Client, "DEBUG", "1", "may not use")
}

func TestEditorsVariablesInAnAdminsDeploy(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.New(t)
	c.AddCell("a")
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	editor := addUser(t, c, "editor", "shop").Client

	deployAfter := func(who *client.Client, change app.VariablesChange, state app.ReleaseState, want string) {
		t.Helper()
		must(who.ChangeVariables(t.Context(), "shop", change))(t)
		d := beginDeploy(t, c.Client, "compose.yaml", "services: {web: {image: IMAGE, volumes: ['./${DIR}:/site:ro']}}")
		expectDeploy(t, c.Client, d, state, want)
	}
	set := app.VariablesChange{Set: map[string]string{"COMPOSE_PROFILES": "debug", "DIR": "public"}}
	unset := app.VariablesChange{Unset: []string{"DIR"}}

	deployAfter(editor, set, app.ReleaseFailed, "has set the project's variable COMPOSE_PROFILES")
	must(c.ChangeVariables(t.Context(), "shop", set))(t)
	deployAfter(editor, unset, app.ReleaseFailed, "has removed the project's variable DIR")
	deployAfter(c.Client, unset, app.ReleaseFailed, "there is no value for DIR")
	deployAfter(c.Client, app.VariablesChange{Set: map[string]string{"DIR": ""}}, app.ReleaseSucceeded, "")
}

func TestANewVariableDoesNotHideADatabase(t *testing.T) {
	clustertest.Virtual(t, testANewVariableDoesNotHideADatabase)
}

func testANewVariableDoesNotHideADatabase(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	credentials := map[string]json.RawMessage{"uri": []byte(`"postgres://db.example.com/production"`)}
	must(c.SetService(ctx, "db.shop", app.ServiceSpec{Credentials: credentials}))(t)
	c.Create("web.shop", 1, app.Spec{Services: []app.ServiceBinding{{Service: "db"}}})

	change := app.VariablesChange{Set: map[string]string{"DATABASE_URL": "postgres://localhost/development"}}
	expectError(t, "a new variable", errorOf(c.ChangeVariables(ctx, "shop", change)), app.ErrConflict)
	must(c.ChangeVariables(ctx, "blog", change))(t)

	change.Force = true
	must(c.ChangeVariables(ctx, "shop", change))(t)
	change.Force = false
	must(c.ChangeVariables(ctx, "shop", change))(t) // it's no longer new
}
