package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
)

// SetHostPaths sets where each project has data in paths of the cells' machines. The Planner retains the slices, but
// not the map.
func (p *Planner) SetHostPaths(byProject map[string]app.HostPaths) {
	p.hostPaths = maps.Clone(byProject)
}

// hostPathsOf returns the records of an app's project, including the records that this plan adds.
func (p *Planner) hostPathsOf(spec *app.App) app.HostPaths {
	project := app.ProjectOf(spec.Name)
	if planned, ok := p.newHostPaths[project]; ok {
		return planned
	}
	return p.hostPaths[project]
}

// bindHostPaths records that this plan lets an instance or task write to paths of a cell.
func (p *Planner) bindHostPaths(pending pendingInstance, cell *cellCapacity) {
	if !pending.spec.UsesHost() {
		return
	}
	for _, h := range p.hostPathsOf(pending.spec).Record(pending.spec, pending.index, cell.Cell, pending.task != nil) {
		if p.newHostPaths == nil {
			p.newHostPaths = map[string]app.HostPaths{}
		}
		p.newHostPaths[h.Project] = p.hostPathsOf(pending.spec).With(h)
	}
}

// cellByID returns a cell, or the zero value if it's unknown.
func (p *Planner) cellByID(id string) app.Cell {
	if cell := p.capacity.byID[id]; cell != nil {
		return cell.Cell
	}
	return app.Cell{}
}

// runs reports whether an app exists and isn't stopped.
func (p *Planner) runs(name string) bool {
	state := p.apps[name]
	return state != nil && state.spec != nil && state.spec.DesiredInstances() > 0
}

// pathAffinity returns where an instance, and the instances that use its network, have data in host paths.
func (p *Planner) pathAffinity(spec *app.App, index int) app.DataAffinity {
	if len(p.hostPaths)+len(p.newHostPaths) == 0 {
		return nil
	}
	if state := p.apps[spec.Name]; state != nil && state.spec != nil && state.spec.Global {
		return nil // it may have become global since that revision
	}

	records := p.hostPathsOf(spec)
	affinity := records.Affinity(spec, index, p.cellByID, p.runs)
	for _, guest := range slices.Sorted(maps.Keys(p.guests[spec.Name])) {
		affinity = append(affinity, records.Affinity(p.apps[guest].spec, index, p.cellByID, p.runs)...)
	}
	return affinity
}

// cellWithPaths returns the best cell that has the instance's host paths, or nil and the reason. affinity isn't empty.
func (p *Planner) cellWithPaths(pending pendingInstance, affinity app.DataAffinity) (*cellCapacity, rejection) {
	holders := slices.DeleteFunc(slices.Clone(p.capacity.cells), func(cell *cellCapacity) bool {
		_, lacks := affinity.Missing(cell.Cell)
		return lacks
	})
	if best := p.bestOf(pending, holders); best != nil {
		return best, rejection{}
	}

	startsTooMany := func(cell *cellCapacity) bool {
		return p.capacity.MaxStartsPerCell > 0 && cell.starting >= p.capacity.MaxStartsPerCell
	}
	h := affinity[0][0]
	if i := slices.IndexFunc(affinity, func(places app.HostPaths) bool { return !places[0].Shared }); i >= 0 {
		h = affinity[i][0]
	}

	home := p.capacity.byID[h.Cell]
	switch {
	case slices.ContainsFunc(holders, startsTooMany):
		return nil, reject(app.CauseTurn, "waiting for its turn: too many instances are starting on the cell that has "+h.Path)
	case home == nil || home.State != app.CellAlive:
		return nil, pathCellGone(h)
	case len(holders) == 0:
		other, _ := affinity.Missing(home.Cell)
		return nil, waitsForPath(other, fmt.Sprintf(", but %s is on cell %s", h.Path, h.Cell))
	case home.Draining:
		return nil, waitsForPath(h, fmt.Sprintf(", which is draining, and stays there: 'ltc cell undrain %s' lets it continue", h.Cell))
	}
	return nil, waitsForPath(h, ": "+p.capacity.diagnose(pending.spec, holders).String())
}

// cellNearPaths returns a cell that is likely to have the files of an instance that no record ties to a cell, or nil.
// That is the old container's cell if the instance writes to a host path, or a cell where the project writes a path
// that the instance reads.
func (p *Planner) cellNearPaths(pending pendingInstance) *cellCapacity {
	if !pending.spec.UsesHost() {
		return nil
	}

	var near []*cellCapacity
	if pending.oldCell != nil && len(pending.spec.BoundPaths()) > 0 {
		near = append(near, pending.oldCell)
	}
	for _, h := range p.hostPathsOf(pending.spec).MountedBy(pending.spec) {
		if cell := p.capacity.byID[h.Cell]; cell != nil && !h.Shared && !pending.spec.Global {
			near = append(near, cell)
		}
	}
	return p.bestOf(pending, near)
}

// bestOf returns the best of a few cells, or nil if the instance fits nowhere. The cell of the old container comes
// first.
func (p *Planner) bestOf(pending pendingInstance, cells []*cellCapacity) *cellCapacity {
	fitting := slices.DeleteFunc(slices.Clone(cells), func(cell *cellCapacity) bool {
		return !p.capacity.fits(cell, pending.oldCell, p.predecessorResources(pending, cell))
	})
	if len(fitting) == 0 {
		return nil
	}

	if slices.Contains(fitting, pending.oldCell) {
		return pending.oldCell
	}
	return slices.MinFunc(fitting, func(a, b *cellCapacity) int {
		return cmp.Or(
			cmp.Compare(p.capacity.perCell[a.index], p.capacity.perCell[b.index]),
			cmp.Compare(p.capacity.currentNode(a).cost, p.capacity.currentNode(b).cost),
			cmp.Compare(a.ID, b.ID))
	})
}

// keepForPath reports whether a placement on a missing cell is kept because only that cell has a needed host path.
// keepForPath also records why the instance doesn't run.
func (p *Planner) keepForPath(state *appState, inst *Instance) bool {
	if inst.Index >= state.spec.PlacedInstances() {
		return false
	}

	for _, places := range p.pathAffinity(p.targetSpec(state, inst.Index), inst.Index) {
		i := slices.IndexFunc(places, func(h app.HostPath) bool { return h.Cell == inst.Cell && !h.Shared })
		if i < 0 {
			continue
		}

		state.settled = false
		r := pathCellGone(places[i])
		p.decision.Unplaceable = append(p.decision.Unplaceable, r.of(state.name, inst.Index))
		return true
	}
	return false
}

func pathCellGone(h app.HostPath) rejection {
	return waitsForPath(h, ", which doesn't answer: it waits until the cell is back")
}

// waitsForPath is the reason of an instance that can't run where its data is. why continues the sentence after the cell's name.
func waitsForPath(h app.HostPath, why string) rejection {
	return reject(app.CauseHostPath, fmt.Sprintf("its data in %s is on cell %s%s; 'ltc %s' lets it start elsewhere, without that data, "+
		"and storage that cells share needs --allow-path PATH:shared",
		h.Path, h.Cell, why, h.ForgetCommand())).by(app.ObstacleOwnCell)
}
