package scheduler

import (
	"reflect"
	"testing"
	"time"

	"lattice/app"
)

func TestNextRolloutData(t *testing.T) {
	at := time.Date(2026, 12, 24, 3, 30, 0, 0, time.UTC)
	newName := func(kind app.SnapshotKind) string { return app.KeptSnapshotName(at, kind) }
	both := []int{0, 1}
	fresh := app.RolloutData{Snapshot: "20261224t033000000z-update", Pending: both}
	earlier := app.RolloutData{Snapshot: "s", Pending: both}
	waiting := app.RolloutData{Snapshot: "s", Pending: []int{1}, Guarded: true}
	started := app.RolloutData{Snapshot: "s", Guarded: true}

	for name, c := range map[string]struct {
		state    app.RolloutState // of the rollout from 1 to 2
		data     app.RolloutData
		revision uint64
		image    string // of that revision; the app has "now"
		restart  bool
		want     app.RolloutData
	}{
		"an update":                    {app.RolloutDone, app.RolloutData{Snapshot: "s"}, 3, "next", false, fresh},
		"a restart":                    {app.RolloutDone, app.RolloutData{Snapshot: "s"}, 3, "now", true, app.RolloutData{}},
		"a restart before a start":     {app.RolloutDone, earlier, 3, "now", true, fresh},
		"a rollback":                   {app.RolloutDone, app.RolloutData{Snapshot: "s"}, 1, "old", false, fresh},
		"an update during an update":   {app.RolloutRunning, app.RolloutData{Snapshot: "s"}, 3, "next", false, earlier},
		"a canary is rolled back":      {app.RolloutPaused, app.RolloutData{Snapshot: "s"}, 1, "old", false, earlier},
		"a restart while it waits":     {app.RolloutFailed, waiting, 3, "now", true, waiting},
		"more memory while it waits":   {app.RolloutFailed, waiting, 3, "now", false, waiting},
		"another try while it waits":   {app.RolloutFailed, waiting, 3, "next", false, earlier},
		"another try after it went on": {app.RolloutFailed, started, 3, "next", false, fresh},
		"a rollback during an update": {
			app.RolloutRunning, app.RolloutData{Snapshot: "s"}, 1, "old", false, app.RolloutData{Snapshot: "s", Pending: both, Guarded: true},
		},
	} {
		var now app.App
		now.Image = "now"
		now.Instances = 2
		now.Rollout = &app.Rollout{From: 1, To: 2, State: c.state, Data: c.data}
		next := now
		next.Image = c.image
		next.Revision = c.revision
		if got := nextRolloutData(now, next, both, c.restart, newName); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestDataIsOnlyRestoredSoonAfterTheFailure(t *testing.T) {
	now := time.Now()
	var a app.App
	a.Instances = 1
	a.AutoRestoreData = true
	a.Rollout = &app.Rollout{StartedAt: now.Add(-5 * time.Hour), EndedAt: now, Data: app.RolloutData{Pending: []int{0}, Guarded: true}}
	if soon, late := a.RestoresData(now.Add(time.Minute)), a.RestoresData(now.Add(24*time.Hour)); !soon || late {
		t.Errorf("after a minute: %t; after a day: %t", soon, late)
	}
}
