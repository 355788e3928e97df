package scheduler

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
)

// withHostPaths adds to c where its new placements and task attempts are going to write. The caller holds s.mu.
func (s *Scheduler) withHostPaths(c app.StoreChange) app.StoreChange {
	r := pathRecorder{scheduler: s}
	for _, p := range c.PutPlacements {
		was := s.placements[p.ID]
		startsAgain := was != nil && was.Ended != nil && p.Ended == nil
		if was == nil || startsAgain {
			r.addPlacement(p)
		}
	}
	for _, t := range c.PutTasks {
		attempt := t.CurrentAttempt()
		if attempt != nil && len(t.Attempts) > len(s.tasks.byName[t.Name].Attempts) {
			r.add(&t.App, 0, attempt.Cell, true)
		}
	}

	c.PutHostPaths = slices.AppendSeq(c.PutHostPaths, maps.Values(r.changed))
	return c
}

// A pathRecorder collects new records of host paths. Its user holds the scheduler's mu.
type pathRecorder struct {
	scheduler *Scheduler
	byProject map[string]app.HostPaths // the stored records, with the changes applied
	changed   map[string]app.HostPath  // by key
}

func (r *pathRecorder) addPlacement(p app.Placement) {
	spec := r.scheduler.specs[app.RevisionKey{App: p.App, Number: p.Revision}]
	if spec != nil && spec.UsesHost() {
		r.add(new(r.scheduler.specOf(p)), p.Index, p.Cell, false)
	}
}

func (r *pathRecorder) add(a *app.App, index int, cell string, isTask bool) {
	if r.changed == nil {
		r.changed = map[string]app.HostPath{}
		r.byProject = maps.Clone(r.scheduler.hostPaths)
	}

	on := app.Cell{ID: cell, HostResources: r.scheduler.reports[cell].HostResources}
	for _, h := range r.byProject[app.ProjectOf(a.Name)].Record(a, index, on, isTask) {
		r.byProject[h.Project] = r.byProject[h.Project].With(h)
		r.changed[h.Key()] = h
	}
}

// updateHostPaths stores which paths the cells now declare shared, and adds the missing records of placements that were
// adopted. The caller holds s.writeMu.
func (s *Scheduler) updateHostPaths() error {
	var c app.StoreChange
	r := pathRecorder{scheduler: s}

	s.mu.Lock()
	for _, all := range s.hostPaths {
		for _, h := range all {
			report, heard := s.reports[h.Cell]
			if heard && h.Shared != report.HostResources.IsShared(h.Path) {
				h.Shared = !h.Shared
				c.PutHostPaths = append(c.PutHostPaths, h)
			}
		}
	}

	if !s.pathsRecorded {
		for p := range s.placements.all() {
			r.addPlacement(p)
		}
	}
	s.mu.Unlock()

	c.PutHostPaths = slices.AppendSeq(c.PutHostPaths, maps.Values(r.changed))
	if err := s.writeEach(c); err != nil {
		return err
	}
	s.pathsRecorded = true
	return nil
}

// applyHostPaths applies the host paths of c to the state in memory. The caller holds s.mu.
func (s *Scheduler) applyHostPaths(c app.StoreChange) {
	if len(c.PutHostPaths)+len(c.DeleteHostPaths) == 0 {
		return
	}

	changed := map[string]bool{}
	for _, h := range c.PutHostPaths {
		s.hostPaths[h.Project] = s.hostPaths[h.Project].With(h)
		changed[h.Project] = true
	}
	for _, h := range c.DeleteHostPaths {
		s.hostPaths[h.Project] = slices.DeleteFunc(slices.Clone(s.hostPaths[h.Project]), func(o app.HostPath) bool {
			return o.Path == h.Path && o.Cell == h.Cell
		})
		changed[h.Project] = true
	}

	s.index.hostPathsChanged = true
	for name := range s.apps {
		if changed[app.ProjectOf(name)] && len(s.apps[name].Volumes) > 0 {
			s.markAppChanged(name)
		}
	}
}

// missingPath returns data in a host path that an instance needs and a cell lacks. The caller holds s.mu.
func (s *Scheduler) missingPath(a *app.App, index int, c app.Cell) (missing app.HostPath, lacks bool) {
	known := func(id string) app.Cell { return s.knownCells[id] }
	runs := func(name string) bool { return s.apps[name].DesiredInstances() > 0 }
	return s.hostPaths[app.ProjectOf(a.Name)].Affinity(a, index, known, runs).Missing(c)
}

// ForgetHostPath deletes the records that a project has data in or below a directory of a cell, so that the project's
// instances may start on other cells. No file is touched, and nothing is stopped. The error is app.ErrNotFound if there
// is no such record.
func (s *Scheduler) ForgetHostPath(ctx context.Context, project, path, cell string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	var c app.StoreChange
	s.mu.Lock()
	for _, h := range s.hostPaths[project] {
		if h.Cell == cell && path != "" && app.IsWithin(h.Path, path) {
			c.DeleteHostPaths = append(c.DeleteHostPaths, h)
		}
	}
	s.mu.Unlock()
	if c.Empty() {
		return fmt.Errorf("data of project %.100q in %.200q on cell %.100q %w: "+
			"'ltc status APP' shows where an app has its data, and --project chooses another project",
			project, path, cell, app.ErrNotFound)
	}

	if err := s.commit(c); err != nil {
		return err
	}
	s.cfg.EmitEvent(app.Event{
		Kind:    app.EventVolumeRemoved,
		Cell:    cell,
		Index:   app.NoIndex,
		Actor:   app.ActorFromContext(ctx),
		Message: fmt.Sprintf("project %s no longer depends on %s of cell %s; the files stay there", project, path, cell),
	})
	s.planRequested.Notify()
	return nil
}
