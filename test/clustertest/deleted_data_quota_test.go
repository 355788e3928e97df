package clustertest_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

func volumeQuota(n int) api.ProjectChange {
	return api.ProjectChange{Quota: &api.QuotaChange{Volumes: &n}}
}

func TestADryRunNamesTheDataThatAQuotaDeletes(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, ann, _ := newDeletedNotebook(t)
		ctx := t.Context()
		for quota, want := range map[int]int{api.NoLimit: 0, 2: 0, 1: 1, 0: 2} {
			if plan := must(c.DryRunChangeProject(ctx, "shop", volumeQuota(quota)))(t); len(plan.DeletesForGood) != want {
				t.Errorf("a quota of %d: got %+v, want %d volumes", quota, plan, want)
			}
		}
		if _, err := ann.DryRunChangeProject(ctx, "shop", volumeQuota(0)); !errors.Is(err, app.ErrForbidden) {
			t.Errorf("an editor gets %v", err)
		}
		time.Sleep(time.Minute)
		if kept := deletedData(t, c.Client); len(kept) != 2 {
			t.Fatalf("the dry runs have left %+v", kept)
		}

		plan := must(c.DryRunChangeProject(ctx, "shop", volumeQuota(1)))(t)
		must(c.ChangeProject(ctx, "shop", volumeQuota(1)))(t)
		time.Sleep(time.Minute)
		if kept := deletedData(t, c.Client); len(kept) != 1 || kept[0].Name == plan.DeletesForGood[0].Name {
			t.Errorf("%s should have gone, and %+v is left", plan.DeletesForGood[0].Name, kept)
		}
	})
}

func TestBringingBackADatabaseStaysWithinTheQuota(t *testing.T) {
	for _, advice := range []string{"remove the fork", "raise the quota"} {
		t.Run(advice, func(t *testing.T) {
			clustertest.Virtual(t, func(t *testing.T) { testBringingBackAtTheQuota(t, advice == "raise the quota") })
		})
	}
}

func testBringingBackAtTheQuota(t *testing.T, raises bool) {
	c, _ := newDatabaseCluster(t)
	ctx := t.Context()
	ann := addUser(t, c.Cluster, "editor", "shop")
	must(c.CreateFork(ctx, "shop", app.ForkRequest{Name: "staging", Source: app.ForkSource{NoData: true}}))(t)
	time.Sleep(time.Minute)
	must(c.ChangeProject(ctx, "shop", volumeQuota(2)))(t)

	must(0, c.RemoveServiceAndData(ctx, "db.shop"))(t)
	time.Sleep(time.Minute)
	c.create("db.shop")
	c.write("new rows")
	old := deletedData(t, ann.Client)[0].VolumeIDs[0]

	server := c.server.Load()
	_, err := ann.UndoRestore(ctx, old, api.VolumeUndoRequest{})
	if !errors.Is(err, app.ErrQuota) || !strings.Contains(err.Error(), "ltc project quota shop --volumes 3") {
		t.Fatalf("got %v, want a refusal", err)
	}
	c.expect("17, new rows, data")
	if c.server.Load() != server {
		t.Error("the refusal has restarted the database")
	}

	if raises {
		must(c.ChangeProject(ctx, "shop", volumeQuota(3)))(t)
	} else {
		must(0, c.RemoveFork(ctx, "staging"))(t)
	}
	time.Sleep(time.Minute)
	if result := must(ann.UndoRestore(ctx, old, api.VolumeUndoRequest{}))(t); len(result.Kept) != 1 {
		t.Errorf("of the data that it has replaced, it has kept %v", result.Kept)
	}
	time.Sleep(time.Minute)
	c.expect("17, old rows, data")
}
