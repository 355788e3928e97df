package clustertest_test

import (
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/execute"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

const versionedFile = `name: shop
services:
  db: {image: "cluster/shop/web:${DB:-1}", expose: [8080]}
  idle: {image: "cluster/shop/web:1", expose: [8080], environment: ["A=${A:-}"]}
  seed: {image: "cluster/shop/web:1", command: [job, "${JOB:-1}"]}
  migrate: {image: "cluster/shop/web:1", command: [job, "${JOB:-1}"]}
  web:
    image: cluster/shop/web:1
    expose: [8080]
    environment: ["B=${B:-}"]
    depends_on: {migrate: {condition: service_completed_successfully}}
`

func TestVariablesChangeNothingElse(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	dir := t.TempDir()
	must(0, c.PushImage("cluster/shop/web:1", c.Ready.Token))(t)
	must(0, c.PushImage("cluster/shop/web:2", c.Ready.Token))(t)
	must(0, os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(versionedFile), 0o600))(t)

	var runs atomic.Int32
	c.Program("job", func(p *clustertest.Process) int {
		runs.Add(1)
		if p.Args[1] == "fails" {
			return 1
		}
		return 0
	})

	up := func(name, value string, services ...string) error {
		e := apply.Env{Brain: c.Client, Progress: apply.Silent{}, Force: true}
		src := source.Source{Dir: dir, Host: "a", Env: map[string]string{name: value}, Variables: c.VariableValues}
		defer c.Wait("the seed has run", func() bool {
			s := c.Status("seed.shop")
			return len(s.Instances) == 1 && s.Instances[0].Revision == s.App.Revision && s.Instances[0].Succeeded()
		})
		return execute.New(&e).Up(ctx, must(prepare.Files(ctx, &e, must(source.Load(ctx, src))(t), plan.Options{Services: services}))(t))
	}
	set := func(name, value string, want app.ReleaseState, text string) {
		t.Helper()
		releases := must(c.ChangeVariables(ctx, "shop", app.VariablesChange{Set: map[string]string{name: value}}))(t)
		expectDeploy(t, c.Client, releases[0], want, text)
	}

	must(0, up("JOB", "1"))(t)
	must(0, up("JOB", "2"))(t)
	must(c.SetStopped(ctx, "idle.shop", true))(t)
	rollback := must(c.RollBackProject(ctx, app.ProjectRollback{Project: "shop"}))(t)
	expectDeploy(t, c.Client, rollback, app.ReleaseSucceeded, "seed.shop goes back without being run")
	set("A", "1", app.ReleaseSucceeded, "")
	set("B", "1", app.ReleaseSucceeded, "migrate.shop stays as it is")
	if isStopped := c.Status("idle.shop").App.Stopped; runs.Load() != 4 || !isStopped {
		t.Errorf("the two jobs of two versions have run %d times, and idle is stopped: %t", runs.Load(), isStopped)
	}

	must(0, up("DB", "2", "migrate", "seed"))(t)
	if up("JOB", "fails", "web") == nil {
		t.Fatal("the migration hasn't failed")
	}
	set("A", "2", app.ReleaseSucceeded, "db.shop stays as it is")
	if db := c.Status("db.shop").App; db.Revision != 1 {
		t.Errorf("the database was upgraded to %s", db.Image)
	}

	set("DB", "1", app.ReleaseSucceeded, "")
	set("DB", "2", app.ReleaseSucceeded, "db.shop updated")

	edited := strings.Replace(versionedFile, `"B=${B:-}"`, `"B=${B:-}", EDIT=1`, 1)
	must(0, os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(edited), 0o600))(t)
	must(0, up("JOB", "1", "migrate"))(t)
	set("B", "2", app.ReleaseSucceeded, "web.shop stays as it is")
	must(0, up("JOB", "1", "web"))(t)
	must(c.Rollback(ctx, "web.shop", 0))(t)
	set("B", "3", app.ReleaseSucceeded, "web.shop stays as it is")
	must(c.Restart(ctx, "web.shop", -1))(t) // a newer revision than that of the edit
	set("B", "4", app.ReleaseSucceeded, "web.shop stays as it is")
	if env := c.Status("web.shop").App.Env; env["EDIT"] != "" {
		t.Errorf("the edit is back: %v", env)
	}
	set("A", "4", app.ReleaseSucceeded, "Updating idle.shop")
	must(c.Rollback(ctx, "idle.shop", 0))(t) // this undoes no edit
	set("A", "5", app.ReleaseSucceeded, "Updating idle.shop")

	request := app.ReleaseRequest{Project: "shop", Trigger: app.TriggerUp, Key: "key", Changed: []string{"db.shop"}}
	local := must(c.BeginRelease(ctx, request))(t)
	queued := must(c.ChangeVariables(ctx, "shop", app.VariablesChange{Set: map[string]string{"A": "3"}}))(t)[0]
	c.Wait("it waits for the local command", func() bool { return must(c.Operation(ctx, queued.ID))(t).WaitsFor == local.ID })
	must(0, c.CancelOperation(ctx, local.ID))(t)
	expectDeploy(t, c.Client, queued, app.ReleaseSucceeded, "Updating idle.shop")
}
