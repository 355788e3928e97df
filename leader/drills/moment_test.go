package drills

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestChooseMoment(t *testing.T) {
	// ranges takes pairs of seconds. An end of 0 is open.
	ranges := func(seconds ...int64) (all app.TimeRanges) {
		for pair := range slices.Chunk(seconds, 2) {
			r := app.TimeRange{From: time.Unix(pair[0], 0)}
			if pair[1] != 0 {
				r.Until = time.Unix(pair[1], 0)
			}
			all = append(all, r)
		}
		return all
	}

	for name, tt := range map[string]struct {
		databases []app.Recovery
		since     time.Time
		want      string // all that can be chosen, and whether from the backup location
	}{
		"up to now":             {[]app.Recovery{{Windows: ranges(7, 0)}}, time.Time{}, "[7 8 9] false"},
		"a gap":                 {[]app.Recovery{{Windows: ranges(1, 2, 8, 0)}}, time.Time{}, "[1 2 8 9] false"},
		"after the backup":      {[]app.Recovery{{Windows: ranges(1, 0)}}, time.UnixMilli(7500), "[8 9] false"},
		"two databases":         {[]app.Recovery{{Windows: ranges(1, 4, 6, 0)}, {Windows: ranges(3, 6)}}, time.Time{}, "[3 4 6] false"},
		"offsite":               {[]app.Recovery{{Windows: ranges(1, 0), Offsite: ranges(2, 3)}}, time.Time{}, "[2 3] true"},
		"offsite, but too old":  {[]app.Recovery{{Windows: ranges(1, 0), Offsite: ranges(2, 3)}}, time.Unix(8, 0), "[8 9] false"},
		"no base backup":        {[]app.Recovery{{Windows: ranges(1, 0)}, {}}, time.Time{}, "[] false"},
		"no backup before that": {[]app.Recovery{{Windows: ranges(1, 4)}}, time.Unix(5, 0), "[] false"},
	} {
		var seconds []int64
		isOffsite := false
		for i := range int64(10) {
			var at time.Time
			at, isOffsite = chooseMoment(tt.databases, tt.since, time.UnixMilli(9500), func(n int64) int64 { return min(i, n-1) })
			if !at.IsZero() {
				seconds = append(seconds, at.Unix())
			}
		}
		if got := fmt.Sprint(slices.Compact(seconds), isOffsite); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

func TestBackedUpSince(t *testing.T) {
	for backups, want := range map[string]int64{ // an app and a second for each
		"db1 db5":                    0,
		"db1 web1 db5 web5":          1,
		"web1 web3 mail3 web5 mail5": 3,
		"gone1 web3 web5":            3,
	} {
		var all []app.VolumeBackup
		for word := range strings.FieldsSeq(backups) {
			name, second := word[:len(word)-1], int64(word[len(word)-1]-'0')
			all = append(all, app.VolumeBackup{Volume: app.VolumeKey{App: name + ".shop", Name: "data"}, At: time.Unix(second, 0)})
		}
		if got := backedUpSince("shop", []string{"db.shop"}, time.Unix(5, 0), all); max(0, got.Unix()) != want {
			t.Errorf("%s: got %v, want %d", backups, got, want)
		}
	}
}
