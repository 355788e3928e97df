package sequences

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestWitnessNoticesLostRecords(t *testing.T) {
	for _, c := range []struct {
		name, found string
		rewind      bool
		lost        bool
	}{
		{name: "all", found: "1 a\n2 a\n"},
		{name: "one more that was never acknowledged", found: "1 a\n2 a\n3 a\n"},
		{name: "an empty directory", lost: true},
		{name: "an older copy", found: "1 a\n", lost: true},
		{name: "as many from another writer", found: "1 a\n2 b\n", lost: true},
		{name: "a restored backup", found: "1 a\n", rewind: true},
		{name: "less than the backup", rewind: true, lost: true},
	} {
		w := newWitness()
		w.hear(report{Service: "db", Stores: []store{{Name: "named", Records: "1 a\n"}}})
		mark := w.mark()
		w.hear(report{Service: "db", Stores: []store{{Name: "named", Records: "1 a\n2 a\n"}}})
		w.allowRewind(mark, func(storeKey) bool { return c.rewind })

		w.hear(report{Service: "db2", Stores: []store{{Name: "named", Records: c.found}}})
		if _, lost := errors.AsType[*violation](w.err()); lost != c.lost {
			t.Errorf("%s: got %v", c.name, w.err())
		}
	}
}

func TestShrinkKeepsOnlyWhatMatters(t *testing.T) {
	long, err := parseSequence("1 named checks: up stop protect/password scale backup crash apply")
	must(t, err)
	replay := func(s sequence) *violation {
		if !slices.Contains(s.steps, step{"protect", "password"}) {
			return nil
		}
		return &violation{kind: protectionLost, sequence: s}
	}

	if testing.Short() {
		t.Skip("rapid makes too few attempts with -short")
	}
	got := shrink(t, replay(long), time.Now().Add(time.Hour), replay).sequence.String()
	if want := "1 named: up protect/password apply"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRefusedStepsDontCount(t *testing.T) {
	counts := newTally()
	counts.count(traits{"named"}, "", "up", false)
	counts.count(traits{"named"}, "up", "push", true)
	if got := counts.summary(); !strings.HasPrefix(got, `{"steps":1,"violations":0,"pairs_covered":0.000,`) {
		t.Errorf("got %s", got)
	}
}
