package clustertest_test

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/needs"
	"lattice/test/tier"
)

// A restore keeps what it replaces, whether that is a plain volume of a project or an app's volume with snapshots.
func TestARestoreCanBeUndone(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testARestoreCanBeUndone)
}

func testARestoreCanBeUndone(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	c.AddCell("a")
	c.Program("notebook", notebook)
	c.SetPassphrase()
	ignore := func(app.VolumeProgress) {}

	spec := notebookSpec("data", "journal")
	spec.Volumes[1].Shared = true
	c.Create("db", 1, spec)
	data := turnSnapshotsOn(t, c, "db/data/0")
	journal := findVolume(t, c, "journal")
	waitForNotes(c, "db", "/write/old", "old;old;")
	first := must(c.BackUpVolume(ctx, data.ID, api.VolumeBackupRequest{}, ignore))(t)
	second := must(c.BackUpVolume(ctx, journal.ID, api.VolumeBackupRequest{}, ignore))(t)
	waitForNotes(c, "db", "/write/new", "new;new;")
	snapshot := must(c.TakeSnapshots(ctx, data.ID))(t)

	result := must(c.RestoreVolume(ctx, first.Name, api.VolumeRestoreRequest{With: []string{second.Name}}, ignore))(t)
	waitForNotes(c, "db", "/", "old;old;")
	waitForNotes(c, "db", "/write/later", "later;later;")
	c.Wait("the replaced directory has its new name", func() bool {
		v := findVolume(t, c, result.Kept[1])
		return v.Dir == "cell/volumes/"+app.VolumeDir(v.ID, v.VolumeKey)
	})

	undo := func() {
		t.Helper()
		with := api.VolumeUndoRequest{With: []string{findVolume(t, c, result.Kept[1]).ID}}
		result = must(c.UndoRestore(ctx, findVolume(t, c, result.Kept[0]).ID, with))(t)
	}

	undo()
	waitForNotes(c, "db", "/", "new;new;")
	snapshots := findVolume(t, c, "db/data/0").Image.Snapshots
	if !slices.ContainsFunc(snapshots, func(s app.Snapshot) bool { return s.Name == snapshot.Name }) {
		t.Errorf("got the snapshots %v, want %s", snapshots, snapshot.Name)
	}
	if _, err := c.UndoRestore(ctx, data.ID, api.VolumeUndoRequest{}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("the same undo again: got %v", err)
	}

	undo()
	waitForNotes(c, "db", "/", "later;later;")

	// Without room in the quota, it takes the user's consent.
	must(c.ChangeProject(ctx, app.DefaultProject, api.ProjectChange{Quota: &api.QuotaChange{Volumes: new(4)}}))(t)
	if _, err := c.RestoreVolume(ctx, second.Name, api.VolumeRestoreRequest{}, ignore); !errors.Is(err, app.ErrQuota) {
		t.Errorf("a restore beyond the quota: got %v", err)
	}
	waitForNotes(c, "db", "/", "later;later;")
	result = must(c.RestoreVolume(ctx, second.Name, api.VolumeRestoreRequest{DeleteCurrent: true}, ignore))(t)
	waitForNotes(c, "db", "/", "later;old;")
	if len(result.Kept) > 0 {
		t.Errorf("it has kept %v", result.Kept)
	}
}

func TestCopiesGoOnAfterARestoreIsUndone(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testCopiesGoOnAfterARestoreIsUndone)
}

func testCopiesGoOnAfterARestoreIsUndone(t *testing.T) {
	c := newSnapshotCluster(t)
	ctx := t.Context()
	c.AddCell("a", clustertest.WithPeerPort)
	c.AddCell("b", clustertest.WithPeerPort)
	c.SetPassphrase()
	ignore := func(app.VolumeProgress) {}
	must(0, c.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{Cluster: true, Set: app.VolumeSettings{Copies: new(1)}}))(t)

	c.Create("db", 1, notebookSpec("data"))
	waitForNotes(c, "db", "/write/old", "old;")
	c.Wait("it has a copy", func() bool { return len(findVolume(t, c, "db/data/0").CompleteCopies()) == 1 })
	v := findVolume(t, c, "db/data/0")
	saved := must(c.BackUpVolume(ctx, v.ID, api.VolumeBackupRequest{}, ignore))(t)
	waitForNotes(c, "db", "/write/new", "new;")

	must(c.RestoreVolume(ctx, saved.Name, api.VolumeRestoreRequest{Cell: v.Copies[0]}, ignore))(t)
	waitForNotes(c, "db", "/", "old;")
	must(c.UndoRestore(ctx, v.ID, api.VolumeUndoRequest{}))(t)
	waitForNotes(c, "db", "/", "new;")

	waitForNotes(c, "db", "/write/last", "last;")
	moveVolume(t, c, "db/data/0", v.Copies[0])
	waitForNotes(c, "db", "/", "last;")
}

func TestAFailedRestoreLeavesNoSpare(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, func(t *testing.T) {
		c := clustertest.New(t)
		ctx := t.Context()
		c.AddCell("a")
		c.Program("notebook", notebook)
		c.SetPassphrase()
		ignore := func(app.VolumeProgress) {}
		location := must(c.BackupStatus(ctx))(t).Location
		packs := func() []string {
			return strings.Fields(string(must(exec.Command("find", location, "-type", "f", "-path", "*/data/??/*").Output())(t)))
		}

		c.Create("db", 1, notebookSpec("data", "journal"))
		waitForNotes(c, "db", "/write/first", "first;first;")
		first := must(c.BackUpVolume(ctx, findVolume(t, c, "db/data/0").ID, api.VolumeBackupRequest{}, ignore))(t)
		intact := packs()
		waitForNotes(c, "db", "/write/second", "second;second;")
		second := must(c.BackUpVolume(ctx, findVolume(t, c, "db/journal/0").ID, api.VolumeBackupRequest{}, ignore))(t)
		for _, pack := range packs() {
			if !slices.Contains(intact, pack) {
				must(0, os.WriteFile(pack, make([]byte, must(os.Stat(pack))(t).Size()), 0o600))(t)
			}
		}

		if _, err := c.RestoreVolume(ctx, first.Name, api.VolumeRestoreRequest{With: []string{second.Name}}, ignore); err == nil {
			t.Fatal("a damaged backup was restored")
		}
		time.Sleep(time.Minute)
		if all := must(c.Volumes(ctx))(t); len(all) != 2 {
			t.Errorf("the volumes are %+v, want only the app's", all)
		}
		waitForNotes(c, "db", "/", "second;second;")
	})
}
