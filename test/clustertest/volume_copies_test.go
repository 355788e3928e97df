package clustertest_test

import (
	"context"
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

// diary serves the file in each of its volumes, and /add/TEXT appends to them. It appends a period as it stops.
func diary(p *clustertest.Process) int {
	add := func(text string) (all string) {
		for _, m := range p.Mounts {
			file := filepath.Join(m.Dir, "file")
			had, _ := os.ReadFile(file)
			if text != "" {
				_ = os.WriteFile(file, append(had, text...), 0o600) // the test reads it
			}
			all += string(had) + text + ";"
		}
		return all
	}

	_ = p.Serve(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, text, _ := strings.Cut(r.URL.Path, "/add/")
		_, _ = w.Write([]byte(add(text)))
	})})

	select {
	case <-p.Stopped:
		time.Sleep(200 * time.Millisecond) // so that a move that doesn't wait loses it
		add(".")
	case <-p.Killed:
	}
	return 0
}

// newDiary returns a cluster whose app db runs on cell a with two shared volumes and these settings, and has written "one".
// flags are for cell a.
func newDiary(
	t *testing.T, settings map[string]app.VolumeSettings, others []string, flags ...string,
) (*clustertest.Cluster, map[string]*clustertest.Node) {
	c := clustertest.New(t)
	c.Program("diary", diary)
	nodes := map[string]*clustertest.Node{"a": c.AddCell("a", append(flags, clustertest.WithPeerPort)...)}
	a := app.App{Name: "db", Scale: app.Scale{Instances: 1}}
	a.Image = clustertest.Image
	a.Command = []string{"diary"}
	a.VolumeSettings = settings
	a.Volumes = []app.Volume{{Source: "data", Path: "/data", Shared: true}, {Source: "wal", Path: "/wal", Shared: true}}
	must(c.CreateApp(t.Context(), a))(t)
	c.WaitRunning("db", 1)
	for _, id := range others {
		nodes[id] = c.AddCell(id, clustertest.WithPeerPort)
	}
	c.Wait("it's an image", func() bool { return findVolume(t, c, "data").Image != nil })
	if _, got := c.Get("db", "/add/one"); got != "one;one;" {
		t.Fatalf("got %q", got)
	}
	return c, nodes
}

// waitForCopies waits until both volumes have one copy, with all that has been written, and returns its cell.
func waitForCopies(t *testing.T, c *clustertest.Cluster) string {
	since := time.Now()
	c.Wait("the copies are current", func() bool {
		return !slices.ContainsFunc(must(c.Volumes(t.Context()))(t), func(v app.VolumeStatus) bool {
			return len(v.CopyStatus) != 1 || !v.CopyStatus[0].CurrentAt.After(since.Add(time.Second))
		})
	})
	return findVolume(t, c, "data").Copies[0]
}

func moveVolume(t *testing.T, c *clustertest.Cluster, name, cell string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 110*time.Second) // less than it waits for an image that nobody pulls
	defer cancel()
	var err error
	c.Wait("the cell has reported its volumes", func() bool {
		err = c.MoveVolume(ctx, findVolume(t, c, name).ID, api.VolumeMoveRequest{Cell: cell}, func(app.VolumeProgress) {})
		return err == nil || !strings.Contains(err.Error(), "doesn't answer")
	})
	must(0, err)(t)
}

// A group with an image and a plain directory moves as a whole, with its snapshots and with what the app writes as it stops.
func TestMoveOfAMixedGroup(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testMoveOfAMixedGroup)
}

func testMoveOfAMixedGroup(t *testing.T) {
	c, _ := newDiary(t, map[string]app.VolumeSettings{"data": {Snapshots: new(true)}}, []string{"b"})
	before := findVolume(t, c, "data")
	must(c.TakeSnapshots(t.Context(), before.ID))(t)
	moveVolume(t, c, "wal", "b")
	waitForNotes(c, "db", "/", "one.;one.;")

	data, wal := findVolume(t, c, "data"), findVolume(t, c, "wal")
	if data.ID != before.ID || data.Cell != "b" || wal.Cell != "b" || wal.Image != nil || data.CountSnapshots() != 1 {
		t.Errorf("got %#v and %#v", data, wal)
	}

	c.Wait("cell a has nothing left", func() bool {
		all := must(c.Volumes(t.Context()))(t)
		return len(all) == 2 && len(all[0].Copies)+len(all[0].Handover.FormerCopies)+len(all[0].Stranded) == 0
	})
}

func TestDrainTakesVolumesAlong(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testDrainTakesVolumesAlong)
}

func testDrainTakesVolumesAlong(t *testing.T) {
	c, nodes := newDiary(t, map[string]app.VolumeSettings{"data": {Copies: new(1)}}, []string{"b"}, "--drain-on-stop")
	c.Wait("b is chosen", func() bool { return len(findVolume(t, c, "wal").Copies) == 1 && findVolume(t, c, "wal").Image != nil })
	saved := c.Backup()
	nodes["a"].Stop() // which drains it
	if v := findVolume(t, c, "data"); v.Cell != "b" {
		t.Fatalf("the cell has stopped before its volumes had left: %#v", v)
	}
	nodes["a"].Start()
	c.Wait("it runs on b", func() bool { return runningOn(c, "db")["b"] == 1 })
	waitForNotes(c, "db", "/", "one.;one.;")
	c.Get("db", "/add/two")

	// A brain from before the move doesn't go back to the old data.
	c.Brain.Stop()
	c.Restore(saved)
	c.Brain.Start()
	c.Wait("it runs with the newest data", func() bool {
		_, got := c.Get("db", "/")
		if strings.HasPrefix(got, "one") && !strings.Contains(got, "two") {
			t.Fatalf("it has gone back to %q", got)
		}
		all, err := c.Volumes(t.Context())
		return err == nil && len(all) == 2 && all[0].Cell == "b" && all[1].State == app.VolumeInUse && got == "one.two;one.two;"
	})

	if v := findVolume(t, c, "wal"); v.Epoch != 1 || len(v.Stranded) > 0 {
		t.Errorf("got %#v", v)
	}
}

// The volume's cell comes back when it's no longer a copy, with a snapshot that it never sent.
func TestFormerPrimaryKeepsAnUnsentSnapshot(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testFormerPrimaryKeepsAnUnsentSnapshot)
}

func testFormerPrimaryKeepsAnUnsentSnapshot(t *testing.T) {
	c, nodes := newDiary(t, map[string]app.VolumeSettings{"data": {Copies: new(1)}}, []string{"b"})
	ctx := t.Context()
	id := findVolume(t, c, "data").ID
	must(c.TakeSnapshots(ctx, id))(t)
	sent := snapshotNames(t, c, "data", app.SnapshotManual)
	c.Wait("the copy has the first snapshot", func() bool {
		record, _ := os.ReadFile(filepath.Join(nodes["b"].DataDir, "cell", "volumes", id+".image", "record.json"))
		return strings.Contains(string(record), sent[0])
	})

	waitForCopies(t, c)
	nodes["a"].Block(nodes["b"])
	must(c.TakeSnapshots(ctx, id))(t)
	unsent := snapshotNames(t, c, "data", app.SnapshotManual)[1]
	nodes["a"].PowerOff()
	c.Wait("it has failed over", func() bool { _, err := c.FailOverVolume(ctx, id, app.VolumeFailoverRequest{}); return err == nil })
	must(0, c.ChangeVolumeSettings(ctx, app.VolumeSettingsChange{Volumes: []string{id}, Set: app.VolumeSettings{Copies: new(0)}}))(t)
	c.Wait("cell a is no longer a copy", func() bool { return len(findVolume(t, c, "data").Copies) == 0 })
	nodes["a"].Start()
	isStranded := func(name string) bool {
		return slices.ContainsFunc(findVolume(t, c, "data").Stranded, func(s app.StrandedSnapshot) bool { return s.Name == name })
	}
	c.Wait("the snapshot is stranded", func() bool { return isStranded(unsent) })
	if isStranded(sent[0]) {
		t.Error("the snapshot that was sent is stranded, too")
	}
}

func TestFailoverOnRequest(t *testing.T) {
	tier.Integration(t)
	needs.Btrfs(t)
	clustertest.Virtual(t, testFailoverOnRequest)
}

func testFailoverOnRequest(t *testing.T) {
	c, nodes := newDiary(t, map[string]app.VolumeSettings{"data": {Copies: new(1)}}, []string{"b"})
	waitForCopies(t, c)
	id := findVolume(t, c, "wal").ID
	if _, err := c.FailOverVolume(t.Context(), id, app.VolumeFailoverRequest{}); !errors.Is(err, app.ErrConflict) {
		t.Errorf("while its cell is up: got %v", err)
	}

	nodes["b"].Stop()
	c.Get("db", "/add/two")
	nodes["a"].PowerOff()
	nodes["b"].Start()
	var plan app.VolumeFailover
	c.Wait("it can fail over", func() bool {
		var err error
		plan, err = c.PlanVolumeFailover(t.Context(), id, "")
		return err == nil
	})

	f := must(c.FailOverVolume(t.Context(), id, app.VolumeFailoverRequest{CurrentAt: plan.CurrentAt}))(t)
	if f.To != "b" || len(f.Volumes) != 2 {
		t.Errorf("got %+v", f)
	}

	c.Wait("the alert about the cell tells of it", func() bool {
		return slices.ContainsFunc(must(c.Alerts(t.Context()))(t), func(a app.Alert) bool {
			return a.ID == "machine/a" && strings.Contains(a.Cause, "failed over from cell a")
		})
	})
	waitForNotes(c, "db", "/", "one;one;")

	nodes["a"].Start()
	c.Wait("what was lost is kept", func() bool { return len(findVolume(t, c, "data").Stranded) == 1 })
	if cell := waitForCopies(t, c); cell != "a" || runningOn(c, "db")["a"] > 0 {
		t.Errorf("the copy is on %s, and the instances are %+v", cell, c.Status("db").Instances)
	}
	must(0, c.RemoveApp(t.Context(), "db", true))(t)
	c.Wait("all is deleted, on both cells", func() bool { return len(must(c.Volumes(t.Context()))(t)) == 0 })
}
