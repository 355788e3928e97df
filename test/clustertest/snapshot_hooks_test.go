package clustertest_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// addSaveHook gives the notebook db a hook that writes "saved", and then fails. The result counts the hook's runs.
func addSaveHook(t *testing.T, c *clustertest.Cluster) *atomic.Int32 {
	var runs atomic.Int32
	c.Program("save", func(p *clustertest.Process) int {
		runs.Add(1)
		if err := os.WriteFile(filepath.Join(p.Mounts[0].Dir, "file"), []byte("saved"), 0o600); err != nil {
			t.Error(err)
		}
		return 1
	})

	a := c.Status("db").App
	a.PreSnapshot = []app.Hook{{Command: []string{"save"}}}
	if must(c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t).Revision != a.Revision {
		t.Error("a new hook replaces the containers")
	}
	time.Sleep(time.Second) // for the cell to hear of it
	return &runs
}

func TestHookRunsBeforeSnapshots(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testHookRunsBeforeSnapshots)
}

func testHookRunsBeforeSnapshots(t *testing.T) {
	c := newSnapshotCluster(t, "a")
	ctx := t.Context()
	c.Create("db", 1, notebookSpec("data"))
	snapshotNames(t, c, "db/data/0", "")
	id := findVolume(t, c, "db/data/0").ID

	runs := addSaveHook(t, c)
	set := must(c.TakeSnapshots(ctx, id))(t)
	if len(set.Warnings) != 1 || !strings.Contains(set.Warnings[0], "hook failed") || runs.Load() != 1 {
		t.Errorf("got the warnings %q after %d runs", set.Warnings, runs.Load())
	}
	c.Wait("the brain knows of the failure", func() bool { return c.Status("db").Instances[0].SnapshotHookFailed })
	waitForNotes(c, "db", "/write/later", "later;")
	must(c.RollBackVolumes(ctx, set.Name, id))(t)
	waitForNotes(c, "db", "/", "saved;")

	waitForNotes(c, "db", "/write/unsaved", "unsaved;")
	a := c.Status("db").App
	a.Env = map[string]string{"CONVERT": "new"}
	must(c.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
	waitForNotes(c, "db", "/", "new;")
	c.Wait("the update has a snapshot", func() bool { return snapshotNames(t, c, "db/data/0", app.SnapshotUpdate) != nil })
	before := snapshotNames(t, c, "db/data/0", app.SnapshotUpdate)[0]
	must(c.CloneSnapshot(ctx, id, before, api.SnapshotCloneRequest{Volume: "copy/data/0"}))(t)
	c.Create("copy", 1, notebookSpec("data"))
	waitForNotes(c, "copy", "/", "saved;")

	schedule := app.VolumeSettings{SnapshotSchedule: new("@every 1s")}
	must(0, c.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{Volumes: []string{id}, Set: schedule}))(t)
	c.Wait("the schedule goes on, although only the hook writes", func() bool {
		return len(snapshotNames(t, c, "db/data/0", app.SnapshotScheduled)) > 1
	})
}

func TestBackupOutlastsAFailedHook(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testBackupOutlastsAFailedHook)
}

func testBackupOutlastsAFailedHook(t *testing.T) {
	c := clustertest.NewWithCell(t)
	c.SetPassphrase()
	c.Program("notebook", notebook)
	c.Create("db", 1, notebookSpec("data"))
	waitForNotes(c, "db", "/write/unsaved", "unsaved;")
	addSaveHook(t, c)

	var warnings []string
	note := func(p app.VolumeProgress) { warnings = append(warnings, p.Warning) }
	backup := must(c.BackUpVolume(t.Context(), findVolume(t, c, "db/data/0").ID, api.VolumeBackupRequest{}, note))(t)
	if !slices.ContainsFunc(warnings, func(text string) bool { return strings.Contains(text, "hook failed") }) {
		t.Errorf("got the warnings %q", warnings)
	}

	waitForNotes(c, "db", "/write/later", "later;")
	must(c.RestoreVolume(t.Context(), backup.Name, api.VolumeRestoreRequest{}, note))(t)
	waitForNotes(c, "db", "/", "saved;")
}
