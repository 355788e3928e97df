package backup

import (
	"testing"

	"lattice/app"
	"lattice/internal/restic"
	"lattice/internal/safefs"
	"lattice/test/tier"
)

func TestUnpackIgnoresALinkThatReplacesItsDirectory(t *testing.T) {
	tier.Integration(t)
	r := newRig(t, t.TempDir())
	dir := t.TempDir()
	sh(t, dir, "mkdir data target victim; echo saved >data/file; restic --no-cache -r "+r.repo+" backup data")
	b := app.VolumeBackup{Snapshot: sh(t, r.repo, "ls snapshots")}

	must(t, safefs.In(dir+"/target", func(to *safefs.Dir) error {
		sh(t, dir, "rm -r data; mv target moved; ln -s victim target")
		return Unpack(t.Context(), restic.Repository{Handler: r, Password: "password"}, b, dir+"/scratch", to)
	}))
	if got := sh(t, dir, "find . -type f"); got != "./moved/file" {
		t.Errorf("got %q", got)
	}
}
