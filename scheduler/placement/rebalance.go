package placement

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"lattice/app"
)

// rebalanceThreshold is how much the load of two cells must differ for an instance to be
// moved: 2 %.
const rebalanceThreshold = fullLoad / 50

// PlanRebalance returns which instances should move, most important first. Each move assumes that the earlier moves
// have been made.
//
// First come instances that violate their placement rules or would be spread better over zones and cells if placed now.
// Then, unless Options.Pack is set, instances move from the fullest cells to emptier cells, until no move makes a
// difference of more than 2 %.
//
// Only healthy instances move, and only of apps that are not changing, have no named volumes and share no network.
// There are at most maxMoves moves; 0 is no limit.
func PlanRebalance(in Input, maxMoves int) []app.RebalanceMove {
	p := newPlannerFor(in)
	p.reserveTasks(in.Tasks)
	if maxMoves <= 0 {
		maxMoves = math.MaxInt
	}

	b := rebalancer{
		Planner:     p,
		maxMoves:    maxMoves,
		cellOf:      map[*Instance]*cellCapacity{},
		instancesOn: map[*cellCapacity][]*Instance{},
		appOf:       map[*Instance]*appState{},
		moveIndex:   map[*Instance]int{},
	}
	for _, name := range slices.Sorted(maps.Keys(p.apps)) {
		b.addMovable(p.apps[name])
	}

	for made := -1; made != b.moveCount; { // each step can make room for the other
		made = b.moveCount
		b.spreadApps()
		if !p.capacity.Pack {
			b.levelLoad()
		}
	}
	return slices.DeleteFunc(b.moves, func(m app.RebalanceMove) bool { return m.From == m.To })
}

// A rebalancer collects moves and plans on as if they had been made.
type rebalancer struct {
	*Planner
	maxMoves    int
	moves       []app.RebalanceMove
	moveCount   int                           // including further moves of instances that have one already
	moveIndex   map[*Instance]int             // index in moves
	movable     []*appState                   // apps whose instances may move
	cellOf      map[*Instance]*cellCapacity   // of instances that may move
	instancesOn map[*cellCapacity][]*Instance // the reverse of cellOf
	appOf       map[*Instance]*appState
}

// addMovable adds the instances of an app if moving is allowed: each index has exactly one instance, all are healthy,
// and the app isn't changing. A Compose service would lose the files in its containers.
func (r *rebalancer) addMovable(state *appState) {
	if state.spec == nil || state.spec.Compose ||
		state.spec.NetworkOf != "" || len(r.guests[state.name]) > 0 || len(state.spec.NamedVolumes()) > 0 ||
		len(state.spec.BoundPaths()) > 0 || len(r.hostPathsOf(state.spec).MountedBy(state.spec)) > 0 ||
		(state.spec.Rollout != nil && !state.spec.Rollout.Ended()) || len(state.instances) != state.spec.DesiredInstances() {
		return
	}

	for i := range state.instances {
		if inst := &state.instances[i]; inst.Index != i || inst.Replace ||
			inst.Health != Healthy || state.cells[i] == nil || !state.cells[i].IsSchedulable() {
			return
		}
	}

	r.movable = append(r.movable, state)
	for i := range state.instances {
		inst := &state.instances[i]
		cell := state.cells[i]
		r.cellOf[inst] = cell
		r.appOf[inst] = state
		r.instancesOn[cell] = append(r.instancesOn[cell], inst)
	}
}

// spreadApps moves instances to cells that suit their placement rules and spread better.
func (r *rebalancer) spreadApps() {
	for _, state := range r.movable {
		for i := range state.instances {
			inst := &state.instances[i]
			if to, why := r.betterCell(state, inst); to != nil && len(r.moves) < r.maxMoves {
				r.addMove(state, i, to, why)
			}
		}
	}
}

// betterCell returns a cell that is better for an instance for other reasons than load, and
// the reason; nil if there is none.
func (r *rebalancer) betterCell(state *appState, inst *Instance) (to *cellCapacity, why string) {
	from, spec := r.cellOf[inst], state.withExpectedMemory(r.specAt(state, inst.Revision))
	r.Planner.beginApp(state, spec)
	defer r.capacity.end()

	to = r.capacity.best(from)
	if to == nil || to == from || to.pressure == diskFull {
		return nil, ""
	}

	c := &r.capacity.cellSelector
	here := int(c.perCell[from.index]) - 1
	there := int(c.perCell[to.index])
	zoneHere := int(c.perZone[from.zone]) - 1
	zoneThere := int(c.perZone[to.zone])
	if to.zone == from.zone {
		zoneThere = zoneHere
	}

	switch lack := spec.UnmetConstraint(from.Cell); {
	case lack != "":
		return to, from.ID + " lacks " + lack
	case c.conflicts[from.index] > 0:
		return to, "an app that it must avoid is on " + from.ID
	case here > 0 && spec.OnlyOnePerCell():
		return to, "another instance is on " + from.ID
	case zoneThere < zoneHere:
		return to, fmt.Sprintf("zone %s has %d of its instances, %s has %d", from.Zone, zoneHere+1, to.Zone, zoneThere)
	case zoneThere > zoneHere:
		return nil, ""
	case there < here:
		return to, fmt.Sprintf("%s has %d of its instances, %s has %d", from.ID, here+1, to.ID, there)
	case there == here && spec.PlacementRules.UnmetPreferences(to.Cell) < spec.PlacementRules.UnmetPreferences(from.Cell):
		return to, to.ID + " has more of the labels that it prefers"
	}

	return nil, ""
}

// levelLoad moves instances from the fullest cells to emptier cells.
func (r *rebalancer) levelLoad() {
	cells := slices.DeleteFunc(slices.Clone(r.capacity.cells), func(cell *cellCapacity) bool { return !cell.IsSchedulable() })
	byShare := func(inst, y *cellCapacity) int {
		return cmp.Or(cmp.Compare(inst.reservedLoad(), y.reservedLoad()), cmp.Compare(inst.index, y.index))
	}
	for len(cells) > 1 && len(r.moves) < r.maxMoves {
		slices.SortFunc(cells, byShare)
		from := cells[len(cells)-1]
		if from.reservedLoad() < cells[0].reservedLoad()+rebalanceThreshold {
			return
		}
		if !r.moveLargest(from) {
			cells = cells[:len(cells)-1] // no instance of this cell can move
		}
	}
}

// moveLargest moves the largest instance that improves the balance away from a cell, and
// reports whether there was one.
func (r *rebalancer) moveLargest(from *cellCapacity) bool {
	on := r.instancesOn[from]
	slices.SortFunc(on, func(inst, y *Instance) int {
		return cmp.Or(cmp.Compare(r.needOf(y).MemoryMB, r.needOf(inst).MemoryMB),
			strings.Compare(inst.App, y.App), cmp.Compare(inst.Index, y.Index))
	})

	before := from.reservedLoad()
	for _, inst := range on {
		state := r.appOf[inst]
		to := r.emptierCell(state, inst)
		if to == nil {
			continue
		}

		need := r.needOf(inst)
		r.capacity.reserve(to, need, 1)
		after := to.reservedLoad()
		r.capacity.reserve(to, need, -1)

		if after+rebalanceThreshold <= before {
			i, _ := slices.BinarySearchFunc(state.instances, inst.Index, func(p Instance, index int) int { return cmp.Compare(p.Index, index) })
			r.addMove(state, i, to, fmt.Sprintf("%s is %d %% full, %s %d %%",
				from.ID, before*100/fullLoad, to.ID, to.reservedLoad()*100/fullLoad))
			return true
		}
	}

	return false
}

// emptierCell returns the best cell for an instance, or nil if the app would be spread
// worse.
func (r *rebalancer) emptierCell(state *appState, inst *Instance) *cellCapacity {
	from, spec := r.cellOf[inst], state.withExpectedMemory(r.specAt(state, inst.Revision))
	r.Planner.beginApp(state, spec)
	defer r.capacity.end()

	to := r.capacity.best(from)
	if to == nil || to == from || to.pressure == diskFull || to.pressure > from.pressure {
		return nil
	}

	c := &r.capacity.cellSelector
	if (to.zone != from.zone && c.perZone[to.zone] > c.perZone[from.zone]-1) || c.perCell[to.index] > c.perCell[from.index]-1 ||
		spec.PlacementRules.UnmetPreferences(to.Cell) > spec.PlacementRules.UnmetPreferences(from.Cell) {
		return nil
	}
	return to
}

// addMove records a move and reserves the resources on the new cell.
func (r *rebalancer) addMove(state *appState, i int, to *cellCapacity, why string) {
	inst := &state.instances[i]
	from := state.cells[i]
	r.moveCount++

	if at, again := r.moveIndex[inst]; again {
		r.moves[at].To = to.ID
		r.moves[at].Reason = why
	} else {
		r.moveIndex[inst] = len(r.moves)
		r.moves = append(r.moves, app.RebalanceMove{App: state.name, Index: inst.Index, ID: inst.ID, From: from.ID, To: to.ID, Reason: why})
	}

	r.capacity.reserve(from, state.reserved[i], -1)
	r.capacity.reserve(to, state.reserved[i], 1)
	state.cells[i] = to
	r.cellOf[inst] = to
	r.instancesOn[from] = slices.DeleteFunc(r.instancesOn[from], func(y *Instance) bool { return inst == y })
	r.instancesOn[to] = append(r.instancesOn[to], inst)
	r.capacity.invalidate() // a cell has more free resources than before
}

// needOf returns the resources that a movable instance takes.
func (r *rebalancer) needOf(inst *Instance) app.Resources {
	return r.appOf[inst].resourcesOf(inst, r.specAt(r.appOf[inst], inst.Revision))
}
