package app

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestRequireProtocol(t *testing.T) {
	old := Cell{ID: "a", State: CellAlive, Protocol: Protocol2}
	for name, c := range map[string]struct {
		brains []Brain
		cells  []Cell
		want   string // the end of the error
	}{
		"upgraded":             {[]Brain{{Protocol: Protocol3}}, []Cell{{Protocol: Protocol3}}, ""},
		"newer":                {nil, []Cell{{Protocol: Protocol3 + 1}}, ""},
		"unknown":              {[]Brain{{}}, []Cell{{}}, ""},
		"an old cell":          {nil, []Cell{old}, "on cell a"},
		"a suspect cell":       {nil, []Cell{{ID: "a", State: CellSuspect, Protocol: Protocol2}}, "on cell a"},
		"a dead cell":          {nil, []Cell{{State: CellDead, Protocol: Protocol2}}, ""},
		"a brain and its cell": {[]Brain{{Name: "a", Protocol: Protocol2}}, []Cell{old}, "on brain a"},
		"many":                 {nil, slices.Repeat([]Cell{old}, 7), "cell a, and 2 more"},
	} {
		err := RequireProtocol(Protocol3, "x", c.brains, c.cells)
		if c.want == "" && err == nil {
			continue
		}
		if c.want == "" || !errors.Is(err, ErrConflict) || !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
