package placement

import (
	"cmp"
	"fmt"

	"lattice/app"
)

// averageUsage returns the memory in MiB that the measured instances without a limit use on average, or 0.
func averageUsage(instances []Instance) int {
	sum, n := 0, 0
	for i := range instances {
		if mb := instances[i].UsedMB; mb > 0 {
			sum, n = sum+mb, n+1
		}
	}
	return sum / max(1, n)
}

// resourcesOf returns the resources that an instance of the app takes on the cell. spec is the instance's revision.
func (a *appState) resourcesOf(inst *Instance, spec *app.App) app.Resources {
	need := spec.Resources()
	if inst.Ended != nil {
		return need.WithoutProcess()
	}
	need.MemoryMB = cmp.Or(inst.AsleepMB, need.MemoryMB, inst.UsedMB, a.expectedMB)
	return need
}

// withExpectedMemory returns the spec with which a new instance is placed: if spec has no memory limit, a copy that has
// the expected usage as the limit. Until the app changes, that's always the same copy.
func (a *appState) withExpectedMemory(spec *app.App) *app.App {
	if spec.MemoryMB > 0 || a.expectedMB == 0 {
		return spec
	}
	if a.expectedSpec == nil || a.expectedSpec.Revision != spec.Revision {
		a.expectedSpec = new(*spec)
		a.expectedSpec.MemoryMB = a.expectedMB
	}
	return a.expectedSpec
}

// explainNoRoom adds to the reason why no cell has room for an instance. It must be called between begin and end.
func (p *Planner) explainNoRoom(pending pendingInstance, r rejection) rejection {
	state := pending.app
	old := pending.oldInstance
	if r.cause != app.CauseRoom && r.cause != app.CauseVolume {
		return r
	}
	if pending.spec == state.expectedSpec {
		r.reason += "; it has no memory limit, so its actual usage is counted"
	}
	if old != nil && pending.predecessor == nil && old.Revision != pending.spec.Revision && state.spec.Rollout != nil &&
		state.spec.Rollout.State == app.RolloutRunning && p.fitsInPlaceOf(pending, old) {
		r.reason += fmt.Sprintf("; it doesn't fit beside the old instance: 'ltc update %s --strategy recreate' stops that one first", state.name)
	}
	return r
}

// fitsInPlaceOf reports whether an instance would fit on the cell of an old instance if that had stopped.
func (p *Planner) fitsInPlaceOf(pending pendingInstance, old *Instance) bool {
	has := pending.app.resourcesOf(old, p.specAt(pending.app, old.Revision))
	if pending.spec == pending.app.expectedSpec {
		has.MemoryMB = pending.spec.MemoryMB // once all have stopped, nothing is expected
	}
	return p.capacity.fits(pending.oldCell, pending.oldCell, toVector(has))
}
