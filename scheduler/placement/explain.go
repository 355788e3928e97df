package placement

import (
	"fmt"
	"slices"

	"lattice/app"
)

// An Explainer says why each instance was placed on its cell. Only the numbers of instances are considered, so that the
// explanation is true whatever rules Plan applied.
type Explainer struct {
	candidates []app.Cell
	zones      map[string]string // by cell
	counts     map[[2]string]int // instances by app and cell
}

// NewExplainer returns an Explainer for a plan with these cells.
func NewExplainer(cells []app.Cell) *Explainer {
	e := &Explainer{zones: map[string]string{}, counts: map[[2]string]int{}}
	for _, c := range cells {
		e.zones[c.ID] = c.Zone
		if c.State == app.CellAlive && !c.Draining && c.Protocol.IsSupported() && !c.DiskFault.IsBroken() {
			e.candidates = append(e.candidates, c)
		}
	}
	return e
}

// CountInstance adds an instance that was placed before the next instance to be explained.
func (e *Explainer) CountInstance(name, cell string) { e.counts[[2]string{name, cell}]++ }

// ExplainBriefly returns a reason that is true for any placement of the plan.
func (e *Explainer) ExplainBriefly() string {
	return fmt.Sprintf("the best of %d cells", len(e.candidates))
}

// Explain returns how the cell of p was better than the others.
func (e *Explainer) Explain(p app.Placement) string {
	if len(e.candidates) == 1 {
		return "the only cell that accepts new instances"
	}

	here := e.counts[[2]string{p.App, p.Cell}]
	zone := e.zones[p.Cell]
	byZone := map[string]int{}
	fewer, asFew := 0, 0

	for _, c := range e.candidates {
		n := e.counts[[2]string{p.App, c.ID}]
		byZone[c.Zone] += n
		switch {
		case c.ID == p.Cell:
		case n < here:
			fewer++
		case n == here:
			asFew++
		}
	}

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
