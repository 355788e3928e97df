package clustertest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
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
	"lattice/test/tier"
)

// These tests are about what the brain does with a database. The engines' scripts run in test/e2e.

const (
	dataDir  = "/var/lib/postgresql"
	oldImage = "cluster/shop/postgres:17"
)

// A databaseCluster has the programs of the template postgres. Its data is one file.
type databaseCluster struct {
	*clustertest.Cluster
	t *testing.T

	server                    atomic.Pointer[clustertest.Process] // the last one that has started
	unready, badLoad, crashes atomic.Bool
	badSchema, badArchive     atomic.Bool

	replayDelay atomic.Int64 // a time.Duration
	ballastKiB  atomic.Int64 // what other files take of a terabyte
}

func addDatabasePrograms(t *testing.T, cluster *clustertest.Cluster) *databaseCluster {
	c := &databaseCluster{Cluster: cluster, t: t}
	for _, tag := range []string{"17", "17.0", "17.1", "18", "18.1"} {
		must(0, c.PushImage("cluster/shop/postgres:"+tag, c.Ready.Token))(t)
	}

	exitCode := map[bool]int{true: 1}
	c.Program("postgres", func(p *clustertest.Process) int {
		if c.crashes.Load() {
			return 1
		}
		c.server.Store(p)
		return fakehost.Serve(p)
	})
	c.Program("/bin/sh", func(*clustertest.Process) int { return exitCode[c.unready.Load()] })
	c.Program("sh", func(p *clustertest.Process) int {
		if isKnown, err := c.runArchiveCommand(p); isKnown {
			return exitCode[err != nil]
		}

		switch {
		case slices.Contains(p.Args, "trial"), strings.HasPrefix(p.Args[2], "exec sleep"):
			p.Sleep(app.MaxTaskTimeout)
		case slices.Contains(p.Args, "try_schema"):
			return exitCode[!p.Sleep(time.Second) || c.badSchema.Load()]
		}
		if !slices.Contains(p.Args, "export_to") && !slices.Contains(p.Args, "load_from") {
			return 0
		}

		from, to := rowsIn(p, dataDir), rowsIn(p, app.UpgradeDir)
		isLoad := slices.Contains(p.Args, "load_from")
		if isLoad {
			from, to = to, from
		}

		rows, _ := os.ReadFile(from)
		_ = os.WriteFile(to, rows[:len(rows)/2], 0o600)
		if !p.Sleep(time.Second) || (isLoad && c.badLoad.Load()) {
			return 1
		}
		return exitCode[os.WriteFile(to, rows, 0o600) != nil]
	})
	return c
}

// rowsIn returns the path, on this machine, of the file in the volume that p mounts at dir.
func rowsIn(p *clustertest.Process, dir string) string {
	for _, m := range p.Mounts {
		if m.Path == dir {
			return filepath.Join(m.Dir, "rows")
		}
	}
	return ""
}

func (c *databaseCluster) write(rows string) {
	must(0, os.WriteFile(rowsIn(c.server.Load(), dataDir), []byte(rows), 0o600))(c.t)
	must(0, logWrite(rowsIn(c.server.Load(), dataDir), rows))(c.t)
}

func newDatabaseCluster(t *testing.T) (*databaseCluster, *clustertest.Node) {
	c := addDatabasePrograms(t, clustertest.New(t))
	cell := c.AddCell("a")
	c.create("db.shop")
	c.write("old rows")
	return c, cell
}

func (c *databaseCluster) create(name string) {
	c.t.Helper()
	must(c.CreateDatabase(c.t.Context(), name, api.DatabaseRequest{Template: "postgres", Image: oldImage}))(c.t)
	c.waitReady(name)
}

func (c *databaseCluster) waitReady(name string) (s app.Service) {
	c.t.Helper()
	c.Wait(name+" is ready", func() bool {
		s, _ = c.Service(c.t.Context(), name)
		return s.Server != nil && s.Server.State == "ready"
	})
	return s
}

// expect requires that db.shop accepts clients, with a major version, data, and the names of all its volumes.
func (c *databaseCluster) expect(want string) {
	c.t.Helper()
	s := c.waitReady("db.shop")
	if tasks := must(c.Tasks(c.t.Context()))(c.t); len(tasks) > 0 {
		c.t.Errorf("the task %s is left", tasks[0].Name)
	}
	rows, _ := os.ReadFile(rowsIn(c.server.Load(), dataDir))
	if got := fmt.Sprintf("%s, %s, %s", s.Server.Major, rows, c.volumes()); got != want || len(c.server.Load().Args) != 1 {
		c.t.Fatalf("got %q with the command %v, want %q", got, c.server.Load().Args, want)
	}
}

func (c *databaseCluster) volumes() string {
	var names []string
	for _, v := range must(c.Volumes(c.t.Context()))(c.t) {
		if v.App == "db.shop" && !v.Removing {
			names = append(names, v.Name)
		}
	}
	return strings.Join(names, " ")
}

func (c *databaseCluster) refuses(why string) func(any, error) {
	return func(_ any, err error) {
		c.t.Helper()
		if !strings.Contains(fmt.Sprint(err), why) {
			c.t.Errorf("got %v, want %q", err, why)
		}
	}
}

func ignoreStep(string) {}

func TestDatabaseUpgradeAndRollback(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testDatabaseUpgradeAndRollback)
}

func testDatabaseUpgradeAndRollback(t *testing.T) {
	c, _ := newDatabaseCluster(t)
	ctx := t.Context()
	editor := addUser(t, c.Cluster, "editor", "shop")
	id := must(c.Volumes(ctx))(t)[0].ID
	c.SetPassphrase()
	must(0, c.PlanVolumeBackups(ctx, id, app.VolumeBackupPlan{Cron: "@every 1000h"}))(t)
	must(0, c.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{Volumes: []string{id}, Set: app.VolumeSettings{KeepSnapshots: new(3)}}))(t)
	expectProtected := func() {
		t.Helper()
		for _, v := range must(c.Volumes(ctx))(t) {
			if isUsed := len(v.Apps) > 0; isUsed != (v.Backups != nil) || (isUsed && v.Settings.KeepSnapshots == nil) {
				t.Errorf("%s is used by %v, and has the plan %v and the settings %v", v.VolumeKey, v.Apps, v.Backups, v.Settings)
			}
		}
	}

	c.refuses("no data from before an upgrade")(editor.RollBackDatabase(ctx, "db.shop", ignoreStep))
	c.refuses("already runs")(editor.UpgradeDatabase(ctx, "db.shop", "17", ignoreStep))
	c.refuses("can't use the image")(editor.UpgradeDatabase(ctx, "db.shop", "cluster/zebra/postgres:18", ignoreStep))
	must(0, c.PushImage("cluster/shop/web", editor.token))(t)
	c.refuses("doesn't say which version")(editor.UpgradeDatabase(ctx, "db.shop", "cluster/shop/web", ignoreStep))

	server := c.server.Load()
	c.badSchema.Store(true)
	c.refuses("try the schema in")(editor.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))
	c.expect("17, old rows, data")
	if c.server.Load() != server {
		t.Error("a failed trial has restarted the database")
	}

	c.badSchema.Store(false)
	c.badLoad.Store(true)
	c.refuses("on its unchanged data")(editor.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))
	c.expect("17, old rows, data")

	c.badLoad.Store(false)
	must(editor.UpgradeDatabase(ctx, "db.shop", "18", func(string) {
		c.refuses("is under way")(nil, c.RemoveServiceAndData(ctx, "db.shop"))
	}))(t)
	c.expect("18, old rows, data data-2")
	expectProtected()
	c.refuses("database rollback")(c.Rollback(ctx, "db.shop", 0))

	c.write("new rows")
	must(editor.RollBackDatabase(ctx, "db.shop", ignoreStep))(t)
	c.expect("17, old rows, data data-2")
	expectProtected()
	must(editor.RollBackDatabase(ctx, "db.shop", ignoreStep))(t)
	c.expect("18, new rows, data data-2")

	// A server that can't restart doesn't keep its user waiting, or from repairing it.
	c.crashes.Store(true)
	c.refuses("doesn't start (exited")(editor.UpgradeDatabase(ctx, "db.shop", "18.1", ignoreStep))
	c.crashes.Store(false)
	must(editor.Restart(ctx, "db.shop", -1))(t)
	c.expect("18, new rows, data data-2")
}

func TestDatabaseUpgradeWithoutRoomForATrial(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		a := must(c.App(t.Context(), "db.shop"))(t).App
		a.MemoryMB = must(c.Cells(t.Context()))(t)[0].Capacity.MemoryMB * 2 / 3
		must(c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t)
		time.Sleep(time.Minute)

		var steps []string
		must(c.UpgradeDatabase(t.Context(), "db.shop", "18", func(step string) { steps = append(steps, step) }))(t)
		c.expect("18, old rows, data data-2")
		if !strings.Contains(fmt.Sprint(steps), "no room for a second server") {
			t.Errorf("got the steps %q", steps)
		}
	})
}

func TestInterruptedDatabaseUpgrade(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, fault := range []string{"cancel", "brain", "cell", "stop"} {
		t.Run(fault, func(t *testing.T) {
			clustertest.Virtual(t, func(t *testing.T) { testInterruptedDatabaseUpgrade(t, fault) })
		})
	}
}

// testInterruptedDatabaseUpgrade has the fault in each step of an upgrade in turn.
func testInterruptedDatabaseUpgrade(t *testing.T, fault string) {
	c, cell := newDatabaseCluster(t)
	for _, step := range []string{"Trying", "Restarting", "Dumping", "on a new volume", "Loading", "for its clients"} {
		ctx, cancel := context.WithCancel(t.Context())
		reached := make(chan struct{}, 1)
		var upgrade sync.WaitGroup
		upgrade.Go(func() {
			defer close(reached)
			_, err := c.UpgradeDatabase(ctx, "db.shop", "18", func(text string) {
				if strings.Contains(text, step) {
					reached <- struct{}{}
				}
			})
			t.Logf("%s: %v", step, err)
		})
		if _, ok := <-reached; !ok {
			t.Fatalf("the upgrade didn't get to %q", step)
		}

		switch fault {
		case "cancel":
			cancel()
		case "brain":
			c.Brain.PowerOff()
			c.Brain.Start()
		case "cell":
			cell.PowerOff()
			cell.Start()
		case "stop":
			must(c.SetStopped(ctx, "db.shop", true))(t)
			upgrade.Wait()
			must(c.SetStopped(ctx, "db.shop", false))(t)
		}
		upgrade.Wait()
		cancel()
		time.Sleep(30 * time.Second)

		s := c.waitReady("db.shop").Server
		o := must(c.Operations(t.Context()))(t)[0]
		if hasSucceeded := o.State == app.OperationSucceeded; fault == "brain" && (!o.Ended() || hasSucceeded != (s.Major == "18")) {
			t.Errorf("%s: it runs version %s, and the upgrade is %s: %s", step, s.Major, o.State, o.Error)
		}
		if s.Major == "18" {
			c.expect("18, old rows, data " + s.Volume)
			must(c.RollBackDatabase(t.Context(), "db.shop", ignoreStep))(t)
			volumes := must(c.Volumes(t.Context()))(t)
			newer := slices.IndexFunc(volumes, func(v app.VolumeStatus) bool { return v.Name == s.Volume })
			must(0, c.RemoveVolume(t.Context(), volumes[newer].ID))(t)
		}
		c.expect("17, old rows, data")
	}
}

func TestUpgradeThatCanNeitherFinishNorUndoIsAnAlert(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, cell := newDatabaseCluster(t)
		hasAlert := func() bool {
			return slices.ContainsFunc(must(c.Alerts(t.Context()))(t), func(a app.Alert) bool {
				return a.Project == "shop" && strings.Contains(a.Command, "operation show")
			})
		}

		must(c.UpgradeDatabase(t.Context(), "db.shop", "18", ignoreStep))(t)
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		c.refuses("canceled")(c.RollBackDatabase(ctx, "db.shop", func(string) {
			cell.PowerOff()
			interrupt()
		}))
		time.Sleep(10 * time.Minute)
		if !hasAlert() {
			t.Fatalf("got the alerts %+v", must(c.Alerts(t.Context()))(t))
		}

		cell.Start()
		time.Sleep(5 * time.Minute)
		c.expect("17, old rows, data data-2")
		if hasAlert() {
			t.Error("the alert has outlasted its cause")
		}
	})
}

func TestBrainBackupDuringDatabaseUpgrade(t *testing.T) {
	clustertest.Virtual(t, testBrainBackupDuringDatabaseUpgrade)
}

// The restored brain takes the upgrade for unfinished, and must not delete its volume.
func testBrainBackupDuringDatabaseUpgrade(t *testing.T) {
	c, _ := newDatabaseCluster(t)
	var saved []byte
	must(c.UpgradeDatabase(t.Context(), "db.shop", "18", func(step string) {
		if strings.Contains(step, "Loading") {
			saved = c.Backup()
		}
	}))(t)
	c.write("new rows")
	file := rowsIn(c.server.Load(), dataDir)

	c.Brain.Stop()
	c.Restore(saved)
	c.Brain.Start()
	time.Sleep(3 * time.Minute)
	server := must(c.Service(t.Context(), "db.shop"))(t).Server
	if rows, err := os.ReadFile(file); string(rows) != "new rows" || len(server.Kept) != 1 {
		t.Errorf("the new volume has %q, error %v; the server is %+v", rows, err, server)
	}
}

func TestDatabaseKeepsItsData(t *testing.T) { clustertest.Virtual(t, testDatabaseKeepsItsData) }

func testDatabaseKeepsItsData(t *testing.T) {
	c, _ := newDatabaseCluster(t)
	ctx := t.Context()
	update := func(edit func(*app.App)) (any, error) {
		a := c.Status("db.shop").App
		edit(&a)
		return c.UpdateApp(ctx, a, app.RolloutOptions{}, false)
	}

	c.refuses("one instance")(c.Scale(ctx, "db.shop", 2))
	c.refuses("can't replace it")(update(func(a *app.App) { a.ApplySet = "shop" }))
	c.refuses("needs its volume")(update(func(a *app.App) { a.Volumes = nil }))
	c.refuses("database upgrade")(update(func(a *app.App) { a.Image = "cluster/shop/postgres:18" }))
	c.refuses("its own app")(c.SetService(ctx, "db.shop", app.ServiceSpec{App: "web"}))
	c.refuses("exists")(c.CreateDatabase(ctx, "db.shop", api.DatabaseRequest{Template: "postgres"}))

	must(update(func(a *app.App) { a.Image += ".0" }))(t)
	must(update(func(a *app.App) { a.Follow = app.Follow{Tags: "x"} }))(t)
	c.Wait("it has the new minor version", func() bool { return c.Status("db.shop").App.Image == oldImage+".1" })
	time.Sleep(2 * time.Minute)
	if a := c.Status("db.shop").App; a.Image != oldImage+".1" || !strings.Contains(a.Following.Skipped, "major version 17 to 18") {
		t.Errorf("it runs %s, and says %q", a.Image, a.Following.Skipped)
	}

	password := string(c.waitReady("db.shop").Credentials["password"])
	must(0, c.RemoveApp(ctx, "db.shop", false))(t)
	c.refuses("data of a postgres")(c.CreateDatabase(ctx, "db.shop", api.DatabaseRequest{Template: "redis"}))
	c.refuses("data of postgres 17")(c.CreateDatabase(ctx, "db.shop", api.DatabaseRequest{Template: "postgres", Image: "18"}))
	must(c.CreateDatabase(ctx, "db.shop", api.DatabaseRequest{Template: "pg"}))(t)
	c.expect("17, old rows, data")
	if s := c.waitReady("db.shop"); string(s.Credentials["password"]) != password || s.Server.Image != oldImage+".1" {
		t.Errorf("it came back with another password, or with %s", s.Server.Image)
	}

	// The volume of an earlier app is neither used nor deleted.
	must(0, c.RemoveServiceAndData(ctx, "db.shop"))(t)
	c.Create("db.shop", 1, app.Spec{Volumes: []app.Volume{{Source: "data", Path: "/data"}}})
	c.refuses("choose another name")(c.CreateDatabase(ctx, "db.shop", api.DatabaseRequest{Template: "postgres"}))
	must(0, c.RemoveApp(ctx, "db.shop", false))(t)
	c.create("db.shop")
	c.expect("17, , data data-2")
	must(0, c.RemoveService(ctx, "db.shop"))(t)
	must(0, c.RemoveServiceAndData(ctx, "db.shop"))(t)
	if got := c.volumes(); got != "data" {
		t.Errorf("got the volumes %q", got)
	}
}

func TestAppsWaitForTheirDatabase(t *testing.T) { clustertest.Virtual(t, testAppsWaitForTheirDatabase) }

func testAppsWaitForTheirDatabase(t *testing.T) {
	c, _ := newDatabaseCluster(t)
	ctx := t.Context()
	c.create("archive.shop")
	for _, want := range [][]string{{"db", "DATABASE_URL"}, {"archive", "ARCHIVE_URL"}} {
		if r := must(c.BindService(ctx, "web.shop", app.ServiceBinding{Service: want[0]}))(t); !r.Deferred || r.Variable != want[1] {
			t.Errorf("binding %s: got %+v", want[0], r)
		}
	}

	must(0, c.RemoveService(ctx, "db.shop"))(t)
	c.create("db.shop")
	if awaited := c.waitReady("db.shop").Server.Awaited; !slices.Equal(awaited, []string{"web.shop"}) {
		t.Errorf("the database waits for %v", awaited)
	}

	started := make(chan string, 10)
	c.Program("web", func(p *clustertest.Process) int {
		started <- p.Getenv("DATABASE_URL")
		return fakehost.Serve(p)
	})
	for _, isCompose := range []bool{false, true} {
		c.unready.Store(true)
		time.Sleep(time.Minute)
		spec := app.Spec{Image: oldImage, Command: []string{"web"}, Compose: isCompose}
		routing := app.Routing{Routes: []app.Route{{Host: "web-shop"}}}
		must(c.CreateApp(ctx, app.App{Name: "web.shop", Spec: spec, Scale: app.Scale{Instances: 1}, Routing: routing}))(t)
		time.Sleep(2 * time.Minute)
		if reason := c.Status("web.shop").Instances[0].Reason; len(started) > 0 || !strings.Contains(reason, "waiting for its database") {
			t.Fatalf("web has started %d times, with the reason %q", len(started), reason)
		}

		c.unready.Store(false)
		c.WaitRunning("web.shop", 1)
		if url := <-started; !strings.HasSuffix(url, "@db.shop.lattice.internal:5432/app") {
			t.Errorf("got the URL %q", url)
		}
		c.refuses("in use by web.shop")(nil, c.RemoveApp(ctx, "db.shop", true))
		must(0, c.RemoveApp(ctx, "web.shop", false))(t)
	}

	must(c.UnbindService(ctx, "web.shop", "db"))(t)
	c.refuses("not found")(c.UnbindService(ctx, "web.shop", "db"))
	must(0, c.RemoveService(ctx, "archive.shop"))(t)
	unbound := app.App{Name: "web.shop", Spec: app.Spec{Image: oldImage}}
	c.refuses("would start without its database archive.shop")(c.CreateApp(ctx, unbound))
	must(c.UnbindService(ctx, "web.shop", "archive"))(t)
	c.Create("web.shop", 1, app.Spec{})
	if bound := c.Status("web.shop").App.Services; len(bound) > 0 {
		t.Errorf("web is still bound to %v", bound)
	}
}
