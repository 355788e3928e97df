package clustertest_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/fakehost"
	"lattice/test/needs"
	"lattice/test/tier"
)

// The volumes keep two snapshots, so the third failure would push out the snapshot that matters.
func TestAppRestoresTheDataFromBeforeSeveralFailures(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, func(t *testing.T) {
		s := newMigratingShop(t)
		failAndRestore := func(versions ...string) {
			for _, version := range versions {
				if s.up(map[string]string{"WEB": version, "JOB": version, "JOB_FAILS": "1"}) == nil {
					t.Fatal("the release has succeeded")
				}
			}
			must(s.RollbackData(t.Context(), "web.shop", app.RestoreData))(t)
			time.Sleep(30 * time.Second)
		}

		must(0, s.up(map[string]string{"JOB": "old"}))(t)
		failAndRestore("a", "b", "c")
		s.expectSchema("old")

		must(0, os.WriteFile(*s.schema.Load(), []byte("with new orders"), 0o600))(t)
		failAndRestore("d")
		s.expectSchema("with new orders")
	})
}

func TestRollbackOfAProjectSaysHowItsDataGoesBack(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, func(t *testing.T) {
		s := newMigratingShop(t)
		must(0, s.up(map[string]string{"JOB": "old"}))(t)
		must(0, s.up(map[string]string{"WEB": "new", "JOB": "new"}))(t)

		d := must(s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop"}))(t)
		expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "'ltc rollback --project shop 1 --restore-data'")
		s.expectSchema("new")

		d = must(s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop", Release: 1, RestoreData: true}))(t)
		expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "from before release 2")
		s.expectSchema("old")
	})
}

func TestRollbackOfAProjectOffersNoRestoreThatWouldFail(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, func(t *testing.T) {
		ctx := t.Context()
		s := newMigratingShop(t)
		must(0, s.up(map[string]string{"JOB": "old"}))(t)
		must(0, s.up(map[string]string{"WEB": "new", "JOB": "new"}))(t)
		must(0, s.up(map[string]string{"WEB": "newer", "JOB": "newer"}))(t)

		oldest := slices.Min(snapshotNames(t, s.Cluster, "data.shop", app.SnapshotUpdate))
		must(0, s.RemoveSnapshot(ctx, findVolume(t, s.Cluster, "data.shop").ID, oldest))(t)
		time.Sleep(10 * time.Second)

		d := must(s.RollBackProject(ctx, app.ProjectRollback{Project: "shop", Release: 1}))(t)
		if text := expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "isn't rolled back"); strings.Contains(text, "--restore-data") {
			t.Errorf("the rollback offers data whose snapshot is gone:\n%s", text)
		}

		_, err := s.RollBackProject(ctx, app.ProjectRollback{Project: "shop", Release: 1, RestoreData: true})
		if !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), oldest) {
			t.Errorf("got the error %v, want a refusal that names %s", err, oldest)
		}
		s.expectSchema("newer")
	})
}

func TestRestoreKeepsTheWritesSinceARecovery(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, func(t *testing.T) {
		s := newMigratingShop(t)
		file := strings.Replace(migratingFile, "[database],", `[database], environment: ["CONVERT=${DB:-}", "FAIL=${DB:+1}"],`, 1)
		file, _, _ = strings.Cut(file, "  migrate:")
		must(0, os.WriteFile(filepath.Join(s.dir, "compose.yaml"), []byte(file), 0o600))(t)
		fail := func(version string) {
			if s.up(map[string]string{"DB": version}) == nil {
				t.Fatal("the release has succeeded")
			}
		}

		must(0, s.up(nil))(t)
		fail("a")
		must(s.RollbackData(t.Context(), "db.shop", app.RestoreData))(t)
		time.Sleep(30 * time.Second)
		must(0, os.WriteFile(*s.schema.Load(), []byte("new orders"), 0o600))(t)

		fail("b")
		d := must(s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop", RestoreData: true}))(t)
		expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "from before release 3")
		s.expectSchema("new orders")
	})
}

func TestFailingSnapshotLeavesAWayForward(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, func(t *testing.T) {
		s := newMigratingShop(t)
		must(0, s.up(map[string]string{"JOB": "old"}))(t)

		s.cell.FailNext(fakehost.Pause, slices.Repeat([]error{syscall.ENOSPC}, 1000)...)
		if err := s.up(map[string]string{"WEB": "new"}); err == nil || !strings.Contains(err.Error(), "'ltc update APP") {
			t.Fatalf("got %v", err)
		}
		s.expectSchema("old")

		web := s.Status("web.shop").App
		web.Env["FIXED"] = "1"
		web = must(s.UpdateApp(t.Context(), web, app.RolloutOptions{}, false))(t)
		s.Wait("the update runs", func() bool { return s.Status("web.shop").RunningRevision(web.Revision) == 1 })
	})
}

// After a fault, the apps and the data have both gone back, or neither has and a second attempt works.
func TestFaultsDuringARestore(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	t.Parallel()
	for name, tt := range map[string]struct {
		failover, stored bool
		delay            time.Duration
	}{
		"new leader while the database stops":  {},
		"new leader before the cell is done":   {stored: true},
		"new leader while the database starts": {stored: true, delay: 2 * time.Second},
		"failover while the database stops":    {failover: true},
		"failover before the cell is done":     {failover: true, stored: true},
	} {
		runVirtual(t, name, func(t *testing.T) {
			ctx := t.Context()
			s := newMigratingShop(t)
			must(0, s.up(map[string]string{"JOB": "old"}))(t)
			must(0, s.up(map[string]string{"WEB": "new"}))(t)
			if tt.failover {
				s.addCopies()
			}

			request := app.ProjectRollback{Project: "shop", RestoreData: true}
			epoch := findVolume(t, s.Cluster, "data.shop").Epoch
			d := must(s.RollBackProject(ctx, request))(t)
			s.Wait("the database stops", func() bool { return s.schema.Load() == nil })
			for end := time.Now().Add(time.Minute); tt.stored && findVolume(t, s.Cluster, "data.shop").Epoch == epoch; {
				if time.Now().After(end) {
					t.Fatal("the restore isn't stored")
				}
				time.Sleep(2 * time.Millisecond)
			}
			time.Sleep(tt.delay)

			if tt.failover {
				s.failOver()
			} else {
				s.cell.Disconnect()
				s.Brain.Stop()
				s.Brain.Start()
				s.cell.Reconnect()
			}

			d = must(s.FollowRelease(ctx, d.ID, func(string) {}))(t)
			if (d.State == app.ReleaseSucceeded) != tt.stored || d.RestoredData != tt.stored {
				t.Fatalf("the rollback has ended as %+v", d)
			}
			if !tt.stored {
				s.expectVersion(2, "new")
				expectDeploy(t, s.Client, must(s.RollBackProject(ctx, request))(t), app.ReleaseSucceeded, "from before release 2")
			}
			s.expectVersion(1, "old")
		})
	}
}

// addCopies gives the volumes a copy on a second cell.
func (s *migratingShop) addCopies() {
	s.AddCell("b", clustertest.WithPeerPort)
	change := app.VolumeSettingsChange{Cluster: true, Set: app.VolumeSettings{Copies: new(1)}}
	s.Wait("they can have copies", func() bool { return s.ChangeVolumeSettings(s.t.Context(), change) == nil })
	s.Wait("the copies are current", func() bool {
		return !slices.ContainsFunc(must(s.Volumes(s.t.Context()))(s.t), func(v app.VolumeStatus) bool {
			return len(v.CopyStatus) != 1 || time.Since(v.CopyStatus[0].CurrentAt) > 5*time.Second
		})
	})
}

// failOver switches the first cell off, and promotes the copies. The site's volume is back long before the database.
func (s *migratingShop) failOver() {
	s.cell.PowerOff()
	for _, name := range []string{"uploads.shop", "data.shop"} {
		s.Wait(name+" has failed over", func() bool {
			_, err := s.FailOverVolume(s.t.Context(), findVolume(s.t, s.Cluster, name).ID, app.VolumeFailoverRequest{})
			return err == nil
		})
		if name == "uploads.shop" {
			time.Sleep(150 * time.Second)
		}
	}
}

func (s *migratingShop) expectVersion(revision uint64, schema string) {
	s.t.Helper()
	time.Sleep(30 * time.Second)
	s.expectSchema(schema)
	if web := s.Status("web.shop"); web.App.Revision != revision || web.RunningRevision(revision) != 1 {
		s.t.Fatalf("revision %d doesn't run: %+v, %+v", revision, web.App.Rollout, web.Instances)
	}
}

func TestRestoreWaitsForADatabaseThatKeepsItsRevision(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	runVirtual(t, "one leader", func(t *testing.T) { testRestoreWaitsForADatabase(t, false) })
	runVirtual(t, "a new leader", func(t *testing.T) { testRestoreWaitsForADatabase(t, true) })
}

func testRestoreWaitsForADatabase(t *testing.T, leaderChanges bool) {
	s := newMigratingShop(t)
	file := `name: shop
volumes: {data: {}}
services:
  db: {image: cluster/shop/web, command: [database], expose: [8080], volumes: ["data:/data"], healthcheck: {test: [CMD, sleep, "20"]}}
  web: {image: cluster/shop/web, expose: [8080], environment: ["VERSION=${WEB:-}"], depends_on: [db]}
`
	must(0, os.WriteFile(filepath.Join(s.dir, "compose.yaml"), []byte(file), 0o600))(t)
	must(0, s.up(nil))(t)
	s.Wait("the database is ready", func() bool { return s.Status("db.shop").IsBack() })

	web := s.Status("web.shop").App
	web.Env["BY_HAND"] = "1"
	web = must(s.UpdateApp(t.Context(), web, app.RolloutOptions{}, false))(t)
	s.Wait("the update runs", func() bool { return s.Status("web.shop").RunningRevision(web.Revision) == 1 })
	time.Sleep(time.Minute)
	must(0, s.up(map[string]string{"WEB": "new"}))(t)

	_, err := s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop", Release: 2, RestoreData: true})
	if err == nil || !strings.Contains(err.Error(), "'ltc rollback --project shop 1 --restore-data'") {
		t.Fatalf("the data of a change by hand: got %v", err)
	}

	// The site goes back first, as after a failed deploy, so that the restore has no rollout to wait for.
	d := must(s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop", Release: 1}))(t)
	expectDeploy(t, s.Client, d, app.ReleaseSucceeded, "")
	d = must(s.RollBackProject(t.Context(), app.ProjectRollback{Project: "shop", Release: 1, RestoreData: true}))(t)
	if leaderChanges {
		s.Wait("the database starts", func() bool { return slices.ContainsFunc(s.Status("db.shop").Instances, app.Instance.AwaitsReadiness) })
		time.Sleep(5 * time.Second)
		s.Brain.Stop()
		s.Brain.Start()
	}
	if d = must(s.FollowRelease(t.Context(), d.ID, func(string) {}))(t); d.State != app.ReleaseSucceeded || !d.RestoredData {
		t.Fatalf("the rollback has ended as %+v", d)
	}
	if db := s.Status("db.shop"); !db.IsBack() {
		t.Errorf("the rollback has ended before the database is ready: %+v", db.Instances)
	}
	if env := s.Status("web.shop").App.Env; env["BY_HAND"] != "1" || env["VERSION"] != "" {
		t.Errorf("the site has the variables %v", env)
	}
}
