package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// appWork is the work of one instance of an app that has a volume.
func appWork(grace time.Duration, made bool) wire.CellDesiredState {
	a := app.App{
		Name: "db", Spec: app.Spec{
			Image: "i",
			Check: app.Check{Type: app.CheckNone}, Volumes: []app.Volume{{Source: "data", Path: "/data"}},
		}, Scale: app.Scale{Instances: 1, StopGrace: app.Duration(grace)}, AppStatus: app.AppStatus{Revision: 1},
	}.WithDefaults()
	return wire.CellDesiredState{StoreID: "s", Assignments: []wire.Assignment{
		{ID: "p", App: a, Volumes: []app.AssignedVolume{{ID: "aaaaaaaa", Name: "data", MustExist: made}}},
	}}
}

// sendAndWait sends w and returns when the agent has applied it.
func (b *fakeBrain) sendAndWait(w wire.CellDesiredState) {
	for range 2 { // the agent receives the second one when it is done with the first
		b.work <- w
	}
	for len(b.work) > 0 {
		time.Sleep(time.Millisecond)
	}
}

// A running instance is stopped with the grace that its app has now, also by the
// next process of the cell.
func TestStopGraceOfRunningInstance(t *testing.T) {
	for _, restart := range []bool{false, true} {
		h := &fakeHost{dir: t.TempDir(), apps: true, containers: map[string]*cells.Exit{}}
		b, stop := runAgent(t, h)
		b.work <- appWork(10*time.Second, false)
		b.waitFor(t, "runs", inState(app.Running))
		b.work <- appWork(time.Minute, false)

		if restart {
			b.sendAndWait(appWork(time.Minute, false))
			stop()
			b, _ = runAgent(t, h)
			b.waitFor(t, "still runs", inState(app.Running))
		}

		b.work <- wire.CellDesiredState{StoreID: "s"}
		b.waitFor(t, "is stopped", gone)
		if h.grace != time.Minute || h.starts != 1 {
			t.Errorf("restart %t: stopped with a grace of %s after %d starts, want 1m0s after one", restart, h.grace, h.starts)
		}
	}
}

// Also a Compose service that never restarts by itself runs again, and the old container is gone before the new one starts.
func TestOutdatedContainersAreReplaced(t *testing.T) {
	for _, isCompose := range []bool{false, true} {
		h := &fakeHost{dir: t.TempDir(), apps: true, volumes: t.TempDir(), containers: map[string]*cells.Exit{}}
		w := appWork(time.Minute, false)
		w.Assignments[0].App.Compose = isCompose
		w.Assignments[0].App.Restart = app.RestartNever

		b, stop := runAgent(t, h)
		b.work <- w
		h.outdated = b.waitFor(t, "runs", inState(app.Running)).GUID
		stop()

		h.onMoment = func(moment string) {
			if all, _ := h.List(t.Context()); moment == "before start" && len(all) > 0 {
				t.Errorf("a container starts beside %v", all)
			}
		}
		b, _ = runAgent(t, h)
		now := b.waitFor(t, "runs anew", func(in *app.Instance) bool { return inState(app.Running)(in) && in.GUID != h.outdated })
		if h.starts != 2 || h.grace != time.Minute || now.Crashes != 0 {
			t.Errorf("Compose %t: %d starts, %d crashes and a grace of %s", isCompose, h.starts, now.Crashes, h.grace)
		}
	}
}

// A volume that was made while the instance ran is missed when it is gone: the next
// container does not get an empty one.
func TestLostVolumeIsNotReplaced(t *testing.T) {
	h := &fakeHost{dir: t.TempDir(), apps: true, volumes: t.TempDir(), containers: map[string]*cells.Exit{}}
	b, _ := runAgent(t, h)
	b.work <- appWork(time.Second, false)
	b.waitFor(t, "runs", inState(app.Running))
	b.sendAndWait(appWork(time.Second, true))

	dirs, err := filepath.Glob(filepath.Join(h.volumes, "*aaaaaaaa*"))
	if err != nil || len(dirs) != 1 {
		t.Fatalf("directories of the volume: %v %v", dirs, err)
	}
	if err := os.Remove(dirs[0]); err != nil {
		t.Fatal(err)
	}

	h.exit(1)
	b.waitFor(t, "is missed", func(in *app.Instance) bool {
		return in != nil && in.State == app.Crashed && strings.Contains(in.Reason, "is missing on cell c")
	})
}

func TestKnownAssignmentsAreSkipped(t *testing.T) {
	a := &Agent{}
	as := wire.Assignment{ID: "p1", App: app.App{Name: "web"}}
	in := a.newInstance(lifecycle.New(lifecycle.NewRecord("store", as, time.Now()), a.cell(), time.Now()))
	in.group = &sleepGroup{}
	want := func(skipped bool, store string, checksum uint64) {
		t.Helper()
		if got := in.inEffect.covers(in.state(), store, checksum); got != skipped {
			t.Errorf("skipped: %t, want %t", got, skipped)
		}
	}

	want(false, "store", 1)
	in.updateAssignment("store", as, 1)
	want(true, "store", 1)
	want(false, "store", 2)
	want(false, "another", 1)

	in.send(lifecycle.Unassigned{Store: "another"}) // only the assignment makes it no stray again
	want(false, "store", 1)

	as.App.Instances = 2
	in.updateAssignment("store", as, 2)
	want(false, "store", 1)
	want(false, "store", 2) // what it has changed may affect how it's read

	in.updateAssignment("store", as, 0)
	want(false, "store", 0)
}
