package placement

import (
	"cmp"
	"fmt"
	"slices"

	"lattice/app"
)

// startableReplacements returns the replacements that may start now, within the limits of rollouts and drains. Instances that
// are down come first.
func (p *Planner) startableReplacements() []pendingInstance {
	first, rest := prioritize(p.replacements)
	all := slices.Concat(first, rest)
	slices.SortStableFunc(all, func(a, b pendingInstance) int { return cmp.Compare(toInt(b.down), toInt(a.down)) })

	var now []pendingInstance
	for _, pending := range all {
		if !p.waitsForPeer(pending) && p.takeTurn(pending) {
			now = append(now, pending)
		}
	}
	return now
}

// takeTurn counts a replacement against the limits, and reports whether the replacement may proceed.
func (p *Planner) takeTurn(pending pendingInstance) bool {
	state := pending.app
	stopsFirst := pending.predecessor != nil
	appIsBusy := state.changing >= state.maxInFlight()

	if cell := pending.drainedCell; cell != nil {
		if cell.movingAway >= p.maxDrainInFlight(cell.ID) {
			return false
		}

		// An instance that is tied to the cell takes no turn from the others, and has to say why it stays.
		causesGap := stopsFirst && !pending.down && !p.isTiedToCell(pending)
		if causesGap && appIsBusy {
			return false
		}

		cell.movingAway++
		state.changing += toInt(causesGap)
		return true
	}

	// Stopping an instance that is down costs nothing, and members of a quorum may only become healthy together.
	isFree := pending.down && stopsFirst
	if appIsBusy && !isFree {
		return false
	}
	state.changing += toInt(!state.spec.Rollout.Ignores(pending.index))
	return true
}

// isTiedToCell reports whether an instance has data that only its cell has.
func (p *Planner) isTiedToCell(pending pendingInstance) bool {
	_, hasVolume := p.boundVolume(pending.spec, pending.index)
	return hasVolume || slices.ContainsFunc(p.pathAffinity(pending.spec, pending.index), func(places app.HostPaths) bool {
		return !places[0].Shared
	})
}

// waitsForPeer reports whether a rollout must leave a working instance alone, because the instance would have to stop
// first while another instance of the app is down. waitsForPeer also records that reason.
func (p *Planner) waitsForPeer(pending pendingInstance) bool {
	state := pending.app
	old := pending.predecessor
	if old == nil || pending.down || old.Revision == pending.spec.Revision || state.spec.Stopped {
		return false
	}

	if state.down == nil {
		state.down = p.downIndexes(state)
	}
	i := slices.IndexFunc(state.down, func(index int) bool { return index != pending.index })
	if i < 0 {
		return false
	}

	p.decision.Unplaceable = append(p.decision.Unplaceable, app.Unplaceable{
		App:    state.name,
		Index:  pending.index,
		Cause:  app.CausePeer,
		Reason: fmt.Sprintf("waits until instance %d is healthy; 'ltc update %s --ignore-down' proceeds without it", state.down[i], state.name),
	})
	return true
}

// downIndexes returns the indexes of an app that have no healthy instance, in order, and never nil. The result omits
// indexes that the user has chosen to ignore, and indexes that the rollout itself is restarting, which count against
// the rollout's limit instead.
func (p *Planner) downIndexes(state *appState) []int {
	rollout := state.spec.Rollout
	fine := map[int]bool{}
	for i := range state.instances {
		inst := &state.instances[i]
		if state.cells[i] == nil && inst.Ended == nil {
			continue
		}

		spec := p.targetSpec(state, inst.Index)
		wasDown := rollout != nil && slices.Contains(rollout.Down, inst.Index)
		isNew := rollout != nil && inst.Revision == spec.Revision && spec.Revision == state.spec.Revision
		restarting := isNew && !wasDown && inst.Crashes == 0 && state.countsAsChanging(inst, spec)
		if inst.Health == Healthy || restarting {
			fine[inst.Index] = true
		}
	}

	down := []int{}
	for index := range state.spec.PlacedInstances() {
		if !fine[index] && !rollout.Ignores(index) {
			down = append(down, index)
		}
	}
	return down
}
