package clustertest_test

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/diskspace"
	"lattice/internal/diskspace/disktest"
	"lattice/test/clustertest"
	"lattice/test/tier"
)

// newHostFarm returns a farm whose cell allows a directory with these files.
func newHostFarm(t *testing.T, files ...string) (_ *forkFarm, dir string) {
	dir = t.TempDir()
	for _, name := range files {
		must(0, os.MkdirAll(filepath.Join(dir, filepath.Dir(name)), 0o755))(t)
		must(0, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o644))(t)
	}
	return newForkFarm(t, "--allow-path", dir), dir
}

// filesOf lists what a fork has got of host paths.
func (f *forkFarm) filesOf(st app.ForkStatus) string {
	var names []string
	for _, d := range st.Data {
		must(0, fs.WalkDir(os.DirFS(f.path(d.To.String(), "")), ".", func(name string, _ fs.DirEntry, err error) error {
			if name != "." && d.From.Kind == app.DataHostPath {
				names = append(names, name)
			}
			return err
		}))(f.t)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func TestForkDataOfHostPaths(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataOfHostPaths)
}

func testForkDataOfHostPaths(t *testing.T) {
	f, dir := newHostFarm(t, "site/index", "site/secret", "site/uploads/photo", "real.conf")
	must(0, os.Chmod(dir+"/site/secret", 0o600))(t)
	must(0, os.Symlink("real.conf", dir+"/web.conf"))(t)
	must(0, os.Symlink("/etc", dir+"/site/uploads/link"))(t)
	f.addCell("b", "--allow-path", dir)
	f.addApp("web", "a", app.VolumeSettings{}, dir+"/site:/site:ro", dir+"/site/uploads:/uploads", dir+"/web.conf:/web.conf:ro")
	f.addApp("worker", "b", app.VolumeSettings{}, "queue:/queue:shared", dir+"/web.conf:/web.conf:ro")
	f.write("queue.shop", "jobs")

	const code = ".lattice-file .lattice-file/web.conf index uploads"
	st := f.fork("one", app.ForkSource{}) // its apps share the file, and so need one cell
	if got := f.filesOf(st); got != code+" uploads/link uploads/photo" || !strings.Contains(fmt.Sprint(st.Notes), "secret") {
		t.Errorf("the fork has %s, and the notes %q", got, st.Notes)
	}
	f.expect("queue.one", "jobs")
	f.awaitOnDisks("one.*", 3)
	if got := f.filesOf(f.fork("bare", app.ForkSource{NoData: true})); got != code {
		t.Errorf("without data, the fork has %s", got)
	}

	f.write("queue.one", "own")
	must(0, os.Remove(dir+"/web.conf"))(t)
	must(0, os.Symlink("/etc/passwd", dir+"/web.conf"))(t)
	must(f.RefreshFork(t.Context(), "one", app.ForkSource{}))(t)
	if st := f.outcome("one"); !strings.Contains(st.Error, "points outside") {
		t.Errorf("with a link out of the allowed path, the error is %q", st.Error)
	}
	f.expect("queue.one", "own")
	f.awaitOnDisks(".receive-*", 0)

	must(0, f.begin("closed", app.ForkSource{}))(t)
	f.outcome("closed")
	into := api.VolumeImport{Volume: app.VolumeKey{Project: "closed", Name: "queue"}}
	_, err := f.ImportVolume(t.Context(), into, func(io.Writer) error { return nil })
	f.refused(err, "isn't ready")
}

func TestForkDataFromABackup(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataFromABackup)
}

func testForkDataFromABackup(t *testing.T) {
	f, dir := newHostFarm(t, "site/index")
	latest := app.ForkSource{Backup: app.LatestBackup}
	f.SetPassphrase()
	f.addApp("db", "", app.VolumeSettings{}, "data:/data:shared", dir+"/site:/site:ro")
	f.refused(f.begin("one", latest), "has no backup")
	f.fork("one", app.ForkSource{})

	f.write("data.shop", "saved")
	must(0, f.BackUp(t.Context(), api.BackupRequest{BackupScope: app.BackupScope{Cluster: true}}, func(app.VolumeProgress) {}))(t)
	f.write("data.shop", "newer")
	if all := backupsOf(t, f.Cluster, "data.one"); len(all) > 0 {
		t.Errorf("a fork has the backups %+v", all)
	}

	must(f.RefreshFork(t.Context(), "one", latest))(t)
	st := f.ready("one")
	f.expect("data.one", "saved")
	if !st.DataAt.Equal(backupsOf(t, f.Cluster, "data.shop")[0].At) || !strings.Contains(fmt.Sprint(st.Notes), "current content of "+dir) {
		t.Errorf("the fork has data of %v, and the notes %q", st.DataAt, st.Notes)
	}

	f.addApp("web", "", app.VolumeSettings{}, "uploads:/uploads")
	f.refused(f.begin("two", latest), "doesn't include volume web.shop/uploads/0")
}

func TestForkDataLeftByACrash(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataLeftByACrash)
}

func testForkDataLeftByACrash(t *testing.T) {
	f := newForkFarm(t)
	f.addCell("b")
	f.addApp("db", "", app.VolumeSettings{Copies: new(1)}, "data:/data:shared")
	f.addApp("web", f.volume("data.shop").Cell, app.VolumeSettings{}, "uploads:/uploads")
	standby := f.cells[f.volume("data.shop").Copies[0]]

	standby.Disconnect() // which holds the fork up
	must(0, f.begin("one", app.ForkSource{}))(t)
	f.awaitOnDisks("one.forking-*", 1)
	f.Brain.Stop()
	f.Brain.Start()

	f.awaitOnDisks("one.*", 0)
	f.Wait("only the parent has volumes", func() bool { return len(f.volumes()) == 2 })
}

func TestForkDataWithoutItsCopy(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataWithoutItsCopy)
}

func testForkDataWithoutItsCopy(t *testing.T) {
	f := newForkFarm(t)
	f.addCell("b")
	f.addApp("db", "", app.VolumeSettings{Copies: new(1)}, "data:/data:shared")
	f.cells[f.volume("data.shop").Copies[0]].Disconnect()
	f.write("data.shop", "not copied")

	f.fork("one", app.ForkSource{})
	f.expect("data.one", "not copied")
}

func TestForkDataGivesWayToAFailover(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataGivesWayToAFailover)
}

func testForkDataGivesWayToAFailover(t *testing.T) {
	f := newForkFarm(t)
	f.addCell("b")
	f.Create("db.shop", 1, app.Spec{MemoryMB: 1500, Volumes: []app.Volume{{Source: "data", Path: "/data", Shared: true}}})
	must(0, f.ChangeVolumeSettings(t.Context(), app.VolumeSettingsChange{Cluster: true, Set: app.VolumeSettings{Copies: new(1)}}))(t)
	f.settle()
	f.WaitRunning("db.shop", 1)
	parent := f.volume("data.shop")

	f.fork("one", app.ForkSource{})
	f.fork("two", app.ForkSource{})
	if one, two := f.volume("data.one"), f.volume("data.two"); one.Cell == parent.Cell || two.Cell != parent.Cell || len(one.Copies) > 0 {
		t.Fatalf("the second fork should leave room for a failover: %#v, %#v", one, two)
	}

	f.Create("more.one", 1, app.Spec{MemoryMB: 1500})
	f.cells[parent.Cell].PowerOff()
	time.Sleep(time.Minute)
	must(f.FailOverVolume(t.Context(), parent.ID, app.VolumeFailoverRequest{}))(t)
	f.WaitRunning("db.shop", 1)
}

func TestForkDataStopsFirstOnAFullDisk(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataStopsFirstOnAFullDisk)
}

func testForkDataStopsFirstOnAFullDisk(t *testing.T) {
	f := newForkFarm(t)
	n := f.cells["a"]
	(&soak{Cluster: f.Cluster, t: t}).giveDisk(n)
	f.addApp("db", "", app.VolumeSettings{Snapshots: new(true)}, "data:/data:shared")
	f.fork("one", app.ForkSource{})
	parent := f.Status("db.shop").Instances[0].GUID

	free := disktest.Fill(t, n.DataDir, diskspace.Measure(n.DataDir).Total*6/100)
	f.Wait("the fork says why it has stopped", func() bool {
		return n.Containers() == 1 && strings.Contains(f.Status("db.one").Instances[0].Reason, "forks stop first")
	})
	f.write("data.shop", "still works")

	free()
	f.WaitRunning("db.one", 1)
	if in := f.Status("db.one").Instances[0]; in.Crashes > 0 || f.Status("db.shop").Instances[0].GUID != parent {
		t.Errorf("the parent was restarted, or the fork has crashed: %+v", in)
	}
}

func TestForkDataIsRefreshedAfterALoss(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataIsRefreshedAfterALoss)
}

func testForkDataIsRefreshedAfterALoss(t *testing.T) {
	f := newForkFarm(t)
	f.addCell("b")
	f.addApp("db", "", app.VolumeSettings{Copies: new(1)}, "data:/data:shared")
	f.write("data.shop", "rows")
	f.fork("one", app.ForkSource{})
	lost := f.cells[f.volume("data.one").Cell]
	lost.PowerOff()
	time.Sleep(time.Minute)

	must(f.RefreshFork(t.Context(), "one", app.ForkSource{}))(t)
	f.ready("one")
	lost.Start()
	kept := deletedData(t, f.Client)
	if len(kept) != 1 {
		t.Fatalf("got %+v, want what the fork had on that cell", kept)
	}
	must(0, f.PurgeVolume(t.Context(), kept[0].VolumeIDs[0]))(t)
	f.awaitOnDisks("*/mnt/forks/*", 1)
	f.expect("data.one", "rows")
}

func TestForkDataOutlastsARestoredBrain(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataOutlastsARestoredBrain)
}

func testForkDataOutlastsARestoredBrain(t *testing.T) {
	f := newForkFarm(t)
	f.addApp("db", "", app.VolumeSettings{Snapshots: new(true)}, "data:/data:shared")
	saved := f.Backup()
	f.fork("one", app.ForkSource{})
	f.write("data.one", "own")

	f.Brain.Stop()
	f.Restore(saved)
	f.Brain.Start()
	time.Sleep(time.Minute)
	f.expect("data.one", "own")
}
