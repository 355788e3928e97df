package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
)

func TestSnapshotNamesAreUniqueAndInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Scheduler
		last := ""
		for _, pause := range []time.Duration{0, 0, 300 * time.Microsecond, time.Millisecond, 0, time.Second} {
			time.Sleep(pause)
			name := s.NewSnapshotName(app.SnapshotUpdate)
			if name <= last {
				t.Errorf("%s follows %s", name, last)
			}
			last = name
		}

		if want := app.KeptSnapshotName(time.Now(), app.SnapshotUpdate); last != want {
			t.Errorf("after a pause, the name is %s, want %s", last, want)
		}
	})
}
