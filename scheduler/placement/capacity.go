package placement

import (
	"math"
	"slices"
	"strings"

	"lattice/app"
)

const (
	fullLoad = 1 << 20 // the load of a full cell
	// startingWeight is the extra weight of a starting instance. The weight is so high that instances which start
	// together are spread evenly, however empty some cells are. Diego does the same, but with a constant regardless of
	// the size.
	startingWeight = 32
)

// clusterCapacity tracks the reserved resources of all cells.
type clusterCapacity struct {
	Options
	cells        []*cellCapacity // by ID
	byID         map[string]*cellCapacity
	zones        []zone        // by name
	starting     int           // instances and tasks that are starting, on all cells
	reservations []reservation // of the current plan

	startingByProject map[string]int

	cellSelector
}

// A zone counts the containers on its cells.
type zone struct {
	name       string
	containers int
}

// cellCapacity is a cell with its reserved resources.
type cellCapacity struct {
	app.Cell        // Used is what is reserved
	index       int // in clusterCapacity.cells
	zone        int // in clusterCapacity.zones
	starting    int
	startingUse app.Resources // the part of Used that belongs to starting instances
	tasks       int
	pressure    diskPressure
	movingAway  int // instances that are being moved because the cell is draining
}

// A reservation holds resources of a cell until the end of the plan.
type reservation struct {
	cell      *cellCapacity
	project   string
	resources app.Resources
	starting  bool
	task      bool
}

func newClusterCapacity(cells []app.Cell, o Options) *clusterCapacity {
	cluster := &clusterCapacity{Options: o, byID: make(map[string]*cellCapacity, len(cells)), startingByProject: map[string]int{}}
	for _, c := range cells {
		cell := &cellCapacity{Cell: c, pressure: pressureOf(c.HostStatus, 0)}
		cell.Used = app.Resources{}
		cluster.cells = append(cluster.cells, cell)
		cluster.byID[c.ID] = cell
	}

	slices.SortFunc(cluster.cells, func(a, b *cellCapacity) int { return strings.Compare(a.ID, b.ID) })
	for i, cell := range cluster.cells {
		cell.index = i
		cluster.zones = append(cluster.zones, zone{name: cell.Zone})
	}

	slices.SortFunc(cluster.zones, func(a, b zone) int { return strings.Compare(a.name, b.name) })
	cluster.zones = slices.Compact(cluster.zones)
	for _, cell := range cluster.cells {
		cell.zone, _ = slices.BinarySearchFunc(cluster.zones, cell.Zone, func(z zone, name string) int { return strings.Compare(z.name, name) })
	}

	cluster.cellSelector = newCellSelector(cluster)
	return cluster
}

// reserve reserves resources of a cell, or releases them if times is -1.
func (cc *clusterCapacity) reserve(cell *cellCapacity, need app.Resources, times int) {
	cell.Used.Add(need, times)
	cc.zones[cell.zone].containers += times * need.Containers
}

// countStarting counts a starting instance, or removes it from the count if times is -1.
func (cc *clusterCapacity) countStarting(cell *cellCapacity, project string, need app.Resources, times int) {
	cell.startingUse.Add(need, times)
	cell.starting += times
	cc.starting += times
	cc.startingByProject[project] += times
	if cc.startingByProject[project] == 0 {
		delete(cc.startingByProject, project)
	}
}

// reserveForPlan makes a reservation that lasts until releasePlan.
func (cc *clusterCapacity) reserveForPlan(b reservation) {
	cc.reserve(b.cell, b.resources, 1)
	if b.starting {
		cc.countStarting(b.cell, b.project, b.resources, 1)
	}
	b.cell.tasks += toInt(b.task)
	cc.reservations = append(cc.reservations, b)
}

// releasePlan undoes all reservations of the plan.
func (cc *clusterCapacity) releasePlan() {
	for _, b := range cc.reservations {
		cc.reserve(b.cell, b.resources, -1)
		if b.starting {
			cc.countStarting(b.cell, b.project, b.resources, -1)
		}
		b.cell.tasks -= toInt(b.task)
	}
	cc.reservations = nil // not kept for the next plan, because few are large
}

// startLimitReached reports whether MaxStarts are starting.
func (cc *clusterCapacity) startLimitReached() bool {
	return cc.MaxStarts > 0 && cc.starting >= cc.MaxStarts
}

// load returns the load of a cell, in which starting instances count 1+startingWeight
// times. With Options.Pack it is the cell's position, so that the first cell with room is
// the best.
func (cc *clusterCapacity) load(cell *cellCapacity) uint64 {
	if cc.Pack {
		return uint64(cell.index)
	}
	return cell.loadOf(&cell.Used) + startingWeight*cell.loadOf(&cell.startingUse)
}

// loadOf returns the root mean square of the shares that u takes of each of the cell's
// resources, scaled to fullLoad. The scarcest resource counts most.
func (c *cellCapacity) loadOf(u *app.Resources) uint64 {
	of := func(used, all int) float64 { return float64(used) / float64(max(1, all)) }
	total := &c.Capacity
	memory := of(u.MemoryMB, total.MemoryMB)
	disk := of(u.DiskMB, total.DiskMB)
	cpu := of(u.CPUMilli, total.CPUMilli)
	containers := of(u.Containers, total.Containers)
	return uint64(fullLoad * math.Sqrt((memory*memory+disk*disk+cpu*cpu+containers*containers)/4))
}

// reservedLoad is the load without the extra weight of starting instances.
func (c *cellCapacity) reservedLoad() uint64 { return c.loadOf(&c.Used) }

// free returns the free resources of a cell. Its containers are limited by
// MaxStartsPerCell.
func (cc *clusterCapacity) free(cell *cellCapacity) resourceVector {
	containers := cell.Capacity.Containers - cell.Used.Containers
	if cc.MaxStartsPerCell > 0 {
		containers = min(containers, cc.MaxStartsPerCell-cell.starting)
	}
	return resourceVector{int32(cell.freeMemoryMB()), int32(cell.Capacity.DiskMB - cell.Used.DiskMB),
		int32(cell.Capacity.CPUMilli - cell.Used.CPUMilli), int32(containers)}
}

// freeMemoryMB is never negative, although instances without a limit can use more than is left.
func (c *cellCapacity) freeMemoryMB() int { return max(0, c.Capacity.MemoryMB-c.Used.MemoryMB) }

func toVector(r app.Resources) resourceVector {
	return resourceVector{int32(r.MemoryMB), int32(r.DiskMB), int32(r.CPUMilli), int32(r.Containers)}
}

func toInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
