package clustertest_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// order gives an order to a Compose service, and returns its first instance once that is carried out.
func order(t *testing.T, c *clustertest.Cluster, name string, action app.OrderAction) app.Instance {
	t.Helper()
	e := apply.Env{Brain: c.Client, Progress: apply.Silent{}}
	return must(control.Order(t.Context(), &e, name, app.Order{Action: action}))(t).Instances[0]
}

// createService creates a Compose service with one container that sleeps, or runs a command.
func createService(t *testing.T, c *clustertest.Cluster, name string, policy app.RestartPolicy, command ...string) {
	t.Helper()
	a := app.App{Name: name, Spec: composeSpec(""), Scale: app.Scale{Instances: 1, Restart: policy}}
	a.Command = command
	must(c.CreateApp(t.Context(), a))(t)
}

// waitContainer waits until a service has one container in a state, after a number of exits, and returns it.
func waitContainer(c *clustertest.Cluster, name, state string, exits int) (in app.Instance) {
	c.Wait(fmt.Sprintf("%s is %s after %d exits", name, state, exits), func() bool {
		all := c.Status(name).Instances
		if len(all) != 1 {
			return false
		}
		in = all[0]
		return in.IsKept() && in.ContainerState() == state && in.Exits == exits
	})
	return in
}

// A cell is away for so long that it counts as dead. No other one can take over.
func TestServicesAfterAReboot(t *testing.T) { clustertest.Virtual(t, testServicesAfterAReboot) }

func testServicesAfterAReboot(t *testing.T) {
	c := clustertest.New(t)
	cell := c.AddCell("a")
	for _, name := range []string{"runs", "stopped", "paused"} {
		createService(t, c, name, app.RestartOnFailure)
	}
	createService(t, c, "never", app.RestartNever)
	createService(t, c, "done", app.RestartOnFailure, "exit", "0")
	ids := map[string]string{"done": waitContainer(c, "done", app.ContainerExited, 1).ID}
	for _, name := range []string{"runs", "stopped", "paused", "never"} {
		ids[name] = waitContainer(c, name, app.ContainerRunning, 0).ID
	}
	order(t, c, "stopped", app.OrderStop)
	order(t, c, "paused", app.OrderPause)

	cell.PowerOff()
	c.Wait("the cell is dead", func() bool { return c.Cell("a").State == app.CellDead })
	c.Brain.Stop()
	c.Brain.Start()
	cell.Start()
	c.WaitAlive("a")

	for name, want := range map[string]struct {
		state string
		code  int
	}{
		"runs": {app.ContainerRunning, 255}, "paused": {app.ContainerRunning, 255}, "never": {app.ContainerExited, 255},
		"stopped": {app.ContainerExited, 0}, "done": {app.ContainerExited, 0},
	} {
		if in := waitContainer(c, name, want.state, 1); in.ID != ids[name] || in.LastExit.Code != want.code || in.Crashes > 0 {
			t.Errorf("%s: got %+v with %+v, want the same container after exit code %d", name, in, in.LastExit, want.code)
		}
	}

	if in := order(t, c, "stopped", app.OrderStart); in.ID != ids["stopped"] || in.State != app.Running {
		t.Errorf("got %+v, want the same container running", in)
	}
}

func TestServicesOnALostMachine(t *testing.T) { clustertest.Virtual(t, testServicesOnALostMachine) }

func testServicesOnALostMachine(t *testing.T) {
	c := clustertest.New(t)
	lost := c.AddCell("a")
	createService(t, c, "runs", app.RestartOnFailure)
	createService(t, c, "stopped", app.RestartOnFailure)
	createService(t, c, "done", app.RestartOnFailure, "exit", "0")
	createService(t, c, "never", app.RestartNever)
	waitContainer(c, "runs", app.ContainerRunning, 0)
	waitContainer(c, "never", app.ContainerRunning, 0)
	waitContainer(c, "done", app.ContainerExited, 1)
	waitContainer(c, "stopped", app.ContainerRunning, 0)
	order(t, c, "stopped", app.OrderStop)
	c.AddCell("b")
	if in := order(t, c, "stopped", app.OrderRestart); in.Cell != "a" {
		t.Errorf("got %+v, want it on its cell although another one is empty", in)
	}
	order(t, c, "stopped", app.OrderKill)

	lost.PowerOff()
	c.Wait("the running service has moved", func() bool { return runningOn(c, "runs")["b"] == 1 })
	for _, name := range []string{"stopped", "done", "never"} {
		if in := c.Status(name).Instances[0]; in.State != app.Completed || in.Cell != "a" {
			t.Errorf("%s: got %+v, want it to stay as it was", name, in)
		}
	}
	for _, name := range []string{"stopped", "never"} {
		if in := order(t, c, name, app.OrderStart); in.Cell != "b" {
			t.Errorf("%s: got %+v, want it on the cell that is left", name, in)
		}
	}
}

func TestVolumeTransfersKeepTheContainer(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testVolumeTransfersKeepTheContainer)
}

func testVolumeTransfersKeepTheContainer(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	spec := composeSpec("")
	spec.Volumes = []app.Volume{{Source: "data", Path: "/data", Shared: true}}
	c.Create("db.shop", 1, spec)
	first := waitContainer(c, "db.shop", app.ContainerRunning, 0)
	volume := must(c.Volumes(ctx))(t)[0]
	c.AddCell("b")
	ignore := func(app.VolumeProgress) {}
	c.SetPassphrase()
	saved := must(c.BackUpVolume(ctx, volume.ID, api.VolumeBackupRequest{BackupOptions: app.BackupOptions{Stop: true}}, ignore))(t)
	waitContainer(c, "db.shop", app.ContainerRunning, 1)
	must(c.RestoreVolume(ctx, saved.Name, api.VolumeRestoreRequest{}, ignore))(t)
	if in := waitContainer(c, "db.shop", app.ContainerRunning, 2); in.ID != first.ID || in.Crashes > 0 {
		t.Errorf("got %+v after a backup and a restore, want the container %s", in, first.ID)
	}

	must(0, c.MoveVolume(ctx, findVolume(t, c, "data.shop").ID, api.VolumeMoveRequest{Cell: "b"}, ignore))(t)
	if in := waitContainer(c, "db.shop", app.ContainerRunning, 0); in.Cell != "b" {
		t.Errorf("got %+v, want a new container where the volume is", in)
	}
}

// An order is carried out once, although the cell and the brain restart and send it again.
func TestOrdersAreTakenOnce(t *testing.T) { clustertest.Virtual(t, testOrdersAreTakenOnce) }

func testOrdersAreTakenOnce(t *testing.T) {
	c := clustertest.New(t)
	cell := c.AddCell("a")
	createService(t, c, "web", app.RestartAlways)
	waitContainer(c, "web", app.ContainerRunning, 0)
	cell.Stop()
	must(c.Order(t.Context(), "web", app.Order{Action: app.OrderRestart}))(t)
	cell.Start()
	first := waitContainer(c, "web", app.ContainerRunning, 1)
	cell.Stop()
	c.Brain.Stop()
	c.Brain.Start()
	cell.Start()
	waitContainer(c, "web", app.ContainerRunning, 1)
	order(t, c, "web", app.OrderStart)
	if in := order(t, c, "web", app.OrderPause); in.GUID != first.GUID || !in.Paused || in.Exits != 1 {
		t.Errorf("got %+v, want the process %s paused", in, first.GUID)
	}
}

func TestStoppedServicesCountWithoutTheirMemory(t *testing.T) {
	clustertest.Virtual(t, testStoppedServicesCountWithoutTheirMemory)
}

func testStoppedServicesCountWithoutTheirMemory(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")

	create := func(name string, memoryMB int) error {
		a := app.App{Name: name, Spec: composeSpec(""), Scale: app.Scale{Instances: 1}}
		a.MemoryMB = memoryMB
		_, err := c.CreateApp(ctx, a)
		return err
	}

	most := c.Cell("a").Capacity.MemoryMB * 2 / 3
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Quota: &api.QuotaChange{Instances: new(2)}}))(t)
	for _, name := range []string{"one.shop", "two.shop"} {
		if err := create(name, most); err != nil {
			t.Fatal(err)
		}
		waitContainer(c, name, app.ContainerRunning, 0)
		if name == "one.shop" {
			order(t, c, name, app.OrderStop)
		}
	}

	if err := create("three.shop", 16); !errors.Is(err, app.ErrQuota) {
		t.Errorf("got %v, want the quota to count the stopped container", err)
	}
	if _, err := c.Order(ctx, "one.shop", app.Order{Action: app.OrderStart}); !errors.Is(err, app.ErrConflict) {
		t.Errorf("got %v, want a conflict, because the cell's memory is taken", err)
	}
}

func TestAnonymousVolumesBecomeOrphans(t *testing.T) {
	clustertest.Virtual(t, testAnonymousVolumesBecomeOrphans)
}

func testAnonymousVolumesBecomeOrphans(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	spec := composeSpec("")
	spec.Volumes = []app.Volume{{Source: app.PathVolume("/anonymous"), Path: "/anonymous"}, {Source: "named", Path: "/named", Shared: true}}

	want := func(after, states string) {
		t.Helper()
		c.Wait(fmt.Sprintf("the volumes are %s after %s", states, after), func() bool {
			var got []string
			for _, v := range must(c.Volumes(ctx))(t) {
				got = append(got, v.Name[:4]+":"+strings.Fields(string(v.State))[0])
			}
			return strings.Join(slices.Sorted(slices.Values(got)), " ") == states
		})
	}

	c.Create("db.shop", 2, spec)
	must(c.Scale(ctx, "db.shop", 1))(t)
	want("scaling down", "name:IN path:IN path:ORPHAN")
	must(c.UpdateApp(ctx, c.Status("db.shop").App, app.RolloutOptions{RenewVolumes: true}, false))(t)
	want("renewing", "name:IN path:IN path:ORPHAN path:ORPHAN")

	c.WaitRunning("db.shop", 1)
	order(t, c, "db.shop", app.OrderStop)
	want("a stop", "name:KEPT path:KEPT path:ORPHAN path:ORPHAN")
	for _, v := range must(c.Volumes(ctx))(t) {
		if v.State == app.VolumeKept && v.IsAnonymous() {
			must(0, c.RemoveVolume(ctx, v.ID))(t)
		}
	}
	order(t, c, "db.shop", app.OrderStart)
	want("a start without its volume", "name:IN path:IN path:ORPHAN path:ORPHAN")

	e := apply.Env{Brain: c.Client, Progress: apply.Silent{}}
	must(0, control.RemoveServices(ctx, &e, []app.Status{c.Status("db.shop")}, nil, true))(t)
	want("removing it with its anonymous volume", "name:ORPHAN path:ORPHAN path:ORPHAN")
}

func TestADetachedVolumeGoesBack(t *testing.T) { clustertest.Virtual(t, testADetachedVolumeGoesBack) }

func testADetachedVolumeGoesBack(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	spec := composeSpec("")
	spec.Volumes = []app.Volume{{Source: app.PathVolume("/anonymous"), Path: "/anonymous"}}
	inUse := func() string {
		all := must(c.Volumes(ctx))(t)
		return all[slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.App == "db.shop" })].ID
	}

	c.Create("db.shop", 1, spec)
	first := inUse()
	e := apply.Env{Brain: c.Client, Progress: apply.Silent{}}
	must(0, control.RemoveServices(ctx, &e, []app.Status{c.Status("db.shop")}, nil, false))(t)
	c.Create("db.shop", 1, spec)
	second := inUse()

	kept := must(c.KeptData(ctx))(t)
	if len(kept) != 1 || !slices.Contains(kept[0].WayBack.Command, "--undo") || first == second {
		t.Fatalf("got the kept data %+v", kept)
	}
	result := must(c.UndoRestore(ctx, first, api.VolumeUndoRequest{}))(t)
	c.WaitRunning("db.shop", 1)
	if inUse() != first || len(result.Kept) != 1 {
		t.Errorf("the service has the volume %s, want %s; kept are %v", inUse(), first, result.Kept)
	}
	must(c.UndoRestore(ctx, second, api.VolumeUndoRequest{}))(t)
	if inUse() != second {
		t.Error("that can't be undone")
	}
}

func TestServicesFromTheBrainKeepAnonymousVolumes(t *testing.T) {
	clustertest.Virtual(t, testServicesFromTheBrainKeepAnonymousVolumes)
}

func testServicesFromTheBrainKeepAnonymousVolumes(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	volumes := func(name string) (all []string) {
		for _, v := range must(c.Volumes(ctx))(t) {
			if v.App == name {
				all = append(all, v.ID)
			}
		}
		return slices.Sorted(slices.Values(all))
	}

	for _, trigger := range []app.ReleaseTrigger{app.TriggerPush, app.TriggerGit, app.TriggerAPI} {
		a := app.App{Name: string(trigger) + ".shop", Spec: composeSpec("")}
		a.Instances = 2
		a.AppliedFrom = string(trigger) + ":/repository/shop"
		a.Volumes = []app.Volume{{Source: app.PathVolume("/anonymous"), Path: "/anonymous"}}
		must(c.CreateApp(ctx, a))(t)
		c.WaitRunning(a.Name, 2)
		before := volumes(a.Name)

		must(c.Scale(ctx, a.Name, 0))(t)
		c.WaitRunning(a.Name, 0)
		must(c.Scale(ctx, a.Name, 2))(t)
		c.WaitRunning(a.Name, 2)

		e := apply.Env{Brain: c.Client, Progress: apply.Silent{}}
		must(0, control.RemoveServices(ctx, &e, []app.Status{c.Status(a.Name)}, nil, false))(t)
		must(c.CreateApp(ctx, a))(t)
		c.WaitRunning(a.Name, 2)
		if after := volumes(a.Name); len(before) != 2 || !slices.Equal(before, after) {
			t.Errorf("%s has the volumes %v, and had %v", a.Name, after, before)
		}
	}
}
