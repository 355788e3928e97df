package clustertest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
	"lattice/test/clustertest"
)

// This file has the trials of releases, forks and failovers for TestOperationsEndDoneOrUndone.

// nextVersion returns the version of web.shop, which it deploys if necessary, and a new one.
func (c *faultShop) nextVersion() (now, next string) {
	if _, err := c.App(c.t.Context(), "web.shop"); err != nil {
		c.Program("migrate", func(p *clustertest.Process) int {
			p.Sleep(20 * time.Second)
			return 0
		})
		check(c.t, c.PushImage("cluster/shop/web", c.Ready.Token))
		check(c.t, c.composeUp(c.t.Context(), "0"))
	}
	c.rounds++
	return c.Status("web.shop").App.Env["V"], fmt.Sprint(c.rounds)
}

func (c *faultShop) composeUp(ctx context.Context, version string) error {
	dir := filepath.Join(c.dir, "shop")
	check(c.t, os.MkdirAll(dir, 0o700))
	check(c.t, os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(busyShopFile), 0o600))
	files := must(source.Load(c.t.Context(), source.Source{Dir: dir, Host: "laptop", Env: map[string]string{"V": version}}))(c.t)
	return reserveAndUp(ctx, &apply.Env{Brain: c.Client, Progress: apply.Silent{}, Force: true}, files)
}

// runs returns a function that reports whether web.shop runs a version, and no other.
func (c *faultShop) runs(version string) func() bool {
	return func() bool {
		s := c.Status("web.shop")
		return s.App.Env["V"] == version && len(s.Instances) == 1 && s.Instances[0].Ready() && s.Instances[0].Revision == s.App.Revision
	}
}

// cancelIfInterrupted does what ltc does after Ctrl-C for an operation that its request doesn't follow.
func (c *faultShop) cancelIfInterrupted(ctx context.Context, kind app.OperationKind) {
	if !client.IsInterrupted(ctx) {
		return
	}
	for _, o := range must(c.Operations(c.t.Context()))(c.t) {
		if o.Kind == kind && !o.Ended() {
			_ = c.CancelOperation(c.t.Context(), o.ID) // it may have just ended
		}
	}
}

func (c *faultShop) deploy() trial {
	now, next := c.nextVersion()
	run := func(ctx context.Context) error { return c.composeUp(ctx, next) }
	return trial{run: run, isDone: c.runs(next), isUndone: c.runs(now)}
}

func (c *faultShop) rollBackProject() trial {
	now, next := c.nextVersion()
	number := 0
	for _, d := range must(c.Releases(c.t.Context()))(c.t) {
		if d.State == app.ReleaseSucceeded {
			number = max(number, d.Number)
		}
	}
	check(c.t, c.composeUp(c.t.Context(), next))

	run := func(ctx context.Context) error {
		defer c.cancelIfInterrupted(ctx, app.OperationRollback)
		d, err := c.RollBackProject(ctx, app.ProjectRollback{Project: "shop", Release: number})
		if err != nil {
			return err
		}
		return onlyError(c.FollowRelease(ctx, d.ID, ignoreStep))
	}
	return trial{run: run, isDone: c.runs(now), isUndone: c.runs(next)}
}

// forkServes returns a function that reports whether a public fork is ready, and has a text in its volume.
func (c *faultShop) forkServes(name, text string) func() bool {
	return func() bool {
		_, got := c.Get("db-"+name, "/")
		return got == text+";" && must(c.Fork(c.t.Context(), name))(c.t).State == app.ForkReady
	}
}

// followFork waits for the work on a fork that has begun unless err is set.
func (c *faultShop) followFork(ctx context.Context, kind app.OperationKind, name string, err error) error {
	defer c.cancelIfInterrupted(ctx, kind)
	if err != nil {
		return err
	}
	return onlyError(c.AwaitFork(ctx, name, ignoreStep))
}

// wasCancelledAtItsStart reports whether a fork has its data, and says that Ctrl-C has kept its apps from starting.
func (c *faultShop) wasCancelledAtItsStart(name string) bool {
	f := must(c.Fork(c.t.Context(), name))(c.t)
	return f.State == app.ForkReady && strings.Contains(f.Error, "cancelled") && strings.Contains(f.Error, "ltc project start")
}

// removeForks makes room for the next attempt.
func (c *faultShop) removeForks() {
	for _, f := range must(c.Forks(c.t.Context()))(c.t) {
		check(c.t, c.RemoveFork(c.t.Context(), f.Name))
	}
	c.Wait("the forks are gone", c.hasNoFork)
}

func (c *faultShop) hasNoFork() bool { return len(must(c.Forks(c.t.Context()))(c.t)) == 0 }

func (c *faultShop) fork() trial {
	c.removeForks()
	c.write("parent")
	c.rounds++
	request := app.ForkRequest{Name: fmt.Sprint("fork-", c.rounds), ForkChange: app.ForkChange{Public: new(true)}}

	run := func(ctx context.Context) error {
		return c.followFork(ctx, app.OperationFork, request.Name, onlyError(c.CreateFork(ctx, "shop", request)))
	}
	hasOnlyParent := func() bool {
		return len(must(c.Apps(c.t.Context()))(c.t)) == 1 && len(must(c.Volumes(c.t.Context()))(c.t)) == 1 && c.serves("parent")()
	}
	isUndone := func() bool { return hasOnlyParent() || c.wasCancelledAtItsStart(request.Name) }
	return trial{run: run, isDone: c.forkServes(request.Name, "parent"), isUndone: isUndone}
}

func (c *faultShop) refresh() trial {
	check(c.t, c.fork().run(c.t.Context()))
	name := fmt.Sprint("fork-", c.rounds)
	c.write("newer")

	run := func(ctx context.Context) error {
		return c.followFork(ctx, app.OperationRefresh, name, onlyError(c.RefreshFork(ctx, name, app.ForkSource{})))
	}
	isUndone := func() bool {
		isClosed := must(c.Fork(c.t.Context(), name))(c.t).State == app.ForkFailed // its data may not be scrubbed
		return isClosed || c.forkServes(name, "parent")() || c.wasCancelledAtItsStart(name)
	}
	return trial{run: run, isDone: c.forkServes(name, "newer"), isUndone: isUndone}
}

func (c *faultShop) drill() trial {
	c.rounds++
	if c.rounds == 1 {
		scope := app.BackupScope{Project: "shop"}
		check(c.t, c.PlanBackups(c.t.Context(), scope, app.VolumeBackupPlan{Cron: "@every 1000h"}))
		check(c.t, c.BackUp(c.t.Context(), api.BackupRequest{BackupScope: scope}, ignoreProgress))
	}

	began := time.Now()
	hasPassed := func() bool {
		drills := must(c.BackupStatus(c.t.Context()))(c.t).Drills
		return len(drills) > 0 && drills[0].PassedAt.After(began) && c.hasNoFork()
	}
	run := func(ctx context.Context) error { return onlyError(c.RunDrill(ctx, "shop", ignoreStep)) }
	return trial{run: run, isDone: hasPassed, isUndone: func() bool { return c.hasNoFork() && !hasDrillAlert(c.t, c.Cluster) }}
}

func (c *faultShop) takeSnapshot() trial {
	before := c.volume()
	run := func(ctx context.Context) error { return onlyError(c.TakeSnapshots(ctx, before.ID)) }
	isDone := func() bool { return len(c.volume().Image.Snapshots) > len(before.Image.Snapshots) }
	return trial{run: run, isDone: isDone, isUndone: c.serves("first")}
}

func (c *faultShop) failOver() trial {
	ctx := c.t.Context()
	for name, cell := range c.cells {
		if c.Cell(name).State != app.CellAlive {
			cell.Start()
			c.WaitAlive(name)
		}
	}

	manual := app.VolumeSettings{Copies: new(1), AutoFailover: new(false)}
	check(c.t, c.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{Volumes: []string{c.volume().ID}, Set: manual}))
	c.write("copied")
	written := time.Now()
	c.Wait("the copy is current", func() bool {
		copies := c.volume().CopyStatus
		return len(copies) == 1 && copies[0].CurrentAt.After(written.Add(time.Second))
	})

	v := c.volume()
	c.cells[v.Cell].PowerOff()
	time.Sleep(2 * time.Minute)
	return trial{
		run: func(ctx context.Context) error {
			return onlyError(c.FailOverVolume(ctx, v.ID, app.VolumeFailoverRequest{}))
		},
		isDone:   func() bool { return c.volume().Cell != v.Cell && c.serves("copied")() },
		isUndone: func() bool { return c.volume().Cell == v.Cell },
	}
}

func (c *faultShop) edit() trial {
	a := c.Status(faultApp).App
	before := a.Env["V"]
	c.rounds++
	a.Env = map[string]string{"V": fmt.Sprint(c.rounds)}

	has := func(version string) func() bool {
		return func() bool { return c.Status(faultApp).App.Env["V"] == version && c.serves("first")() }
	}
	run := func(ctx context.Context) error {
		editing, end, err := c.ReserveEdit(ctx, faultApp)
		if err != nil {
			return err
		}
		defer end()
		return onlyError(c.UpdateApp(editing, a, app.RolloutOptions{}, false))
	}
	return trial{run: run, isDone: has(a.Env["V"]), isUndone: has(before)}
}

func (c *faultShop) changePassphrase() trial {
	check(c.t, c.backup().run(c.t.Context()))
	c.rounds++
	passphrase := fmt.Sprint("another long passphrase ", c.rounds)

	isReadable := func() bool { return c.CheckBackups(c.t.Context(), app.BackupScope{Project: "shop"}) == nil }
	run := func(ctx context.Context) error { return c.ChangeBackupPassphrase(ctx, passphrase, ignoreProgress) }
	isInUse := func() bool { return isReadable() && c.SetBackupPassphrase(c.t.Context(), passphrase) == nil }
	return trial{run: run, isDone: isInUse, isUndone: isReadable}
}
