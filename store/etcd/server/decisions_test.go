package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/store/etcd/server/control"
)

// peers makes members a, b and so on, from one word each: ok, learner, dead, full, behind, newer, or idle if its brain is unwilling.
func peers(words string) (all []control.Peer) {
	for i, w := range strings.Fields(words) {
		p := control.Peer{Name: string(rune('a' + i)), Learner: w == "learner", Full: w == "full", Willing: w != "idle"}
		switch w {
		case "dead", "full":
			p.Problem = w
		case "behind":
			p.Lag = 50
		case "newer":
			p.Schema = 1
		}
		all = append(all, p)
	}

	return all
}

func TestDecisionsOfMemberA(t *testing.T) {
	for _, c := range []struct {
		peers     string
		removable string // the members that may be removed
		successor string
		tooFull   string
	}{
		{"ok", "", "", "[]"},
		{"full", "", "", "[a]"},
		{"ok learner", "b", "", "[]"},
		{"full learner learner", "bc", "", "[a]"},
		{"ok ok", "ab", "b", "[]"},
		{"ok full", "b", "", "[b]"},
		{"ok ok ok", "abc", "b", "[]"},
		{"ok behind ok", "abc", "c", "[]"},
		{"ok idle behind", "abc", "c", "[]"},
		{"ok ok newer", "abc", "c", "[]"},
		{"ok dead idle", "b", "c", "[]"},
		{"full ok ok", "a", "b", "[]"},
		{"ok full dead", "", "", "[b]"},
		{"ok dead dead", "", "", "[]"},
		{"ok ok ok dead dead", "de", "b", "[]"},
	} {
		all := peers(c.peers)
		removable := ""
		for i, p := range all {
			if mayRemove(all, i) == nil {
				removable += p.Name
			}
		}

		next, _ := successor(all, "a")
		if full := fmt.Sprint(tooFull(all)); removable != c.removable || next.Name != c.successor || full != c.tooFull {
			t.Errorf("got %q %q %s, want %+v", removable, next.Name, full, c)
		}
	}
}

func TestSightings(t *testing.T) {
	var v sighting
	for _, probe := range []struct {
		second         int64
		applied, ahead uint64 // applied is 0 if there is no answer
		lag            uint64
		problem        string
	}{
		{0, 0, 10, 0, "it doesn't respond"},
		{1, 10, 10, 0, ""},
		{100, 10, 10, 0, ""}, // an idle cluster makes no progress
		{101, 10, 12, 2, ""},
		{107, 10, 12, 2, "it can't keep up with the leader"},
		{108, 11, 20, 9, ""},
		{109, 0, 30, 19, "it doesn't respond"},
		{200, 11, 30, 19, ""}, // it gets time to catch up
		{201, 35, 30, 0, ""},
	} {
		now := time.Unix(probe.second, 0)
		v = v.next(report{ID: 1, Applied: probe.applied}, probe.applied > 0, probe.ahead, now)
		if got := v.problem(true, now); got != probe.problem || v.lag != probe.lag {
			t.Errorf("got lag %d and problem %q, want %+v", v.lag, got, probe)
		}
	}
}
