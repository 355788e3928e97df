package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
)

// SetVolumeCells sets which cell holds each named volume. Volume affinity keeps an instance on the cell that has the
// volume.
func (p *Planner) SetVolumeCells(at map[app.VolumeKey]string) {
	was := p.volumeCells
	p.volumeCells = maps.Clone(at)
	shared := false
	for _, m := range []map[app.VolumeKey]string{was, at} {
		for key := range m {
			if was[key] == at[key] {
				continue
			}
			shared = shared || key.IsShared()
			if state := p.apps[key.App]; state != nil {
				p.dirty[state.name] = state
			}
		}
	}
	if !shared {
		return
	}

	for name, state := range p.apps {
		if state.spec != nil && slices.ContainsFunc(state.spec.Volumes, func(v app.Volume) bool { return v.Shared }) {
			p.dirty[name] = state
		}
	}
}

// SetHeldVolumes sets the volumes that no instance may use now, with the reason: "is being moved". Instances that use
// these volumes are stopped, and wait.
func (p *Planner) SetHeldVolumes(why map[app.VolumeKey]string) {
	if maps.Equal(p.heldVolumes, why) {
		return
	}
	p.heldVolumes = why
	for name, state := range p.apps {
		if state.spec != nil && len(state.spec.NamedVolumes()) > 0 {
			p.dirty[name] = state
		}
	}
}

// A VolumeNote holds the facts about a volume with snapshots that explain why an instance is waiting.
type VolumeNote struct {
	Copied      bool // other cells have copies
	FailingOver bool
	Leaving     bool   // a drain is going to move the volume
	Stuck       string // why a drain can't move the volume
}

func (n VolumeNote) isDrained() bool { return n.Leaving || n.Stuck != "" }

// SetVolumeNotes sets the notes about volumes. The Planner retains the map.
func (p *Planner) SetVolumeNotes(notes map[app.VolumeKey]VolumeNote) { p.volumeNotes = notes }

// SetSnapshotCells sets which cells can have volumes with snapshots. New volumes for which needed is true go to such a
// cell, if any has room for the instance. Plan calls both functions.
func (p *Planner) SetSnapshotCells(has func(cell string) bool, needed func(spec *app.App, index int) bool) {
	p.hasSnapshots = has
	p.needsSnapshots = needed
}

// preferSnapshots returns the best cell with snapshots if the instance needs snapshots and best lacks support, or else
// best.
func (p *Planner) preferSnapshots(pending pendingInstance, best *cellCapacity) *cellCapacity {
	if p.needsSnapshots == nil || len(pending.spec.NamedVolumes()) == 0 || p.hasSnapshots(best.ID) ||
		!p.needsSnapshots(pending.spec, pending.index) {
		return best
	}

	for _, cell := range p.capacity.cells {
		if p.hasSnapshots(cell.ID) && p.capacity.fits(cell, pending.oldCell, resourceVector{}) &&
			(!p.hasSnapshots(best.ID) || p.capacity.currentNode(cell).cost < p.capacity.currentNode(best).cost) {
			best = cell
		}
	}
	return best
}

// usesHeldVolume reports whether any placement of an index uses a held volume. An instance that has ended doesn't
// count, because removal would make the instance run again. A kept container would lose its files, so the cell only
// stops the process.
func (p *Planner) usesHeldVolume(state *appState, all []*Instance) bool {
	return len(p.heldVolumes) > 0 && slices.ContainsFunc(all, func(inst *Instance) bool {
		return inst.Ended == nil && !inst.Kept && slices.ContainsFunc(p.specAt(state, inst.Revision).NamedVolumes(), func(v app.Volume) bool {
			return p.heldVolumes[v.Key(state.name, inst.Index)] != ""
		})
	})
}

// isAwayFromVolume reports whether a volume of a kept container was moved to another cell.
func (p *Planner) isAwayFromVolume(spec *app.App, inst *Instance) bool {
	return spec.Compose && slices.ContainsFunc(spec.NamedVolumes(), func(v app.Volume) bool {
		cell := p.volumeCells[v.Key(spec.Name, inst.Index)]
		return cell != "" && cell != inst.Cell
	})
}

// volumeCell returns the cell that holds a volume now or after this plan, or "".
func (p *Planner) volumeCell(key app.VolumeKey) string {
	return cmp.Or(p.volumeCells[key], p.newVolumes[key])
}

// boundVolume returns a named volume of an instance, or task, that is on some cell
// already, so that the instance must run there. bound is false if there is none.
func (p *Planner) boundVolume(spec *app.App, index int) (key app.VolumeKey, bound bool) {
	for _, v := range spec.NamedVolumes() {
		if key = v.Key(spec.Name, index); p.volumeCell(key) != "" {
			return key, true
		}
	}
	return key, false
}

// bindSharedVolumes records where this plan creates volumes that other instances may use,
// too.
func (p *Planner) bindSharedVolumes(spec *app.App, cell string) {
	for _, v := range spec.Volumes {
		if key := v.Key(spec.Name, 0); v.Shared && p.volumeCell(key) == "" {
			if p.newVolumes == nil {
				p.newVolumes = map[app.VolumeKey]string{}
			}
			p.newVolumes[key] = cell
		}
	}
}

// cellOfProject returns the cell with the most volumes of the project in which the app
// creates a shared volume, or nil. A later app may need several of them at once.
func (p *Planner) cellOfProject(pending pendingInstance) *cellCapacity {
	i := slices.IndexFunc(pending.spec.Volumes, func(v app.Volume) bool { return v.Shared })
	if i < 0 {
		return nil
	}

	project := pending.spec.Volumes[i].Key(pending.spec.Name, 0).Project
	count := map[string]int{}
	for _, m := range []map[app.VolumeKey]string{p.volumeCells, p.newVolumes} {
		for key, cell := range m {
			if key.Project == project {
				count[cell]++
			}
		}
	}

	var best *cellCapacity
	for _, id := range slices.Sorted(maps.Keys(count)) {
		if cell := p.capacity.byID[id]; cell != nil && (best == nil || count[id] > count[best.ID]) &&
			p.capacity.fits(cell, pending.oldCell, p.predecessorResources(pending, cell)) {
			best = cell
		}
	}
	return best
}

// cellWithVolume returns the cell that holds the instance's volumes, or nil and the reason
// if it can't run there.
func (p *Planner) cellWithVolume(pending pendingInstance, volume app.VolumeKey) (*cellCapacity, rejection) {
	cell := p.volumeCell(volume)
	for _, v := range pending.spec.NamedVolumes() {
		key := v.Key(pending.spec.Name, pending.index)
		if why := p.heldVolumes[key]; why != "" {
			return nil, volumeHeld(key, why)
		}
		if other := p.volumeCell(key); other != "" && other != cell {
			return nil, reject(
				app.CauseVolume, fmt.Sprintf("its volume %s is on cell %s and %s on cell %s: 'ltc volume move %s --to %s' brings them together",
					volume, cell, key, other, key, cell),
			)
		}
	}

	target := p.capacity.byID[cell]
	switch {
	case target == nil || target.State == app.CellDead:
		return nil, p.volumeCellGone(volume, cell)
	case target.State == app.CellSuspect, target.IsDisconnected():
		return nil, reject(
			app.CauseVolume, fmt.Sprintf("its volume %s is on cell %s, which does not answer: it waits for the cell", volume, cell),
		)
	case target.DiskFault.IsBroken():
		return nil, reject(
			app.CauseVolume, fmt.Sprintf("its volume %s is on cell %s, whose disk has failed: 'ltc volumes' says what to do", volume, cell),
		)
	case target.Draining && p.volumeNotes[volume].isDrained() && pending.app != nil && pending.oldInstance == nil &&
		pending.spec.UnmetConstraint(target.Cell) == "" && p.capacity.free(target).covers(toVector(pending.spec.Resources())):
		return target, rejection{} // stopped for a failed move, and must not stay down until a move works
	case target.Draining && p.volumeNotes[volume].Leaving:
		return nil, reject(app.CauseTurn, fmt.Sprintf("its volume %s is being moved off cell %s, which is draining", volume, cell))
	case target.Draining && p.volumeNotes[volume].Stuck != "":
		return nil, reject(app.CauseVolume, fmt.Sprintf("its volume %s can't leave cell %s, which is draining: %s",
			volume, cell, p.volumeNotes[volume].Stuck))
	case target.Draining:
		return nil, reject(
			app.CauseVolume,
			fmt.Sprintf("its volume %s is on cell %s, which is draining, and stays there: "+
				"'ltc volume move %s --to CELL' moves it, 'ltc cell undrain %s' lets it continue",
				volume, cell, volume, cell),
		)
	case p.capacity.fits(target, pending.oldCell, p.predecessorResources(pending, target)):
		return target, rejection{}
	}

	if most := p.capacity.MaxStartsPerCell; most > 0 && target.starting >= most {
		return nil, reject(app.CauseTurn, fmt.Sprintf("waiting for its turn: %s starting on cell %s, which has its volume %s",
			plural(target.starting, "instance is", "instances are"), cell, volume))
	}

	d := p.capacity.diagnose(pending.spec, []*cellCapacity{target})
	return nil, reject(app.CauseVolume, fmt.Sprintf("its volume %s is on cell %s and nowhere else: %s", volume, cell, d)).by(d.obstacle())
}

// volumeHeld is the reason when no instance may use the volume now. A hold ends by itself, so it must fail no wait.
func volumeHeld(volume app.VolumeKey, why string) rejection {
	return reject(app.CauseTurn, fmt.Sprintf("its volume %s %s: it starts when that's done", volume, why))
}

// volumeCellGone is the reason when the cell that holds the volume is gone.
func (p *Planner) volumeCellGone(volume app.VolumeKey, cell string) rejection {
	next := fmt.Sprintf("it waits until the cell is back; 'ltc volume remove %s' abandons the volume, "+
		"and lets it start elsewhere with an empty one", volume)
	switch note := p.volumeNotes[volume]; {
	case note.FailingOver:
		next = "it's failing over to a copy"
	case note.Copied:
		next = fmt.Sprintf("it waits until the cell is back; if a copy is complete, 'ltc volume failover %s' says how much is lost, "+
			"and starts it there", volume)
	}
	return reject(app.CauseVolume, fmt.Sprintf("its volume %s is on cell %s, which is gone: %s", volume, cell, next)).by(app.ObstacleOwnCell)
}

// keepForVolume reports whether a placement on a missing cell is kept because the cell holds the instance's volume.
// keepForVolume also records why the instance doesn't run.
func (p *Planner) keepForVolume(state *appState, inst *Instance) bool {
	if inst.Index >= state.spec.PlacedInstances() {
		return false
	}

	volume, bound := p.boundVolume(p.targetSpec(state, inst.Index), inst.Index)
	if !bound || p.volumeCells[volume] != inst.Cell {
		return false
	}

	state.settled = false
	r := p.volumeCellGone(volume, inst.Cell)
	p.decision.Unplaceable = append(p.decision.Unplaceable, r.of(state.name, inst.Index))
	return true
}

// countsAsChanging reports whether an instance with a volume most likely has just replaced a predecessor that had to
// stop first. The instance then counts against the limit of changing instances.
func (a *appState) countsAsChanging(inst *Instance, spec *app.App) bool {
	r := a.spec.Rollout
	rollingOut := r != nil && !r.Ended()
	return (inst.Starting || rollingOut) && !r.Ignores(inst.Index) && spec.MustHandOver(spec, a.spec.AllowOverlap)
}

// removePredecessor drains or stops the old instance that holds the volume, and reports whether the new instance may
// start now. The start must wait until the old instance has no open requests.
func (p *Planner) removePredecessor(pending pendingInstance) bool {
	pending.app.settled = false
	if inst := pending.predecessor; inst.Busy {
		p.decision.Drain = append(p.decision.Drain, inst.Placement)
		return false
	}
	p.decision.Stop = append(p.decision.Stop, pending.predecessor.Placement)
	return true
}

// predecessorResources returns what becomes free on a cell when the old instance stops.
func (p *Planner) predecessorResources(pending pendingInstance, cell *cellCapacity) resourceVector {
	if pending.predecessor == nil || pending.predecessor.Cell != cell.ID {
		return resourceVector{}
	}
	return toVector(pending.app.resourcesOf(pending.predecessor, p.specAt(pending.app, pending.predecessor.Revision)))
}

// additionalResources returns how much an instance needs on a cell beyond the resources of the old instance that stops
// there.
func (p *Planner) additionalResources(pending pendingInstance, cell *cellCapacity) app.Resources {
	need := pending.spec.Resources()
	has := p.predecessorResources(pending, cell)
	return app.Resources{
		MemoryMB:   max(0, need.MemoryMB-int(has.memory)),
		DiskMB:     max(0, need.DiskMB-int(has.disk)),
		CPUMilli:   max(0, need.CPUMilli-int(has.cpu)),
		Containers: need.Containers - int(has.containers),
	}
}

// addVolumes records that the new volumes of a placement are on its cell.
func (in *Input) addVolumes(p app.Placement) {
	spec := in.Revisions[app.RevisionKey{App: p.App, Number: p.Revision}]
	if spec == nil {
		return
	}
	for _, v := range spec.NamedVolumes() {
		if key := v.Key(p.App, p.Index); in.VolumeCells != nil && in.VolumeCells[key] == "" {
			in.VolumeCells[key] = p.Cell
		}
	}
}
