package volumesnapshots

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/scheduler/volumes"
)

func TestSurplus(t *testing.T) {
	kinds := map[byte]app.SnapshotKind{
		's': app.SnapshotScheduled, 'u': app.SnapshotUpdate, 'v': app.SnapshotUpdate, 'm': app.SnapshotManual,
		'r': app.SnapshotReplaced, 'x': app.SnapshotStranded, 't': app.SnapshotTransient,
	}
	for _, c := range []struct {
		have         string
		keep         int
		needed, want string
	}{
		{"s1 s2 s3", 2, "", "s1"},
		{"s1 s2", 0, "", "s1"},
		{"m1 m2 r1 r2 x1 x2 t1 t2", 1, "", ""},
		{"u1 s1 s2 s3", 1, "", "s2 s1"},
		{"u1 v1 v2", 1, "", "v1"}, // of two apps
		{"u1 u2 u3", 1, "u1", "u2"},
	} {
		var have []app.Snapshot
		for name := range strings.FieldsSeq(c.have) {
			have = append(have, app.Snapshot{Name: name, Kind: kinds[name[0]], App: name[:1]})
		}
		if got := strings.Join(surplus(have, c.keep, map[string]string{c.needed: "db"}), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}

	var many []app.Snapshot
	for i := range app.MaxSnapshots + 1 {
		many = append(many, app.Snapshot{Name: strconv.Itoa(i), Kind: app.SnapshotUpdate, App: strconv.Itoa(i)})
	}

	if got := surplus(many, 7, nil); !slices.Equal(got, []string{"0"}) {
		t.Errorf("with ever new apps: got %v", got)
	}
}

func TestIsDue(t *testing.T) {
	now := time.Date(2026, 12, 24, 3, 30, 0, 0, time.UTC)
	at := func(minutesAgo int) time.Time { return now.Add(-time.Duration(minutesAgo) * time.Minute) }
	for name, c := range map[string]struct {
		schedule               string
		created, last, checked time.Time
		want                   bool
	}{
		"no schedule":           {created: at(999)},
		"a new volume":          {schedule: "@hourly", created: at(10)},
		"the first one":         {schedule: "@hourly", created: at(40), want: true},
		"taken by another term": {schedule: "@hourly", created: at(999), last: at(30)},
		"missed":                {schedule: "@hourly", created: at(999), last: at(210), want: true},
		"nothing had changed":   {schedule: "@hourly", created: at(999), last: at(210), checked: at(30)},
		"a clock was wrong":     {schedule: "@hourly", created: at(999), last: at(-9999), want: true},
	} {
		v := volumes.SnapshotVolume{Policy: app.VolumePolicy{SnapshotSchedule: c.schedule}}
		v.CreatedAt = c.created
		if !c.last.IsZero() {
			v.Snapshots = []app.Snapshot{{Kind: app.SnapshotScheduled, At: c.last}, {Kind: app.SnapshotManual, At: now}}
		}
		if got := isDue(v, c.checked, now); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
