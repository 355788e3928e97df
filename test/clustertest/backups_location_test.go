package clustertest_test

import (
	"errors"
	"os"
	"path/filepath"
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

func TestBackupsMoveAndGoMissing(t *testing.T) {
	tier.Integration(t)
	needs.Root(t)
	clustertest.Virtual(t, testBackupsMoveAndGoMissing)
}

func testBackupsMoveAndGoMissing(t *testing.T) {
	usb := filepath.Join(t.TempDir(), "usb")
	c := clustertest.New(t)
	ctx := t.Context()
	ignore := func(app.VolumeProgress) {}
	c.AddCell("a")
	c.SetPassphrase()
	written := createKeeper(t, c, "db", "a")
	backup := must(c.BackUpVolume(ctx, findVolume(t, c, "db/data/0").ID, api.VolumeBackupRequest{}, ignore))(t)

	for _, bad := range []string{"", "usb", "ftp://host/dir", "sftp://ann:secret@host/dir"} {
		err := c.ChangeBackupLocation(ctx, api.BackupLocationRequest{Location: bad}, ignore)
		if !errors.Is(err, app.ErrInvalid) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got %v", bad, err)
		}
	}

	old := must(c.BackupStatus(ctx))(t).Location
	must(0, c.ChangeBackupLocation(ctx, api.BackupLocationRequest{Location: usb}, ignore))(t)
	must(0, os.RemoveAll(old))(t)
	must(c.RestoreVolume(ctx, backup.Name, api.VolumeRestoreRequest{}, ignore))(t)
	c.Wait("it starts on the backup's file", func() bool { return countLines(t, c, "db", written) == 2 })
	if got := must(addUser(t, c, "editor").BackupStatus(ctx))(t).Location; got != "" {
		t.Errorf("an editor sees the location %s", got)
	}

	alerts := func() bool {
		return slices.ContainsFunc(must(c.Alerts(ctx))(t), func(a app.Alert) bool {
			return a.Rule == app.AlertBackup && a.EndedAt.IsZero()
		})
	}

	c.Brain.Stop()
	must(0, os.Rename(usb, usb+"-away"))(t)
	c.Brain.Start()
	time.Sleep(time.Minute)
	c.Wait("there is an alert without any plan", alerts)

	must(0, os.Rename(usb+"-away", usb))(t)
	time.Sleep(3 * time.Minute)
	c.Wait("the alert ends by itself", func() bool { return !alerts() })
}
