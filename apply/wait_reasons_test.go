package apply

import (
	"strings"
	"testing"
)

func TestOnlyAShortageIsCalledNoRoom(t *testing.T) {
	for reason, isShortage := range map[string]bool{
		"needs 512 MiB of memory; the most that a cell has free is 100 MiB":                 true,
		"its volume db/data/0 is on cell b, which is gone: it waits until the cell is back": false,
		"its data in /srv/db is on cell b":                                                  false,
	} {
		missing := whatIsMissing([]string{reason})
		hint := placementHint([]string{reason})
		if (missing == "room") != isShortage || strings.Contains(hint, "less memory") != isShortage {
			t.Errorf("%s: got no %s, with the hint %q", reason, missing, hint)
		}
	}
}
