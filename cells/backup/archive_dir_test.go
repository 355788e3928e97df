package backup

import (
	"os"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/test/tier"
)

// The archive is large enough to be uploaded ahead of the pause, and leaves no room for a copy of itself.
func TestBackupsLeaveOutTheArchiveDir(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	const content = `mkdir -p .lattice-archive sub/.lattice-archive; echo kept >sub/.lattice-archive/f
		echo deleted >.lattice-archive/rows; yes | head -c 55M >.lattice-archive/base`

	for _, c := range []struct {
		name, more string
		asImage    bool
		order      sessions.BackupOrder
	}{
		{name: "plain"},
		{name: "uploaded ahead", more: "yes a | head -c 17M >big"},
		{name: "stopped", order: sessions.BackupOrder{Stop: true, MaxPause: app.Duration(time.Hour)}},
		{name: "image", asImage: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			var r *rig
			if c.asImage {
				r = newRig(t, t.TempDir())
			} else {
				r = newExt4Rig(t, "120M")
			}

			s, dir := r.volume("db", c.asImage, content+"\n"+c.more)
			settle(t, dir)
			c.order.Sources = []sessions.BackupSource{s}
			_, err := r.backUp(c.order)
			must(t, err)

			id, claimed := r.latest("db")
			files := sh(t, r.repo, "restic -r . --no-cache ls "+id)
			if strings.Contains(files, "/data/.lattice-archive") || !strings.Contains(files, "/data/sub/.lattice-archive/f") || claimed > 20<<20 {
				t.Errorf("the backup claims %d bytes, and has:\n%s", claimed, files)
			}
			if blobs := sh(t, r.repo, "restic -r . --no-cache list blobs"); strings.Contains(blobs, sh(t, dir, "echo deleted | sha256sum")[:64]) {
				t.Error("the repository has a file of the archive")
			}
		})
	}
}

func TestRestoreForAForkDropsTheArchiveDirOfAnOldBackup(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRig(t, t.TempDir())
	project := t.TempDir() // a directory is backed up whole, as volumes used to be
	sh(t, project, `mkdir .lattice-archive; echo deleted >.lattice-archive/rows; chown -R 1000:1000 .`)
	mounted := app.Volume{Source: project, Grant: app.Grant{Dir: project, UID: 1000, GID: 1000, Proof: "x"}}
	_, err := r.backUp(sessions.BackupOrder{Sources: []sessions.BackupSource{{Directory: mounted, Tags: []string{"old"}}}})
	must(t, err)
	id, _ := r.latest("old")

	for _, part := range []app.VolumePart{app.WholeVolume, app.WithoutArchiveDir} {
		to := app.VolumeTransfer{ID: app.NewGUID(), Key: app.VolumeKey{Name: "restored", Project: "shop"}, Part: part}
		_, err = r.session(func(c sessions.Conn) error {
			return r.Restore(t.Context(), c, to, sessions.BackupOrder{Password: "password", Snapshot: id})
		})
		must(t, err)

		dir, err := r.volumes.Dir(to.ID)
		must(t, err)
		if _, err := os.Lstat(dir + "/" + app.ArchiveDir); (err == nil) != (part == app.WholeVolume) {
			t.Errorf("with the part %q, looking for the directory gives %v", part, err)
		}
	}
}
