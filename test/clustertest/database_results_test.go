package clustertest_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
	"lattice/test/tier"
)

func TestDatabaseResults(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, test := range map[string]func(*databaseCluster){
		"bindings":            (*databaseCluster).testRollbackKeepsBindings,
		"password":            (*databaseCluster).testPasswordOutlastsRollbacks,
		"interrupted":         (*databaseCluster).testInterruptedPasswordChange,
		"variant":             (*databaseCluster).testOtherVariantNeedsAnUpgrade,
		"roles":               (*databaseCluster).testUpgradeLeavesKeptData,
		"restore":             (*databaseCluster).testBackupBringsItsVersion,
		"restore removed one": (*databaseCluster).testBackupBringsTheDatabase,
		"restore interrupted": (*databaseCluster).testInterruptedRestore,
		"refresh":             (*databaseCluster).testForkFollowsAnUpgrade,
	} {
		runVirtual(t, name, func(t *testing.T) {
			c, _ := newDatabaseCluster(t)
			test(c)
		})
	}
}

// addClient creates web.shop, bound to db.shop. The function returns a variable of its last container.
func (c *databaseCluster) addClient() (getenv func(string) string) {
	started := make(chan *clustertest.Process, 100)
	c.Program("web", func(p *clustertest.Process) int {
		started <- p
		return fakehost.Serve(p)
	})
	must(c.BindService(c.t.Context(), "web.shop", app.ServiceBinding{Service: "db"}))(c.t)
	c.createClient()

	var last *clustertest.Process
	return func(name string) string {
		time.Sleep(time.Minute)
		for len(started) > 0 {
			last = <-started
		}
		return last.Getenv(name)
	}
}

func (c *databaseCluster) createClient() {
	spec := app.Spec{Image: oldImage, Command: []string{"web"}}
	routing := app.Routing{Routes: []app.Route{{Host: "web-shop"}}}
	must(c.CreateApp(c.t.Context(), app.App{Name: "web.shop", Spec: spec, Scale: app.Scale{Instances: 1}, Routing: routing}))(c.t)
	c.WaitRunning("web.shop", 1)
}

func (c *databaseCluster) changeClient() {
	a := c.Status("web.shop").App
	a.Env = map[string]string{"V": "2"}
	must(c.UpdateApp(c.t.Context(), a, app.RolloutOptions{}, false))(c.t)
	time.Sleep(time.Minute)
}

func (c *databaseCluster) testRollbackKeepsBindings() {
	ctx := c.t.Context()
	getenv := c.addClient()
	c.changeClient()
	c.create("next.shop")
	must(c.BindService(ctx, "web.shop", app.ServiceBinding{Service: "next"}))(c.t)
	time.Sleep(time.Minute)
	if r := must(c.UnbindService(ctx, "web.shop", "db"))(c.t); r.Heir != "next" {
		c.t.Errorf("got %+v", r)
	}

	expectNext := func(when string) {
		c.t.Helper()
		if got := getenv("DATABASE_URL"); !strings.Contains(got, "@next.") || got != getenv("NEXT_URL") {
			c.t.Errorf("%s, it has %q and %q", when, got, getenv("NEXT_URL"))
		}
	}
	expectNext("after the move")
	c.refuses("only differs in its databases")(c.Rollback(ctx, "web.shop", 0))

	check(c.t, c.RemoveServiceAndData(ctx, "db.shop"))
	must(c.Rollback(ctx, "web.shop", 1))(c.t)
	expectNext("after a rollback")
	if getenv("V") != "" {
		c.t.Error("its code hasn't gone back")
	}

	check(c.t, c.RemoveApp(ctx, "web.shop", false))
	c.createClient()
	expectNext("after it was created again")
}

// expectOnePassword requires that the server, its URL and its client have the same password, and returns that.
func (c *databaseCluster) expectOnePassword(getenv func(string) string) string {
	c.t.Helper()
	ofClient, _ := must(url.Parse(getenv("DATABASE_URL")))(c.t).User.Password()
	ofService := strings.Trim(string(c.waitReady("db.shop").Credentials["password"]), `"`)
	if ofServer := c.server.Load().Getenv("POSTGRES_PASSWORD"); ofServer != ofClient || ofService != ofClient {
		c.t.Fatalf("the server has %q, the service %q, and the client %q", ofServer, ofService, ofClient)
	}
	return ofClient
}

func (c *databaseCluster) testPasswordOutlastsRollbacks() {
	ctx := c.t.Context()
	getenv := c.addClient()
	c.changeClient()
	first := c.expectOnePassword(getenv)

	must(addUser(c.t, c.Cluster, "editor", "shop").ChangeDatabasePassword(ctx, "db.shop", ignoreStep))(c.t)
	second := c.expectOnePassword(getenv)
	c.refuses("no revision before")(c.Rollback(ctx, "db.shop", 0))
	must(c.Rollback(ctx, "web.shop", 1))(c.t)
	if first == second || c.expectOnePassword(getenv) != second {
		c.t.Error("it has its first password")
	}

	server := c.Status("db.shop").App
	server.Env["POSTGRES_PASSWORD"] = "other"
	c.refuses("database password")(c.UpdateApp(ctx, server, app.RolloutOptions{}, false))
}

func (c *databaseCluster) testInterruptedPasswordChange() {
	getenv := c.addClient()
	for _, step := range []string{"with the new password", "Restarting web"} {
		before := c.expectOnePassword(getenv)
		reached := make(chan struct{}, 1)
		go c.ChangeDatabasePassword(c.t.Context(), "db.shop", func(text string) { // the power cut ends it
			if strings.Contains(text, step) {
				reached <- struct{}{}
			}
		})

		<-reached
		c.Brain.PowerOff()
		c.Brain.Start()
		time.Sleep(time.Minute)
		if o := must(c.Operations(c.t.Context()))(c.t)[0]; c.expectOnePassword(getenv) == before || o.State != app.OperationSucceeded {
			c.t.Errorf("%s: the password is the same, or the operation is %s: %s", step, o.State, o.Error)
		}
	}
}

func (c *databaseCluster) testOtherVariantNeedsAnUpgrade() {
	ctx := c.t.Context()
	server := c.Status("db.shop").App
	server.Image = oldImage + "-alpine"
	check(c.t, c.PushImage(server.Image, c.Ready.Token))
	c.refuses("may sort text differently")(c.UpdateApp(ctx, server, app.RolloutOptions{}, false))

	if got := must(c.UpgradeDatabase(ctx, "db.shop", server.Image, ignoreStep))(c.t); got.Variant != "Alpine" {
		c.t.Errorf("got %+v", got)
	}
	c.expect("17, old rows, data data-2")
}

func (c *databaseCluster) roles() string {
	var all []string
	for _, v := range must(c.Volumes(c.t.Context()))(c.t) {
		if !v.Removing {
			all = append(all, fmt.Sprint(v.Name, "=", v.Role))
		}
	}
	return strings.Join(all, " ")
}

func (c *databaseCluster) testUpgradeLeavesKeptData() {
	ctx := c.t.Context()
	c.SetPassphrase()
	check(c.t, c.PlanBackups(ctx, app.BackupScope{Project: "shop"}, app.VolumeBackupPlan{Cron: "@every 1000h"}))
	must(c.UpgradeDatabase(ctx, "db.shop", "18", func(step string) {
		if got := c.roles(); step == "Loading the data" && got != "data=current data-2=filling upgrade=filling" {
			c.t.Errorf("during the load: %s", got)
		}
	}))(c.t)

	if got := c.roles(); got != "data=kept data-2=current" {
		c.t.Errorf("afterwards: %s", got)
	}
	backups := must(c.VolumeBackups(ctx))(c.t)
	if len(backups) != 1 || backups[0].Volume.Name != "data-2" || backups[0].Database.Major != "18" {
		c.t.Errorf("the backups are %+v", backups)
	}

	kept := must(c.KeptData(ctx))(c.t)
	if len(kept) != 1 || !slices.Equal(kept[0].WayBack.Command, []string{"database", "rollback", "db.shop"}) {
		c.t.Errorf("the kept data is %+v", kept)
	}
}

func (c *databaseCluster) backUp() app.VolumeBackup {
	c.SetPassphrase()
	return must(c.BackUpVolume(c.t.Context(), findVolume(c.t, c.Cluster, "db.shop/data/0").ID, api.VolumeBackupRequest{}, ignoreProgress))(c.t)
}

func (c *databaseCluster) testBackupBringsItsVersion() {
	ctx := c.t.Context()
	saved := c.backUp()
	c.write("later rows")
	must(c.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))(c.t)
	c.write("newest rows")

	result := must(c.RestoreVolume(ctx, saved.Name, api.VolumeRestoreRequest{}, ignoreProgress))(c.t)
	if want := []app.VolumeKey{{App: "db.shop", Name: "data-2"}}; !slices.Equal(result.Switched, want) {
		c.t.Errorf("the way back is %v, want %v", result.Switched, want)
	}
	c.expect("17, old rows, data data-2 data-3")
	must(c.RollBackDatabase(ctx, "db.shop", ignoreStep))(c.t)
	c.expect("18, newest rows, data data-2 data-3")
	must(c.RollBackDatabaseTo(ctx, "db.shop", "data", ignoreStep))(c.t)
	c.expect("17, later rows, data data-2 data-3")
}

// testInterruptedRestore cuts the power when the data of two databases has arrived, and only the first is switching its version.
func (c *databaseCluster) testInterruptedRestore() {
	ctx := c.t.Context()
	saved := c.backUp()
	c.create("first.shop")
	first := must(c.BackUpVolume(ctx, findVolume(c.t, c.Cluster, "first.shop/data/0").ID, api.VolumeBackupRequest{}, ignoreProgress))(c.t)
	must(c.UpgradeDatabase(ctx, "first.shop", "18", ignoreStep))(c.t)
	must(c.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))(c.t)

	go c.RestoreVolume(ctx, first.Name, api.VolumeRestoreRequest{With: []string{saved.Name}}, ignoreProgress) // the power cut ends it
	for !strings.Contains(c.roles(), "data-3=") {
		time.Sleep(time.Millisecond)
	}
	c.Brain.PowerOff()
	c.Brain.Start()
	time.Sleep(5 * time.Minute)

	for _, o := range must(c.Operations(ctx))(c.t) {
		if o.State != app.OperationSucceeded {
			c.t.Errorf("%s is %s: %s", o, o.State, o.Error)
		}
	}
	for _, name := range []string{"first.shop", "db.shop"} {
		if got := c.waitReady(name).Server.DatabaseVersion; got.Major != "17" || got.Volume != "data-3" {
			c.t.Errorf("%s runs %+v, not the restored data", name, got)
		}
	}
}

func (c *databaseCluster) testBackupBringsTheDatabase() {
	ctx := c.t.Context()
	server := c.Status("db.shop").App
	server.MemoryMB = 300
	server.Command, server.Args = server.Args, nil
	must(c.UpdateApp(ctx, server, app.RolloutOptions{}, false))(c.t)
	time.Sleep(time.Minute)
	saved := c.backUp()
	check(c.t, c.RemoveServiceAndData(ctx, "db.shop"))
	time.Sleep(time.Minute)

	must(addUser(c.t, c.Cluster, "editor", "shop").RestoreVolume(ctx, saved.Name, api.VolumeRestoreRequest{}, ignoreProgress))(c.t)
	c.expect("17, old rows, data")
	must(c.ChangeDatabasePassword(ctx, "db.shop", ignoreStep))(c.t)
	if got := c.Status("db.shop").App; got.MemoryMB != 300 || !slices.Equal(got.Command, server.Command) {
		c.t.Errorf("it has the command %v and %d MiB", got.Command, got.MemoryMB)
	}

	c.crashes.Store(true)
	c.refuses("doesn't work on it")(c.RestoreVolume(ctx, saved.Name, api.VolumeRestoreRequest{}, ignoreProgress))
}

func (c *databaseCluster) testForkFollowsAnUpgrade() {
	ctx := c.t.Context()
	must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "copy"}))(c.t)
	must(c.AwaitFork(ctx, "copy", ignoreStep))(c.t)
	password := c.Status("db.copy").App.Env["POSTGRES_PASSWORD"]
	must(c.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))(c.t)
	must(c.ChangeDatabasePassword(ctx, "db.shop", ignoreStep))(c.t)

	must(c.RefreshFork(ctx, "copy", app.ForkSource{}))(c.t)
	f := must(c.AwaitFork(ctx, "copy", ignoreStep))(c.t)
	server := c.waitReady("db.copy").Server
	if f.Error != "" || server.Major != "18" || server.Volume != "data-2" || c.server.Load().Getenv("POSTGRES_PASSWORD") != password {
		c.t.Errorf("the fork has %+v, and the error %q", server, f.Error)
	}
}
