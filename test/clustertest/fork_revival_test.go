package clustertest_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func (c *forkableShop) remove(name string) {
	c.t.Helper()
	must(0, c.RemoveFork(c.t.Context(), name))(c.t)
	c.expectGone(name)
}

// newRemovedForkAtTheQuota returns a shop with two volumes and a quota of four, whose fork pilot had the rows "work" when it was removed.
func newRemovedForkAtTheQuota(t *testing.T, second app.Volume) *forkableShop {
	c := newForkableShop(t)
	must(0, c.update("web.shop", func(a *app.App) { a.Volumes = append(a.Volumes, second) }))(t)
	time.Sleep(time.Minute)
	must(c.ChangeProject(t.Context(), "shop", api.ProjectChange{Quota: &api.QuotaChange{Volumes: new(4)}}))(t)
	c.fork("pilot")
	c.write("pilot", "work")
	c.remove("pilot")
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
	c.WaitRunning("web.pilot", 1)
	c.expectRows("pilot", "work")
	c.Wait("only the four volumes are left", func() bool { return len(must(c.VolumesWithDeleted(t.Context()))(t)) == 4 })
}

func TestAForkComesBackWithAConvertedDirectory(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		must(0, c.update("web.shop", func(a *app.App) { a.Volumes[0].ComposeName = app.Conversion{Name: "./data"}.ComposeName() }))(t)
		time.Sleep(time.Minute)
		c.fork("pilot")
		c.write("pilot", "work")
		c.remove("pilot")

		bringBack(t, c.Client)
		c.WaitRunning("web.pilot", 1)
		c.expectRows("pilot", "work")
	})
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
	c.WaitRunning("web.pilot", 1)
	c.expectRows("pilot", "work")
}

func TestAForkComesBackAsItWas(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		ctx := t.Context()
		db := addDatabasePrograms(t, c.Cluster)
		db.create("db.shop")
		c.fork("staging")
		password := c.Status("db.staging").App.Env["POSTGRES_PASSWORD"]
		c.giveOwnValues("staging")
		before := must(c.ChangeFork(ctx, "staging", app.ForkChange{TTL: new(app.Duration(48 * time.Hour)), Allow: &mailServer}))(t)
		c.remove("staging")
		c.Brain.Stop()
		c.Brain.Start()
		time.Sleep(time.Minute)

		result := bringBack(t, c.Client)
		f := c.await("staging", app.ForkReady, "")
		if len(f.Allow) != 1 || !f.ExpiresAt.Equal(before.ExpiresAt) || f.Public || f.Stopped || !slices.Equal(f.Notes, before.Notes) {
			t.Errorf("it came back as %+v", f)
		}
		if f.Password == before.Password || !strings.Contains(result.Warning, "new password") {
			t.Errorf("it has the password %q, and the result says %q", f.Password, result.Warning)
		}
		c.expectOwnValues("staging")
		if got := db.server.Load().Getenv("POSTGRES_PASSWORD"); got != password {
			t.Errorf("its database has the password %q, want %q", got, password)
		}
		db.waitReady("db.staging")
	})
}

var mailServer = []app.EgressRule{{To: "192.0.2.7"}}

// giveOwnValues changes a fork's variable, secret, setting and image.
func (c *forkableShop) giveOwnValues(name string) {
	t, ctx := c.t, c.t.Context()
	must(c.ChangeVariables(ctx, name, app.VariablesChange{Set: map[string]string{"TOKEN": "token-of-" + name}, NoDeploy: true}))(t)
	must(c.SetSecret(ctx, "key."+name, []byte("own"), false))(t)
	must(0, c.PushImage("cluster/"+name+"/web", c.Ready.Token))(t)
	must(0, c.update("web."+name, func(a *app.App) {
		a.Env["MAIL"] = "test"
		a.Image = "cluster/" + name + "/web"
		a.Digest = ""
	}))(t)
	time.Sleep(time.Minute)
}

func (c *forkableShop) expectOwnValues(name string) {
	c.t.Helper()
	c.WaitRunning("web."+name, 1)
	web := c.server(name)
	variables := must(c.VariableValues(c.t.Context(), name))(c.t).Env()
	got := []string{variables["TOKEN"], string(web.Secrets[0].Content), web.Getenv("MAIL"), c.Status(web.App).App.Image}
	if want := []string{"token-of-" + name, "own", "test", "cluster/" + name + "/web"}; !slices.Equal(got, want) {
		c.t.Errorf("got %q, want %q", got, want)
	}
}

// keptForks returns how many removed forks the store has.
func (c *forkableShop) keptForks() int {
	s := (&victim{Cluster: c.Cluster, t: c.t}).copyOfStore()
	defer s.Close()
	return len(must(s.Rows("kept-forks"))(c.t))
}

func TestTheValuesOfARemovedForkAreKeptLikeItsData(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		ctx := t.Context()
		c.fork("pilot")
		c.giveOwnValues("pilot")
		c.remove("pilot")
		id := deletedData(t, c.Client)[0].VolumeIDs[0]

		bob := addUser(t, c.Cluster, "editor", "shop")
		c.expectError(onlyError(bob.UndoRestore(ctx, id, api.VolumeUndoRequest{})), "not found")
		c.fork("pilot")
		if variables := must(bob.VariableValues(ctx, "pilot"))(t).Env(); variables["TOKEN"] != "" || c.server("pilot").Getenv("MAIL") != "real" {
			t.Errorf("a new fork of that name has %v", variables)
		}
		c.remove("pilot")

		// The new fork has taken the place of the images.
		result := must(c.UndoRestore(ctx, id, api.VolumeUndoRequest{}))(t)
		if a := c.Status("web.pilot").App; !a.Stopped || a.Env["MAIL"] != "test" || !strings.Contains(result.Warning, "web.pilot is stopped") {
			t.Errorf("it came back as %+v, and the result says %q", a, result.Warning)
		}
		c.remove("pilot")
		if n := c.keptForks(); n != 2 {
			t.Errorf("%d forks are kept, want both", n)
		}

		for _, k := range deletedData(t, c.Client) {
			must(0, c.PurgeVolume(ctx, k.VolumeIDs[0]))(t)
		}
		time.Sleep(time.Minute)
		if n := c.keptForks(); n > 0 {
			t.Errorf("%d forks are kept without their data", n)
		}
	})
}

func TestTheImagesOfARemovedForkGiveWay(t *testing.T) {
	for name, end := range map[string]func(c *forkableShop) error{
		"to a quota": func(c *forkableShop) error {
			return onlyError(c.ChangeProject(c.t.Context(), "shop", api.ProjectChange{Quota: &api.QuotaChange{ImageMB: new(100)}}))
		},
		"with its data": func(c *forkableShop) error {
			return c.PurgeVolume(c.t.Context(), deletedData(c.t, c.Client)[0].VolumeIDs[0])
		},
		"with its name": func(c *forkableShop) error { return c.FreeForkName(c.t.Context(), "pilot") },
	} {
		runVirtual(t, name, func(t *testing.T) {
			c := newForkableShop(t)
			hasImage := func() bool { return len(must(c.ImageTags(t.Context(), "shop", "cluster/pilot/web"))(t)) > 0 }
			c.fork("pilot")
			c.giveOwnValues("pilot")
			c.remove("pilot")
			if !hasImage() {
				t.Fatal("the image went with the fork")
			}

			must(0, end(c))(t)
			time.Sleep(time.Minute)
			if hasImage() {
				t.Error("the image is still there")
			}
		})
	}
}

func TestAForkThatIsRemovedDuringARefreshKeepsItsOwnValues(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		c.fork("pilot")
		c.giveOwnValues("pilot")
		c.write("pilot", "work")
		c.enableScrub()
		must(c.RefreshFork(t.Context(), "pilot", app.ForkSource{}))(t)
		c.Wait("it has the parent's apps and secrets", c.scrubbing.Load)
		c.remove("pilot")

		bringBack(t, c.Client)
		c.expectOwnValues("pilot")
		c.expectRows("pilot", "work")
	})
}

func TestTheKeptDataOfAForkIsListedInItsParent(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		ann := addUser(t, c.Cluster, "editor", "shop", "blog")
		c.fork("pilot")
		c.remove("pilot")
		for project, want := range map[string]bool{"shop": true, "pilot": true, "blog": false} {
			if kept := ann.read(t, c.Cluster, "/api/v1/kept-data?project="+project); strings.Contains(kept, `"fork_of":"shop"`) != want {
				t.Errorf("%s lists %s", project, kept)
			}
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
		c.fork("staging")
		c.write("staging", "work")
		c.expectError(c.FreeForkName(t.Context(), "staging"), "the fork staging still exists")
		c.Create("web.blog", 0, app.Spec{})
		c.expectError(onlyError(c.CreateFork(t.Context(), "shop", app.ForkRequest{Name: "blog"})), "'ltc project list'")
		must(0, ann.RemoveFork(t.Context(), "staging"))(t)
		c.expectGone("staging")

		bringBack(t, ann.Client)
		c.expectRows("staging", "work")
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
		must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "pilot"}))(t)
		must(c.AwaitFork(ctx, "pilot", ignoreStep))(t)

		must(0, ann.RemoveFork(ctx, "pilot"))(t)
		time.Sleep(time.Minute)
		must(0, ann.RemoveProject(ctx, "shop", api.ProjectRemoval{Volumes: []string{findVolume(t, c.Cluster, "db.shop/data/0").ID}}))(t)
		time.Sleep(time.Minute)

		// The fork comes first, while its parent has no database.
		for _, k := range slices.Backward(deletedData(t, ann.Client)) {
			must(ann.UndoRestore(ctx, k.VolumeIDs[0], api.VolumeUndoRequest{}))(t)
		}
		c.waitReady("db.pilot")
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
		must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "pilot"}))(t)
		must(c.AwaitFork(ctx, "pilot", ignoreStep))(t)
		c.write("work")
		must(0, c.RemoveFork(ctx, "pilot"))(t)
		time.Sleep(time.Minute)
		must(c.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))(t)

		bringBack(t, c.Client)
		if s := c.waitReady("db.pilot"); s.Server.Major != "17" {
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
		c.fork("pilot")
		c.write("pilot", "work")
		c.scrubFails.Store(true)
		c.refresh("pilot", app.ForkFailed, "no such table")
		c.scrubFails.Store(false)
		c.refresh("pilot", app.ForkReady, "")
		c.expectRows("pilot", "scrubbed")
		if kept := deletedData(t, c.Client); len(kept) != 1 {
			t.Fatalf("got %+v, want only what pilot had", kept)
		}

		bringBack(t, c.Client)
		c.WaitRunning("web.pilot", 1)
		c.expectRows("pilot", "work")
	})
}

func TestAForkComesBackWithItsRelease(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	w := newWorkbench(t, c, c.Client)
	w.write("compose.yaml", `{services: {web: {image: IMAGE, environment: [KEY], volumes: ["data:/data"]}}, volumes: {data: {}}}`)
	must(w.deploy("shop"))(t)
	must(c.ChangeForkSettings(ctx, "shop", app.ForkSettingsChange{Set: map[string]string{"KEY": "test"}}))(t)
	w.forkStaging()
	must(0, c.RemoveFork(ctx, "staging"))(t)
	if _, err := c.AwaitFork(ctx, "staging", ignoreStep); !errors.Is(err, app.ErrNotFound) {
		t.Fatal(err)
	}

	if result := bringBack(t, c.Client); len(result.Kept) > 0 {
		t.Errorf("it has kept the empty volumes %v", result.Kept)
	}
	w.expectNoChange("staging")
	for _, d := range must(c.ChangeVariables(ctx, "staging", app.VariablesChange{Set: map[string]string{"KEY": "mine"}}))(t) {
		expectDeploy(t, c.Client, d, app.ReleaseSucceeded, "")
	}
	if s := c.Status("web.staging"); s.App.Env["KEY"] != "mine" || s.RunningCount() != 1 {
		t.Errorf("after a change of the variable, it is %+v", s)
	}
}
