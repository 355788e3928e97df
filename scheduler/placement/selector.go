package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
)

// The cost of placing an instance on a cell is a single number, compared from the highest bits: a full disk, the instances of the
// same app there (for a task: the tasks), the preferred labels that the cell lacks, a disk that is low on space, and the load.
const (
	loadBits = 40 // with lowDiskCost
	missBits = 4  // of unmet preferences
	maxMiss  = 1<<missBits - 1
	maxLoad  = lowDiskCost - 1
	maxCount = 1<<(62-loadBits-missBits) - 1

	lowDiskCost  = 1 << (loadBits - 1)
	fullDiskCost = 1 << 62
)

func cellCost(count, miss int, load uint64, disk diskPressure) uint64 {
	cost := uint64(min(count, maxCount))<<(loadBits+missBits) | uint64(min(miss, maxMiss))<<loadBits | min(load, maxLoad)
	switch disk {
	case diskLow:
		cost |= lowDiskCost
	case diskFull:
		cost |= fullDiskCost
	}
	return cost
}

// A cellSelector finds the best cell for each instance, one app at a time: begin, best and assign for each instance,
// end.
//
// Cells are the leaves of trees ordered by cost, which may be stale. During a plan load only grows and free resources
// only shrink, so a stale leaf looks at least as good as the cell is. It is enough to refresh the leaf that a search
// finds, and to search again if that changed the leaf.
type cellSelector struct {
	capacity      *clusterCapacity
	byConstraints map[string]*candidateCells // shared by apps with the same constraints
	bySpec        map[*app.App]*candidateCells

	// State of the current app, between begin and end:
	spec          *app.App
	candidates    *candidateCells
	perCell       []int32         // number of its instances on each cell
	perZone       []int32         // and in each zone
	conflicts     []int32         // instances on each cell of apps that it must avoid
	unfitFor      map[int]string  // by cell: an app that shares this app's network, and that the cell can't run
	countedCells  []*cellCapacity // where perCell is not 0; may have duplicates
	conflictCells []*cellCapacity // where conflicts is not 0; may have duplicates
	cellsByImage  map[string][]*cellCapacity
	exhausted     bool // no cell has room for another instance
}

// candidateCells are the cells that satisfy the constraints of some apps. Slices "by
// cell" are indexed by cellCapacity.index.
type candidateCells struct {
	trees            []*costTree       // by zone, or one for all zones; nil: no cell there
	leaves           []int32           // by cell: its leaf in the tree; 0: not a candidate
	treeOf           []int32           // by cell: its tree
	cells            [][]*cellCapacity // by tree, in the order of the leaves
	unmetPreferences []uint8           // by cell: preferred labels that it lacks
	tasks            bool
	changed          []*cellCapacity // leaves that were set for the current app only
}

func newCellSelector(cluster *clusterCapacity) cellSelector {
	n := len(cluster.cells)
	return cellSelector{
		capacity:      cluster,
		byConstraints: map[string]*candidateCells{},
		bySpec:        map[*app.App]*candidateCells{},
		perCell:       make([]int32, n),
		perZone:       make([]int32, len(cluster.zones)),
		conflicts:     make([]int32, n),
	}
}

// invalidate drops all trees. It must be called when a cell may have become better.
func (c *cellSelector) invalidate() {
	clear(c.byConstraints)
	clear(c.bySpec)
}

// begin starts the selection of cells for instances of one app, or for a task.
func (c *cellSelector) begin(spec *app.App, tasks bool) {
	v := c.candidatesFor(spec, tasks)
	c.spec = spec
	c.candidates = v
	c.exhausted = false
}

// countInstances counts the instances that the app already has.
func (c *cellSelector) countInstances(state *appState) {
	for _, cell := range state.cells {
		if cell != nil {
			c.countInstance(cell)
		}
	}
	for _, cell := range state.newCells {
		c.countInstance(cell)
	}
}

// excludeCellsOf excludes the cells that run instances of another app; state may be nil.
func (c *cellSelector) excludeCellsOf(state *appState) {
	if state == nil {
		return
	}

	for _, cells := range [][]*cellCapacity{state.cells, state.newCells} {
		for _, cell := range cells {
			if cell != nil {
				c.conflicts[cell.index]++
				c.conflictCells = append(c.conflictCells, cell)
			}
		}
	}
}

// excludeUnfitFor excludes the cells whose constraints keep out an app that uses the network of this app.
func (c *cellSelector) excludeUnfitFor(guest *app.App) {
	for _, cell := range c.capacity.cells {
		if guest.UnmetConstraint(cell.Cell) != "" {
			if c.unfitFor == nil {
				c.unfitFor = map[int]string{}
			}
			c.unfitFor[cell.index] = guest.Name
			c.conflicts[cell.index]++
			c.conflictCells = append(c.conflictCells, cell)
		}
	}
}

func (c *cellSelector) countInstance(cell *cellCapacity) {
	c.perCell[cell.index]++
	c.perZone[cell.zone]++
	c.countedCells = append(c.countedCells, cell)
}

// end undoes begin and all counts.
func (c *cellSelector) end() {
	for _, cell := range c.countedCells {
		c.perCell[cell.index] = 0
		c.perZone[cell.zone] = 0
	}

	for _, cell := range c.conflictCells {
		c.conflicts[cell.index] = 0
	}

	c.countedCells = c.countedCells[:0]
	c.conflictCells = c.conflictCells[:0]
	c.unfitFor = nil
	for _, cell := range c.candidates.changed {
		c.candidates.set(cell, c.currentNode(cell))
	}

	c.candidates.changed = c.candidates.changed[:0]
	c.spec = nil
	c.candidates = nil
}

// candidatesFor returns the cells that satisfy the constraints of an app, in one tree for
// each zone, or for a task in a single tree.
func (c *cellSelector) candidatesFor(spec *app.App, tasks bool) *candidateCells {
	if v := c.bySpec[spec]; v != nil {
		return v
	}

	key := "a"
	if tasks {
		key = "t"
	}
	if r := spec.PlacementRules; len(r.Require)+len(r.Prefer)+len(r.Zones)+len(r.Cell) > 0 {
		key = fmt.Sprint(key, r.Require, r.Prefer, r.Zones, r.Cell) // maps are printed in order
	}
	key += "[" + spec.PlatformKey() + "]"
	if spec.NeedsPrivilegedCell() {
		key += "p"
	}
	if spec.UsesHost() {
		key += fmt.Sprintf("%p", spec)
	}

	v := c.byConstraints[key]
	if v == nil {
		v = c.newCandidates(spec, tasks)
		c.byConstraints[key] = v
	}

	c.bySpec[spec] = v
	return v
}

func (c *cellSelector) newCandidates(spec *app.App, tasks bool) *candidateCells {
	n, trees := len(c.capacity.cells), len(c.capacity.zones)
	if tasks {
		trees = 1
	}

	v := &candidateCells{
		trees:            make([]*costTree, trees),
		cells:            make([][]*cellCapacity, trees),
		leaves:           make([]int32, n),
		treeOf:           make([]int32, n),
		unmetPreferences: make([]uint8, n),
		tasks:            tasks,
	}
	for _, cell := range c.capacity.cells {
		if !cell.IsSchedulable() || spec.UnmetConstraint(cell.Cell) != "" {
			continue
		}

		z := cell.zone
		if tasks {
			z = 0
		}
		v.cells[z] = append(v.cells[z], cell)
		v.treeOf[cell.index] = int32(z)
		v.unmetPreferences[cell.index] = uint8(min(spec.PlacementRules.UnmetPreferences(cell.Cell), maxMiss))
	}

	for z, cells := range v.cells {
		if len(cells) == 0 {
			continue
		}

		t := newCostTree(len(cells))
		for i, cell := range cells {
			v.leaves[cell.index] = int32(t.leaves + i)
			t.nodes[t.leaves+i] = c.costNode(v, cell)
		}

		t.build()
		v.trees[z] = t
	}

	return v
}

// costNode returns the cost of a cell for the current app, and its free resources.
func (c *cellSelector) costNode(v *candidateCells, cell *cellCapacity) costNode {
	count := int(c.perCell[cell.index])
	switch {
	case c.conflicts[cell.index] > 0, count > 0 && c.spec.OnlyOnePerCell():
		return costNode{excluded, c.capacity.free(cell)}
	case v.tasks:
		count = cell.tasks
	}
	return costNode{cellCost(count, int(v.unmetPreferences[cell.index]), c.capacity.load(cell), cell.pressure), c.capacity.free(cell)}
}

func (c *cellSelector) currentNode(cell *cellCapacity) costNode {
	return c.costNode(c.candidates, cell)
}

func (c *candidateCells) set(cell *cellCapacity, n costNode) {
	c.trees[c.treeOf[cell.index]].set(int(c.leaves[cell.index]), n)
}

// refresh updates the leaf of a cell and reports whether it was stale.
func (c *cellSelector) refresh(cell *cellCapacity) bool {
	v := c.candidates
	if v.leaves[cell.index] == 0 {
		return false
	}

	is := c.currentNode(cell)
	if v.trees[v.treeOf[cell.index]].nodes[v.leaves[cell.index]] == is {
		return false
	}

	v.set(cell, is)
	v.changed = append(v.changed, cell)
	return true
}

// best returns the cell with the lowest cost in the zones that have the fewest instances of the app and room for
// another instance, or nil. If old is not nil, the new instance replaces an instance on that cell, which is then not
// counted. A cell with a full disk is the last resort, in any zone.
func (c *cellSelector) best(old *cellCapacity) *cellCapacity {
	if old != nil && c.perCell[old.index] > 0 {
		c.perCell[old.index]--
		c.perZone[old.zone]--
		c.refresh(old)
		defer func() {
			c.perCell[old.index]++
			c.perZone[old.zone]++
			c.refresh(old)
		}()
	} else if c.exhausted {
		return nil
	}

	need := toVector(c.spec.Resources())
	if c.candidates.tasks {
		cell := c.bestOfTree(0, need)
		c.exhausted = cell == nil
		return cell
	}

	var lastResort *cellCapacity
	for level := int32(-1); ; {
		next, found := c.nextZoneCount(level, need)
		if !found && lastResort != nil {
			return c.preferImage(lastResort, need)
		}
		if !found {
			c.exhausted = c.exhausted || old == nil
			return nil
		}

		cell := c.bestOfZones(next, need)
		if cell != nil && cell.pressure != diskFull {
			return c.preferImage(cell, need)
		}
		lastResort = cmp.Or(lastResort, cell)
		level = next
	}
}

// fits reports whether a cell can take an instance. more is added to its free resources;
// old is as in best.
func (c *cellSelector) fits(cell, old *cellCapacity, more resourceVector) bool {
	if c.candidates.leaves[cell.index] == 0 {
		return false
	}
	if old != nil && c.perCell[old.index] > 0 {
		c.perCell[old.index]--
		defer func() { c.perCell[old.index]++ }()
	}
	if most := c.capacity.MaxStartsPerCell; most > 0 && cell.starting >= most {
		return false
	}

	is := c.currentNode(cell)
	free := resourceVector{
		is.free.memory + more.memory, is.free.disk + more.disk, is.free.cpu + more.cpu, is.free.containers + more.containers,
	}
	return is.cost != excluded && free.covers(toVector(c.spec.Resources()))
}

// nextZoneCount returns the lowest number of the app's instances, above level, in any zone
// that may have room.
func (c *cellSelector) nextZoneCount(level int32, need resourceVector) (next int32, found bool) {
	for z, t := range c.candidates.trees {
		if n := c.perZone[z]; t != nil && n > level && (!found || n < next) && t.nodes[1].cost != excluded && t.nodes[1].free.covers(need) {
			next = n
			found = true
		}
	}
	return next, found
}

// bestOfZones returns the best cell of all zones with exactly level instances, or nil.
// Ties go to the zone with the fewest containers.
func (c *cellSelector) bestOfZones(level int32, need resourceVector) *cellCapacity {
	var best *cellCapacity
	var lowest uint64
	fewest := 0
	for z, t := range c.candidates.trees {
		if t == nil || c.perZone[z] != level {
			continue
		}

		cell := c.bestOfTree(z, need)
		if cell == nil {
			continue
		}

		cost := t.nodes[c.candidates.leaves[cell.index]].cost
		containers := c.capacity.zones[z].containers
		if c.capacity.Pack {
			cost &= fullDiskCost // fill cells one by one, but spread over the zones
		}
		if best == nil || cost < lowest || (cost == lowest && containers < fewest) {
			best = cell
			lowest = cost
			fewest = containers
		}
	}

	return best
}

// bestOfTree returns the cell with the lowest cost in one tree, or nil.
func (c *cellSelector) bestOfTree(z int, need resourceVector) *cellCapacity {
	t := c.candidates.trees[z]
	if t == nil {
		return nil
	}

	for {
		n := t.cheapest(1, need, excluded)
		if n == 0 {
			return nil
		}
		if cell := c.candidates.cells[z][n-t.leaves]; !c.refresh(cell) {
			return cell
		}
	}
}

const (
	imageBonus    = fullLoad / 32 // how much more loaded a cell may be if it has the image
	maxImageCells = 32            // how many cells with the image are considered
)

// preferImage returns a cell that is nearly as good as cell and has the app's image
// already, or else cell.
func (c *cellSelector) preferImage(cell *cellCapacity, need resourceVector) *cellCapacity {
	on := c.cellsByImage[c.spec.PinnedImage()]
	if len(on) == 0 || c.capacity.Pack || slices.Contains(on[:min(len(on), maxImageCells)], cell) {
		return cell
	}

	best := cell
	limit := c.currentNode(cell).cost + imageBonus
	for _, o := range on[:min(len(on), maxImageCells)] {
		is := c.currentNode(o)
		if c.candidates.leaves[o.index] > 0 && c.perZone[o.zone] == c.perZone[cell.zone] &&
			is.cost <= limit && is.free.covers(need) && (best == cell || is.cost < c.currentNode(best).cost) {
			best = o
		}
	}
	return best
}

// assign counts an instance on the cell that was chosen for it.
func (c *cellSelector) assign(cell *cellCapacity) {
	if !c.candidates.tasks {
		c.countInstance(cell)
	}
	c.refresh(cell)
}

// cellsWithImages turns the images of each cell into the cells of each image.
func cellsWithImages(cluster *clusterCapacity, byCell map[string][]string) map[string][]*cellCapacity {
	on := map[string][]*cellCapacity{}
	for _, id := range slices.Sorted(maps.Keys(byCell)) {
		if cell := cluster.byID[id]; cell != nil && cell.IsSchedulable() {
			for _, image := range byCell[id] {
				on[image] = append(on[image], cell)
			}
		}
	}
	return on
}
