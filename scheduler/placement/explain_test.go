package placement

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestExplainer(t *testing.T) {
	cell := func(id, zone string) app.Cell { return app.Cell{ID: id, Zone: zone, State: app.CellAlive} }
	a := cell("a", "z1")
	b := cell("b", "z1")
	c := cell("c", "z2")
	d := cell("d", "z1")
	draining := app.Cell{ID: "c", Zone: "z2", State: app.CellAlive, Draining: true}
	on := func(cell string) Instance { return Instance{Placement: app.Placement{App: "web", Cell: cell}} }

	for _, tt := range []struct {
		cells  []app.Cell
		placed []Instance
		cell   string
		want   string
	}{
		{[]app.Cell{a}, nil, "a", "the only cell"},
		{[]app.Cell{a, b}, nil, "a", "of the 2 that had 0"},
		{[]app.Cell{a, b}, []Instance{on("b")}, "a", "fewer instances of web (0) than the 1 other"},
		{[]app.Cell{a, b, c}, []Instance{on("a")}, "c", "of 2 zones, z2 had the fewest instances of web (0)"},
		{[]app.Cell{a, b, c}, []Instance{on("c"), on("c")}, "c", "the best of 3 cells"},
		{[]app.Cell{a, b, d}, []Instance{on("b")}, "a", "of the 2 that had 0"},
		{[]app.Cell{a, b, d}, []Instance{on("a"), on("b")}, "a", "the best of 3 cells"},
		{[]app.Cell{a, b, d}, []Instance{on("a"), on("b"), on("d"), on("d")}, "a", "of the 2 that had 1"},
		{[]app.Cell{a, b}, []Instance{on("a"), on("a"), on("b")}, "a", "the best of 2 cells"},
		{[]app.Cell{a, b, draining}, []Instance{on("c"), on("gone")}, "a", "of the 2 that had 0"},
	} {
		p := app.Placement{App: "web", Cell: tt.cell}
		o := NewExplainer(tt.cells)
		for _, x := range tt.placed {
			o.CountInstance(x.App, x.Cell)
		}
		if got := o.Explain(p); !strings.Contains(got, tt.want) {
			t.Errorf("got %q, want %q in it", got, tt.want)
		}
	}
}
