package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
)

// A probe that began before a node came back tells nothing of it when it fails.
func TestLateProbeFailureIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newMemberTable("a", nil)
		is := func(want app.CellState) {
			t.Helper()
			if got := r.others()[0].State; got != want {
				t.Errorf("it is %s, want %s", got, want)
			}
		}

		r.setJoined(Member{Name: "b"})
		r.setGone("b")
		r.setJoined(Member{Name: "b"})
		time.Sleep(probeEvery - time.Millisecond)
		r.setSuspect("b")
		is(app.CellAlive)
		time.Sleep(time.Millisecond)
		r.setSuspect("b")
		is(app.CellSuspect)
		r.setAlive("b")
		r.setSuspect("b")
		is(app.CellAlive)
	})
}
