package clustertest_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
)

// deletedData returns what c's user sees of the kept data of deleted volumes, newest first.
func deletedData(t *testing.T, c *client.Client) []app.KeptData {
	t.Helper()
	return slices.DeleteFunc(must(c.KeptData(t.Context()))(t), func(k app.KeptData) bool { return k.Origin != app.KeptByDeletion })
}

// bringBack follows the way back of the newest deleted data that c's user sees.
func bringBack(t *testing.T, c *client.Client) app.VolumeProgress {
	t.Helper()
	all := deletedData(t, c)
	if len(all) == 0 {
		t.Fatal("no deleted data is kept")
	}
	return must(c.UndoRestore(t.Context(), all[0].VolumeIDs[0], api.VolumeUndoRequest{With: all[0].VolumeIDs[1:]}))(t)
}

// newDeletedNotebook returns a cluster in which db.shop has written "old" to two volumes, and was removed with them by ann.
func newDeletedNotebook(t *testing.T) (c *clustertest.Cluster, ann caller, create func()) {
	c = clustertest.New(t)
	c.AddCell("a")
	c.Program("notebook", notebook)
	ann = addUser(t, c, "editor", "shop")

	spec := notebookSpec("data", "journal")
	spec.Volumes[1].Shared = true
	create = func() { c.Create("db.shop", 1, spec) }
	create()
	waitForNotes(c, "db-shop", "/write/old", "old;old;")
	must(0, ann.RemoveApp(t.Context(), "db.shop", true))(t)
	time.Sleep(time.Minute)
	return c, ann, create
}

func TestDeletedVolumesComeBack(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, ann, create := newDeletedNotebook(t)
		ctx := t.Context()
		if listed := must(c.Volumes(ctx))(t); len(listed) > 0 {
			t.Errorf("the volumes are still listed: %+v", listed)
		}
		for _, v := range must(c.VolumesWithDeleted(ctx))(t) {
			if !strings.HasSuffix(v.Dir, app.VolumeDir(v.ID, v.VolumeKey)) {
				t.Errorf("%s is still in %s", v.VolumeKey, v.Dir)
			}
			if err := ann.RemoveVolume(ctx, v.ID); !errors.Is(err, app.ErrNotFound) {
				t.Errorf("deleting %s again: got %v", v.VolumeKey, err)
			}
		}

		c.Brain.Stop()
		c.Brain.Start()
		create()
		waitForNotes(c, "db-shop", "/", ";;")
		waitForNotes(c, "db-shop", "/write/new", "new;new;")

		if result := bringBack(t, ann.Client); len(result.Kept) != 2 {
			t.Errorf("of the data that it has replaced, it has kept %v", result.Kept)
		}
		waitForNotes(c, "db-shop", "/", "old;old;")
		if left := deletedData(t, ann.Client); len(left) > 0 {
			t.Errorf("still listed as deleted: %+v", left)
		}
	})
}

func TestDeletedVolumesAreOnlyForThoseWhoHadThem(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, ann, _ := newDeletedNotebook(t)
		ctx := t.Context()
		bob := addUser(t, c, "editor", "shop", "blog")
		must(0, c.PushImage("cluster/shop/web", c.Ready.Token))(t)
		if seen := len(deletedData(t, bob.Client)) + len(must(bob.VolumesWithDeleted(ctx))(t)); seen > 0 {
			t.Errorf("a later user of the name sees %d entries", seen)
		}

		for _, v := range must(ann.VolumesWithDeleted(ctx))(t) {
			_, undoErr := bob.UndoRestore(ctx, v.ID, api.VolumeUndoRequest{})
			_, backupErr := bob.BackUpVolume(ctx, v.ID, api.VolumeBackupRequest{}, func(app.VolumeProgress) {})
			for _, err := range []error{undoErr, backupErr, bob.PurgeVolume(ctx, v.ID)} {
				if !errors.Is(err, app.ErrNotFound) {
					t.Errorf("%s: got %v, want that it isn't found", v.VolumeKey, err)
				}
			}

			for _, isShared := range []bool{true, v.IsShared()} {
				a := app.App{Name: v.Owner(), Spec: app.Spec{Image: "cluster/shop/web"}}
				a.Volumes = []app.Volume{{Source: v.Name, Path: "/v", Shared: isShared}}
				if _, err := bob.CreateApp(ctx, a); !strings.Contains(fmt.Sprint(err), "is deleted data") {
					t.Errorf("mounting %s: got %v", v.VolumeKey, err)
				}
			}
			must(0, ann.PurgeVolume(ctx, v.ID))(t)
		}
		c.Wait("they are gone for good", func() bool { return len(must(c.VolumesWithDeleted(ctx))(t)) == 0 })
	})
}

func TestDeletedVolumesGiveWayToTheQuota(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, ann, create := newDeletedNotebook(t)
		ctx := t.Context()
		must(c.ChangeProject(ctx, "shop", api.ProjectChange{Quota: &api.QuotaChange{Volumes: new(3)}}))(t)
		c.Create("other.blog", 3, notebookSpec("data"))
		time.Sleep(time.Minute)
		if kept := deletedData(t, ann.Client); len(kept) != 2 {
			t.Fatalf("got %+v, want both volumes", kept)
		}

		create()
		waitForNotes(c, "db-shop", "/", ";;")
		c.Wait("one has given way", func() bool { return len(deletedData(t, ann.Client)) == 1 })

		var messages string
		must(0, ann.Events(ctx, app.EventQuery{Limit: 100, Kind: app.EventVolumeRemoved}, false, func(e app.Event) error {
			messages += e.Message + "\n"
			return nil
		}))(t)
		if !strings.Contains(messages, "gone for good, because the quota of the project shop needs the room") {
			t.Errorf("the project's user gets these events:\n%s", messages)
		}
	})
}

func TestARestoredBrainAsksTheCellsWhatIsStillDeleted(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, ann, _ := newDeletedNotebook(t)
		saved := c.Backup()
		inUse := deletedData(t, ann.Client)[0].VolumeIDs[0]
		must(ann.UndoRestore(t.Context(), inUse, api.VolumeUndoRequest{}))(t)
		c.Brain.Stop()
		c.Restore(saved)
		c.Brain.Start()
		time.Sleep(time.Minute)

		kept := deletedData(t, ann.Client)
		if len(kept) != 2 {
			t.Fatalf("got %+v, want both volumes", kept)
		}
		for _, k := range kept {
			if k.ExpiresAt.IsZero() != (k.VolumeIDs[0] == inUse) {
				t.Errorf("only the volume that wasn't brought back may expire, but %s is kept until %v", k.Name, k.ExpiresAt)
			}
		}

		must(c.ChangeProject(t.Context(), "shop", volumeQuota(0)))(t)
		time.Sleep(time.Minute)
		if kept := deletedData(t, ann.Client); len(kept) != 1 || kept[0].VolumeIDs[0] != inUse {
			t.Errorf("got %+v, want that only the other volume has given way", kept)
		}
	})
}

func TestDataThatHasGivenWayUnnoticedDoesNotComeBack(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := clustertest.New(t)
		ctx := t.Context()
		cell := c.AddCell("a")
		c.Program("notebook", notebook)
		c.Create("db.shop", 1, notebookSpec("data", "journal"))
		waitForNotes(c, "db-shop", "/write/old", "old;old;")
		must(0, c.RemoveApp(ctx, "db.shop", true))(t)
		time.Sleep(time.Minute)

		gone := must(c.VolumesWithDeleted(ctx))(t)[0]
		c.Brain.Stop()
		cell.Stop()
		must(0, os.RemoveAll(filepath.Join(cell.DataDir, gone.Dir)))(t)
		cell.Start()
		c.Brain.Start()
		time.Sleep(time.Minute)
		for _, k := range deletedData(t, c.Client) {
			if strings.Contains(fmt.Sprint(k.WayBack.Command, k.VolumeIDs), gone.VolumeKey.String()) {
				t.Errorf("the list offers it: %+v", k)
			}
		}
		if _, err := c.UndoRestore(ctx, gone.ID, api.VolumeUndoRequest{}); !strings.Contains(fmt.Sprint(err), "no longer has its data") {
			t.Errorf("got %v", err)
		}

		// The cell hasn't reported this one.
		other := must(c.VolumesWithDeleted(ctx))(t)[1]
		must(0, os.RemoveAll(filepath.Join(cell.DataDir, other.Dir)))(t)
		if _, err := c.UndoRestore(ctx, other.ID, api.VolumeUndoRequest{}); err == nil || len(must(c.Volumes(ctx))(t)) > 0 {
			t.Errorf("got %v, want that nothing comes back", err)
		}
	})
}

func TestADeletedDatabaseComesBack(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		ctx := t.Context()
		must(0, c.RemoveServiceAndData(ctx, "db.shop"))(t)
		bringBack(t, c.Client)
		c.expect("17, old rows, data")

		must(0, c.RemoveProject(ctx, "shop", api.ProjectRemoval{Volumes: []string{findVolume(t, c.Cluster, "db.shop/data/0").ID}}))(t)
		must(c.CreateDatabase(ctx, "db.shop", api.DatabaseRequest{Template: "postgres", Image: "cluster/shop/postgres:18"}))(t)
		c.expect("18, , data")

		// The new database can't read the data, so the old version returns with it.
		bringBack(t, c.Client)
		c.expect("17, old rows, data data-2")
	})
}

func TestAnExpiredForkComesBack(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		ctx := t.Context()
		for _, purpose := range []app.ForkPurpose{app.ForkRehearsal, app.ForkDrill, app.ForkPreview} {
			r := app.ForkRequest{Name: string(purpose), Purpose: purpose}
			if purpose == app.ForkPreview {
				r.Branch = "topic"
			}
			must(c.CreateFork(ctx, "shop", r))(t)
			c.await(r.Name, app.ForkReady, "")
			must(0, c.RemoveFork(ctx, r.Name))(t)
			c.expectGone(r.Name)
		}
		if kept := deletedData(t, c.Client); len(kept) > 0 {
			t.Fatalf("Lattice's own forks have left %+v", kept)
		}

		c.fork("staging")
		c.write("staging", "a week of work")
		must(c.ChangeFork(ctx, "staging", app.ForkChange{TTL: new(app.Duration(2 * time.Minute))}))(t)
		time.Sleep(3 * time.Minute)
		c.expectGone("staging")

		if result := bringBack(t, c.Client); len(result.Kept) > 0 {
			t.Errorf("it has kept the empty volumes %v", result.Kept)
		}
		c.await("staging", app.ForkReady, "")
		c.expectRows("staging", "a week of work")
		c.expectRows("shop", "private")
	})
}

func TestAForkThatWasNotScrubbedLeavesNoData(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c := newForkableShop(t)
		c.enableScrub()
		c.scrubFails.Store(true)
		must(c.CreateFork(t.Context(), "shop", app.ForkRequest{Name: "staging"}))(t)
		c.await("staging", app.ForkFailed, "no such table")
		must(0, c.RemoveFork(t.Context(), "staging"))(t)
		c.expectGone("staging")

		if kept := deletedData(t, c.Client); len(kept) > 0 {
			t.Errorf("it has left %+v", kept)
		}
	})
}
