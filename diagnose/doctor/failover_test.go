package doctor_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/diagnose/doctor"
)

func TestFailoverGaps(t *testing.T) {
	for _, tc := range []struct{ cells, brains, volumeOn, want string }{
		{"a", "a", "", "protects nothing"},
		{"a b", "a", "b", "the cluster has 2"},
		{"a b c", "a", "a", "'ltc volume move db/data/0"},
		{"a b c", "a", "", "'ltc cell drain a'"},
		{"a b c", "a", "b", "[]"},
		{"a b c", "a b c", "a", "[]"},
		{"", "", "a", "[]"},
	} {
		var in doctor.ClusterInput
		for id := range strings.FieldsSeq(tc.cells) {
			in.Cells = append(in.Cells, app.Cell{ID: id, State: app.CellAlive})
		}
		for name := range strings.FieldsSeq(tc.brains) {
			in.Brains = append(in.Brains, app.Brain{Name: name, Healthy: true})
		}
		if tc.volumeOn != "" {
			v := app.StoredVolume{VolumeKey: app.VolumeKey{App: "db", Name: "data"}, Cell: tc.volumeOn}
			in.Volumes = []app.VolumeStatus{{StoredVolume: v, Policy: app.VolumePolicy{AutoFailover: true}}}
		}

		if got := fmt.Sprint(doctor.FailoverGaps(in)); !strings.Contains(got, tc.want) {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}
