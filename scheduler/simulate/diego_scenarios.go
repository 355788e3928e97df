package simulate

import (
	"fmt"
	"math/rand/v2"
)

// The scenarios in this file match Diego's auction simulation, so that results can be
// compared. Its cells are in two zones and have 100 MB of memory and disk and room for 100
// containers.

func diegoCells(name string, count, running int) CellGroup {
	c := CellGroup{Name: name, Count: count, Zones: []string{"z0", "z1"}, MemoryMB: 100, DiskMB: 100, Containers: 100, CPUs: 1}
	if running > 0 {
		c.Running = []AppGroup{{Count: running, MemoryMB: 1, DiskMB: 1}}
	}
	return c
}

func singleInstanceApps(name string, count, mb int) AppGroup {
	return AppGroup{Name: name, Count: count, MemoryMB: mb, DiskMB: 1}
}

func multiInstanceApp(name string, instances, mb int) AppGroup {
	return AppGroup{Name: name, Instances: instances, MemoryMB: mb, DiskMB: 1}
}

// ColdStart places single-instance apps on empty cells.
func ColdStart(apps, cells int) Scenario {
	return Scenario{Cells: []CellGroup{diegoCells("c", cells, 0)}, Apps: []AppGroup{singleInstanceApps("a", apps, 1)}}
}

// LargeColdStart places 2,050 instances of 1, 2 and 4 MB on 25 empty cells, both multiplied
// by times. Of each size, half are apps with one instance, and half are divided among four
// apps at random, with a fixed seed.
func LargeColdStart(times int) Scenario {
	r := rand.New(rand.NewPCG(1, 2))
	s := Scenario{Cells: []CellGroup{diegoCells("c", 25*times, 0)}}
	for _, kind := range []struct{ count, mb int }{{1800, 1}, {200, 2}, {50, 4}} {
		half := times * kind.count / 2
		share := make([]int, 4)
		for range half {
			share[r.IntN(len(share))]++
		}
		s.Apps = append(s.Apps, singleInstanceApps(fmt.Sprintf("single-%d", kind.mb), half, kind.mb))
		for i, n := range share {
			s.Apps = append(s.Apps, multiInstanceApp(fmt.Sprintf("multiple-%d-%d", kind.mb, i), n, kind.mb))
		}
	}

	return s
}

// Imbalanced places single-instance apps on cells that run 50 instances, except for some that are empty, as after a
// deployment.
func Imbalanced(apps, cells, empty int) Scenario {
	return Scenario{
		Cells: []CellGroup{diegoCells("full", cells-empty, 50), diegoCells("empty", empty, 0)},
		Apps: []AppGroup{
			singleInstanceApps("new", apps, 1),
		},
	}
}

// TwoZones places an app with 40 instances on two empty cells in one zone and a cell in
// another zone that runs 50 instances already.
func TwoZones() Scenario {
	a, b := diegoCells("a", 2, 0), diegoCells("b", 1, 50)
	a.Zones = []string{"z0"}
	b.Zones = []string{"z1"}
	return Scenario{Cells: []CellGroup{a, b}, Apps: []AppGroup{multiInstanceApp("red", 40, 1)}}
}

// ScaleOneApp places one app on cells that are 78 to 80 % full: the Watters demo.
func ScaleOneApp(instances, cells int) Scenario {
	r := rand.New(rand.NewPCG(1, 2))
	s := Scenario{Apps: []AppGroup{multiInstanceApp("red", instances, 1)}}
	for i := range cells {
		c := diegoCells(numbered("c", i, cells), 1, 78+r.IntN(3))
		c.Zones = c.Zones[i%2 : i%2+1]
		s.Cells = append(s.Cells, c)
	}
	return s
}

// BouldersAndPebbles places 80 instances of 1 MB and two of 50 MB on one cell.
func BouldersAndPebbles() Scenario {
	return Scenario{
		Cells: []CellGroup{diegoCells("c", 1, 0)},
		Apps: []AppGroup{
			multiInstanceApp("pebble", 80, 1), multiInstanceApp("boulder", 2, 50),
		},
	}
}
