package placement

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"lattice/app"
)

// A ForkSource is data that a fork gets.
type ForkSource struct {
	Cell   string   // has the data; empty for a backup, which any cell can read
	Copies []string // the cells that can get its snapshot in a moment
	Bytes  int64    // 0: unknown
	Small  bool     // it isn't worth choosing a cell for
}

// A ForkGroup is data that a fork's instances mount together.
type ForkGroup struct {
	Sources []ForkSource
	Cells   map[string]VolumeCell
	Near    string // wins a tie; may be empty

	CanRun func(app.Cell) bool // reports whether the rules of the fork's instances allow a cell

	// Fits reports whether a cell has the resources for the fork's instances, besides those that may fail over to it.
	Fits func(cell string) bool
}

// Target returns the cell for the group's volumes. It's the one that needs the least copying, and if possible one with copies
// instead of the originals.
func (g ForkGroup) Target() (string, error) {
	candidates := slices.DeleteFunc(slices.Collect(maps.Values(g.Cells)), func(c VolumeCell) bool {
		return !c.isUp() || c.Draining || !g.CanRun(c.Cell)
	})
	if len(candidates) == 0 {
		return "", errors.New("no cell is up, isn't draining, and suits the rules of its apps")
	}

	isFull := func(c VolumeCell) bool { return pressureOf(c.Report.HostStatus, g.bytesFor(c.ID)) == diskFull }
	hasCopy := func(c VolumeCell) bool {
		return slices.ContainsFunc(g.Sources, func(s ForkSource) bool { return slices.Contains(s.Copies, c.ID) }) && g.Fits(c.ID)
	}
	hasOriginal := func(c VolumeCell) bool {
		return slices.ContainsFunc(g.Sources, func(s ForkSource) bool { return s.Cell == c.ID })
	}
	return slices.MinFunc(candidates, func(a, b VolumeCell) int {
		return cmp.Or(
			preferring(g.Fits(a.ID), g.Fits(b.ID)),
			cmp.Compare(g.bytesFor(a.ID), g.bytesFor(b.ID)),
			preferring(!isFull(a), !isFull(b)),
			preferring(hasCopy(a), hasCopy(b)),
			preferring(hasOriginal(a), hasOriginal(b)),
			preferring(a.ID == g.Near, b.ID == g.Near),
			cmp.Compare(a.ID, b.ID),
		)
	}).ID, nil
}

// bytesFor estimates what has to be sent to a cell.
func (g ForkGroup) bytesFor(cell string) (sum int64) {
	for _, s := range g.Sources {
		if s.Cell != cell && !s.Small && !slices.Contains(s.Copies, cell) {
			sum += max(1, s.Bytes)
		}
	}
	return sum
}

// CurrentCopies returns the cells whose copies of the group are being kept up to date. It returns nil during a move.
func (g VolumeGroup) CurrentCopies() []string {
	return slices.DeleteFunc(g.listed(copiesOf), func(cell string) bool {
		return g.MoveTo != "" || !g.isCurrent(cell) || g.copyProblem(cell) != ""
	})
}

// FullCopyTarget is MoveTarget for plain directories, which any cell can take.
func (g VolumeGroup) FullCopyTarget() (string, error) {
	fork := ForkGroup{Sources: []ForkSource{{Bytes: g.MissingBytes("")}}, Cells: g.Cells, Fits: g.fits}
	fork.CanRun = func(c app.Cell) bool { return g.canRun(g.Cells[c.ID]) && g.fits(c.ID) }
	return fork.Target()
}

// SetForks sets which projects are forks. The Planner retains the index.
func (p *Planner) SetForks(forks *app.ForkIndex) { p.forks = forks }
