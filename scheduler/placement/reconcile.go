package placement

import (
	"fmt"
	"iter"
	"slices"

	"lattice/app"
)

// maxRolloutCrashes is how many crashes of one instance at the new revision fail a
// rollout.
const maxRolloutCrashes = 2

// reconcileApp compares an app's placements with the desired state, stops or drains the surplus, and collects the
// instances that are missing or have to be replaced.
func (p *Planner) reconcileApp(state *appState) {
	state.changing = 0
	state.hasOldRevision = false
	state.settled = true
	state.lost = nil
	state.down = nil

	if state.spec == nil {
		for _, inst := range state.instances {
			p.decision.Stop = append(p.decision.Stop, inst.Placement)
		}
		state.settled = false
		return
	}

	if state.spec.Origin.OneOff && len(state.instances) > 0 && state.spec.Instances > 0 {
		return // a replacement would run the command again, even if the cell is drained or lost
	}
	if change, ok := state.rolloutFailure(); ok {
		state.settled = false
		p.decision.Rollouts = append(p.decision.Rollouts, change)
	}

	wanted := state.spec.PlacedInstances()
	before := len(p.missing)
	next := 0
	for index, all := range p.indices(state) {
		if index >= wanted {
			p.remove(state, all)
			continue
		}

		p.addMissing(state, next, index)
		next = index + 1
		switch {
		case p.usesHeldVolume(state, all):
			p.remove(state, all)
		case len(all) > 0:
			p.reconcileIndex(state, index, all)
		}
	}

	p.addMissing(state, next, wanted)
	if state.recreating() && state.hasOldRevision { // all old instances must stop first
		p.missing = p.missing[:before]
	}
	if change, ok := state.rolloutProgress(p); ok {
		state.settled = false
		p.decision.Rollouts = append(p.decision.Rollouts, change)
	}
}

// indices yields each index with the placements on present cells, and stops the other placements. An index whose
// placement is kept because a missing cell holds the volume is yielded without placements. The slice is valid until the
// next iteration.
func (p *Planner) indices(state *appState) iter.Seq2[int, []*Instance] {
	return func(yield func(int, []*Instance) bool) {
		for i := 0; i < len(state.instances); {
			index := state.instances[i].Index
			p.indexInstances = p.indexInstances[:0]
			held := false
			var lost []*Instance

			for ; i < len(state.instances) && state.instances[i].Index == index; i++ {
				switch {
				case state.cells[i] != nil, state.instances[i].Ended != nil:
					p.indexInstances = append(p.indexInstances, &state.instances[i])
				case p.keepForPath(state, &state.instances[i]), p.keepForVolume(state, &state.instances[i]),
					p.keepOnCell(state, &state.instances[i]):
					held = true
				default:
					state.settled = false
					lost = append(lost, &state.instances[i])
				}
			}

			if len(lost) > 0 && !held && len(p.indexInstances) == 0 && state.spec.Compose && index < state.spec.PlacedInstances() {
				held = state.keepLost(lost[0], p.isAwayFromVolume(state.spec, lost[0]))
				lost = lost[1:]
			}

			for _, inst := range lost {
				p.decision.Stop = append(p.decision.Stop, inst.Placement)
			}
			if (held || len(p.indexInstances) > 0) && !yield(index, p.indexInstances) {
				return
			}
		}
	}
}

// keepLost keeps the placement of a Compose service whose cell is gone, because the container's files come back if the
// cell returns. stays reports whether the placement stays for good; otherwise placeOne stops the placement when another
// cell takes over. A service whose volume has failed over follows the volume.
func (a *appState) keepLost(inst *Instance, volumeLeft bool) (stays bool) {
	if (a.spec.Stopped || a.spec.Restart == app.RestartNever) && inst.Revision == a.spec.Revision && !inst.Replace && !volumeLeft {
		return true
	}
	if a.lost == nil {
		a.lost = map[int]*Instance{}
	}
	a.lost[inst.Index] = inst
	return false
}

// keepOnCell reports whether a placement on a missing cell is kept because the app is global. keepOnCell also records
// why the instance doesn't run.
func (p *Planner) keepOnCell(state *appState, inst *Instance) bool {
	cell := p.capacity.byID[inst.Cell]
	if !state.spec.Global || inst.Index >= state.spec.PlacedInstances() || cell == nil || cell.Draining {
		return false
	}
	state.settled = false
	p.decision.Unplaceable = append(p.decision.Unplaceable, app.Unplaceable{
		App:   state.name,
		Index: inst.Index,
		Cause: app.CauseRoom,
		Reason: fmt.Sprintf("it belongs to cell %s, which is gone: it waits until the cell is back; 'ltc cell drain %s' gives up on the cell",
			inst.Cell, inst.Cell),
		Obstacle: app.ObstacleOwnCell,
	})
	return true
}

// addMissing records that the indices from start to end-1 have no placement.
func (p *Planner) addMissing(state *appState, start, end int) {
	if len(p.missing)+end-start > cap(p.missing) { // append grows a large slice by only a quarter, and so copies it often
		p.missing = slices.Grow(p.missing, 2*len(p.missing)+end-start)
	}

	for i := start; i < end; i++ {
		state.settled = false
		p.missing = append(p.missing, pendingInstance{app: state, spec: state.withExpectedMemory(p.targetSpec(state, i)), index: i})
	}
}

// targetSpec returns the spec that the instance with this index should run. Until a
// canary is promoted, only index 0 gets the new revision.
func (p *Planner) targetSpec(state *appState, index int) *app.App {
	revision := state.spec.Revision
	if r := state.spec.Rollout; r != nil && r.Strategy == app.Canary && index > 0 && !r.Ended() {
		revision = r.From
	}
	return p.specAt(state, revision)
}

// recreating reports whether all old instances must stop before new instances start.
func (a *appState) recreating() bool {
	r := a.spec.Rollout
	return r != nil && r.Strategy == app.Recreate && r.State == app.RolloutRunning
}

// reconcileIndex decides which placements of an index to keep, replace and remove. all must not be empty.
func (p *Planner) reconcileIndex(state *appState, index int, all []*Instance) {
	spec := p.targetSpec(state, index)
	old := 0 // all[:old] are outdated
	hasOldRevision := false
	for i, inst := range all {
		if inst.Revision != spec.Revision {
			hasOldRevision = true
			state.hasOldRevision = true
		}
		if inst.Revision != spec.Revision || inst.Replace || (inst.Ended == nil && p.isAwayFromVolume(spec, inst)) ||
			(inst.Ended == nil && !state.spec.Global && (p.capacity.byID[inst.Cell].Draining || p.isLeftBehind(spec, inst))) {
			copy(all[old+1:i+1], all[old:i])
			all[old] = inst
			old++
		}
	}

	outdated, current := all[:old], all[old:]
	switch {
	case len(current) > 0:
		keep := healthiest(current)
		p.removeOthers(state, current, keep)
		if keep.Health == Healthy {
			p.remove(state, outdated)
		} else {
			p.keepUntilReplaced(state, spec, outdated)
			state.changing += toInt(len(outdated) == 0 && state.countsAsChanging(keep, spec))
		}
	case state.recreating() && hasOldRevision: // a replacement within the new revision waits until the old revision is gone
		p.remove(state, slices.DeleteFunc(outdated, func(inst *Instance) bool { return inst.Revision == spec.Revision }))
	default:
		keep := healthiest(outdated)
		p.removeOthers(state, outdated, keep)
		pending := pendingInstance{app: state, spec: spec, index: index, down: keep.Health == Unhealthy}
		if keep.Ended == nil {
			pending.oldInstance = keep
			pending.oldCell = p.capacity.byID[keep.Cell]
			if keep.Revision == spec.Revision && !keep.Replace {
				pending.drainedCell = pending.oldCell
			}
			if p.specAt(state, keep.Revision).MustHandOver(spec, state.spec.AllowOverlap) {
				pending.predecessor = keep
			}
		}
		if pending.predecessor == nil { // otherwise the new instance takes the predecessor's place, whatever the predecessor uses
			pending.spec = state.withExpectedMemory(spec)
		}
		state.settled = false
		p.replacements = append(p.replacements, pending)
	}
}

// keepUntilReplaced keeps the best of the outdated placements until the new placement is healthy, and counts the index
// as changing.
func (p *Planner) keepUntilReplaced(state *appState, spec *app.App, old []*Instance) {
	if len(old) == 0 {
		return
	}

	state.settled = false
	keep := healthiest(old)
	p.removeOthers(state, old, keep)

	if keep.Revision == spec.Revision && !keep.Replace {
		p.capacity.byID[keep.Cell].movingAway++
	} else if !state.spec.Rollout.Ignores(keep.Index) {
		state.changing++
	}
}

// healthiest returns the placement to keep: the healthiest, and the oldest among equals.
func healthiest(all []*Instance) *Instance {
	keep := all[0]
	for _, inst := range all[1:] {
		if inst.Health > keep.Health {
			keep = inst
		}
	}
	return keep
}

// removeOthers removes all placements but one.
func (p *Planner) removeOthers(state *appState, all []*Instance, keep *Instance) {
	for i, inst := range all {
		if inst != keep {
			p.remove(state, all[i:i+1])
		}
	}
}

// remove stops placements. Instances that may have open requests are drained first, by leaving the routers, and stopped
// by a later plan.
func (p *Planner) remove(state *appState, all []*Instance) {
	for _, inst := range all {
		state.settled = false
		if inst.Busy {
			p.decision.Drain = append(p.decision.Drain, inst.Placement)
		} else {
			p.decision.Stop = append(p.decision.Stop, inst.Placement)
		}
	}
}

// maxInFlight returns how many instances may change revision at the same time: by
// default a quarter of them.
func (a *appState) maxInFlight() int {
	if r := a.spec.Rollout; r != nil && r.MaxInFlight > 0 {
		return r.MaxInFlight
	}
	return max(1, a.spec.PlacedInstances()/4)
}

// maxDrainInFlight returns how many instances may leave a draining cell at the same time.
func (p *Planner) maxDrainInFlight(cell string) int {
	if n := p.drains[cell].MaxInFlight; n > 0 {
		return n
	}
	return app.DefaultDrainInFlight
}

// rolloutFailure reports whether a rollout has failed because the new revision keeps
// crashing, or never becomes ready.
func (a *appState) rolloutFailure() (RolloutChange, bool) {
	r := a.spec.Rollout
	if r == nil || r.Ended() || r.From == 0 {
		return RolloutChange{}, false
	}

	for i, inst := range a.instances {
		switch {
		case inst.Revision != r.To || inst.Health != Unhealthy || r.Ignores(inst.Index):
		case inst.Ended != nil:
			return RolloutChange{a.spec.Name, app.RolloutFailed, fmt.Sprintf("instance %d %s", inst.Index, inst.CrashReason)}, true
		case a.cells[i] != nil && inst.NeverReady:
			return RolloutChange{a.spec.Name, app.RolloutFailed, fmt.Sprintf("instance %d: %s", inst.Index, inst.CrashReason)}, true
		case a.cells[i] != nil && inst.Crashes >= maxRolloutCrashes:
			return RolloutChange{
				a.spec.Name, app.RolloutFailed, fmt.Sprintf("instance %d crashed %d times: %s", inst.Index, inst.Crashes, inst.CrashReason),
			}, true
		}
	}

	return RolloutChange{}, false
}

// rolloutProgress reports whether a rollout is done, or a canary is up and waits to be
// promoted or rolled back.
func (a *appState) rolloutProgress(p *Planner) (RolloutChange, bool) {
	r := a.spec.Rollout
	if r == nil || r.State != app.RolloutRunning {
		return RolloutChange{}, false
	}

	awaited := func(from int) int {
		for r.Ignores(from) {
			from++
		}
		return from
	}

	next := awaited(0)
	for i, inst := range a.instances {
		switch {
		case (a.cells[i] == nil && inst.Ended == nil) || inst.Index >= a.spec.PlacedInstances(), r.Ignores(inst.Index):
			continue
		case inst.Index != next || inst.Revision != p.targetSpec(a, next).Revision || inst.Health != Healthy || inst.Replace:
			return RolloutChange{}, false
		}
		next = awaited(next + 1)
	}
	if next < a.spec.PlacedInstances() {
		return RolloutChange{}, false
	}

	state := app.RolloutDone
	if r.Strategy == app.Canary && a.spec.PlacedInstances() > 1 {
		state = app.RolloutPaused
	}
	return RolloutChange{App: a.spec.Name, State: state}, true
}
