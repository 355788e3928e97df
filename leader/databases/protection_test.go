package databases

import (
	"testing"
	"time"

	"lattice/app"
)

func TestJudgeCopies(t *testing.T) {
	loadedAt := time.Now()
	var (
		empty  = app.CopyStatus{}
		behind = app.CopyStatus{CurrentAt: loadedAt.Add(-time.Second)}
		whole  = app.CopyStatus{CurrentAt: loadedAt.Add(time.Second)}
		stuck  = app.CopyStatus{Problem: "its disk is full"}
	)

	for name, c := range map[string]struct {
		copies             []app.CopyStatus
		wanted             int
		isDone, hasProblem bool
	}{
		"no copies":              {nil, 0, true, false},
		"caught up":              {[]app.CopyStatus{whole}, 1, true, false},
		"not begun":              {[]app.CopyStatus{empty}, 1, false, false},
		"one could be promoted":  {[]app.CopyStatus{whole, behind}, 1, false, false},
		"as many as it had":      {[]app.CopyStatus{whole, stuck}, 1, true, true},
		"stuck":                  {[]app.CopyStatus{stuck}, 1, false, true},
		"no cell for the second": {[]app.CopyStatus{whole}, 2, false, true},
	} {
		isDone, problem, err := judgeCopies(app.VolumeStatus{CopyStatus: c.copies}, app.VolumeStatus{}, c.wanted, loadedAt)
		if isDone != c.isDone || (problem != "") != c.hasProblem || err != nil {
			t.Errorf("%s: got %t, %q and %v", name, isDone, problem, err)
		}
	}

	var failedOver app.VolumeStatus
	failedOver.Epoch = 2
	if _, _, err := judgeCopies(failedOver, app.VolumeStatus{}, 0, loadedAt); err == nil {
		t.Error("a volume that has failed over counts as whole")
	}
}
