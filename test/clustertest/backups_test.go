package clustertest_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/store"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

func createKeeper(t *testing.T, c *clustertest.Cluster, name, cell string) (written string) {
	t.Helper()
	c.Program("keeper", keeper)
	c.Create(name, 1, app.Spec{
		Command: []string{"keeper"}, Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{{Source: "data", Path: "/data"}},
		PlacementRules: app.PlacementRules{Cell: cell},
	})
	written = "has: written by " + c.Status(name).Instances[0].GUID
	c.Wait("it has written", func() bool { return hasLine(t, c, name, written) })
	return written
}

func backupsOf(t *testing.T, c *clustertest.Cluster, source string) []app.VolumeBackup {
	return slices.DeleteFunc(must(c.VolumeBackups(t.Context()))(t), func(b app.VolumeBackup) bool { return b.Source() != source })
}

func backupFails(t *testing.T, c *clustertest.Cluster, volume string) bool {
	return slices.ContainsFunc(must(c.Problems(t.Context()))(t), func(p app.Problem) bool {
		return p.Rule == app.AlertBackup && p.Command == "volume backup "+volume
	})
}

func TestAPlanCoversLaterVolumesAndOutlastsACell(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testAPlanCoversLaterVolumesAndOutlastsACell)
}

func testAPlanCoversLaterVolumesAndOutlastsACell(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	scope := app.BackupScope{Project: "shop"}
	c.AddCell("a")
	b := c.AddCell("b")

	plan := app.VolumeBackupPlan{Cron: "@every 1s", Keep: 1}
	if err := c.PlanBackups(ctx, scope, plan); !errors.Is(err, app.ErrConflict) {
		t.Errorf("a plan without a passphrase: %v", err)
	}

	c.SetPassphrase()
	createKeeper(t, c, "one.shop", "a")
	ignore := func(app.VolumeProgress) {}
	byHand := must(c.BackUpVolume(ctx, findVolume(t, c, "one.shop/data/0").ID, api.VolumeBackupRequest{}, ignore))(t)
	must(0, c.PlanBackups(ctx, scope, plan))(t)
	createKeeper(t, c, "two.shop", "b")
	c.Wait("both cells are backed up at one moment", func() bool {
		one := backupsOf(t, c, "one.shop/data/0")
		two := backupsOf(t, c, "two.shop/data/0")
		return len(two) > 0 && one[0].At.Equal(two[0].At)
	})

	// The brain of this cluster has no cell, so only its state is on the disk of the backups.
	must(0, c.PlanBackups(ctx, app.BackupScope{Cluster: true}, app.VolumeBackupPlan{Cron: "@yearly"}))(t)
	if plans := must(c.BackupStatus(ctx))(t).Plans; !plans[0].SameDisk || plans[1].SameDisk {
		t.Errorf("got the plans %+v", plans)
	}
	must(0, c.PlanBackups(ctx, app.BackupScope{Cluster: true}, app.VolumeBackupPlan{}))(t)

	b.PowerOff()
	c.Wait("the plan reports the lost volume", func() bool {
		return strings.Contains(must(c.BackupStatus(ctx))(t).Plans[0].Error, "two.shop/data/0: cell b doesn't answer")
	})
	must(0, c.PlanBackups(ctx, scope, app.VolumeBackupPlan{}))(t)
	c.Wait("the other volume has a newer backup, and the one by hand", func() bool {
		one := backupsOf(t, c, "one.shop/data/0")
		two := backupsOf(t, c, "two.shop/data/0")
		return len(one) == 2 && one[1] == byHand && one[0].At.After(two[0].At)
	})

	lost := findVolume(t, c, "two.shop/data/0")
	restore := api.VolumeRestoreRequest{Cell: "a", OnlyLost: true}
	if _, err := c.BackUpVolume(ctx, lost.ID, api.VolumeBackupRequest{}, ignore); err == nil || !backupFails(t, c, "two.shop/data/0") {
		t.Errorf("a backup by hand has ended with %v, want a failure that is a problem", err)
	}
	if _, err := c.RestoreVolume(ctx, byHand.Name, restore, ignore); !errors.Is(err, app.ErrConflict) {
		t.Errorf("a volume that isn't lost: %v", err)
	}

	must(c.RestoreVolume(ctx, backupsOf(t, c, "two.shop/data/0")[0].Name, restore, ignore))(t)
	b.Start()
	c.Wait("what the lost cell has is kept", func() bool {
		all := must(c.Volumes(ctx))(t)
		return slices.ContainsFunc(all, func(v app.VolumeStatus) bool { return v.ID == lost.ID && v.State == app.VolumeSpare })
	})

	if backupFails(t, c, "two.shop/data/0") {
		t.Error("the restored volume has the problem of the lost one")
	}
}

func TestPlansOfOlderVersionsGoOnWithArchives(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testPlansOfOlderVersionsGoOnWithArchives)
}

func testPlansOfOlderVersionsGoOnWithArchives(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	a := c.AddCell("a")
	written := createKeeper(t, c, "db", "")
	c.Wait("the volume exists", func() bool { return findVolume(t, c, "db/data/0").Provisioned })
	v := findVolume(t, c, "db/data/0").StoredVolume
	c.Brain.Stop()
	v.Backups = &app.VolumeBackupPlan{Cron: "@yearly", Keep: 1, NextAt: time.Now()}
	s := must(store.Open(c.Brain.DataDir + "/brain/brain.db"))(t)
	must(0, errors.Join(s.Commit(app.StoreChange{PutVolumes: []app.StoredVolume{v}}), s.Close()))(t)
	a.PowerOff()
	c.Brain.Start()
	time.Sleep(3 * time.Second) // the plan is due, but waits for the cell
	a.Start()
	c.Wait("there is an archive", func() bool { return len(backupsOf(t, c, "db/data/0")) > 0 })

	all := must(c.Problems(ctx))(t)
	if !slices.ContainsFunc(all, func(p app.Problem) bool { return p.Command == "volume backups passphrase" }) {
		t.Errorf("nobody is asked for a passphrase: %v", all)
	}

	c.SetPassphrase()
	c.Wait("it has started after the power cut", func() bool { return countLines(t, c, "db", written) == 2 })
	must(c.RestoreVolume(ctx, backupsOf(t, c, "db/data/0")[0].Name, api.VolumeRestoreRequest{}, func(app.VolumeProgress) {}))(t)
	c.Wait("it starts on the archive's file", func() bool { return countLines(t, c, "db", written) == 3 })

	// A backup by hand that fails is a problem until the next one succeeds, also for the next term.
	backUp := func() error {
		_, err := c.BackUpVolume(ctx, findVolume(t, c, "db/data/0").ID, api.VolumeBackupRequest{}, func(app.VolumeProgress) {})
		return err
	}

	a.PowerOff()
	c.Brain.Stop()
	c.Brain.Start()
	if backUp() == nil {
		t.Fatal("a volume was backed up without its cell")
	}

	c.Brain.Stop()
	c.Brain.Start()
	a.Start()
	c.Wait("there is an alert", func() bool {
		return slices.ContainsFunc(must(c.Alerts(ctx))(t), func(a app.Alert) bool { return a.Rule == app.AlertBackup })
	})
	c.Wait("a backup succeeds", func() bool { return backUp() == nil })
	if backupFails(t, c, "db/data/0") {
		t.Error("it's still a problem")
	}
}

func TestEditorsCannotDeleteTheBackupsOfAnAdminsPlan(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testEditorsCannotDeleteTheBackupsOfAnAdminsPlan)
}

func testEditorsCannotDeleteTheBackupsOfAnAdminsPlan(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	c.SetPassphrase()
	createKeeper(t, c, "db.shop", "a")
	const source = "db.shop/data/0"
	ann := addUser(t, c, "editor", "shop")
	id := findVolume(t, c, source).ID
	scope := app.BackupScope{Project: "shop"}
	often := app.VolumeBackupPlan{Cron: "@every 1s", Keep: 1}
	off := app.VolumeBackupPlan{}

	refused := func(err error) {
		t.Helper()
		if !errors.Is(err, app.ErrForbidden) {
			t.Errorf("got %v, want a refusal", err)
		}
	}

	must(0, c.PlanVolumeBackups(ctx, id, app.VolumeBackupPlan{Cron: "@every 1000h"}))(t)
	must(0, c.PlanBackups(ctx, scope, often))(t)
	refused(ann.PlanVolumeBackups(ctx, id, often))
	refused(ann.PlanBackups(ctx, scope, off))
	c.Wait("the admin's plan has made a backup", func() bool { return len(backupsOf(t, c, source)) > 0 })

	must(0, c.PlanBackups(ctx, scope, off))(t)
	must(0, ann.PlanBackups(ctx, scope, often))(t)
	c.Wait("the editor's plan has made a backup", func() bool { return slices.ContainsFunc(backupsOf(t, c, source), isProjectOwned) })
	must(0, ann.PlanBackups(ctx, scope, off))(t)
	byHand := must(ann.BackUpVolume(ctx, id, api.VolumeBackupRequest{}, func(app.VolumeProgress) {}))(t) // after the plan has pruned
	must(0, ann.RemoveVolumeBackup(ctx, byHand.Name))(t)

	protected := slices.DeleteFunc(backupsOf(t, c, source), isProjectOwned)
	if len(protected) != 1 {
		t.Fatalf("the admin's plan has the backups %v, want one", protected)
	}
	refused(ann.RemoveVolumeBackup(ctx, protected[0].Name))
	must(0, c.RemoveVolumeBackup(ctx, protected[0].Name))(t)
}

func isProjectOwned(b app.VolumeBackup) bool { return b.ProjectOwned }
