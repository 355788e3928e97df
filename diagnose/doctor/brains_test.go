package doctor

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
)

func TestBrains(t *testing.T) {
	kinds := map[rune]app.Brain{
		'L': {Role: app.BrainLeader, Healthy: true, Version: "2"},
		'f': {Role: app.BrainFollower, Healthy: true, Version: "2"},
		'o': {Role: app.BrainFollower, Healthy: true, Version: "1"},
		'x': {Role: app.BrainFollower, Problem: "its disk is full"},
		'l': {Role: app.BrainLearner, Healthy: true},
	}

	for brains, want := range map[string]string{
		"L":     "",
		"Lff":   "ok brains: a leads 3 brains, and 1 of them can fail without stopping changes",
		"Lffff": "ok brains: a leads 5 brains, and 2 of them can fail without stopping changes",
		"Ll":    "warning brains: only a has a vote, so its failure would stop changes",
		"Lfxl": "warning brain c: is not healthy: its disk is full; " +
			"warning brains: 2 of the 3 brains that vote are healthy, so one more failure would stop changes",
		"fLo": "warning brain c: runs lattice 1, but the leader runs 2; " +
			"ok brains: b leads 3 brains, and 1 of them can fail without stopping changes",
	} {
		var all []app.Brain
		for i, kind := range brains {
			all = append(all, kinds[kind])
			all[i].Name = string(rune('a' + i))
		}

		var got []string
		for _, f := range Brains(all) {
			got = append(got, fmt.Sprintf("%s %s: %s", f.State, f.Check, f.Message))
		}

		if got := strings.Join(got, "; "); got != want {
			t.Errorf("%s:\n got %s\nwant %s", brains, got, want)
		}
	}
}
