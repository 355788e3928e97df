package clustertest_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// keeper is a program that prints the content of a file in its volume, and writes it if it is new.
func keeper(p *clustertest.Process) int {
	file := filepath.Join(p.Mounts[0].Dir, "file")
	if _, err := os.Stat(file); err != nil {
		if err := os.WriteFile(file, []byte("written by "+p.Getenv("INSTANCE_GUID")), 0o600); err != nil {
			return 1
		}
	}

	data, err := os.ReadFile(file)
	p.Println("has:", string(data), err)
	<-p.Stopped
	return 0
}

func findVolume(t *testing.T, c *clustertest.Cluster, name string) app.VolumeStatus {
	t.Helper()
	all, err := c.Volumes(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for _, v := range all {
		if v.VolumeKey.String() == name && v.State != app.VolumeRemoving && v.State != app.VolumeSpare {
			return v
		}
	}

	t.Fatalf("there is no volume %s among %+v", name, all)
	return app.VolumeStatus{}
}

// A volume moves with its instance, and a backup can be restored over it, on another cell, or as another
// volume. What fails changes nothing.
//
//test:race
func TestVolumeTransfers(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testVolumeTransfers)
}

func testVolumeTransfers(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.AddCell("b")
	c.Program("keeper", keeper)
	c.Create("db", 1, app.Spec{
		Command: []string{"keeper"}, Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{{Source: "data", Path: "/data"}},
	})
	v := findVolume(t, c, "db/data/0")
	first := c.Status("db").Instances[0].GUID
	c.Wait("it has written", func() bool { return hasLine(t, c, "db", "has: written by "+first) })
	ignore := func(app.VolumeProgress) {}
	stopping := api.VolumeBackupRequest{BackupOptions: app.BackupOptions{Stop: true}}
	c.SetPassphrase()

	saved, err := c.BackUpVolume(t.Context(), v.ID, api.VolumeBackupRequest{}, ignore)
	if err != nil || saved.Cell != v.Cell || len(saved.Snapshot) != 64 {
		t.Fatalf("got %+v %v", saved, err)
	}
	if now := c.Status("db").Instances[0]; now.GUID != first {
		t.Errorf("the backup has restarted the instance: %+v", now)
	}
	if _, err := c.BackUpVolume(t.Context(), v.ID, stopping, ignore); err != nil {
		t.Fatal(err)
	}

	c.WaitRunning("db", 1)
	if now := c.Status("db").Instances[0]; now.GUID == first || now.Cell != v.Cell {
		t.Errorf("it was not stopped for the backup: %+v", now)
	}

	once := app.App{Name: "once", Scale: app.Scale{Instances: 1, Restart: app.RestartNever}}
	once.Spec = app.Spec{Image: clustertest.Image, Command: []string{"exit", "0"},
		Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{{Source: "data", Path: "/data"}}}
	if _, err := c.CreateApp(t.Context(), once); err != nil {
		t.Fatal(err)
	}

	hasEnded := func() bool { return c.Status("once").Instances[0].Succeeded() }
	c.Wait("it has ended", hasEnded)
	ended := c.Status("once").Instances[0].ID
	if _, err := c.BackUpVolume(t.Context(), findVolume(t, c, "once/data/0").ID, stopping, ignore); err != nil ||
		!hasEnded() || c.Status("once").Instances[0].ID != ended {
		t.Errorf("an app that has ended runs again after a backup: %v %+v", err, c.Status("once").Instances)
	}
	if err := c.RemoveApp(t.Context(), "once", true); err != nil {
		t.Fatal(err)
	}

	other := map[string]string{"a": "b", "b": "a"}[v.Cell]
	for cell, want := range map[string]string{v.Cell: "already", "nowhere": "not found"} {
		if err := c.MoveVolume(t.Context(), v.ID, api.VolumeMoveRequest{Cell: cell}, ignore); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("move to %s: %v", cell, err)
		}
	}

	if err := c.MoveVolume(t.Context(), v.ID, api.VolumeMoveRequest{Cell: other}, ignore); err != nil {
		t.Fatal(err)
	}

	c.WaitRunning("db", 1)
	moved := findVolume(t, c, "db/data/0")
	now := c.Status("db").Instances[0]
	if moved.Cell != other || now.Cell != other {
		t.Errorf("the volume is on %s and the instance on %s, want both on %s", moved.Cell, now.Cell, other)
	}

	c.Wait("it still has the file", func() bool { return countLines(t, c, "db", "has: written by "+first) == 3 })
	c.Wait("the old copy is deleted", func() bool { all, err := c.Volumes(t.Context()); return err == nil && len(all) == 1 })

	replacing := api.VolumeRestoreRequest{Cell: v.Cell, DeleteCurrent: true}
	if result, err := c.RestoreVolume(t.Context(), saved.Name, replacing, ignore); err != nil || result.Cell != v.Cell {
		t.Fatalf("restored on %s, %v", result.Cell, err)
	}

	c.WaitRunning("db", 1)
	c.Wait("it has the file of the backup", func() bool {
		return countLines(t, c, "db", "has: written by "+first) == 4 && c.Status("db").Instances[0].Cell == v.Cell
	})
	setQuota := func(volumes int) {
		if _, err := c.ChangeProject(t.Context(), app.DefaultProject, api.ProjectChange{Quota: &api.QuotaChange{Volumes: &volumes}}); err != nil {
			t.Fatal(err)
		}
	}

	setQuota(1)
	asCopy := api.VolumeRestoreRequest{Volume: "copy/data/0"}
	if _, err := c.RestoreVolume(t.Context(), saved.Name, asCopy, ignore); !errors.Is(err, app.ErrQuota) {
		t.Errorf("a copy beyond the quota: got %v", err)
	}

	setQuota(2)
	if _, err := c.RestoreVolume(t.Context(), saved.Name, api.VolumeRestoreRequest{Volume: "copy/data/0"}, ignore); err != nil {
		t.Fatal(err)
	}

	c.Create("copy", 1, app.Spec{
		Command: []string{"keeper"}, Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{{Source: "data", Path: "/data"}},
	})
	c.Wait("the copy has the file, too", func() bool { return hasLine(t, c, "copy", "has: written by "+first) })

	if err := c.PlanVolumeBackups(t.Context(), findVolume(t, c, "copy/data/0").ID,
		app.VolumeBackupPlan{Cron: "@every 1s", Keep: 1}); err != nil {
		t.Fatal(err)
	}

	seen := map[string]bool{}
	c.Wait("the newest of the planned backups is kept", func() bool {
		all, err := c.VolumeBackups(t.Context())
		n := 0
		for _, b := range all {
			if b.Volume.App == "copy" {
				seen[b.Name] = true
				n++
			}
		}
		return err == nil && n == 1 && len(seen) > 1
	})
}

func TestPlannedBackupsDontWaitForOtherProjects(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testPlannedBackupsDontWaitForOtherProjects)
}

func testPlannedBackupsDontWaitForOtherProjects(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	c.Program("keeper", keeper)
	c.SetPassphrase()

	c.Program("stubborn", func(p *clustertest.Process) int { // so that its backup, which stops it first, doesn't end
		select {
		case <-p.Killed:
		case <-t.Context().Done(): // else the cell would wait for it when the test ends
		}
		return 0
	})

	for _, name := range []string{"stubborn", "keeper"} {
		full := map[string]string{"stubborn": "a.shop", "keeper": "b.bank"}[name] // in the order of their backups
		a := app.App{Name: full, Scale: app.Scale{Instances: 1, StopGrace: app.Duration(time.Hour)}}
		a.Image = clustertest.Image
		a.Command = []string{name}
		a.Check.Type = app.CheckNone
		a.Volumes = []app.Volume{{Source: "data", Path: "/data"}}
		if _, err := c.CreateApp(t.Context(), a); err != nil {
			t.Fatal(err)
		}

		c.WaitRunning(full, 1)
		plan := app.VolumeBackupPlan{Cron: "@every 1s", BackupOptions: app.BackupOptions{Stop: name == "stubborn"}}
		if err := c.PlanVolumeBackups(t.Context(), findVolume(t, c, full+"/data/0").ID, plan); err != nil {
			t.Fatal(err)
		}
	}
	c.Wait("the other project has a backup", func() bool {
		all, err := c.VolumeBackups(t.Context())
		return err == nil && len(all) > 0 && all[0].Volume.App == "b.bank"
	})
}
