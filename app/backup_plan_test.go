package app_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestSurplus(t *testing.T) {
	times := strings.Fields("03-02T20 03-02T08 03-01T20 02-28T20 02-20T20 01-05T20") // in 2026, 03-02 is a Monday
	var all []app.VolumeBackup
	for i, text := range times {
		at, _ := time.Parse("2006-01-02T15", "2026-"+text)
		all = append(all, app.VolumeBackup{Name: fmt.Sprint(i), At: at})
	}

	for plan, want := range map[app.VolumeBackupPlan]string{
		{}: "", {Keep: 1}: "12345", {Keep: 9}: "", {KeepDaily: 3}: "145", {KeepWeekly: 3}: "135", {Keep: 2, KeepMonthly: 3}: "24",
	} {
		got := ""
		for _, b := range plan.Surplus(all) {
			got += b.Name
		}
		if got != want {
			t.Errorf("%+v deletes %q, want %q", plan, got, want)
		}
	}
}

func TestPlanLostVolumes(t *testing.T) {
	var volumes []app.VolumeStatus
	var backups []app.VolumeBackup
	for _, text := range []string{
		"done/a/0 new-2", "done/b/0 gone-1", "db/a/0 gone-2", "db/b/0 gone-2", "same/a/0 wiped", "never/a/0 gone-2", "copied/a/0 gone-2",
		"aside/a/0 gone-2",
	} {
		name, cell, _ := strings.Cut(text, " ")
		key, _ := app.ParseVolumeKey(name)
		v := app.VolumeStatus{Apps: []string{key.App}, State: app.VolumeKept, CellUnavailable: strings.HasPrefix(cell, "gone")}
		v.VolumeKey = key
		v.Cell = cell

		switch key.App {
		case "same":
			v.State = app.VolumeLost
		case "aside":
			v.Apps = nil
			v.Replaced = &app.ReplacedVolume{}
		case "copied":
			v.CopyStatus = []app.CopyStatus{{Cell: "new-1", CurrentAt: time.Unix(1, 0)}}
		}

		volumes = append(volumes, v)
		if key.App != "never" && key.App != "aside" {
			backups = append(backups, app.VolumeBackup{Name: "new", Volume: key, Bytes: 100}, app.VolumeBackup{Name: "old", Volume: key})
		}
	}

	cells := []app.Cell{
		{ID: "gone-1", State: app.CellDead}, {ID: "leaving", State: app.CellAlive, Draining: true},
		{ID: "new-1", State: app.CellAlive}, {ID: "new-2", State: app.CellAlive}, {ID: "wiped", State: app.CellAlive},
	}
	got := ""
	for _, l := range app.PlanLostVolumes(volumes, backups, cells, "") {
		got += fmt.Sprintf("%s %s>%s%s\n", l.Volume.VolumeKey, l.Backup.Name, l.Cell, l.Problem)
	}

	want := "done/b/0 new>new-2\ndb/a/0 new>new-1\ndb/b/0 new>new-1\nsame/a/0 new>wiped\n" +
		"never/a/0 >it has no backup\ncopied/a/0 >it has a copy, so fail over to that\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
