package clustertest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/inspect"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
)

const shopCompose = `name: shop
services:
  web:
    image: cluster/test
    mem_limit: ${MEMORY}
    depends_on: {db: {condition: service_started}, migrate: {condition: service_completed_successfully}}
    configs: [{source: site, target: /etc/site.conf}]
    secrets: [key]
    expose: [8080]
  db:
    image: cluster/test
    expose: [8080]
  migrate:
    image: cluster/test
    command: [migrate]
configs: {site: {file: site.conf}}
secrets: {key: {environment: KEY}}
`

// The life of a Compose project, without the command line and outside of the working directory.
func TestApplyDeploysAComposeProject(t *testing.T) {
	clustertest.Virtual(t, testApplyDeploysAComposeProject)
}

func testApplyDeploysAComposeProject(t *testing.T) {
	c := clustertest.New(t)
	dir := t.TempDir()
	ctx := t.Context()
	c.AddCell("a")
	c.Program("migrate", func(*clustertest.Process) int { return 0 })

	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	write("compose.yaml", shopCompose)
	write("site.conf", "one")
	e := &apply.Env{Brain: c.Client, Progress: apply.Silent{}}
	src := source.Source{Dir: dir, Host: "brain", Env: map[string]string{"MEMORY": "200m", "KEY": "first"}}

	up := func(o plan.Options, want string) {
		t.Helper()
		if got, err := composeUp(ctx, e, src, o); err != nil || got != want {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
	}
	container := func(name string) string { return c.Status(name).Instances[0].GUID }

	up(plan.Options{}, "create db.shop; create migrate.shop; create web.shop")
	db, web := container("db.shop"), container("web.shop")

	up(plan.Options{}, "keep db.shop; keep migrate.shop; keep web.shop")
	if container("web.shop") != web {
		t.Error("web has a new container, although nothing has changed")
	}

	src.Env = map[string]string{"MEMORY": "201m", "KEY": "second"}
	write("site.conf", "two")
	up(plan.Options{}, "keep db.shop; keep migrate.shop; update web.shop, Memory, Config file /etc/site.conf, Secret key")
	if a := c.Status("web.shop").App; a.MemoryMB != 201 || container("web.shop") == web || container("db.shop") != db {
		t.Errorf("got %d MiB, want 201, and a new container only for web", a.MemoryMB)
	}

	if _, err := c.SetStopped(ctx, "db.shop", true); err != nil {
		t.Fatal(err)
	}
	if _, err := await.Stopped(ctx, e, "db.shop"); err != nil {
		t.Fatal(err)
	}
	up(plan.Options{Services: []string{"db"}, UpOptions: plan.UpOptions{Scale: map[string]int{"db": 2}}}, "keep db.shop")
	if n := c.Status("db.shop").RunningCount(); n != 2 {
		t.Errorf("got %d instances of the stopped service, want 2", n)
	}

	write("compose.yaml", "name: shop\nservices: {db: {image: cluster/test, expose: [8080]}}")
	up(plan.Options{Prune: true}, "keep db.shop; remove migrate.shop; remove web.shop")

	if err := control.Down(ctx, e, source.ComposeProject{Name: "shop"}, control.DownOptions{}); err != nil {
		t.Fatal(err)
	}
	apps, err := inspect.Services(ctx, e, source.ComposeProject{Name: "shop"}, nil, true)
	if err != nil || slices.ContainsFunc(apps, func(s app.Status) bool { return len(s.Instances) > 0 }) {
		t.Errorf("after Down: got %v, %v, want nothing", apps, err)
	}
}

// composeUp deploys a project, and returns its steps as text.
func composeUp(ctx context.Context, e *apply.Env, src source.Source, o plan.Options) (string, error) {
	files, err := source.Load(ctx, src)
	if err != nil {
		return "", err
	}

	d, err := prepare.Files(ctx, e, files, o)
	if err != nil {
		return "", err
	}

	var steps []string
	for _, s := range d.Steps {
		text := fmt.Sprint(s.Action, " ", s.App)
		for _, change := range s.Changes {
			text += ", " + change.What
		}
		steps = append(steps, text)
	}
	return strings.Join(steps, "; "), execute.New(e).Up(ctx, d)
}
