package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"lattice/app"
)

// A Planner plans incrementally: the input is kept between plans, and the time a plan takes depends on the changes
// since the previous plan. A Planner decides the same as Plan would for the same input, and is not safe for concurrent
// use.
type Planner struct {
	revisions   map[app.RevisionKey]*app.App
	drains      map[string]app.CellDrain
	images      map[string][]string
	stopping    map[string]app.Resources // used by instances that are no longer placed, by cell
	volumeCells map[app.VolumeKey]string // the cell that holds each volume
	heldVolumes map[app.VolumeKey]string // volumes that no instance may use now: why
	volumeNotes map[app.VolumeKey]VolumeNote
	hostPaths   map[string]app.HostPaths // by project
	headroom    []app.Headroom
	apps        map[string]*appState
	avoidedBy   map[string]map[string]bool // for each app, the apps that avoid it
	guests      map[string]map[string]bool // for each app, the apps that use its network
	dirty       map[string]*appState       // apps that the next plan has to reconcile

	hasSnapshots   func(cell string) bool // see SetSnapshotCells
	needsSnapshots func(spec *app.App, index int) bool
	forks          *app.ForkIndex // may be nil

	capacity *clusterCapacity
	planState
}

// planState is the working state of one plan.
type planState struct {
	decision       Decision
	missing        []pendingInstance // indices without a placement
	replacements   []pendingInstance // indices whose placement is outdated
	indexInstances []*Instance       // buffer of Planner.indices
	reasonCache    map[reasonKey]rejection
	newVolumes     map[app.VolumeKey]string // like Planner.volumeCells: shared volumes that this plan creates
	newHostPaths   map[string]app.HostPaths // replaces Planner.hostPaths for the projects to which this plan adds any
	newHosts       map[string]*cellCapacity // where this plan places APP/INDEX, if others use its network

	headroomLeft map[string][]*app.Headroom // by project
	builds       map[string]int             // tasks with LimitedBuild that have a cell, by project
	postponed    []pendingInstance          // for placeExtraStarts
	extraStarts  int                        // during placeExtraStarts, how many instances a project may have starting; else 0

	crowdedOut      []pendingInstance               // for placeOverForks
	isOverForks     bool                            // placeOverForks has begun
	reservedByForks map[*cellCapacity]app.Resources // cached by forkReservations
}

// A pendingInstance needs a cell.
type pendingInstance struct {
	app         *appState // nil for a task
	task        *Task
	spec        *app.App
	index       int
	oldCell     *cellCapacity // the cell of the instance being replaced, or nil
	drainedCell *cellCapacity // oldCell if it is replaced only because that cell is draining

	oldInstance *Instance // the instance being replaced, on oldCell
	predecessor *Instance // holds a volume that the new instance needs, and so must stop first
	down        bool      // the instance being replaced is known not to work
}

// An appState is an app with its placements.
type appState struct {
	name      string
	project   string
	spec      *app.App        // nil: the app was removed
	instances []Instance      // by index, the oldest first
	cells     []*cellCapacity // cells[i] runs instances[i]; nil: the cell is dead or unknown, or the instance needs none
	reserved  []app.Resources // reserved[i] is what instances[i] takes of cells[i]
	newCells  []*cellCapacity // where this plan has placed instances

	lost map[int]*Instance // by index, see keepLost
	down []int             // the result of downIndexes in this plan; nil: not needed yet

	expectedMB   int      // memory that a new instance without a limit is expected to use, in MiB
	expectedSpec *app.App // see withExpectedMemory

	changing       int  // indices that are changing to another revision
	hasOldRevision bool // there are still placements of another revision
	settled        bool // nothing to do and nothing to wait for
}

// NewPlanner returns a Planner without apps and cells. revisions is not copied, and is read in SetApp, SetCells and
// Plan.
func NewPlanner(o Options, revisions map[app.RevisionKey]*app.App) *Planner {
	return &Planner{
		revisions: revisions,
		stopping:  map[string]app.Resources{},
		apps:      map[string]*appState{},
		avoidedBy: map[string]map[string]bool{},
		guests:    map[string]map[string]bool{},
		dirty:     map[string]*appState{},
		capacity:  newClusterCapacity(nil, o),
	}
}

// SetApp replaces an app and its placements, which may be in any order. A nil app was removed. The Planner keeps both
// arguments, which the caller must not modify.
func (p *Planner) SetApp(name string, a *app.App, placed []Instance) {
	state := p.apps[name]
	if state == nil {
		state = &appState{name: name, project: app.ProjectOf(name)}
		p.apps[name] = state
	}

	p.release(state)
	p.updateAvoidedBy(state, a)
	p.updateGuests(state, a)
	if !slices.IsSortedFunc(placed, compareInstances) {
		slices.SortFunc(placed, compareInstances)
	}
	state.spec = a
	state.instances = placed
	state.expectedMB = averageUsage(placed)
	state.expectedSpec = nil
	p.reserve(state)
	p.dirty[name] = state
	if a == nil && len(placed) == 0 {
		delete(p.apps, name)
		delete(p.dirty, name)
	}
}

func (p *Planner) updateAvoidedBy(state *appState, a *app.App) {
	if state.spec != nil {
		for _, other := range state.spec.PlacementRules.Avoid {
			delete(p.avoidedBy[other], state.name)
		}
	}
	if a == nil {
		return
	}

	for _, other := range a.PlacementRules.Avoid {
		if p.avoidedBy[other] == nil {
			p.avoidedBy[other] = map[string]bool{}
		}
		p.avoidedBy[other][state.name] = true
	}
}

// reserve reserves the resources of all placements of an app on their cells.
func (p *Planner) reserve(state *appState) {
	state.cells = state.cells[:0]
	state.reserved = state.reserved[:0]
	for i := range state.instances {
		inst := &state.instances[i]
		cell := p.capacity.byID[inst.Cell]
		if state.spec == nil || !inst.NeedsCell() || (cell != nil && cell.State == app.CellDead) {
			cell = nil
		}

		var need app.Resources
		if cell != nil {
			if spec := p.specAt(state, inst.Revision); spec != nil {
				need = state.resourcesOf(inst, spec)
			}
			p.capacity.reserve(cell, need, 1)
			if inst.Starting {
				p.capacity.countStarting(cell, state.project, need, 1)
			}
		}

		state.cells = append(state.cells, cell)
		state.reserved = append(state.reserved, need)
	}
}

// release undoes reserve.
func (p *Planner) release(state *appState) {
	for i, cell := range state.cells {
		if cell != nil {
			p.capacity.reserve(cell, state.reserved[i], -1)
			if state.instances[i].Starting {
				p.capacity.countStarting(cell, state.project, state.reserved[i], -1)
			}
		}
	}
	state.cells = state.cells[:0]
}

// specAt returns the app at a revision, or the current one if that revision is unknown.
func (p *Planner) specAt(state *appState, revision uint64) *app.App {
	if a, ok := p.revisions[app.RevisionKey{App: state.name, Number: revision}]; ok {
		return a
	}
	return state.spec
}

// SetCells replaces the cells, and the settings of draining cells.
func (p *Planner) SetCells(cells []app.Cell, drains map[string]app.CellDrain) {
	if len(cells) == len(p.capacity.cells) && maps.Equal(drains, p.drains) && !slices.ContainsFunc(cells, p.cellChanged) {
		return
	}

	p.drains = maps.Clone(drains)
	p.capacity = newClusterCapacity(cells, p.capacity.Options)
	p.capacity.cellsByImage = cellsWithImages(p.capacity, p.images)

	for cell, r := range p.stopping {
		if target := p.capacity.byID[cell]; target != nil {
			p.capacity.reserve(target, r, 1)
		}
	}

	for name, state := range p.apps {
		p.reserve(state)
		p.dirty[name] = state
	}
}

// cellChanged reports whether a cell is new or differs in anything that a plan depends on.
func (p *Planner) cellChanged(c app.Cell) bool {
	cell := p.capacity.byID[c.ID]
	return cell == nil || cell.State != c.State || cell.Draining != c.Draining || cell.Zone != c.Zone || cell.Capacity != c.Capacity ||
		cell.Platform != c.Platform || cell.pressure != pressureOf(c.HostStatus, 0) || cell.DiskFault.Kind != c.DiskFault.Kind ||
		cell.AllowsPrivileged != c.AllowsPrivileged || !cell.SameLabels(&c) || !cell.HostResources.Equal(c.HostResources) ||
		cell.IsDisconnected() != c.IsDisconnected()
}

// SetImages sets the images that each cell already has.
func (p *Planner) SetImages(byCell map[string][]string) {
	p.images = byCell
	p.capacity.cellsByImage = cellsWithImages(p.capacity, byCell)
}

// SetStopping sets the resources on a cell that are still used by instances without a placement.
func (p *Planner) SetStopping(cell string, r app.Resources) {
	if target := p.capacity.byID[cell]; target != nil {
		p.capacity.reserve(target, p.stopping[cell], -1)
		p.capacity.reserve(target, r, 1)
	}
	p.stopping[cell] = r
	if r == (app.Resources{}) {
		delete(p.stopping, cell)
	}
}

// Plan returns the necessary changes; see the function Plan. tasks are all tasks that have not ended.
func (p *Planner) Plan(tasks []Task) Decision {
	p.planState = planState{reasonCache: map[reasonKey]rejection{}, headroomLeft: p.copyHeadroom()}
	for _, cell := range p.capacity.cells {
		cell.movingAway = 0
	}

	apps := slices.SortedFunc(maps.Values(p.dirty), func(a, b *appState) int { return strings.Compare(a.name, b.name) })
	for _, state := range apps {
		p.reconcileApp(state)
	}

	p.capacity.invalidate()
	waiting := p.reserveTasks(tasks)
	guests := p.takeGuests()
	first, rest := prioritize(p.missing)
	p.place(first)
	p.placeTasks(waiting)
	p.place(rest)
	p.place(guests)
	p.place(p.startableReplacements())
	p.placeExtraStarts()
	p.placeOverForks()
	p.capacity.releasePlan()

	for _, state := range apps {
		state.newCells = state.newCells[:0]
		if state.settled {
			delete(p.dirty, state.name)
		}
	}

	d := p.decision
	p.planState = planState{}
	return d
}

// place finds cells for instances, in this order.
func (p *Planner) place(all []pendingInstance) {
	var state *appState
	var spec *app.App
	p.decision.Start = slices.Grow(p.decision.Start, len(all))
	p.capacity.reservations = slices.Grow(p.capacity.reservations, len(all))

	for _, pending := range all {
		if pending.app != state || pending.spec != spec {
			if state != nil {
				p.capacity.end()
			}
			state = pending.app
			spec = pending.spec
			p.beginApp(state, spec)
		}
		p.placeOne(pending)
	}

	if state != nil {
		p.capacity.end()
	}
}

// beginApp prepares the selection of cells for instances of an app.
func (p *Planner) beginApp(state *appState, spec *app.App) {
	p.capacity.begin(spec, false)
	p.capacity.countInstances(state)
	for _, other := range spec.PlacementRules.Avoid {
		p.capacity.excludeCellsOf(p.apps[other])
	}

	for other := range p.avoidedBy[state.name] {
		p.capacity.excludeCellsOf(p.apps[other])
	}
	for guest := range p.guests[state.name] {
		p.capacity.excludeUnfitFor(p.apps[guest].spec)
	}
}

func (p *Planner) placeOne(pending pendingInstance) {
	target, r := p.selectCell(pending)
	if target == nil {
		p.reject(pending, p.explainNoRoom(pending, r))
		return
	}
	if pending.predecessor != nil && !p.removePredecessor(pending) {
		return
	}

	p.capacity.reserveForPlan(reservation{
		cell:      target,
		project:   pending.project(),
		resources: p.additionalResources(pending, target),
		starting:  true,
	})
	if lost := pending.app.lost[pending.index]; lost != nil {
		p.decision.Stop = append(p.decision.Stop, lost.Placement)
	}

	p.countForProject(pending)
	p.capacity.assign(target)
	p.bindSharedVolumes(pending.spec, target.ID)
	p.bindHostPaths(pending, target)
	p.recordHost(pending, target)
	if cap(pending.app.newCells) == 0 {
		pending.app.newCells = make([]*cellCapacity, 0, pending.app.spec.DesiredInstances())
	}

	pending.app.newCells = append(pending.app.newCells, target)
	p.decision.Start = append(p.decision.Start, app.Placement{
		App:      pending.spec.Name,
		Index:    pending.index,
		Cell:     target.ID,
		Revision: pending.spec.Revision,
	})
}

// selectCell returns the best cell for an instance, or nil and the reason.
func (p *Planner) selectCell(pending pendingInstance) (*cellCapacity, rejection) {
	if r := p.waitsForProject(pending); r != (rejection{}) {
		return nil, r
	}
	if p.capacity.startLimitReached() {
		return nil, p.explainUnplaceable(pending.spec)
	}

	affinity := p.pathAffinity(pending.spec, pending.index)
	cell, r := p.selectByAffinity(pending, affinity)
	if cell == nil {
		return nil, r
	}
	if r := p.noContainerForFork(pending, cell); r != (rejection{}) {
		return nil, r
	}
	if h, lacks := affinity.Missing(cell.Cell); lacks {
		why := ", but an app with the same network is on cell " + cell.ID
		if volume, bound := p.boundVolume(pending.spec, pending.index); bound {
			why = fmt.Sprintf(", but its volumes are on cell %[1]s: if cell %[3]s is up, 'ltc volume move %[2]s --to %[3]s' brings them together",
				cell.ID, volume, h.Cell)
		}
		return nil, waitsForPath(h, why)
	}
	return cell, rejection{}
}

// selectByAffinity returns the cell that an instance's network or data requires, or else the best cell.
func (p *Planner) selectByAffinity(pending pendingInstance, paths app.DataAffinity) (*cellCapacity, rejection) {
	if pending.spec.NetworkOf != "" {
		return p.cellWithNetwork(pending)
	}
	if volume, bound := p.boundVolume(pending.spec, pending.index); bound {
		return p.cellWithVolume(pending, volume)
	}
	if volume, bound := p.volumeOfGuest(pending); bound {
		return p.cellWithVolume(pending, volume)
	}
	if len(paths) > 0 {
		return p.cellWithPaths(pending, paths)
	}
	if cell := p.cellNearPaths(pending); cell != nil {
		return cell, rejection{}
	}
	if cell := pending.oldCell; cell != nil && pending.app != nil && len(p.guests[pending.app.name]) > 0 &&
		p.capacity.fits(cell, cell, p.predecessorResources(pending, cell)) {
		return cell, rejection{} // the others would have to move as well
	}
	if cell := p.cellOfProject(pending); cell != nil {
		return p.preferSnapshots(pending, cell), rejection{}
	}
	if cell := p.capacity.best(pending.oldCell); cell != nil {
		return p.preferSnapshots(pending, cell), rejection{}
	}
	if cell := pending.oldCell; pending.predecessor != nil && p.capacity.fits(cell, cell, p.predecessorResources(pending, cell)) {
		return cell, rejection{} // only the old instance's end makes room
	}
	return nil, p.explainUnplaceable(pending.spec)
}

// prioritize sorts pending instances: the first instance of each app, then the rest,
// in both parts larger before smaller. all is ordered by app and index, so it is enough
// to sort runs of the same app.
func prioritize(all []pendingInstance) (first, rest []pendingInstance) {
	ranked := make([]pendingInstance, 0, len(all))
	runs := []pendingRun{}
	for lo := 0; lo < len(all); {
		hi := lo + 1
		for all[lo].index > 0 && hi < len(all) && all[hi].spec == all[lo].spec && all[hi].app == all[lo].app {
			hi++
		}
		runs = append(runs, pendingRun{&all[lo], lo, hi})
		lo = hi
	}

	slices.SortFunc(runs, func(a, b pendingRun) int {
		if c := cmp.Compare(min(a.head.index, 1), min(b.head.index, 1)); c != 0 {
			return c
		}
		if c := cmp.Compare(b.head.spec.MemoryMB, a.head.spec.MemoryMB); c != 0 {
			return c
		}
		return cmp.Compare(a.lo, b.lo)
	})

	n := 0
	for _, r := range runs {
		ranked = append(ranked, all[r.lo:r.hi]...)
		if r.head.index == 0 {
			n = len(ranked)
		}
	}
	return ranked[:n], ranked[n:]
}

// A pendingRun is a run of pending instances of one app: all[lo:hi] in prioritize.
type pendingRun struct {
	head   *pendingInstance
	lo, hi int
}
