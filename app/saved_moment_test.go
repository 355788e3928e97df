package app

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestChooseBackups(t *testing.T) {
	key := func(name string) VolumeKey { return VolumeKey{Name: name, Project: DefaultProject} }
	for _, tt := range []struct {
		name, volumes string
		backups       string // a volume and a second for each
		until         int64
		want          string // the backups, Newer and Without, or a part of the error
	}{
		{"the latest", "a b", "a1 b1 a3 b3", 0, "[a3 b3] [] []"},
		{"at the time", "a", "a3 a2 a1", 2, "[a2] [] []"},
		{"before the time", "a", "a1 a5", 4, "[a1] [] []"},
		{"moments aren't mixed", "a b", "a1 b1 a3", 0, "[a1 b1] [a] []"},
		{"a volume that came later", "a b", "a1 a3 b3", 2, "[a1] [] [b]"},
		{"a volume that was deleted since", "a", "a1 b1", 0, "[a1 b1] [] []"},
		{"a volume that was deleted before", "a", "a1 b1 a3", 0, "[a3] [] []"},
		{"all were deleted", "", "a1 a3 b3", 0, "[a3 b3] [] []"},
		{"no common moment", "a b", "a1 b2", 0, "a, b have no backups from the same moment"},
		{"too early", "a", "a5 a3", 2, "the oldest is from 1970-01-01 00:00:03"},
		{"none", "a", "", 0, "not found"},
	} {
		var volumes []VolumeStatus
		for name := range strings.FieldsSeq(tt.volumes) {
			volumes = append(volumes, VolumeStatus{StoredVolume: StoredVolume{VolumeKey: key(name)}})
		}
		backups := []VolumeBackup{{Volume: key("a"), At: time.Unix(9, 0), Problem: "damaged"}, {Directory: "/srv", At: time.Unix(9, 0)}}
		for name := range strings.FieldsSeq(tt.backups) {
			backups = append(backups, VolumeBackup{Name: name, Volume: key(name[:1]), At: time.Unix(int64(name[1]-'0'), 0)})
		}
		var until time.Time
		if tt.until > 0 {
			until = time.Unix(tt.until, 0).UTC()
		}

		p, chosen, err := ChooseBackups(volumes, backups, until)
		var names []string
		for _, b := range chosen {
			names = append(names, b.Name)
		}
		if got := fmt.Sprint(names, p.Newer, p.Without, err); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestChooseSnapshot(t *testing.T) {
	volumes := make([]VolumeStatus, 2)
	for i := range volumes {
		volumes[i].VolumeKey = VolumeKey{App: "db", Name: "data", Index: i}
		volumes[i].Image = &VolumeImage{}
		for n, kind := range []SnapshotKind{SnapshotScheduled, SnapshotManual, SnapshotReplaced, SnapshotStranded} {
			at := time.Unix(int64(10*n+i), 0) // the second cell's clock is ahead
			volumes[i].Image.Snapshots = append(volumes[i].Image.Snapshots, Snapshot{Name: string(kind), Kind: kind, At: at})
		}
	}

	for until, want := range map[time.Time]string{{}: "manual", time.Unix(10, 0): "manual", time.Unix(9, 0): "scheduled"} {
		if p, err := ChooseSnapshot(volumes, until); err != nil || p.Name != want || len(p.Newer) > 0 {
			t.Errorf("until %v: got %+v, %v; want %s", until, p, err, want)
		}
	}
}

func TestNewerSnapshot(t *testing.T) {
	volume := func(name string, seconds ...int64) VolumeStatus {
		v := VolumeStatus{Image: &VolumeImage{}}
		v.VolumeKey = VolumeKey{Name: name, Project: DefaultProject}
		for _, s := range seconds {
			v.Image.Snapshots = append(v.Image.Snapshots, Snapshot{Name: fmt.Sprint(s), Kind: SnapshotManual, At: time.Unix(s, 0)})
		}
		return v
	}

	for name, tt := range map[string]struct {
		volumes  []VolumeStatus
		backupAt time.Time
		want     string // empty: the backup
	}{
		"no backup":             {[]VolumeStatus{volume("a", 2, 4, 6)}, time.Time{}, "4"},
		"an older backup":       {[]VolumeStatus{volume("a", 4)}, time.Unix(3, 0), "4"},
		"a newer backup":        {[]VolumeStatus{volume("a", 2, 6)}, time.Unix(3, 0), ""},
		"only later snapshots":  {[]VolumeStatus{volume("a", 6)}, time.Time{}, ""},
		"a volume without them": {[]VolumeStatus{volume("a", 4), volume("b")}, time.Unix(3, 0), ""},
	} {
		snapshot, isBetter := NewerSnapshot(tt.volumes, tt.backupAt, time.Unix(5, 0))
		if isBetter != (tt.want != "") || (isBetter && snapshot.Name != tt.want) {
			t.Errorf("%s: got %s, %t, want %q", name, snapshot.Name, isBetter, tt.want)
		}
	}
}
