package app

import (
	"strings"
	"testing"
)

func TestLagging(t *testing.T) {
	old := Cell{ID: "a", State: CellAlive, Protocol: UnnumberedProtocol}
	for name, c := range map[string]struct {
		brains []Brain
		cells  []Cell
		want   string
	}{
		"upgraded":             {[]Brain{{Protocol: CurrentProtocol}}, []Cell{{Protocol: CurrentProtocol}}, ""},
		"newer":                {nil, []Cell{{Protocol: CurrentProtocol + 1}}, ""},
		"unknown":              {[]Brain{{}}, []Cell{{}}, ""},
		"an old cell":          {nil, []Cell{old}, "cell a"},
		"a suspect cell":       {nil, []Cell{{ID: "a", State: CellSuspect, Protocol: UnnumberedProtocol}}, "cell a"},
		"a dead cell":          {nil, []Cell{{State: CellDead, Protocol: UnnumberedProtocol}}, ""},
		"a brain and its cell": {[]Brain{{Name: "a", Protocol: UnnumberedProtocol}}, []Cell{old}, "brain a"},
		"several":              {[]Brain{{Name: "b", Protocol: CurrentProtocol - 1}}, []Cell{old}, "brain b, cell a"},
	} {
		if got := strings.Join(Lagging(CurrentProtocol, c.brains, c.cells), ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
