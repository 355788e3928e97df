package clustertest_test

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

func TestForkNeverGetsTheArchiveDir(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkNeverGetsTheArchiveDir)
}

func testForkNeverGetsTheArchiveDir(t *testing.T) {
	const rows = app.ArchiveDir + "/rows"
	f := newForkFarm(t)
	f.addCell("b")
	f.SetPassphrase()
	var names []string

	add := func(name string, settings app.VolumeSettings) {
		f.addApp(name, "", settings, name+":/data:shared", name+"-link:/link:shared")
		names = append(names, name, name+"-link")
		f.write(name+".shop", "current")
		f.write(name+"-link.shop", "current")
		must(0, os.Mkdir(f.path(name+".shop", app.ArchiveDir), 0o755))(t)
		must(0, os.WriteFile(f.path(name+".shop", rows), []byte("deleted"), 0o644))(t)
		must(0, os.Symlink(f.path(name+".shop", app.ArchiveDir), f.path(name+"-link.shop", app.ArchiveDir)))(t)
	}
	fork := func(fork string, source app.ForkSource) {
		f.fork(fork, source)
		for _, name := range names {
			f.expect(name+"."+fork, "current")
			if _, err := os.Lstat(f.path(name+"."+fork, app.ArchiveDir)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s.%s has the directory: %v", name, fork, err)
			}
			must(os.Stat(f.path(name+".shop", rows)))(t)
		}
		must(0, f.RemoveFork(t.Context(), fork))(t)
	}

	add("copied", app.VolumeSettings{Copies: new(1)})
	set := must(f.TakeSnapshots(t.Context(), f.volume("copied.shop").ID))(t)
	fork("snapshot", app.ForkSource{Snapshot: set.Name})

	add("image", app.VolumeSettings{Snapshots: new(true)})
	add("plain", app.VolumeSettings{})
	fork("current", app.ForkSource{})

	must(0, f.BackUp(t.Context(), api.BackupRequest{BackupScope: app.BackupScope{Cluster: true}}, func(app.VolumeProgress) {}))(t)
	fork("backup", app.ForkSource{Backup: app.LatestBackup})
}
