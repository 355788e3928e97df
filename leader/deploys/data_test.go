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

func TestEarliestSnapshots(t *testing.T) {
	all := make([]record, 3)
	for i, volumes := range []string{"db", "db", "db files"} {
		all[i].Snapshot = app.ReleaseSnapshot{Name: fmt.Sprint(i), Volumes: strings.Fields(volumes)}
	}
	for want, only := range map[string][]string{"[{0 [db]} {2 [files]}]": nil, "[{2 [files]}]": {"files"}} {
		if got := fmt.Sprint(earliestSnapshots(all, only)); got != want {
			t.Errorf("for %v: got %s, want %s", only, got, want)
		}
	}
}
