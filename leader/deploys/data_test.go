package deploys

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// dataHistory returns releases, newest first, for words that are numbered from 1: ok, failed, retry (failed on changed
// data), bare (failed without a snapshot), same (changed nothing), back (to release 1) and restore (the same with data).
// undone is a failure after which an app's data was restored. Ten hours pass between two releases.
func dataHistory(words string) (all []record) {
	for i, word := range strings.Fields(words) {
		rec := record{Members: []string{"web"}, OnChangedData: word == "retry", UndoneForApp: word == "undone"}
		rec.Release = app.Release{Number: i + 1, State: app.ReleaseSucceeded, Apps: rec.Members, RestoredData: word == "restore"}
		rec.CreatedAt = time.Unix(0, 0).Add(time.Duration(i) * 10 * time.Hour)
		switch word {
		case "failed", "retry", "bare", "undone":
			rec.State = app.ReleaseFailed
		case "back", "restore":
			rec.RollbackTo = 1
		case "same":
			rec.Apps = nil
		}
		if slices.Contains([]string{"ok", "failed", "retry", "undone"}, word) {
			rec.Snapshot.Name = "snapshot"
		}
		all = slices.Insert(all, 0, rec)
	}
	return all
}

func TestWhichDataARollbackRestores(t *testing.T) {
	for _, tt := range []struct {
		history string
		release int
		want    string // the target, and the releases whose snapshots are used
	}{
		{"ok ok ok", 0, "2 [3]"},
		{"ok ok ok", 1, "1 [2 3]"},
		{"ok ok failed", 0, "2 [3]"},
		{"ok ok failed same", 0, "2 [3]"},
		{"ok ok bare", 0, "2 []"},
		{"ok failed ok", 0, "1 [3]"},
		{"ok failed failed", 0, "1 [2 3]"},
		{"ok failed failed failed", 0, "1 [2 3 4]"},
		{"ok failed same same failed", 0, "1 [5]"},
		{"ok failed restore failed", 1, "1 [4]"},
		{"ok failed undone failed", 0, "1 [4]"},
		{"ok failed retry", 0, "1 [2 3]"},
		{"ok retry", 0, "1 []"},
		{"ok ok failed", 1, "1 [2 3]"},
		{"ok ok back", 0, "1 [2]"},
		{"ok ok restore", 1, "1 []"},
		{"ok ok restore ok", 1, "1 [4]"},
	} {
		all := dataHistory(tt.history)
		if tt.release == 0 {
			tt.release = dataTarget(all)
		}
		target, err := chooseTarget("shop", all, tt.release)
		if err != nil {
			t.Fatalf("%s: %v", tt.history, err)
		}

		chosen, err := chooseSnapshots(target, all[:len(all)-target.Number])
		var numbers []int
		for _, rec := range chosen {
			numbers = append(numbers, rec.Number)
		}
		if got := fmt.Sprint(target.Number, numbers); got != tt.want || (err == nil) != (len(chosen) > 0) {
			t.Errorf("%s: got %s, %v, want %s", tt.history, got, err, tt.want)
		}
	}
}

func TestAppAndProjectRestoreTheSameData(t *testing.T) {
	for _, history := range []string{"ok ok", "ok failed ok", "ok failed failed", "ok failed same same failed", "ok undone failed failed"} {
		all := dataHistory(history)
		target, _ := chooseTarget("shop", all, dataTarget(all)) // TestWhichDataARollbackRestores checks the errors
		want, _ := chooseSnapshots(target, all[:len(all)-target.Number])
		if got := undoneWith(all[0], all); got[0].Number != want[0].Number {
			t.Errorf("%s: an app goes back to before release %d, the project to before %d", history, got[0].Number, want[0].Number)
		}
	}
}

func formatSnapshots(all []app.ReleaseSnapshot) string {
	var texts []string
	for _, s := range all {
		texts = append(texts, fmt.Sprintf("{%s %v}", s.Name, s.Items()))
	}
	return fmt.Sprint(texts)
}

// snapshotOf returns a snapshot of volumes, which has a moment for the database pg if that is among the items.
func snapshotOf(number int, items ...string) app.ReleaseSnapshot {
	s := app.ReleaseSnapshot{Name: fmt.Sprint(number)}
	s.Volumes = slices.DeleteFunc(slices.Clone(items), func(item string) bool { return item == "pg" })
	if slices.Contains(items, "pg") {
		s.Databases = map[string]time.Time{"pg": time.Unix(int64(number), 0)}
	}
	return s
}

func TestEarliestSnapshots(t *testing.T) {
	all := make([]record, 3)
	for i, volumes := range []string{"db", "db pg", "db files pg"} {
		all[i].Snapshot = snapshotOf(i, strings.Fields(volumes)...)
	}
	for want, only := range map[string][]string{"[{0 [db]} {1 [pg]} {2 [files]}]": nil, "[{2 [files]}]": {"files"}} {
		if got := formatSnapshots(earliestSnapshots(all, only)); got != want {
			t.Errorf("for %v: got %s, want %s", only, got, want)
		}
	}
}

func TestSnapshotsFromAfterAChangeAreLeftOut(t *testing.T) {
	release := func(number int, user string, snapshotted ...string) record {
		rec := record{DataUsers: []string{user}}
		rec.Release = app.Release{Number: number, State: app.ReleaseSucceeded}
		rec.CreatedAt = time.Unix(int64(100*number), 0)
		rec.EndedAt = rec.CreatedAt.Add(time.Minute)
		if len(snapshotted) > 0 {
			rec.Snapshot = snapshotOf(number, snapshotted...)
		}
		return rec
	}
	volumesOf := func(apps []string) (all []app.VolumeStatus) {
		for _, name := range apps {
			for _, id := range map[string][]string{"web": {"uploads", "db"}, "mail": {"spool"}, "added": {"new"}, "api": {"wal"}}[name] {
				v := app.VolumeStatus{}
				v.ID = id
				if id == "wal" {
					v.App = "pg"
				}
				if id == "new" {
					v.CreatedAt = time.Unix(230, 0)
				}
				all = append(all, v)
			}
		}
		return all
	}
	back := record{Release: app.Release{Number: 3, State: app.ReleaseSucceeded, RollbackTo: 1}}

	for name, c := range map[string]struct {
		undone []record // oldest first
		want   string
	}{
		"all from the start":     {[]record{release(2, "web", "uploads", "db"), release(3, "web", "uploads", "db")}, "[{2 [uploads db]}]"},
		"one volume too late":    {[]record{release(2, "web", "uploads"), release(3, "web", "uploads", "db")}, "[{2 [uploads]}]"},
		"a moment in time":       {[]record{release(2, "api", "pg"), release(3, "api", "pg")}, "[{2 [pg]}]"},
		"a moment too late":      {[]record{release(2, "api"), release(3, "api", "pg")}, "[]"},
		"all too late":           {[]record{release(2, "web"), release(3, "web", "uploads", "db")}, "[]"},
		"another app's volume":   {[]record{release(2, "mail", "spool"), release(3, "web", "db")}, "[{2 [spool]} {3 [db]}]"},
		"a volume that was new":  {[]record{release(2, "added"), release(3, "added", "new")}, "[{3 [new]}]"},
		"the target ran between": {[]record{release(2, "web"), back, release(4, "web", "db")}, "[{4 [db]}]"},
	} {
		target := release(1, "web")
		slices.Reverse(c.undone)
		chosen, err := chooseSnapshots(target, c.undone)
		if got := formatSnapshots(withoutLateSnapshots(target, c.undone, chosen, volumesOf)); err != nil || got != c.want {
			t.Errorf("%s: got %s and %v, want %s", name, got, err, c.want)
		}
	}
}
