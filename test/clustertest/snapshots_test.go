package clustertest_test

import (
	"errors"
	"net/http"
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

// notebook serves the file in each of its volumes, and /write/TEXT replaces them. Before that, it writes $CONVERT to them and
// fails with $FAIL, if they are set.
func notebook(p *clustertest.Process) int {
	write := func(text string) {
		for _, m := range p.Mounts {
			_ = os.WriteFile(filepath.Join(m.Dir, "file"), []byte(text), 0o600) // the test reads it
		}
	}

	if text := p.Getenv("CONVERT"); text != "" {
		write(text)
	}
	if p.Getenv("FAIL") != "" {
		return 1
	}

	_ = p.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if text, ok := strings.CutPrefix(r.URL.Path, "/write/"); ok {
			write(text)
		}
		for _, m := range p.Mounts {
			text, _ := os.ReadFile(filepath.Join(m.Dir, "file"))
			_, _ = w.Write(append(text, ';'))
		}
	})})
	<-p.Stopped
	return 0
}

func notebookSpec(volumes ...string) app.Spec {
	spec := app.Spec{Command: []string{"notebook"}}
	for _, name := range volumes {
		spec.Volumes = append(spec.Volumes, app.Volume{Source: name, Path: "/" + name})
	}
	return spec
}

func waitForNotes(c *clustertest.Cluster, name, path, want string) {
	c.Wait(name+" answers "+want, func() bool { _, got := c.Get(name, path); return got == want })
}

// turnSnapshotsOn converts a volume, and returns it.
func turnSnapshotsOn(t *testing.T, c *clustertest.Cluster, name string) app.VolumeStatus {
	t.Helper()
	change := app.VolumeSettingsChange{Volumes: []string{findVolume(t, c, name).ID}, Set: app.VolumeSettings{Snapshots: new(true)}}
	c.Wait("its cell can have snapshots", func() bool { return c.ChangeVolumeSettings(t.Context(), change) == nil })
	c.Wait(name+" is converted", func() bool { return findVolume(t, c, name).Image != nil })
	return findVolume(t, c, name)
}

func newSnapshotCluster(t *testing.T, cells ...string) *clustertest.Cluster {
	c := clustertest.New(t)
	for _, id := range cells {
		c.AddCell(id)
	}
	c.Program("notebook", notebook)
	change := app.VolumeSettingsChange{Cluster: true, Set: app.VolumeSettings{Snapshots: new(true), KeepSnapshots: new(2)}}
	c.Wait("the cells can have snapshots", func() bool { return c.ChangeVolumeSettings(t.Context(), change) == nil })
	return c
}

// snapshotNames returns the names of a volume's snapshots of a kind, once its cell has reported its image.
func snapshotNames(t *testing.T, c *clustertest.Cluster, volume string, kind app.SnapshotKind) (names []string) {
	t.Helper()
	var image *app.VolumeImage
	c.Wait(volume+" has an image", func() bool { image = findVolume(t, c, volume).Image; return image != nil })
	for _, s := range image.Snapshots {
		if s.Kind == kind {
			names = append(names, s.Name)
		}
	}
	return names
}

func TestSnapshots(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testSnapshots)
}

func testSnapshots(t *testing.T) {
	c := newSnapshotCluster(t, "a", "b")
	ctx := t.Context()
	for cell, name := range map[string]string{"a": "db", "b": "web"} {
		spec := notebookSpec("data", "log")
		spec.PlacementRules.Cell = cell
		c.Create(name, 1, spec)
		waitForNotes(c, name, "/write/one", "one;one;")
		snapshotNames(t, c, name+"/data/0", "")
		snapshotNames(t, c, name+"/log/0", "")
	}

	db := findVolume(t, c, "db/data/0").ID
	web := findVolume(t, c, "web/data/0").ID
	set := must(c.TakeSnapshots(ctx, db, web))(t)
	if got := strings.Join(set.Volumes, " "); got != "db/data/0 db/log/0 web/data/0 web/log/0" {
		t.Errorf("the snapshot has %s", got)
	}

	waitForNotes(c, "db", "/write/two", "two;two;")
	waitForNotes(c, "web", "/write/two", "two;two;")

	if _, err := c.RollBackVolumes(ctx, "nothing", db); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("a rollback to no snapshot: got %v", err)
	}
	must(c.RollBackVolumes(ctx, set.Name, db))(t)
	waitForNotes(c, "db", "/", "one;one;")
	waitForNotes(c, "web", "/", "two;two;")
	replaced := snapshotNames(t, c, "db/log/0", app.SnapshotReplaced)
	if len(replaced) != 1 {
		t.Fatalf("the rollback has kept %v", replaced)
	}
	must(c.RollBackVolumes(ctx, replaced[0], db))(t)
	waitForNotes(c, "db", "/", "two;two;")

	if _, err := c.CloneSnapshot(ctx, db, set.Name, api.SnapshotCloneRequest{Volume: "web/data/0"}); !errors.Is(err, app.ErrExists) {
		t.Errorf("a clone over another volume: got %v", err)
	}
	as := api.SnapshotCloneRequest{Volume: "copy/data/0"}
	must(c.ChangeProject(ctx, app.DefaultProject, api.ProjectChange{Quota: &api.QuotaChange{Volumes: new(4)}}))(t)
	if _, err := c.CloneSnapshot(ctx, db, set.Name, as); !errors.Is(err, app.ErrQuota) {
		t.Errorf("a clone beyond the quota: got %v", err)
	}
	must(c.ChangeProject(ctx, app.DefaultProject, api.ProjectChange{Quota: &api.QuotaChange{Volumes: new(5)}}))(t)
	must(c.CloneSnapshot(ctx, db, set.Name, as))(t)
	must(0, c.RemoveSnapshot(ctx, db, set.Name))(t)
	c.Wait("the snapshot is gone", func() bool { return snapshotNames(t, c, "db/data/0", app.SnapshotManual) == nil })
	c.Create("copy", 1, notebookSpec("data"))
	waitForNotes(c, "copy", "/", "one;")

	must(0, c.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{
		Volumes: []string{web}, Set: app.VolumeSettings{SnapshotSchedule: new("@every 1s")},
	}))(t)
	seen := map[string]bool{}
	c.Wait("only the newest scheduled snapshots are kept", func() bool {
		names := snapshotNames(t, c, "web/data/0", app.SnapshotScheduled)
		for _, name := range names {
			if !seen[name] && len(seen) < 3 {
				waitForNotes(c, "web", "/write/"+name, name+";"+name+";")
			}
			seen[name] = true
		}
		return len(seen) >= 4 && len(names) == 2
	})

	if got := snapshotNames(t, c, "web/data/0", app.SnapshotManual); !slices.Equal(got, []string{set.Name}) {
		t.Errorf("the manual snapshots are %v", got)
	}
}

// failUpdate updates an app to a version that fails, after it has written convert unless that is empty.
func failUpdate(t *testing.T, c *clustertest.Cluster, name, convert string) app.App {
	t.Helper()
	a := c.Status(name).App
	a.Env = map[string]string{"FAIL": "1", "CONVERT": convert}
	to := must(c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t).Revision
	c.Wait("the update has failed", func() bool {
		a = c.Status(name).App
		return a.Rollout.To == to && a.Rollout.State == app.RolloutFailed
	})
	return a
}

func waitForChoice(t *testing.T, c *clustertest.Cluster, name string) {
	t.Helper()
	c.Wait(name+" waits for the user", func() bool {
		st := c.Status(name)
		if st.RunningRevision(st.App.Revision) > 0 {
			t.Fatalf("the old version runs on the changed data: %+v", st)
		}
		in, waits := st.WaitsForData()
		return waits && in.Revision == st.App.Revision
	})
}

func TestAFailedUpdateLeavesTheChoiceToTheUser(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	t.Parallel()
	for _, compose := range []bool{false, true} {
		runVirtual(t, map[bool]string{false: "app", true: "service"}[compose], func(t *testing.T) {
			c := newSnapshotCluster(t)
			ctx := t.Context()
			cell := c.AddCell("a")
			spec := notebookSpec("data", "log")
			spec.Compose = compose
			spec.Ports = []int{8080}
			c.Create("db", 1, spec)
			waitForNotes(c, "db", "/write/good", "good;good;")

			if a := failUpdate(t, c, "db", ""); a.Rollout.Data.Unprotected {
				t.Errorf("it says that there is no snapshot: %+v", a.Rollout)
			}
			waitForNotes(c, "db", "/write/better", "better;better;")
			c.Wait("the old version is known to run", func() bool { return !c.Status("db").App.GuardsData() })

			first := failUpdate(t, c, "db", "half").Rollout.Data.Snapshot
			waitForChoice(t, c, "db")
			if err := c.RemoveSnapshot(ctx, findVolume(t, c, "db/data/0").ID, first); !errors.Is(err, app.ErrInvalid) {
				t.Errorf("removing the snapshot that the app waits for: got %v", err)
			}
			if _, err := c.Rollback(ctx, "db", 0); err == nil || !strings.Contains(err.Error(), "--restore-data") {
				t.Errorf("a rollback without a choice: got %v", err)
			}

			cell.Stop()
			cell.Start()
			must(c.Restart(ctx, "db", -1))(t)
			waitForChoice(t, c, "db")
			if second := failUpdate(t, c, "db", "worse").Rollout.Data.Snapshot; second != first {
				t.Errorf("a second attempt would go back to %s, want %s", second, first)
			}

			waitForChoice(t, c, "db")
			must(c.RollbackData(ctx, "db", app.RestoreData))(t)
			waitForNotes(c, "db", "/", "better;better;")
			if got := snapshotNames(t, c, "db/data/0", app.SnapshotReplaced); len(got) != 1 {
				t.Errorf("the restore has kept %v", got)
			}
			if _, err := c.RollbackData(ctx, "db", app.RestoreData); !errors.Is(err, app.ErrInvalid) {
				t.Errorf("restoring twice: got %v", err)
			}

			failUpdate(t, c, "db", "half")
			waitForChoice(t, c, "db")
			must(c.RollbackData(ctx, "db", app.KeepData))(t)
			waitForNotes(c, "db", "/", "half;half;")
		})
	}
}

func TestDataGoesBackWithTheRevision(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testDataGoesBackWithTheRevision)
}

func testDataGoesBackWithTheRevision(t *testing.T) {
	c := newSnapshotCluster(t, "a")
	ctx := t.Context()
	c.Create("db", 1, notebookSpec("data"))
	waitForNotes(c, "db", "/write/old", "old;")

	a := c.Status("db").App
	a.Env = map[string]string{"CONVERT": "new"}
	a.AutoRestoreData = true
	must(c.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
	waitForNotes(c, "db", "/", "new;")
	c.Wait("the update is done", func() bool { return c.Status("db").App.Rollout.Ended() })
	if a = must(c.RollbackData(ctx, "db", app.RestoreData))(t); a.Revision != 1 {
		t.Errorf("it's at revision %d", a.Revision)
	}
	waitForNotes(c, "db", "/", "old;")
	c.Wait("the rollback is done", func() bool { return c.Status("db").App.Rollout.Ended() })

	waitForNotes(c, "db", "/write/later", "later;")
	failUpdate(t, c, "db", "half")
	waitForNotes(c, "db", "/", "later;")
	if d := c.Status("db").App.Rollout.Data; !d.Restored || d.Unprotected {
		t.Errorf("got %+v", d)
	}
}

func TestRestoreAfterARollbackKeepsTheBadRevisionAway(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testRestoreAfterARollbackKeepsTheBadRevisionAway)
}

func testRestoreAfterARollbackKeepsTheBadRevisionAway(t *testing.T) {
	c := newSnapshotCluster(t, "a")
	ctx := t.Context()
	hasEnded := func() bool { return c.Status("db").App.Rollout.Ended() }
	c.Create("db", 1, notebookSpec("data"))
	waitForNotes(c, "db", "/write/good", "good;")

	a := c.Status("db").App
	a.Env = map[string]string{"CONVERT": "destroyed"}
	must(c.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
	c.Wait("the update is done", hasEnded)
	beforeUpdate := c.Status("db").App.Rollout.Data.Snapshot

	must(c.Rollback(ctx, "db", 0))(t)
	c.Wait("the rollback is done", hasEnded)
	waitForNotes(c, "db", "/", "destroyed;")

	_, err := c.RollbackData(ctx, "db", app.RestoreData)
	if !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), "'ltc volume rollback db SNAPSHOT'") {
		t.Errorf("got %v", err)
	}
	if now := c.Status("db").App.Revision; now != 1 {
		t.Errorf("it's at revision %d", now)
	}

	must(c.RollBackVolumes(ctx, beforeUpdate, findVolume(t, c, "db/data/0").ID))(t)
	waitForNotes(c, "db", "/", "good;")
}

func TestAFailedUpdateWithoutSnapshotsSaysSo(t *testing.T) {
	clustertest.Virtual(t, testAFailedUpdateWithoutSnapshotsSaysSo)
}

func testAFailedUpdateWithoutSnapshotsSaysSo(t *testing.T) {
	c := clustertest.NewWithCell(t)
	c.Program("notebook", notebook)
	c.Create("db", 1, notebookSpec("data"))
	if text := failUpdate(t, c, "db", "half").FailureText(); !strings.Contains(text, "may have been changed") {
		t.Errorf("got %q", text)
	}

	waitForNotes(c, "db", "/", "half;")
	if _, err := c.TakeSnapshots(t.Context(), findVolume(t, c, "db/data/0").ID); err == nil || !strings.Contains(err.Error(), "volume set") {
		t.Errorf("a snapshot of a plain directory: got %v", err)
	}
}

func TestAnUpdateThatTurnsSnapshotsOnGetsOne(t *testing.T) {
	tier.Integration(t)
	clustertest.Virtual(t, testAnUpdateThatTurnsSnapshotsOnGetsOne)
}

func testAnUpdateThatTurnsSnapshotsOnGetsOne(t *testing.T) {
	needs.Btrfs(t)

	c := clustertest.NewWithCell(t)
	c.Program("notebook", notebook)
	c.Create("db", 1, notebookSpec("data"))
	waitForNotes(c, "db", "/write/good", "good;")
	a := c.Status("db").App
	a.Env = map[string]string{"CONVERT": "half", "FAIL": "1"}
	a.VolumeSettings = map[string]app.VolumeSettings{"data": {Snapshots: new(true)}}
	must(c.UpdateApp(t.Context(), a, app.RolloutOptions{}, false))(t)
	waitForChoice(t, c, "db")
	must(c.RollbackData(t.Context(), "db", app.RestoreData))(t)
	waitForNotes(c, "db", "/", "good;")
}

// The brain records a move before the new cell has opened the volumes.
func TestSnapshotRightAfterAMove(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testSnapshotRightAfterAMove)
}

func testSnapshotRightAfterAMove(t *testing.T) {
	c, _ := newDiary(t, map[string]app.VolumeSettings{"data": {Copies: new(1)}}, []string{"b"})
	waitForCopies(t, c)
	id := findVolume(t, c, "data").ID

	must(0, c.Drain(t.Context(), "a", 1))(t)
	for began := time.Now(); findVolume(t, c, "data").Cell != "b"; time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("the volume hasn't moved")
		}
	}

	if set := must(c.TakeSnapshots(t.Context(), id))(t); len(set.Volumes) != 2 {
		t.Errorf("the snapshot has %v, want both volumes", set.Volumes)
	}
}

// The delays cover the last round of a move, after which the old cell must not take a snapshot.
func TestSnapshotsDuringMoves(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testSnapshotsDuringMoves)
}

func testSnapshotsDuringMoves(t *testing.T) {
	c, nodes := newDiary(t, map[string]app.VolumeSettings{"data": {Copies: new(1)}}, []string{"b"})
	ctx := t.Context()
	for delay := 40 * time.Millisecond; delay < 100*time.Millisecond; delay += 4 * time.Millisecond {
		to := waitForCopies(t, c)
		v := findVolume(t, c, "data")
		must(0, c.Drain(ctx, v.Cell, 1))(t)
		for began := time.Now(); len(nodes[v.Cell].Processes()) > 0; time.Sleep(time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatal("the instance hasn't stopped")
			}
		}

		time.Sleep(delay)
		set := must(c.TakeSnapshots(ctx, v.ID))(t)
		c.Wait("it runs on the other cell", func() bool { return runningOn(c, "db")[to] == 1 })
		for _, name := range []string{"data", "wal"} {
			if got := snapshotNames(t, c, name, app.SnapshotManual); !slices.Contains(got, set.Name) {
				t.Errorf("%v after the stop, %s was taken, but %s has %v", delay, set.Name, name, got)
			}
		}
		must(0, c.Undrain(ctx, v.Cell))(t)
	}
}
