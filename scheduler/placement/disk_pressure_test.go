package placement_test

import (
	"slices"
	"testing"

	"lattice/app"
	"lattice/scheduler/placement"
)

func TestPlanLooksAtRealDisks(t *testing.T) {
	withFree := func(id string, percent int) app.Cell {
		c := cell(id, 4096)
		c.HostStatus = &app.HostStatus{DiskFreeMB: 10 * percent, DiskTotalMB: 1000}
		return c
	}

	for name, tc := range map[string]struct {
		cells []app.Cell
		want  []string // a cell for each instance
	}{
		"low on space":         {cells(withFree("a", 10), withFree("b", 50)), []string{"b"}},
		"spreading is first":   {cells(withFree("a", 10), withFree("b", 50)), []string{"b", "a"}},
		"full":                 {cells(withFree("a", 3), withFree("b", 10)), []string{"b", "b"}},
		"full in another zone": {cells(in(withFree("a", 3), "z0"), withFree("b", 50)), []string{"b", "b"}},
		"the last resort":      {cells(withFree("a", 3), cell("b", 256)), []string{"b", "a"}},
	} {
		for _, pack := range []bool{false, true} {
			a := web(len(tc.want))
			p := placement.NewPlanner(placement.Options{Pack: pack}, nil)
			unmeasured := slices.Clone(tc.cells)
			unmeasured[0].HostStatus = nil
			p.SetCells(unmeasured, nil)
			p.SetCells(tc.cells, nil)
			p.SetApp(a.Name, &a, nil)

			var got []string
			for _, start := range p.Plan(nil).Start {
				got = append(got, start.Cell)
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("%s (pack: %v): got %v, want %v", name, pack, got, tc.want)
			}
		}
	}
}
