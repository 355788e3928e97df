package placement

import (
	"fmt"
	"maps"
	"slices"

	"lattice/app"
)

// An Explainer says why each instance was placed on its cell. Only the numbers of instances are considered, so that the
// explanation is true whatever rules Plan applied.
type Explainer struct {
	candidates map[string]bool           // the cells that accept new instances
	zones      map[string]string         // by cell
	emptyZones map[string]int            // 0 for each zone that has a candidate
	counts     map[string]map[string]int // instances by app and cell
}

// NewExplainer returns an Explainer for a plan with these cells.
func NewExplainer(cells []app.Cell) *Explainer {
	e := &Explainer{
		candidates: make(map[string]bool, len(cells)),
		zones:      make(map[string]string, len(cells)),
		emptyZones: map[string]int{},
		counts:     map[string]map[string]int{},
	}
	for i := range cells {
		c := &cells[i]
		e.zones[c.ID] = c.Zone
		if c.IsSchedulable() {
			e.candidates[c.ID] = true
			e.emptyZones[c.Zone] = 0
		}
	}
	return e
}

// CountInstance adds an instance that was placed before the next instance to be explained.
func (e *Explainer) CountInstance(name, cell string) {
	if e.counts[name] == nil {
		e.counts[name] = map[string]int{}
	}
	e.counts[name][cell]++
}

// ExplainBriefly returns a reason that is true for any placement of the plan.
func (e *Explainer) ExplainBriefly() string {
	return fmt.Sprintf("the best of %d cells", len(e.candidates))
}

// Explain returns how the cell of p was better than the others.
func (e *Explainer) Explain(p app.Placement) string {
	if len(e.candidates) == 1 {
		return "the only cell that accepts new instances"
	}

	here := e.counts[p.App][p.Cell]
	zone := e.zones[p.Cell]
	byZone := e.countByZone(p.App)
	fewer, asFew := e.compareWithOthers(p)

	switch {
	case hasFewest(byZone, zone):
		return fmt.Sprintf("of %d zones, %s had the fewest instances of %s (%d)", len(byZone), zone, p.App, byZone[zone])
	case fewer == 0 && asFew == 0:
		return fmt.Sprintf("it had fewer instances of %s (%d) than the %d other cells", p.App, here, len(e.candidates)-1)
	case fewer == 0:
		return fmt.Sprintf("no cell had fewer instances of %s; of the %d that had %d it was the best by load and rules", p.App, asFew+1, here)
	}
	return fmt.Sprintf("the best of %d cells for what the app needs", len(e.candidates))
}

// countByZone returns how many instances of an app the candidates in each zone have.
func (e *Explainer) countByZone(name string) map[string]int {
	byZone := maps.Clone(e.emptyZones)
	for cell, n := range e.counts[name] {
		if e.candidates[cell] {
			byZone[e.zones[cell]] += n
		}
	}
	return byZone
}

// compareWithOthers returns how many other candidates have fewer instances of the app than the cell of p, and how many have the
// same number. It only visits the cells that have the app, which are few in a large cluster.
func (e *Explainer) compareWithOthers(p app.Placement) (fewer, asFew int) {
	here := e.counts[p.App][p.Cell]
	empty := len(e.candidates)
	if e.candidates[p.Cell] {
		empty--
	}

	for cell, n := range e.counts[p.App] {
		if cell == p.Cell || !e.candidates[cell] {
			continue
		}

		empty--
		switch {
		case n < here:
			fewer++
		case n == here:
			asFew++
		}
	}

	if here == 0 {
		return 0, empty
	}
	return fewer + empty, asFew
}

// hasFewest reports whether zone has fewer instances than each other zone.
func hasFewest(byZone map[string]int, zone string) bool {
	var others []int
	for z, n := range byZone {
		if z != zone {
			others = append(others, n)
		}
	}
	return len(others) > 0 && byZone[zone] < slices.Min(others)
}
