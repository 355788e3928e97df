package replication

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// snapshots parses names such as t05: a letter for the kind, a digit for the epoch, and one for the second.
func snapshots(names string) (all []app.Snapshot) {
	kinds := map[byte]app.SnapshotKind{
		't': app.SnapshotTransient, 'm': app.SnapshotManual, 'r': app.SnapshotReplaced, 's': app.SnapshotScheduled, 'x': app.SnapshotStranded,
	}
	for name := range strings.FieldsSeq(names) {
		all = append(all, app.Snapshot{Name: name, Kind: kinds[name[0]], Epoch: uint64(name[1] - '0'), At: time.Unix(int64(name[2]-'0'), 0)})
	}
	return all
}

func TestParentFor(t *testing.T) {
	for _, tt := range []struct{ why, send, ours, held, base, want string }{
		{"a first copy", "t05", "m01 t05", "", "", ""},
		{"nothing in common", "t05", "t05", "t03", "", ""},
		{"the last head", "t05", "m01 t04 t05", "m01 t04", "", "t04"},
		{"an older one from its neighbor", "m01", "m01 m02 t05", "m02 t05", "", "m02"},
		{"after a rollback", "t17", "m01 t05 r06 t17", "m01 t05", "m01", "m01"},
		{"later in that epoch", "t18", "m01 t17 t18", "m01 t17", "m01", "t17"},
		{"never itself", "t05", "t05", "t05", "", ""},
	} {
		if got := parentFor(snapshots(tt.send)[0], snapshots(tt.ours), strings.Fields(tt.held), tt.base); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.why, got, tt.want)
		}
	}
}

func TestToStrand(t *testing.T) {
	for _, tt := range []struct {
		why, held, primary string
		epoch              uint64
		want               string
	}{
		{"a user has deleted it", "m01 t02", "t02", 0, ""},
		{"deleted in a later epoch", "m01 t13", "t13", 1, ""},
		{"the new primary never got them", "m01 t02 m03 r04 s05 t06", "m01 t02", 1, "m03 r04"},
		{"the primary needed the room", "t02", "t07", 0, ""},
		{"the primary's disk went back", "m01 m04 t05", "m01 t02", 0, "m04 t05"},
		{"the primary is empty", "t04 t05", "", 0, "t05"},
		{"it's stranded already", "x05", "", 0, ""},
	} {
		theirs := snapshots(tt.primary)
		offered := offeredVolume{Epoch: tt.epoch, Snapshots: namesOf(theirs), Newest: newestHead(theirs, tt.epoch).At}
		if got := strings.Join(toStrand(snapshots(tt.held), offered), " "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.why, got, tt.want)
		}
	}
}

func TestBypassed(t *testing.T) {
	for _, tt := range []struct{ why, first, second, primary, want string }{
		{"it has the base", "t03", "t03", "t03", ""},
		{"it's behind", "t02", "t02", "t03", ""},
		{"it's ahead", "t03 t05", "t05", "t03", "t05"},
		{"half a set", "t03 t05", "t03", "t03", ""},
		{"a rollback", "t05", "t05", "t03 t05", ""},
		{"the former primary", "t05 x06", "t05 x06", "t03", ""},
		{"it follows already", "t05 t17", "t05 t17", "t17", ""},
	} {
		v := offeredVolume{Epoch: 1, Base: "t03", Snapshots: strings.Fields(tt.primary)}
		if got := bypassed([][]app.Snapshot{snapshots(tt.first), snapshots(tt.second)}, []offeredVolume{v, v}); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.why, got, tt.want)
		}
	}
}

func TestLeftovers(t *testing.T) {
	for _, tt := range []struct{ why, first, second, primary, want string }{
		{"all is well", "t13", "t13", "t13", "[[] []]"},
		{"the second keeps failing", "t01 m12 t13 t14 t15 t16", "t01 t13", "t15", "[[t14] []]"},
		{"the second is new", "t13 t14", "", "", "[[t13] []]"},
		{"confirmations were lost", "t13 t14", "t13 t14", "", "[[t13] [t13]]"},
	} {
		v := offeredVolume{Epoch: 1, Snapshots: strings.Fields(tt.primary)}
		if got := fmt.Sprint(leftovers([][]app.Snapshot{snapshots(tt.first), snapshots(tt.second)}, []offeredVolume{v, v})); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.why, got, tt.want)
		}
	}
}

func TestCurrentAt(t *testing.T) {
	for _, tt := range []struct {
		why, held, confirmed string
		want                 int64 // second; 0: incomplete
	}{
		{"confirmed", "t15 s16", "t15", 100},
		{"after a restart", "m01 t15", "", 5},
		{"only the base", "m01 t04", "", 1},
		{"undone by a rollback", "m01 t04", "t04", 1},
		{"a former primary without the base", "t04 x06", "t04", 0},
		{"empty", "", "", 0},
	} {
		got := currentAt(app.VolumeAssignment{Epoch: 1, Base: "m01"}, snapshots(tt.held), confirmation{tt.confirmed, time.Unix(100, 0)})
		if got.IsZero() != (tt.want == 0) || (!got.IsZero() && got.Unix() != tt.want) {
			t.Errorf("%s: got %v, want second %d", tt.why, got, tt.want)
		}
	}
}
