package clustertest_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/execute"
	"lattice/apply/inspect"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

const rehearsedFile = `
volumes: {data: }
secrets: {key: {environment: V}}
services:
  migrate: {image: IMAGE, command: [migrate, "${V}"], volumes: [data:/data]}
  web:
    image: IMAGE
    expose: [8080]
    secrets: [key]
    environment: {GREETING: "${V}"}
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-lattice: {routes: [web-shop]}`

// migrateRows adds a row with the name of the version. A strict version only works without rows.
func migrateRows(p *clustertest.Process) int {
	table := filepath.Join(p.Mounts[0].Dir, "rows")
	rows, _ := os.ReadFile(table)
	if strings.HasPrefix(p.Args[1], "strict") && len(rows) > 0 {
		p.Println("a row violates the constraint")
		return 1
	}
	if os.WriteFile(table, append(rows, p.Args[1]...), 0o644) != nil {
		return 2
	}
	return 0
}

func expectRehearsalForks(t *testing.T, c *clustertest.Cluster, want string) {
	t.Helper()
	var names []string
	for _, f := range must(c.Forks(t.Context()))(t) {
		if f.State != app.ForkRemoving {
			names = append(names, f.Name)
		}
	}
	if got := strings.Join(names, " "); got != want {
		t.Fatalf("got the forks %q, want %q", got, want)
	}
}

func TestARehearsalStopsAMigration(t *testing.T) {
	clustertest.Virtual(t, testARehearsalStopsAMigration)
}

func testARehearsalStopsAMigration(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	c.Program("migrate", migrateRows)
	w := newWorkbench(t, c, addUser(t, c, "editor", "shop", "empty").Client)
	w.write("compose.yaml", rehearsedFile)
	up := func(project, version string) error {
		w.said = ""
		w.source.Env = map[string]string{"V": version}
		_, err := w.deploy(project)
		return err
	}

	w.engine.Rehearse = new(true)
	for range 2 {
		if err := up("shop", "one"); err != nil || strings.Contains(w.said, "Rehearsing") {
			t.Fatalf("a first deploy, or one without changes: %v\n%s", err, w.said)
		}
	}
	c.WaitRunning("web.shop", 1)
	expectUntouched := w.watchShop()

	load, stopLoad := context.WithCancel(ctx)
	go func() {
		for ; load.Err() == nil; time.Sleep(200 * time.Millisecond) {
			if status, body := c.Get("web-shop", "/"); status != http.StatusOK && load.Err() == nil {
				t.Errorf("production answers %d %s", status, body)
			}
		}
	}()

	for _, left := range []string{"rehearsal-2-shop", "rehearsal-3-shop"} {
		err := up("shop", "strict")
		if !errors.Is(err, execute.ErrRehearsal) || !strings.Contains(apply.FailureText(err), "ltc fork show "+left) {
			t.Fatalf("got %v, want a failed rehearsal", err)
		}
		expectRehearsalForks(t, c, left)
		if args := c.Status("migrate." + left).App.Args; args[1] != "strict" {
			t.Errorf("the fork has %v, want the failed version", args)
		}
	}
	stopLoad()
	expectUntouched()
	if must(c.SetSecret(ctx, "key.shop", []byte("one"), true))(t).Changed {
		t.Error("a failed rehearsal has changed a secret")
	}

	t.Log("a user's fork stays, whatever its name")
	must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "rehearsal-4-shop", Source: app.ForkSource{Empty: true}}))(t)
	if err := up("shop", "two"); !errors.Is(err, app.ErrExists) {
		t.Fatalf("got %v, want a name that is taken", err)
	}

	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Rehearse: new(true)}))(t)
	w.engine.Rehearse = nil
	if err := up("shop", "two"); err != nil || !strings.Contains(w.said, "The rehearsal has succeeded") {
		t.Fatalf("got %v after:\n%s", err, w.said)
	}
	expectRehearsalForks(t, c, "rehearsal-4-shop")
	if _, body := c.Get("web-shop", "/"); !strings.HasPrefix(body, "two") {
		t.Errorf("production answers %q", body)
	}

	t.Log("a stopped project is started in its fork")
	must(0, control.StopAll(ctx, &w.engine, must(inspect.Project(ctx, &w.engine, "shop"))(t)))(t)
	if err := up("shop", "strict"); !errors.Is(err, execute.ErrRehearsal) {
		t.Errorf("got %v, want a failed rehearsal", err)
	}

	w.engine.Rehearse = new(false)
	if err := up("shop", "three"); err != nil || strings.Contains(w.said, "Rehearsing") {
		t.Errorf("got %v after:\n%s", err, w.said)
	}
	w.write("compose.yaml", strings.Replace(rehearsedFile, "web-shop", "web-empty", 1))
	must(0, up("empty", "strict"))(t)
}

func TestRehearsalsOfImages(t *testing.T) { clustertest.Virtual(t, testRehearsalsOfImages) }

func testRehearsalsOfImages(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	push := func(command ...string) string {
		image := must(mutate.Config(empty.Image, v1.Config{Cmd: command}))(t)
		registry := apply.Registry(c.Client)
		login := remote.WithAuth(&authn.Basic{Username: "admin", Password: registry.Token})
		must(0, remote.Write(must(name.ParseReference(registry.Host+"/shop/app"))(t), image, remote.WithTransport(registry.Transport), login))(t)
		return must(image.Digest())(t).String()
	}

	push("serve")
	w := newWorkbench(t, c, c.Client)
	w.source.Paths = []string{"app.yaml"}
	w.write("app.yaml", "name: web\nimage: cluster/shop/app\nports: [8080]")
	must(w.deploy("shop"))(t)
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Rehearse: new(true)}))(t)
	expectUntouched := w.watchShop()

	push("exit", "1")
	if _, err := w.deploy("shop"); !errors.Is(err, execute.ErrRehearsal) {
		t.Fatalf("got %v, want a failed rehearsal", err)
	}

	web := c.Status("web.shop").App
	web.Follow = app.Follow{Tags: app.FollowTag}
	must(c.UpdateApp(ctx, web, app.RolloutOptions{}, false))(t)
	time.Sleep(5 * time.Minute)
	expectUntouched()
	expectRehearsalForks(t, c, "rehearsal-2-shop rehearsal-update-shop")
	updates := slices.DeleteFunc(must(c.Releases(ctx))(t), func(d app.Release) bool { return d.Trigger != app.TriggerUpdate })
	if len(updates) != 1 || !strings.Contains(updates[0].Error, "the rehearsal has failed") {
		t.Fatalf("got %+v, want one failed update", updates)
	}

	fixed := push("serve", "again")
	time.Sleep(2 * time.Minute)
	if got := c.Status("web.shop").App; got.Digest != fixed {
		t.Fatalf("the next version wasn't deployed: %+v", got.Following)
	}
	expectRehearsalForks(t, c, "rehearsal-2-shop")
}

func TestRehearsalsOnTheBrain(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	editor := addUser(t, c, "editor", "shop").Client
	const file = `services: {web: {image: cluster/shop/web, expose: [8080], command: "${RUN:-serve}", environment: {DSN: "%s ${KEY}"},
  healthcheck: {test: [CMD, exit, "0"], interval: 1s}, x-lattice: {routes: [web-shop]}}%s}`
	const job = `, job: {image: cluster/shop/web, restart: "no", command: [exit, "1"], environment: {DSN: "new ${KEY} ${LATTICE_URL_WEB}"}}`

	must(c.ChangeVariables(ctx, "shop", app.VariablesChange{Set: map[string]string{"KEY": "live"}}))(t)
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Set: map[string]string{"KEY": "test"}}))(t)
	expectDeploy(t, editor, beginDeploy(t, editor, "compose.yaml", fmt.Sprintf(file, "1", "")), app.ReleaseSucceeded, "")

	host, _, _ := net.SplitHostPort(c.Brain.HTTP)
	ann := newPusher(t, c, editor)
	ann.must("git remote add lattice ssh://git@" + net.JoinHostPort(host, fmt.Sprint(must(c.Info(ctx))(t).SSH.Port)) + "/shop")
	ann.must("echo '" + fmt.Sprintf(file, "1", job) + "' >compose.yaml; git add .; git commit -qm Job")
	ann.fails("git push -o rehearse lattice main", "the rehearsal has failed, so shop is unchanged")
	if got := c.Status("job.rehearsal-2-shop").App.Env["DSN"]; !strings.HasPrefix(got, "new test http://web-rehearsal-2-shop.") {
		t.Errorf("a new service has %q in the fork", got)
	}

	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Rehearse: new(true)}))(t)
	d := must(editor.ChangeVariables(ctx, "shop", app.VariablesChange{Set: map[string]string{"KEY": "rotated"}}))(t)[0]
	if text := expectDeploy(t, editor, d, app.ReleaseSucceeded, "The rehearsal has succeeded"); strings.Contains(text, "//web-rehearsal") {
		t.Errorf("the deploy names a URL of its fork:\n%s", text)
	}
	expectRehearsalForks(t, c, "")
	if got := c.Status("web.shop").App.Env["DSN"]; got != "1 rotated" {
		t.Errorf("production has %q", got)
	}
}
