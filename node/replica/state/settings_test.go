package state_test

import (
	"errors"
	"strings"
	"testing"

	"lattice/internal/table"
	"lattice/node/replica/state"
	"lattice/store/storetest"
)

func TestSettings(t *testing.T) {
	// A step is NAME=DOMAIN for a start of a brain, NAME= for one without the option, and -NAME for its removal.
	for name, tt := range map[string]struct{ steps, want string }{
		"a single brain sets it":                   {"a=x", "x"},
		"changes it":                               {"a=x a=y", "y"},
		"and removes it":                           {"a=x a=", ""},
		"also under a new name":                    {"a=x -a b=y", "y"},
		"a brain that joins inherits it":           {"a=x b=", "x"},
		"even if it has another value":             {"a=x b=y", "x"},
		"or the cluster has the default":           {"a= b=y b=y", ""},
		"a restart changes nothing":                {"a=x b= c=y b= c=y a=x", "x"},
		"a change on any brain counts":             {"a=x b= b=y", "y"},
		"and the others don't take it back":        {"a=x b= b=y a=x", "y"},
		"removing an old value changes nothing":    {"a=x b= b=y a=", "y"},
		"nor removing one of two":                  {"a=x b=x b=", "x"},
		"but removing the last one does":           {"a=x b=x b= a=", ""},
		"it outlives the brain that has set it":    {"a=x b= -a b=", "x"},
		"and a restore under another name":         {"a=x -a b=", "x"},
		"a brain that was removed doesn't hold it": {"a=x b=x -a b=", ""},
		"an old value's removal keeps an orphan's": {"a=x b=y -a b=", "x"},
	} {
		db := storetest.Open(t)
		removed := map[string]bool{}
		isBrain := func(name string) bool { return !removed[name] }
		var got state.Settings
		var err error
		var brain string
		var options map[string]string

		for step := range strings.FieldsSeq(tt.steps) {
			if gone, ok := strings.CutPrefix(step, "-"); ok {
				removed[gone] = true
				continue
			}

			brain = step[:1]
			options = nil
			if step[2:] != "" {
				options = map[string]string{"domain": step[2:]}
			}
			if got, err = state.UpdateSettings(db, brain, options, isBrain); err != nil {
				t.Fatal(err)
			}
		}
		if got.Cluster["domain"] != tt.want {
			t.Errorf("%s: got %q, want %q", name, got.Cluster["domain"], tt.want)
		}

		db.End(errors.New("no more writes"))
		if _, err := state.UpdateSettings(db, brain, options, isBrain); err != nil {
			t.Errorf("%s: the same options were written again: %v", name, err)
		}
	}
}

func TestOptionsSetByACommandOutlastRestarts(t *testing.T) {
	store := &table.Memory{}
	start := func(options map[string]string, want string) {
		t.Helper()
		s, err := state.UpdateSettings(store, "a", options, func(string) bool { return true })
		if got := s.Cluster["x"] + "," + s.Cluster["y"] + "," + s.Cluster["z"]; err != nil || got != want {
			t.Errorf("with %v: got %s, %v; want %s", options, got, err, want)
		}
	}

	own := map[string]string{"x": "1", "y": "1", "z": "1"}
	start(own, "1,1,1")
	if _, err := state.SetOptions(store, map[string]string{"x": "2", "y": "1", "z": ""}); err != nil {
		t.Fatal(err)
	}
	start(own, "2,1,")
	start(nil, "2,1,")
	start(map[string]string{"x": "3"}, "3,1,")
}
