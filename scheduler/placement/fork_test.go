package placement_test

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func TestForkTarget(t *testing.T) {
	type sources = []placement.ForkSource
	copied := placement.ForkSource{Cell: "b", Copies: []string{"c"}, Bytes: 100}
	for name, c := range map[string]struct {
		sources                 sources
		ruledOut, crowded, want string
	}{
		"a copy":                   {sources: sources{copied}, want: "c"},
		"a file follows":           {sources: sources{copied, {Cell: "b", Small: true}}, want: "c"},
		"a plain volume stays":     {sources: sources{copied, {Cell: "b"}}, want: "b"},
		"the smaller one travels":  {sources: sources{{Cell: "a", Bytes: 1}, {Cell: "b", Bytes: 2}}, want: "b"},
		"rules forbid the copy":    {sources: sources{copied}, ruledOut: "c", want: "b"},
		"the copy's cell is taken": {sources: sources{copied}, crowded: "c", want: "b"},
		"all cells are taken":      {sources: sources{copied}, crowded: "abcd", want: "b"},
		"only a third has room":    {sources: sources{copied}, crowded: "bcd", want: "a"},
		"a backup":                 {sources: sources{{Bytes: 5}}, want: "d"},
		"nowhere":                  {sources: sources{copied}, ruledOut: "abcd"},
	} {
		g := placement.ForkGroup{
			Sources: c.sources, Cells: newScene().Cells, Near: "d",
			CanRun: func(cell app.Cell) bool { return !strings.Contains(c.ruledOut, cell.ID) },
			Fits:   func(cell string) bool { return !strings.Contains(c.crowded, cell) },
		}
		if got, err := g.Target(); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s: got %q (%v), want %q", name, got, err, c.want)
		}
	}
}
