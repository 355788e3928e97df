package clustertest_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

// These tests are about what else happens during a database's upgrade.

func TestUpgradeKeepsTheOnlyCopy(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		old := must(c.Volumes(t.Context()))(t)[0].ID
		c.badLoad.Store(true)

		_, err := c.UpgradeDatabase(t.Context(), "db.shop", "18", func(step string) {
			if strings.HasPrefix(step, "Loading") {
				c.refuses("is changing to another version")(nil, c.RemoveVolume(t.Context(), old))
			}
		})
		c.refuses("on its unchanged data")(nil, err)
		c.expect("17, old rows, data")
	})
}

func TestWaitersLeaveReplacedVolumesAlone(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		ctx := t.Context()
		c, _ := newDatabaseCluster(t)
		c.SetPassphrase()
		old := []string{must(c.Volumes(ctx))(t)[0].ID}

		var waiters sync.WaitGroup
		must(c.UpgradeDatabase(ctx, "db.shop", "18", func(step string) {
			if !strings.HasPrefix(step, "Dumping") {
				return
			}
			waiters.Go(func() {
				c.refuses("has replaced the volume")(nil, c.BackUp(ctx, api.BackupRequest{Volumes: old}, func(app.VolumeProgress) {}))
			})
			waiters.Go(func() {
				c.refuses("has replaced the volume")(nil, c.RemoveProject(ctx, "shop", api.ProjectRemoval{Volumes: old}))
			})
		}))(t)
		waiters.Wait()
		c.expect("18, old rows, data data-2")
	})
}

func TestNextLeaderChecksTheUpgradeThatItFinishes(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		c, _ := newDatabaseCluster(t)
		reached := make(chan struct{})
		var upgrade sync.WaitGroup
		upgrade.Go(func() {
			_, _ = c.UpgradeDatabase(t.Context(), "db.shop", "18", func(step string) {
				if strings.HasSuffix(step, "for its clients") {
					close(reached)
				}
			})
		})

		<-reached
		c.Brain.PowerOff()
		c.Brain.Start()
		upgrade.Wait()
		time.Sleep(time.Minute)

		o := must(c.Operation(t.Context(), must(c.Operations(t.Context()))(t)[0].ID))(t)
		if o.State != app.OperationSucceeded || !slices.Contains(o.Output, "Checked: db.shop accepts the login in its URL.") {
			t.Errorf("the upgrade is %s, with the output %q", o.State, o.Output)
		}
	})
}

func TestDatabaseIsNotCreatedEmptyBesideItsOnlyData(t *testing.T) {
	clustertest.Virtual(t, func(t *testing.T) {
		ctx := t.Context()
		c, _ := newDatabaseCluster(t)
		must(c.UpgradeDatabase(ctx, "db.shop", "18", ignoreStep))(t)
		check(t, c.RemoveService(ctx, "db.shop"))
		time.Sleep(time.Minute)
		check(t, c.RemoveVolume(ctx, findVolume(t, c.Cluster, "db.shop/data-2/0").ID))

		request := api.DatabaseRequest{Template: "postgres", Image: "cluster/shop/postgres:18"}
		c.refuses("still has the data of postgres 17")(c.CreateDatabase(ctx, "db.shop", request))
		c.create("db.shop")
		c.expect("17, old rows, data")
	})
}
