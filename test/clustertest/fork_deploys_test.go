package clustertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"

	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/inspect"
	"lattice/apply/plan"
	"lattice/apply/prepare"
	"lattice/apply/source"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// A workbench deploys a directory with a local engine, and keeps what that says.
type workbench struct {
	*clustertest.Cluster
	apply.Silent
	t      *testing.T
	engine apply.Env
	source source.Source

	mu   sync.Mutex
	said string
}

func newWorkbench(t *testing.T, c *clustertest.Cluster, who *client.Client) *workbench {
	w := &workbench{Cluster: c, t: t, source: source.Source{Dir: t.TempDir(), Host: "laptop", Variables: who.VariableValues}}
	w.engine = apply.Env{Brain: who, Progress: w, Force: true}
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	return w
}

func (w *workbench) Info(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.said += fmt.Sprintf(format+"\n", args...)
}

func (w *workbench) write(name, content string) {
	content = strings.ReplaceAll(content, "IMAGE", "cluster/shop/web")
	must(0, os.WriteFile(filepath.Join(w.source.Dir, name), []byte(content), 0o644))(w.t)
}

// deploy runs 'compose up', or 'apply' for app files, and returns the planned changes.
func (w *workbench) deploy(project string) (changes string, err error) {
	w.t.Helper()
	src := w.source
	src.Project = project
	src.CurrentProject = project
	d, err := prepare.Files(w.t.Context(), &w.engine, must(source.Load(w.t.Context(), src))(w.t), plan.Options{Prune: true})
	if err != nil {
		return "", err
	}

	for _, s := range d.Steps {
		if s.Action != plan.Keep {
			changes += fmt.Sprintln(s.Action, s.App, s.Changes)
		}
	}
	if len(src.Paths) == 0 {
		return changes, execute.New(&w.engine).Up(w.t.Context(), d)
	}
	_, err = execute.New(&w.engine).Run(w.t.Context(), d)
	return changes, err
}

func (w *workbench) expectNoChange(project string) {
	w.t.Helper()
	if changes := must(w.deploy(project))(w.t); changes != "" {
		w.t.Errorf("the same files have changed %s:\n%s", project, changes)
	}
}

// forkStaging forks shop without data.
func (w *workbench) forkStaging() {
	w.t.Helper()
	must(w.CreateFork(w.t.Context(), "shop", app.ForkRequest{Name: "staging", Source: app.ForkSource{NoData: true}}))(w.t)
	if f := must(w.AwaitFork(w.t.Context(), "staging", func(string) {}))(w.t); f.Error != "" {
		w.t.Fatal(f.Error)
	}
}

// watchShop returns a function that checks that the apps and volumes of shop are as they are now.
func (w *workbench) watchShop() (expectUntouched func()) {
	read := func() (all []any) {
		p := must(inspect.Project(w.t.Context(), &w.engine, "shop"))(w.t)
		for _, s := range p.Apps {
			all = append(all, s.App.Name, s.App.Revision, s.App.Spec, s.App.Routing, s.Instances[0].GUID)
		}
		for _, v := range p.Volumes {
			all = append(all, v.ID)
		}
		return all
	}

	before := read()
	return func() {
		w.t.Helper()
		if now := read(); !reflect.DeepEqual(now, before) {
			w.t.Fatalf("shop has changed from\n%v to\n%v", before, now)
		}
	}
}

func TestDeploysAndBuildsInAForkStayAwayFromProduction(t *testing.T) {
	clustertest.Virtual(t, testDeploysAndBuildsInAForkStayAwayFromProduction)
}

func testDeploysAndBuildsInAForkStayAwayFromProduction(t *testing.T) {
	const database = "postgres://shop:secret@db.example.net/shop"
	c := clustertest.NewWithCell(t)
	w := newWorkbench(t, c, c.Client)
	w.write("settings", "https://api.example.com")
	w.write("compose.yaml", `name: shop
secrets: {settings: {file: settings}}
services:
  api: {image: IMAGE, expose: [8080], x-lattice: {routes: [api.example.com]}}
  web: {image: IMAGE, secrets: [settings], environment: {API: "https://api.example.com/v1", DB: "`+database+`"}}`)
	must(w.deploy("shop"))(t)
	w.forkStaging()

	w.expectNoChange("staging")
	api := c.Status("web.staging").App.Env["API"]
	if !strings.Contains(api, "//api-example-com-staging.") {
		t.Errorf("after a deploy, the fork has API=%s", api)
	}

	b := app.Build{Image: "cluster/staging/web", Builder: pushImageOf(t, c, caller{Client: c.Client, token: c.Ready.Token}, "builder.staging")}
	b.Args = map[string]string{"DB": database}
	task := must(c.CreateBuild(t.Context(), app.BuildRequest{Build: b, Project: "staging"}))(t)
	if notes := task.Build.Notes; len(notes) != 1 || !strings.Contains(notes[0], "credentials in DB:") {
		t.Errorf("the fork's build has the notes %q", notes)
	}
}

func TestParentsComposeFilesInAFork(t *testing.T) {
	clustertest.Virtual(t, testParentsComposeFilesInAFork)
}

func testParentsComposeFilesInAFork(t *testing.T) {
	c := clustertest.NewWithCell(t)
	w := newWorkbench(t, c, c.Client)
	w.source.LeaveData = []string{"outside"}
	w.write("site.conf", "1")
	w.write("compose.yaml", `name: shop
volumes: {plain: , named: {name: store}, full: {name: shop_full}, outside: {external: true}, own: {name: "${COMPOSE_PROJECT_NAME}-x"}}
networks: {back: , proxy: {name: proxy}}
services:
  web:
    image: IMAGE
    expose: [8080]
    networks: [back, proxy]
    volumes: [./site.conf:/site.conf:ro, ./uploads:/uploads, plain:/a, named:/b, full:/c, outside:/d, own:/e, /anonymous]
    logging: {driver: syslog, options: {syslog-address: "tcp://logs.invalid:514"}}
    x-lattice: {routes: [www.example.com]}`)
	must(w.deploy("shop"))(t)
	w.forkStaging()
	expectUntouched := w.watchShop()

	w.expectNoChange("staging")
	for _, text := range []string{"staging is a fork of shop, and is deleted", "the host name www.example.com of web", "the log drain"} {
		if strings.Count(w.said, text) != 1 {
			t.Errorf("want %q once in:\n%s", text, w.said)
		}
	}

	w.write("site.conf", "2")
	if changes := must(w.deploy("staging"))(t); !strings.Contains(changes, "site.conf") {
		t.Errorf("a new config file gives the changes %q", changes)
	}

	src := w.source
	src.CurrentProject = "staging"
	if _, err := prepare.Files(t.Context(), &w.engine, must(source.Load(t.Context(), src))(t), plan.Options{}); err == nil {
		t.Error("a user who works in the fork can deploy to its parent by accident")
	}
	if control.Down(t.Context(), &w.engine, must(source.OpenProject(t.Context(), src))(t), control.DownOptions{Volumes: true}) == nil {
		t.Error("a user who works in the fork can take its parent down by accident")
	}

	src.Project = "staging"
	for range 2 { // the second time, only the parent has volumes with these names
		must(0, control.Down(t.Context(), &w.engine, must(source.OpenFiles(t.Context(), src))(t), control.DownOptions{Volumes: true}))(t)
	}
	if strings.Contains(w.said, "store.shop") || !strings.Contains(w.said, "store.staging Removed") {
		t.Errorf("down has said:\n%s", w.said)
	}
	must(w.deploy("staging"))(t)
	expectUntouched()
}

func TestForksHaveTheirOwnVariablesAndURLs(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	w := newWorkbench(t, c, c.Client)
	w.source.Env = map[string]string{"KEY": "live"}
	w.write(".env", "KEY=live\nDSN=pay://${KEY}")
	w.write("compose.yaml", `
services:
  api: {image: IMAGE, expose: [8080], healthcheck: {test: [CMD, exit, "0"], interval: 1s}, x-lattice: {routes: [api.example.com]}}
  web:
    image: IMAGE
    expose: [8080]
    depends_on: {api: {condition: service_healthy}}
    healthcheck: {test: [CMD, exit, "0"], interval: 1s}
    environment: {MODE: live, GREETING: "${KEY} ${DSN} ${LATTICE_FORK_OF:-nothing} ${LATTICE_URL_API:?}"}`)
	must(w.deploy("shop"))(t)
	w.expectNoChange("shop")

	files := newWorkbench(t, c, c.Client)
	files.source.Paths = []string{"jobs.yaml"}
	files.write("jobs.yaml", "name: worker.shop\nimage: IMAGE\nenv: {SITE: }")
	must(c.ChangeVariables(ctx, "shop", app.VariablesChange{Set: map[string]string{"SITE": "${LATTICE_URL_WEB}"}, NoDeploy: true}))(t)
	must(files.deploy("shop"))(t)

	expect := func(name, variable, start string) {
		t.Helper()
		if got := c.Status(name).App.Env[variable]; !strings.HasPrefix(got, start) {
			t.Errorf("%s of %s is %q, want %s…", variable, name, got, start)
		}
	}
	expect("web.shop", "GREETING", "live pay://live nothing http://api.example.com:")
	expect("worker.shop", "SITE", "http://web-shop.")

	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Set: map[string]string{"KEY": "test", "MODE": "${LATTICE_FORK_OF}"}}))(t)
	expectUntouched := w.watchShop()
	w.forkStaging()
	expect("web.staging", "GREETING", "test pay://test shop "+c.Status("api.staging").URLs[0])
	expect("web.staging", "MODE", "shop")
	expect("worker.staging", "SITE", "http://web-staging.")
	w.expectNoChange("staging")
	files.expectNoChange("staging")

	for _, d := range must(c.ChangeVariables(ctx, "staging", app.VariablesChange{Set: map[string]string{"KEY": "other"}}))(t) {
		expectDeploy(t, c.Client, d, app.ReleaseSucceeded, "")
	}
	expect("web.staging", "GREETING", "other pay://other")
	w.expectNoChange("staging")

	text := string(must(os.ReadFile(filepath.Join(w.source.Dir, "compose.yaml")))(t))
	sent := app.DeployRequest{Project: "staging", Name: "shop", Files: map[string]string{"compose.yaml": "name: shop" + text}}
	expectDeploy(t, c.Client, must(c.StartDeploy(ctx, sent))(t), app.ReleaseSucceeded, "is a fork of shop")
	expect("web.staging", "GREETING", "other pay://other")
	expectUntouched()
}
