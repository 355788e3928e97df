package metrics

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestVolumeMetrics(t *testing.T) {
	now := time.Now()
	v := app.VolumeStatus{
		StoredVolume: app.StoredVolume{VolumeKey: app.VolumeKey{Name: "data", Project: "shop"}, Cell: "a"},
		Policy:       app.VolumePolicy{Snapshots: true, Copies: 2},
		CopyStatus:   []app.CopyStatus{{Cell: "b", CurrentAt: now.Add(-2500 * time.Millisecond)}, {Cell: "c"}},
	}
	var out strings.Builder
	writeVolumes(&out, []app.VolumeStatus{v, {State: app.VolumeSpare, StoredVolume: v.StoredVolume}}, now)

	var got string
	for line := range strings.Lines(out.String()) {
		if !strings.HasPrefix(line, "#") {
			got += line
		}
	}

	const want = `lattice_volume_bytes{volume="data.shop",cell="a"} 0
lattice_volume_copies_missing{volume="data.shop",cell="a"} 1
lattice_volume_copy_age_seconds{volume="data.shop",cell="a",copy="b"} 2.5
lattice_volume_problem{volume="data.shop",cell="a"} 0
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
