package clustertest_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

func (c *forkableShop) remove(name string) {
	c.t.Helper()
	must(0, c.RemoveFork(c.t.Context(), name))(c.t)
	c.expectGone(name)
}

// newRemovedForkAtTheQuota returns a shop with two volumes and a quota of four, whose fork qa had the rows "work" when it was removed.
func newRemovedForkAtTheQuota(t *testing.T, second app.Volume) *forkableShop {
	c := newForkableShop(t)
	must(0, c.update("web.shop", func(a *app.App) { a.Volumes = append(a.Volumes, second) }))(t)
	time.Sleep(time.Minute)
	must(c.ChangeProject(t.Context(), "shop", api.ProjectChange{Quota: &api.QuotaChange{Volumes: new(4)}}))(t)
	c.fork("qa")
	c.write("qa", "work")
	c.remove("qa")
	if kept := deletedData(t, c.Client); len(kept) != 2 {
		t.Fatalf("got %+v, want both volumes", kept)
	}
	return c
}

var (
	writtenVolume = app.Volume{Source: "uploads", Path: "/uploads"}

	// A fork gets a copy of this one even without data.
	staticVolume = app.Volume{Source: "config", Path: "/config", Shared: true, ReadOnly: true}
)

func TestAForkComesBackAtTheQuota(t *testing.T) {
	for _, second := range []app.Volume{writtenVolume, staticVolume} {
		t.Run(second.Source, func(t *testing.T) { clustertest.Virtual(t, func(t *testing.T) { testReturnAtTheQuota(t, second) }) })
	}
}

func testReturnAtTheQuota(t *testing.T, second app.Volume) {
	c := newRemovedForkAtTheQuota(t, second)
	if result := bringBack(t, c.Client); len(result.Kept) > 0 {
		t.Errorf("it has kept the empty volumes %v", result.Kept)
	}
	c.WaitRunning("web.qa", 1)
	c.expectRows("qa", "work")
	c.Wait("only the four volumes are left", func() bool { return len(must(c.VolumesWithDeleted(t.Context()))(t)) == 4 })
}

func TestAForkKeepsTheDataThatHasNotComeBackYet(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newRemovedForkAtTheQuota(t, writtenVolume)
		must(c.UndoRestore(t.Context(), deletedData(t, c.Client)[0].VolumeIDs[0], api.VolumeUndoRequest{}))(t)
		time.Sleep(time.Minute)
		if kept := deletedData(t, c.Client); len(kept) != 1 {
			t.Errorf("got %+v, want the other volume", kept)
		}
	})
}

func TestAForkComesBackAfterAnInterruption(t *testing.T) {
	for _, after := range []time.Duration{0, 30 * time.Millisecond, 300 * time.Millisecond, time.Second} {
		t.Run(after.String(), func(t *testing.T) { clustertest.Virtual(t, func(t *testing.T) { testInterruptedReturn(t, after) }) })
	}
}

func testInterruptedReturn(t *testing.T, after time.Duration) {
	c := newRemovedForkAtTheQuota(t, staticVolume)
	ids := deletedData(t, c.Client)[0].VolumeIDs
	ended := make(chan error)
	go func() { ended <- onlyError(c.UndoRestore(t.Context(), ids[0], api.VolumeUndoRequest{With: ids[1:]})) }()
	for len(must(c.Forks(t.Context()))(t)) == 0 {
		time.Sleep(time.Millisecond)
	}
	time.Sleep(after)
	c.Brain.Stop()
	c.Brain.Start()
	t.Logf("stopped after %s: %v", after, <-ended)
	time.Sleep(3 * time.Minute)

	if len(deletedData(t, c.Client)) > 0 {
		bringBack(t, c.Client)
	}
	c.WaitRunning("web.qa", 1)
	c.expectRows("qa", "work")
}

func TestAForkComesBackWithoutConnections(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		allow := []app.EgressRule{{To: "192.0.2.7"}}
		must(c.ChangeForkSettings(t.Context(), "shop", app.ForkSettingsChange{Allow: &allow}))(t)
		if f := c.fork("qa"); len(f.Allow) != 1 {
			t.Fatalf("the new fork may connect to %v", f.Allow)
		}
		c.remove("qa")

		result := bringBack(t, c.Client)
		f := c.await("qa", app.ForkReady, "")
		if len(f.Allow) > 0 || f.Public || f.Stopped || f.DataAt.IsZero() || !f.Source.HasData() {
			t.Errorf("it came back as %+v", f)
		}
		if !strings.Contains(result.Warning, "without outgoing connections") || !slices.Equal(f.Notes, []string{result.Warning}) {
			t.Errorf("the result says %q, and the fork %q", result.Warning, f.Notes)
		}
	})
}

func TestAnEmptyForkComesBackWithoutItsParentsSecrets(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		must(c.CreateFork(t.Context(), "shop", app.ForkRequest{Name: "bare", Source: app.ForkSource{Empty: true}}))(t)
		c.await("bare", app.ForkReady, "")
		c.Create("own.bare", 1, app.Spec{Volumes: []app.Volume{writtenVolume}})
		c.WaitRunning("own.bare", 1)
		c.remove("bare")

		bringBack(t, c.Client)
		if secrets := must(c.Secrets(t.Context()))(t); len(secrets) != 1 {
			t.Errorf("got %+v, want only the parent's", secrets)
		}
	})
}

func TestAnEditorBringsBackAnAdminsFork(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		ann := addUser(t, c.Cluster, "editor", "shop")
		c.fork("qa")
		c.write("qa", "work")
		c.expectError(c.FreeForkName(t.Context(), "qa"), "the fork qa still exists")
		c.Create("web.blog", 0, app.Spec{})
		c.expectError(onlyError(c.CreateFork(t.Context(), "shop", app.ForkRequest{Name: "blog"})), "'ltc project list'")
		must(0, ann.RemoveFork(t.Context(), "qa"))(t)
		c.expectGone("qa")

		bringBack(t, ann.Client)
		c.expectRows("qa", "work")
	})
}

func TestAnEditorBringsBackAnAdminsDatabases(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		const image = "cluster/postgres:17"
		c := addDatabasePrograms(t, clustertest.New(t))
		ctx := t.Context()
		c.AddCell("a")
		ann := addUser(t, c.Cluster, "editor", "shop")
		must(0, c.PushImage(image, c.Ready.Token))(t)
		request := api.DatabaseRequest{Template: "postgres", Image: image}
		must(c.CreateDatabase(ctx, "db.shop", request))(t)
		c.waitReady("db.shop")
		c.write("old rows")
		must(c.ChangeProject(ctx, "shop", api.ProjectChange{Quota: &api.QuotaChange{Volumes: new(2)}}))(t)
		must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "qa"}))(t)
		must(c.AwaitFork(ctx, "qa", ignoreStep))(t)

		must(0, ann.RemoveFork(ctx, "qa"))(t)
		time.Sleep(time.Minute)
		must(0, ann.RemoveProject(ctx, "shop", api.ProjectRemoval{Volumes: []string{findVolume(t, c.Cluster, "db.shop/data/0").ID}}))(t)
		time.Sleep(time.Minute)

		// The fork comes first, while its parent has no database.
		for _, k := range slices.Backward(deletedData(t, ann.Client)) {
			must(ann.UndoRestore(ctx, k.VolumeIDs[0], api.VolumeUndoRequest{}))(t)
		}
		c.waitReady("db.qa")
		c.waitReady("db.shop")
		c.expectData("old rows")
		if _, err := ann.CreateDatabase(ctx, "other.shop", request); err == nil {
			t.Error("she can use the image for a new database")
		}
	})
}

func TestAForksDatabaseComesBackAfterItsParentsUpgrade(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		ctx := t.Context()
		must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "qa"}))(t)
		must(c.AwaitFork(ctx, "qa", ignoreStep))(t)
		c.write("work")
		must(0, c.RemoveFork(ctx, "qa"))(t)
		time.Sleep(time.Minute)
		must(c.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))(t)

		bringBack(t, c.Client)
		if s := c.waitReady("db.qa"); s.Server.Major != "17" {
			t.Errorf("it runs the version %s", s.Server.Major)
		}
		c.expectData("work")
	})
}

// expectData requires that the server which has started last has some rows.
func (c *databaseCluster) expectData(want string) {
	c.t.Helper()
	if rows, _ := os.ReadFile(rowsIn(c.server.Load(), dataDir)); string(rows) != want {
		c.t.Errorf("%s has %q, want %q", c.server.Load().App, rows, want)
	}
}

func TestARefreshKeepsTheForksData(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		must(c.CreateFork(t.Context(), "shop", app.ForkRequest{Name: "trial", Purpose: app.ForkRehearsal}))(t)
		c.await("trial", app.ForkReady, "")
		c.refresh("trial", app.ForkReady, "")

		// The copy of the refresh that fails isn't scrubbed, and so isn't kept.
		c.enableScrub()
		c.fork("qa")
		c.write("qa", "work")
		c.scrubFails.Store(true)
		c.refresh("qa", app.ForkFailed, "no such table")
		c.scrubFails.Store(false)
		c.refresh("qa", app.ForkReady, "")
		c.expectRows("qa", "scrubbed")
		if kept := deletedData(t, c.Client); len(kept) != 1 {
			t.Fatalf("got %+v, want only what qa had", kept)
		}

		bringBack(t, c.Client)
		c.WaitRunning("web.qa", 1)
		c.expectRows("qa", "work")
	})
}
