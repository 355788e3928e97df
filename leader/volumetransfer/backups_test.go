package volumetransfer

import (
	"bytes"
	"io"
	"slices"
	"testing"
	"time"

	"lattice/app"
)

// The copies themselves are tested with cells, in test/clustertest.

func TestProgressIsReportedEveryFewMegabytes(t *testing.T) {
	var reports []int64
	r := &progressReader{
		bytes.NewReader(make([]byte, 9<<20)), func(p app.VolumeProgress) { reports = append(reports, p.Done>>20) }, 0, 9 << 20,
	}
	if n, err := io.Copy(io.Discard, r); err != nil || n != 9<<20 || !slices.Equal(reports, []int64{4, 8}) {
		t.Errorf("read %d bytes, %v, with reports at %v MiB", n, err, reports)
	}
}

func TestASlowRoundIsOnlyOvertakenWhenTheNextIsDue(t *testing.T) {
	began := time.Date(2026, 1, 1, 3, 0, 1, 0, time.UTC)
	for _, c := range []struct {
		cron  string
		after time.Duration
		want  bool
	}{
		{"0 * * * *", 59 * time.Minute, false}, {"0 * * * *", time.Hour, true},
		{"@every 1s", time.Minute, false}, {"@every 1s", time.Hour, true},
	} {
		if got := overtakes(app.VolumeBackupPlan{Cron: c.cron}, began, began.Add(c.after)); got != c.want {
			t.Errorf("%s after %v: got %v", c.cron, c.after, got)
		}
	}
}
