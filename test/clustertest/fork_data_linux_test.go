package clustertest_test

import (
	"errors"
	"fmt"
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

// A forkFarm is a cluster with the project shop, whose volumes have a file "f".
type forkFarm struct {
	*clustertest.Cluster
	t     *testing.T
	cells map[string]*clustertest.Node
}

func newForkFarm(t *testing.T, flags ...string) *forkFarm {
	needs.Btrfs(t)
	f := &forkFarm{Cluster: clustertest.New(t), t: t, cells: map[string]*clustertest.Node{}}
	f.addCell("a", flags...)
	return f
}

func (f *forkFarm) addCell(name string, flags ...string) {
	f.cells[name] = f.AddCell(name, append(flags, clustertest.WithPeerPort)...)
}

// addApp starts an app of shop on a cell, which may be empty.
func (f *forkFarm) addApp(name, cell string, settings app.VolumeSettings, mounts ...string) {
	f.t.Helper()
	a := app.App{Name: name + ".shop", Spec: app.Spec{Image: clustertest.Image}, Scale: app.Scale{Instances: 1}}
	a.PlacementRules.Cell = cell
	a.VolumeSettings = map[string]app.VolumeSettings{app.AllVolumes: settings}
	for _, text := range mounts {
		a.Volumes = append(a.Volumes, must(app.ParseVolume(text))(f.t))
	}
	must(f.CreateApp(f.t.Context(), a))(f.t)
	f.WaitRunning(a.Name, 1)
	f.settle()
}

func (f *forkFarm) volumes() []app.VolumeStatus { return must(f.Volumes(f.t.Context()))(f.t) }

func (f *forkFarm) settle() {
	f.t.Helper()
	f.Wait("the volumes have settled", func() bool {
		return !slices.ContainsFunc(f.volumes(), func(v app.VolumeStatus) bool { return !v.Provisioned || v.Removing || v.Pending() != "" })
	})
}

func (f *forkFarm) volume(name string) app.VolumeStatus {
	f.t.Helper()
	for _, v := range f.volumes() {
		if v.VolumeKey.String() == name && !v.Removing {
			return v
		}
	}
	f.t.Fatalf("there is no volume %s", name)
	return app.VolumeStatus{}
}

func (f *forkFarm) path(volume, file string) string {
	f.t.Helper()
	v := f.volume(volume)
	return filepath.Join(f.cells[v.Cell].DataDir, v.Dir, file)
}

func (f *forkFarm) write(volume, content string) {
	f.t.Helper()
	must(0, os.WriteFile(f.path(volume, "f"), []byte(content), 0o644))(f.t)
}

func (f *forkFarm) expect(volume, want string) {
	f.t.Helper()
	if got, err := os.ReadFile(f.path(volume, "f")); string(got) != want {
		f.t.Fatalf("%s has %q (%v), want %q", volume, got, err, want)
	}
}

func (f *forkFarm) begin(name string, source app.ForkSource) error {
	_, err := f.CreateFork(f.t.Context(), "shop", app.ForkRequest{Name: name, Source: source})
	return err
}

func (f *forkFarm) outcome(name string) (st app.ForkStatus) {
	f.t.Helper()
	f.Wait(name+" has settled", func() bool {
		st = must(f.Fork(f.t.Context(), name))(f.t)
		return st.IsSettled()
	})
	return st
}

func (f *forkFarm) ready(name string) app.ForkStatus {
	f.t.Helper()
	st := f.outcome(name)
	if st.Error != "" {
		f.t.Fatalf("%s: %s", name, st.Error)
	}
	return st
}

func (f *forkFarm) fork(name string, source app.ForkSource) app.ForkStatus {
	f.t.Helper()
	must(0, f.begin(name, source))(f.t)
	return f.ready(name)
}

// awaitOnDisks waits until so many paths in the cells' directories for volumes match a pattern.
func (f *forkFarm) awaitOnDisks(pattern string, want int) {
	f.t.Helper()
	f.Wait(fmt.Sprint(want, " paths match ", pattern), func() bool {
		count := 0
		for _, n := range f.cells {
			count += len(must(filepath.Glob(filepath.Join(n.DataDir, "cell/volumes", pattern)))(f.t))
		}
		return count == want
	})
}

func (f *forkFarm) refused(err error, want string) {
	f.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("got the error %v, want %q", err, want)
	}
}

func TestForkDataOfSeveralCells(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataOfSeveralCells)
}

func testForkDataOfSeveralCells(t *testing.T) {
	f := newForkFarm(t)
	f.addCell("b")
	f.addApp("db", "a", app.VolumeSettings{SizeMB: new(64)}, "data:/data:shared")
	f.addApp("web", "b", app.VolumeSettings{}, "uploads:/uploads")
	f.write("data.shop", "rows")
	f.write("web.shop/uploads/0", "photos")

	names := []string{"one", "two", "three"}
	for _, name := range names {
		must(0, f.begin(name, app.ForkSource{}))(t)
	}
	for _, name := range names {
		if st := f.ready(name); st.DataAt.IsZero() || !strings.Contains(fmt.Sprint(st.Notes), "--snapshots on") {
			t.Errorf("%s has data of %v, and the notes %q", name, st.DataAt, st.Notes)
		}
		f.expect("data."+name, "rows")
		f.expect("web."+name+"/uploads/0", "photos")
		f.write("data."+name, name)
	}
	f.expect("data.shop", "rows")
	if v := f.volume("data.one"); v.Policy != (app.VolumePolicy{SizeMB: 64}) || f.volume("data.shop").CountSnapshots() > 0 {
		t.Errorf("the fork has %#v, and the parent %#v", v, f.volume("data.shop"))
	}

	f.write("data.shop", "newer")
	must(f.RefreshFork(t.Context(), "one", app.ForkSource{}))(t)
	f.ready("one")
	must(0, f.RemoveFork(t.Context(), "three"))(t)
	f.Wait("the former data of both is kept", func() bool { return len(deletedData(t, f.Client)) == 4 })
	for _, k := range deletedData(t, f.Client) {
		must(0, f.PurgeVolume(t.Context(), k.VolumeIDs[0]))(t)
	}
	f.awaitOnDisks("*/mnt/forks/*", 2)
	f.awaitOnDisks("*/mnt/snapshots/*", 0)
	f.awaitOnDisks("web.*", 3)
	f.expect("data.one", "newer")
	f.expect("data.two", "two")

	f.fork("bare", app.ForkSource{NoData: true})
	f.expect("data.bare", "")
}

func TestForkDataOnACopy(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataOnACopy)
}

func testForkDataOnACopy(t *testing.T) {
	f := newForkFarm(t)
	f.addCell("b")
	f.addApp("db", "", app.VolumeSettings{Copies: new(1)}, "data:/data:shared", "wal:/wal:shared")
	parent := f.volume("data.shop")
	f.write("data.shop", "just now")

	f.fork("one", app.ForkSource{})
	f.expect("data.one", "just now")
	f.write("data.one", "own")
	if v := f.volume("data.one"); v.Cell == parent.Cell || v.Cell != f.volume("wal.one").Cell || len(v.Copies) > 0 {
		t.Fatalf("the fork has %#v", v)
	}
	f.awaitOnDisks("*/mnt/snapshots/*/*-fork", 0)

	f.cells[parent.Cell].PowerOff()
	time.Sleep(time.Minute)
	f.refused(f.begin("two", app.ForkSource{}), "doesn't answer")
	must(f.FailOverVolume(t.Context(), parent.ID, app.VolumeFailoverRequest{}))(t)
	f.WaitRunning("db.shop", 1)
	f.expect("data.shop", "just now")
	f.expect("data.one", "own")

	f.cells[parent.Cell].Start()
	f.WaitAlive(parent.Cell)
	must(0, f.Drain(t.Context(), f.volume("data.one").Cell, 0))(t)
	f.Wait("both have moved", func() bool {
		return f.volume("data.one").Cell == parent.Cell && f.volume("data.shop").Cell == parent.Cell
	})
	f.WaitRunning("db.one", 1)
	f.expect("data.one", "own")
	f.awaitOnDisks("*/mnt/forks/*", 0)
	if left := f.volume("data.shop").Stranded; len(left) > 0 {
		t.Errorf("stranded: %+v", left)
	}
}

func TestForkDataFromASnapshot(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testForkDataFromASnapshot)
}

func testForkDataFromASnapshot(t *testing.T) {
	f := newForkFarm(t)
	ctx := t.Context()
	snapshots := app.VolumeSettings{Snapshots: new(true)}
	f.addApp("db", "", snapshots, "data:/data:shared")
	f.write("data.shop", "before")
	set := must(f.TakeSnapshots(ctx, f.volume("data.shop").ID))(t)
	f.write("data.shop", "after")

	f.fork("one", app.ForkSource{Snapshot: set.Name})
	f.expect("data.one", "before")
	f.refused(f.begin("two", app.ForkSource{Snapshot: "other"}), "has no snapshot")
	f.addApp("web", "", app.VolumeSettings{}, "uploads:/uploads")
	f.refused(f.begin("two", app.ForkSource{Snapshot: set.Name}), "another moment")

	id := f.volume("data.one").ID
	_, snapshot := f.TakeSnapshots(ctx, id)
	for what, err := range map[string]error{
		"a snapshot": snapshot,
		"copies":     f.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{Volumes: []string{id}, Set: app.VolumeSettings{Copies: new(1)}}),
		"snapshots":  f.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{Project: "one", Set: snapshots}),
		"a backup":   f.BackUp(ctx, api.BackupRequest{Volumes: []string{id}}, func(app.VolumeProgress) {}),
	} {
		if !errors.Is(err, app.ErrForbidden) {
			t.Errorf("%s in a fork: %v", what, err)
		}
	}
}
