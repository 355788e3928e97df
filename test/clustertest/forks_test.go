package clustertest_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
)

// A forkableShop has the project shop, whose app web has a secret, and one file in a volume.
type forkableShop struct {
	*clustertest.Cluster
	t    *testing.T
	cell *clustertest.Node

	servers    sync.Map // the last *clustertest.Process by app
	scrubFails atomic.Bool
	scrubbing  atomic.Bool
}

func newForkableShop(t *testing.T) *forkableShop {
	c := &forkableShop{Cluster: clustertest.New(t), t: t}
	c.cell = c.AddCell("a", "--allow-path", "/srv")
	c.Program("store", func(p *clustertest.Process) int {
		if rows, _ := os.ReadFile(rowsIn(p, "/data")); p.Getenv("CODE") == "new" && string(rows) == "private" {
			t.Error("new code has seen data that wasn't scrubbed")
		}
		c.servers.Store(p.App, p)
		return fakehost.Serve(p)
	})
	c.Program("scrub", func(p *clustertest.Process) int {
		c.scrubbing.Store(true)
		if string(p.Secrets[0].Content) != "hush" {
			t.Error("the scrub has a secret that the fork has chosen")
		}
		if !p.Sleep(20*time.Second) || c.scrubFails.Load() || os.WriteFile(rowsIn(p, "/data"), []byte("scrubbed"), 0o600) != nil {
			p.Println("no such table")
			return 3
		}
		return 0
	})

	must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
	must(c.SetSecret(t.Context(), "key.shop", []byte("hush"), false))(t)
	web := app.App{Name: "web.shop", Scale: app.Scale{Instances: 1}, Spec: app.Spec{
		Image: "cluster/shop/web", Command: []string{"store"}, MemoryMB: 32, Env: map[string]string{"MAIL": "real"},
		Secrets: []app.SecretFile{{Secret: "key"}}, Volumes: []app.Volume{{Source: "data", Path: "/data", Shared: true}},
	}}
	web.Routes = []app.Route{{Host: "web-shop"}, {Host: "example.com"}}
	must(c.CreateApp(t.Context(), web))(t)
	c.WaitRunning("web.shop", 1)
	c.write("shop", "private")
	return c
}

func (c *forkableShop) server(project string) *clustertest.Process {
	p, _ := c.servers.Load("web." + project)
	return p.(*clustertest.Process)
}

func (c *forkableShop) write(project, rows string) {
	must(0, os.WriteFile(rowsIn(c.server(project), "/data"), []byte(rows), 0o600))(c.t)
}

func (c *forkableShop) expectRows(project, want string) {
	c.t.Helper()
	if got, err := os.ReadFile(rowsIn(c.server(project), "/data")); string(got) != want {
		c.t.Fatalf("%s has the rows %q, want %q: %v", project, got, want, err)
	}
}

// await requires that a fork ends up in a state, with an error that contains problem, or with none if that is empty.
func (c *forkableShop) await(name string, state app.ForkState, problem string) app.ForkStatus {
	c.t.Helper()
	f := must(c.AwaitFork(c.t.Context(), name, func(string) {}))(c.t)
	if f.State != state || !strings.Contains(f.Error, problem) || (problem == "" && f.Error != "") {
		c.t.Fatalf("%s is %s with the error %q, want %s with %q", name, f.State, f.Error, state, problem)
	}
	return f
}

func (c *forkableShop) fork(name string) app.ForkStatus {
	c.t.Helper()
	must(c.CreateFork(c.t.Context(), "shop", app.ForkRequest{Name: name}))(c.t)
	return c.await(name, app.ForkReady, "")
}

func (c *forkableShop) update(name string, change func(*app.App)) error {
	a := c.Status(name).App
	change(&a)
	_, err := c.UpdateApp(c.t.Context(), a, app.RolloutOptions{}, false)
	return err
}

func (c *forkableShop) enableScrub() {
	commands := []app.AppCommand{{App: "web", Command: []string{"scrub"}}}
	must(c.ChangeForkSettings(c.t.Context(), "shop", app.ForkSettingsChange{Scrub: &commands}))(c.t)
}

func (c *forkableShop) waitStatus(host string, want int) {
	c.t.Helper()
	c.Wait(fmt.Sprint(host, " answers with ", want), func() bool {
		got, _ := c.Get(host, "/")
		return got == want
	})
}

// expectGone requires that nothing of a fork is left in the store or on the cell.
func (c *forkableShop) expectGone(name string) {
	c.t.Helper()
	if f, err := c.AwaitFork(c.t.Context(), name, func(string) {}); !errors.Is(err, app.ErrNotFound) {
		c.t.Fatalf("%s is %s: %v", name, f.State, err)
	}
	stored := (&victim{Cluster: c.Cluster, t: c.t}).stored()
	stored.Projects = must(c.Projects(c.t.Context()))(c.t) // without the reserved name
	left := fmt.Sprint(stored, must(c.Volumes(c.t.Context()))(c.t))
	if strings.Contains(left, name) {
		c.t.Errorf("%s has left something behind: %s", name, left)
	}
	c.expectRows("shop", "private")
}

func (c *forkableShop) expectError(err error, text string) {
	c.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		c.t.Errorf("got the error %v, want %q", err, text)
	}
}

func onlyError[T any](_ T, err error) error { return err }

func TestForks(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*forkableShop){
		"life": (*forkableShop).testLife, "rules": (*forkableShop).testRules, "names": (*forkableShop).testNames,
		"rights": (*forkableShop).testRights, "quota": (*forkableShop).testQuota, "scrub": (*forkableShop).testScrub,
		"restart": (*forkableShop).testRestart, "expiry": (*forkableShop).testExpiry, "databases": (*forkableShop).testDatabases,
	} {
		runVirtual(t, name, func(t *testing.T) { test(newForkableShop(t)) })
	}
}

func (c *forkableShop) testLife() {
	t, ctx := c.t, c.t.Context()
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Set: map[string]string{"MAIL": "test"}}))(t)
	f := c.fork("staging")
	if !slices.Contains(f.LeftOut, "the host name example.com of web") || len(f.URLs) != 2 || f.ExpiresAt.IsZero() || len(f.Allow) > 0 {
		t.Errorf("the fork is %+v", f)
	}
	if got := c.server("staging").Getenv("MAIL"); got != "test" || len(must(c.Revisions(ctx, "web.staging"))(t)) != 1 {
		t.Errorf("MAIL is %q, or an earlier revision has the parent's value", got)
	}

	c.waitStatus("web-staging", http.StatusUnauthorized)
	must(c.ChangeFork(ctx, "staging", app.ForkChange{Public: new(true)}))(t)
	c.waitStatus("web-staging", http.StatusOK)
	must(c.ChangeFork(ctx, "staging", app.ForkChange{Public: new(false)}))(t)
	c.waitStatus("example-com-staging", http.StatusUnauthorized)

	c.expectRows("staging", "private")
	c.write("staging", "changed")
	c.expectError(onlyError(c.RefreshFork(ctx, "staging", app.ForkSource{Snapshot: "missing"})), "has no snapshots")
	c.expectRows("staging", "changed")

	for range 2 { // the name is free again
		must(0, c.RemoveFork(ctx, "staging"))(t)
		c.expectGone("staging")
		must(c.SetSecret(ctx, "late.staging", []byte("x"), false))(t)
		c.fork("staging")
	}

	must(c.SetStopped(ctx, "web.shop", true))(t)
	time.Sleep(time.Minute)
	for _, v := range must(c.Volumes(ctx))(t) {
		if v.Project == "shop" {
			must(0, c.RemoveVolume(ctx, v.ID))(t)
		}
	}
	must(c.RefreshFork(ctx, "staging", app.ForkSource{}))(t)
	c.await("staging", app.ForkReady, "")
	c.expectRows("staging", "private") // the last copy

	must(0, c.RemoveApp(ctx, "web.shop", true))(t)
	time.Sleep(time.Minute)
	c.expectError(onlyError(c.RefreshFork(ctx, "staging", app.ForkSource{})), "has no apps")
	c.expectRows("staging", "private")
}

func (c *forkableShop) testRules() {
	t, ctx := c.t, c.t.Context()
	c.fork("staging")
	const refusal = "staging is a fork of shop"
	for _, change := range []func(*app.App){
		func(a *app.App) { a.Volumes[0].Source = "data.shop" },
		func(a *app.App) { a.Volumes = append(a.Volumes, app.Volume{Source: "/srv/db", Path: "/db"}) },
		func(a *app.App) { a.Routes[0].Host = "test.example.com" },
		func(a *app.App) { a.Networks = []string{"shop_default"} },
		func(a *app.App) { a.Follow.Tags = "tag" },
	} {
		c.expectError(c.update("web.staging", change), refusal)
	}

	job := app.Task{Name: "job.staging", App: app.App{Spec: app.Spec{Image: "cluster/shop/web"}}}
	drain := app.LogDrain{Name: "out.staging", LogReceiver: app.LogReceiver{URL: "https://logs.invalid"}}
	c.expectError(onlyError(c.CreateSchedule(ctx, app.Schedule{Name: "job.staging", Cron: "@daily", Task: app.Task{App: job.App}})), refusal)
	job.App.Volumes = []app.Volume{{Source: "data.shop", Path: "/data", Shared: true}}
	c.expectError(onlyError(c.CreateTask(ctx, job)), refusal)
	c.expectError(onlyError(c.PutLogDrain(ctx, drain, false)), refusal)
	c.expectError(onlyError(c.SetClient(ctx, "web.shop", "web.staging", true)), refusal)
	c.expectError(c.update("web.shop", func(a *app.App) { a.Networks = []string{"staging_default"} }), refusal)
	c.expectError(onlyError(c.ChangeProject(ctx, "staging", api.ProjectChange{Allow: []app.Permission{app.PermissionPorts}})), refusal)

	rules := []app.EgressRule{{To: "192.0.2.1"}, {To: "192.0.2.2"}}
	must(c.ChangeFork(ctx, "staging", app.ForkChange{Allow: &rules}))(t)
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Egress: &app.Egress{Allow: rules[:1]}}))(t)
	c.expectError(onlyError(c.ChangeFork(ctx, "staging", app.ForkChange{Allow: new(rules[1:])})), "its parent shop can't")
	for _, allow := range []*[]app.EgressRule{nil, {{To: "any"}}} {
		if got := must(c.ChangeFork(ctx, "staging", app.ForkChange{Allow: allow}))(t).Allow; fmt.Sprint(got) != "[192.0.2.1]" {
			t.Errorf("the fork may connect to %v", got)
		}
	}
}

// testNames shows that a fork, whose removal deletes its whole project, only gets a project that is empty.
func (c *forkableShop) testNames() {
	t, ctx := c.t, c.t.Context()
	c.fork("fork")
	c.Create("db.app", 0, app.Spec{})
	c.Create("db.volume", 1, app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}})
	must(0, c.RemoveApp(ctx, "db.volume", false))(t)
	must(c.SetSecret(ctx, "key.secret", []byte("x"), false))(t)
	must(c.ChangeVariables(ctx, "variable", app.VariablesChange{Set: map[string]string{"A": "1"}}))(t)
	must(0, c.PushImage("cluster/image/web", c.Ready.Token))(t)
	must(0, c.update("web.shop", func(a *app.App) { a.Clients = []string{"client"} }))(t)
	time.Sleep(time.Minute)

	for name := range strings.FieldsSeq("fork app volume secret variable image client") {
		c.expectError(onlyError(c.CreateFork(ctx, "shop", app.ForkRequest{Name: name})), name+" already exists")
	}
	addUser(t, c.Cluster, "editor", "user")
	c.expectError(onlyError(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "user"})), "belongs to a user")
	c.expectError(onlyError(c.CreateFork(ctx, "fork", app.ForkRequest{Name: "deeper"})), "is a fork itself")
	c.expectError(c.RemoveFork(ctx, "shop"), "not found")
}

func (c *forkableShop) testRights() {
	t, ctx := c.t, c.t.Context()
	editor, viewer := addUser(t, c.Cluster, "editor", "shop"), addUser(t, c.Cluster, "viewer", "shop")
	name := must(editor.CreateFork(ctx, "shop", app.ForkRequest{Name: "billing"}))(t).Name
	password := c.await("billing-shop", app.ForkReady, "").Password
	must(editor.Restart(ctx, "web."+name, -1))(t)
	if password == "" || must(editor.Fork(ctx, name))(t).Password != password {
		t.Error("the editor doesn't get the password")
	}
	if seen := fmt.Sprint(must(viewer.Fork(ctx, name))(t), must(editor.Forks(ctx))(t)); strings.Contains(seen, password) {
		t.Errorf("the password is in %s", seen)
	}

	tester := addUser(t, c.Cluster, "editor", name)
	c.expectError(onlyError(tester.ChangeFork(ctx, name, app.ForkChange{Public: new(true)})), "no access to the project shop")
	c.expectError(onlyError(tester.RefreshFork(ctx, name, app.ForkSource{})), "no access to the project shop")
	c.expectError(onlyError(tester.App(ctx, "web.shop")), "not found")

	c.Create("reports.shop", 1, app.Spec{Volumes: []app.Volume{{Source: "wages.hr", Path: "/wages", Shared: true}}})
	c.expectError(onlyError(editor.CreateFork(ctx, "shop", app.ForkRequest{Name: "x"})), "no access to the volume wages.hr")
	c.fork("admins")
	job := app.Task{Name: "job.admins", App: app.App{Spec: app.Spec{Image: "cluster/shop/web"}}}
	c.expectError(onlyError(editor.CreateTask(ctx, job)), "no access to the volume wages.hr")

	must(editor.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Skip: &[]string{"wages"}}))(t)
	c.Create("files.shop", 1, app.Spec{Volumes: []app.Volume{{Source: "/srv/files", Path: "/files"}}})
	c.expectError(onlyError(editor.CreateFork(ctx, "shop", app.ForkRequest{Name: "x"})), "'ltc project allow shop directories'")

	must(0, editor.RemoveFork(ctx, "admins"))(t)
	c.expectGone("admins")
	c.expectError(onlyError(c.CreateTask(ctx, job)), "was a fork of shop")
	c.expectError(editor.FreeForkName(ctx, "admins"), "ask an admin")
	must(0, c.FreeForkName(ctx, "admins"))(t)
	c.Create("web.admins", 0, app.Spec{})
	c.expectError(onlyError(editor.App(ctx, "web.admins")), "not found")
}

func (c *forkableShop) testQuota() {
	t, ctx := c.t, c.t.Context()
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Quota: &api.QuotaChange{MemoryMB: new(64)}}))(t)
	c.fork("first")
	c.expectError(onlyError(c.Scale(ctx, "web.first", 2)), "the project shop uses 64 MiB")
	c.expectError(onlyError(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "second"})), "the project shop uses 64 MiB")
	c.expectGone("second")

	must(c.RefreshFork(ctx, "first", app.ForkSource{}))(t)
	c.await("first", app.ForkReady, "")
}

func (c *forkableShop) testScrub() {
	t, ctx := c.t, c.t.Context()
	c.enableScrub()
	c.scrubFails.Store(true)
	must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "staging", ForkChange: app.ForkChange{Public: new(true)}}))(t)
	c.Wait("the scrub runs", c.scrubbing.Load)
	if status, _ := c.Get("web-staging", "/"); status != http.StatusNotFound {
		t.Errorf("a visitor gets %d before the scrub", status)
	}
	newCode := func(a *app.App) { a.Env["CODE"] = "new" }
	c.expectError(c.update("web.staging", newCode), "isn't ready")
	c.await("staging", app.ForkFailed, "exit code 3")
	if f := must(addUser(t, c.Cluster, "viewer").Fork(ctx, "staging"))(t); f.Error != "it couldn't be created" {
		t.Errorf("a viewer reads %q", f.Error)
	}

	c.scrubFails.Store(false)
	c.fork("staging")
	c.expectRows("staging", "scrubbed")
	must(0, c.update("web.staging", newCode))(t)
	tester := addUser(t, c.Cluster, "editor", "staging")
	must(tester.SetSecret(ctx, "key.staging", []byte("own"), false))(t)
	time.Sleep(time.Minute)
	c.write("staging", "changed")

	c.scrubFails.Store(true)
	must(c.RefreshFork(ctx, "staging", app.ForkSource{}))(t)
	c.scrubbing.Store(false)
	c.Wait("the scrub runs", c.scrubbing.Load)
	c.expectError(onlyError(tester.App(ctx, "web.staging")), "has to wait until the fork is ready")
	c.await("staging", app.ForkFailed, "'ltc fork refresh staging'")
	c.expectError(onlyError(c.App(ctx, "web.staging")), "not found")

	c.scrubFails.Store(false)
	must(c.RefreshFork(ctx, "staging", app.ForkSource{}))(t)
	c.await("staging", app.ForkReady, "")
	c.expectRows("staging", "scrubbed")
	c.expectRows("shop", "private")
	if p := c.server("staging"); p.Getenv("CODE") != "new" || string(p.Secrets[0].Content) != "own" {
		t.Error("the fork has lost its own code or secret")
	}

	c.scrubFails.Store(true)
	must(c.RefreshFork(ctx, "staging", app.ForkSource{}))(t)
	c.await("staging", app.ForkFailed, "exit code 3")
	c.expectError(onlyError(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Skip: &[]string{"dta"}})), "no app of shop mounts")
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Skip: &[]string{"data"}, Scrub: &[]app.AppCommand{}}))(t)
	must(c.RefreshFork(ctx, "staging", app.ForkSource{}))(t)
	c.await("staging", app.ForkReady, "")
	c.expectRows("staging", "")
}

func (c *forkableShop) testRestart() {
	t, ctx := c.t, c.t.Context()
	c.enableScrub()
	interrupt := func(_ app.ForkStatus, err error) {
		must(0, err)(t)
		c.scrubbing.Store(false)
		c.Wait("the scrub runs", c.scrubbing.Load)
		c.Brain.Stop()
		c.Brain.Start()
		c.await("staging", app.ForkFailed, "the brain stopped")
		time.Sleep(time.Minute)
		if n := c.cell.Containers(); n != 1 {
			t.Errorf("the cell has %d containers", n)
		}
	}

	interrupt(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "staging"}))
	c.fork("staging")
	interrupt(c.RefreshFork(ctx, "staging", app.ForkSource{}))
	must(c.RefreshFork(ctx, "staging", app.ForkSource{}))(t)
	c.await("staging", app.ForkReady, "")
	c.waitStatus("web-staging", http.StatusUnauthorized)

	c.cell.Disconnect()
	must(0, c.RemoveFork(ctx, "staging"))(t)
	c.Brain.Stop()
	c.Brain.Start()
	time.Sleep(2 * time.Minute)
	if f := must(c.Fork(ctx, "staging"))(t); !strings.Contains(f.Progress, "cell a") {
		t.Errorf("while its cell is away, the fork is %s: %s", f.State, f.Progress)
	}
	c.cell.Reconnect()
	c.expectGone("staging")
}

func (c *forkableShop) testExpiry() {
	t, ctx := c.t, c.t.Context()
	for _, name := range []string{"brief", "lasting"} {
		c.fork(name)
		must(c.ChangeFork(ctx, name, app.ForkChange{TTL: new(app.Duration(2 * time.Minute))}))(t)
	}
	saved := c.Backup()
	must(c.ChangeFork(ctx, "lasting", app.ForkChange{TTL: new(app.Duration(0))}))(t)

	time.Sleep(time.Minute)
	c.await("brief", app.ForkReady, "")
	time.Sleep(2 * time.Minute)
	c.expectGone("brief")

	c.Brain.Stop()
	c.Restore(saved)
	c.Brain.Start()
	time.Sleep(time.Minute)
	c.await("lasting", app.ForkReady, "")
	c.expectRows("lasting", "private")
}

func (c *forkableShop) testDatabases() {
	t, ctx := c.t, c.t.Context()
	db := addDatabasePrograms(t, c.Cluster)
	db.create("db.shop")
	must(c.BindService(ctx, "web.shop", app.ServiceBinding{Service: "db"}))(t)
	time.Sleep(time.Minute)
	uri := func(project string) string { return string(db.waitReady("db." + project).Credentials["uri"]) }
	login, _, _ := strings.Cut(uri("shop"), "@")

	c.fork("staging")
	if got := uri("staging"); strings.HasPrefix(got, login) || !strings.Contains(got, "@db.staging.") {
		t.Errorf("the fork's database is at %s", got)
	}

	must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "bare", Source: app.ForkSource{Empty: true}}))(t)
	c.await("bare", app.ForkReady, "")
	if got := uri("bare"); strings.HasPrefix(got, login) || strings.Contains(fmt.Sprint(must(c.Secrets(ctx))(t)), "key.bare") {
		t.Errorf("an empty fork has its parent's secrets; its database is at %s", got)
	}
	c.Create("web.bare", 1, app.Spec{})
	if len(c.Status("web.bare").App.Services) != 1 {
		t.Error("the app of an empty fork isn't bound to its database")
	}

	must(0, c.RemoveFork(ctx, "staging"))(t)
	c.expectGone("staging")
	c.fork("staging")
}

func (a *apiTour) forks() {
	await := func() { _, _ = a.c.AwaitFork(a.t.Context(), "copy", func(string) {}) }
	a.do(`POST /apps {"name": "web.original", "image": "cluster/test"}`)
	a.do(`PATCH /projects/original/fork-settings {"set": {"A": "1"}, "skip": [], "allow": ["dns"]}`)
	a.do(`POST /projects/original/forks {"name": "copy", "ttl": "1h"}`)
	await()
	a.do(`PATCH /forks/copy {"public": true}`)
	a.do(`POST /forks/copy/refresh {}`)
	await()
	a.do(`GET /forks`)
	a.do(`GET /forks/copy`)
	a.do(`DELETE /forks/copy`)
	await()
	a.do(`DELETE /apps/web.original`)
}

func TestForkSaysThatItWaitsForMemory(t *testing.T) {
	clustertest.Virtual(t, testForkSaysThatItWaitsForMemory)
}

func testForkSaysThatItWaitsForMemory(t *testing.T) {
	c := newForkableShop(t)
	c.server("shop").KillForMemory()
	time.Sleep(5 * time.Second)
	c.WaitRunning("web.shop", 1)

	var progress string
	must(c.CreateFork(t.Context(), "shop", app.ForkRequest{Name: "late"}))(t)
	must(c.AwaitFork(t.Context(), "late", func(text string) { progress += text + "\n" }))(t)
	if !strings.Contains(progress, "cell a is short of memory") {
		t.Errorf("the progress was:\n%s", progress)
	}
	c.await("late", app.ForkReady, "")
}
