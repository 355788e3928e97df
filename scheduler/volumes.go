package scheduler

import (
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/scheduler/cellreport"
	"lattice/scheduler/volumes"
)

// Volumes returns the controller of the cluster's named volumes.
func (s *Scheduler) Volumes() *volumes.Controller { return s.volumeController }

// newVolumes connects package volumes to s.
func newVolumes(s *Scheduler, settings app.VolumeSettings) (*volumes.State, *volumes.Controller) {
	state := volumes.NewState(volumeHost{s}, settings)
	return state, volumes.NewController(state, volumes.Config{
		WriteMu:        &s.writeMu,
		Mu:             &s.mu,
		Writer:         volumeHost{s},
		Changed:        s.Changed,
		EditedProjects: s.cfg.EditedProjects,
		EmitEvent:      s.cfg.EmitEvent,
		Log:            s.cfg.Log,
	})
}

// volumeHost implements volumes.Cluster and volumes.Writer, which document its methods and the locks that their callers hold.
type volumeHost struct{ s *Scheduler }

func (h volumeHost) OnlyBrain() string {
	if h.s.cfg.OnlyBrain == nil {
		return ""
	}
	return h.s.cfg.OnlyBrain()
}

func (h volumeHost) View() volumes.View {
	return volumes.View{
		Apps:         h.s.apps,
		Specs:        h.s.specs,
		Tasks:        h.s.tasks.byName,
		ActiveTasks:  h.s.tasks.active,
		Schedules:    h.s.tasks.schedules,
		Projects:     h.s.projects,
		HostPaths:    h.s.hostPaths,
		Cells:        h.s.knownCells,
		Reports:      h.s.reports,
		ReportedAt:   h.s.reportedAt,
		Drains:       h.s.drains,
		TermStart:    h.s.started,
		RestartGrace: h.s.cfg.RestartGrace,
	}
}

func (h volumeHost) StoreID() string                           { return h.s.cfg.Store.ID() }
func (h volumeHost) Accounts() []app.Principal                 { return h.s.cfg.Accounts() }
func (h volumeHost) RequestPlan()                              { h.s.planRequested.Notify() }
func (h volumeHost) NotifyCell(cell string)                    { h.s.notifyCell(cell) }
func (h volumeHost) Warn(cell string, o cellreport.Objections) { h.s.warnOfObjections(cell, o) }

func (h volumeHost) Cells() []app.Cell {
	return h.s.completeCells(slices.Collect(maps.Values(h.s.knownCells)))
}

func (h volumeHost) PlacementsUsing(v app.StoredVolume) (all []app.Placement) {
	for p := range h.s.placementsOn(v.Cell) {
		if h.usesVolume(p, v) {
			all = append(all, p)
		}
	}
	return all
}

func (h volumeHost) InstanceUsing(v app.StoredVolume, held bool) string {
	placed := h.s.placementsOn(v.Cell)
	if !v.IsShared() {
		placed = h.s.placementsOf(v.App)
	}

	for p := range placed {
		if p.Cell == v.Cell && p.Ended == nil && !h.isSuspended(p, held) && h.usesVolume(p, v) {
			return fmt.Sprintf("instance %d of app %s", p.Index, p.App)
		}
	}

	for i := range h.s.reports[v.Cell].Instances {
		in := &h.s.reports[v.Cell].Instances[i]
		if in.State != app.Completed && in.Task == nil && h.s.placements[in.ID] == nil &&
			((in.App == v.App && in.Index == v.Index) || h.usesVolume(app.Placement{App: in.App, Index: in.Index, Revision: in.Revision}, v)) {
			return in.Name() + ", which is still stopping"
		}
	}
	return ""
}

func (h volumeHost) CanRun(spec *app.App, index int, c app.Cell) bool {
	if spec.Global || spec.UnmetConstraint(c) != "" {
		return false
	}
	if _, lacks := h.s.missingPath(spec, index, c); lacks {
		return false
	}

	for _, other := range spec.PlacementRules.Avoid {
		for p := range h.s.placementsOf(other) {
			if p.Cell == c.ID && p.NeedsCell() {
				return false
			}
		}
	}

	if spec.OnlyOnePerCell() {
		for p := range h.s.placementsOf(spec.Name) {
			if p.Cell == c.ID && p.Index != index {
				return false
			}
		}
	}
	return true
}

func (h volumeHost) Needs(group []app.StoredVolume, name string) (placed, unplaced app.Resources) {
	uses := func(p app.Placement) bool {
		return slices.ContainsFunc(group, func(v app.StoredVolume) bool { return h.usesVolume(p, v) })
	}

	hasPlace := map[int]bool{}
	for p := range h.s.placementsOf(name) {
		hasPlace[p.Index] = true
		if p.Cell == group[0].Cell && p.Ended == nil && uses(p) {
			spec := h.s.specOf(p)
			placed.Add(spec.Resources(), 1)
		}
	}

	a := h.s.apps[name]
	for index := range a.DesiredInstances() {
		if !hasPlace[index] && uses(app.Placement{App: name, Index: index, Revision: a.Revision}) {
			unplaced.Add(a.Resources(), 1)
		}
	}
	return placed, unplaced
}

func (h volumeHost) HasRoom(cell string, need app.Resources) bool {
	has, used := h.s.knownCells[cell].Capacity, h.s.usageOf(cell).reserved
	covers := func(has, used, need int) bool { return need == 0 || has == 0 || used+need <= has }
	return h.s.hasRoomToRun(cell, need) &&
		covers(has.DiskMB, used.DiskMB, need.DiskMB) && covers(has.Containers, used.Containers, need.Containers)
}

func (h volumeHost) Commit(c app.StoreChange) error      { return h.s.commit(c) }
func (h volumeHost) WriteEach(c app.StoreChange) error   { return h.s.writeEach(c) }
func (h volumeHost) CheckQuotas(c app.StoreChange) error { return h.s.checkQuotas(c) }

func (h volumeHost) WriteSteps(steps []volumes.Step) error {
	return inBatches(func(limit int) (bool, error) {
		var all volumes.Step
		rest := steps
		for _, step := range take(&rest, &limit) {
			all.Change.PutVolumes = append(all.Change.PutVolumes, step.Change.PutVolumes...)
			all.Change.DeleteVolumes = append(all.Change.DeleteVolumes, step.Change.DeleteVolumes...)
			all.Change.PutPlacements = append(all.Change.PutPlacements, step.Change.PutPlacements...)
			all.Change.DeletePlacements = append(all.Change.DeletePlacements, step.Change.DeletePlacements...)
			all.Events = append(all.Events, step.Events...)
		}

		if err := h.s.write(all.Change); err != nil || all.Change.Empty() {
			return false, err
		}

		steps = rest
		h.s.mu.Lock()
		h.s.dropUnsupervised(h.s.isSuperseded)
		h.s.mu.Unlock()

		for _, e := range all.Events {
			h.s.cfg.Log.Info(e.Kind, "app", e.App, "cell", e.Cell, "reason", e.Message)
			h.s.cfg.EmitEvent(e)
		}

		h.s.planRequested.Notify()
		return len(steps) > 0, nil
	})
}

// usesVolume reports whether the instance of a placement mounts v.
func (h volumeHost) usesVolume(p app.Placement, v app.StoredVolume) bool {
	spec := h.s.specOf(p)
	return slices.ContainsFunc(spec.NamedVolumes(), func(m app.Volume) bool { return v.Is(m.Key(p.App, p.Index)) })
}

// isSuspended reports whether the process of a placement has ended because a volume is held.
func (h volumeHost) isSuspended(p app.Placement, held bool) bool {
	in, _ := h.s.reportedInstance(p)
	return held && in.IsKept() && in.GUID == "" && in.Cause == app.CauseVolume
}
