package scheduler

import (
	"maps"
	"slices"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/placement"
)

// Containers outlive the Lattice process of their cell. When a cell is dead but the machine runs, the cell's instances
// are unsupervised: the plan replaces these instances, but each keeps its routes, names and connections until a
// replacement has taken over.

// Routable is StatusesOf for routers and the private network: it includes unsupervised instances.
func (s *Scheduler) Routable(names []string) (routes []wire.RouteConfig, missing []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, name := range names {
		a, ok := s.apps[name]
		if !ok {
			missing = append(missing, name)
			continue
		}

		all := s.instancesIn(s.routed, name)
		for _, in := range s.unsupervised[name] {
			// A cell that is back has placements before it has reported.
			all = append(slices.DeleteFunc(all, func(other app.Instance) bool { return other.ID == in.ID }), in)
		}

		s.routed = all
		status := app.Status{App: a, Instances: all, Awaited: isAwaited(a, all), PortsClosed: a.ClosesPorts(all), ForkAuth: s.forkAuth(name)}
		status.ForkKey = s.forkKey(name)
		routes = append(routes, wire.NewRouteConfig(status))
	}

	return routes, missing
}

// Inherit takes over the routes of the previous term. Until a cell reports, each of that cell's running instances in
// the routes counts as unsupervised, because that cell may be restarting or dead while the containers work. Call
// Inherit before Run.
func (s *Scheduler) Inherit(routes []wire.RouteConfig) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range routes {
		for _, in := range r.Instances {
			if p := s.placements[in.ID]; p != nil && p.Ended == nil && in.Instance().Up() {
				s.unsupervised[p.App] = append(s.unsupervised[p.App], in.Instance())
			}
		}
	}
}

// Knows reports whether Cells includes the cell.
func (s *Scheduler) Knows(cell string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.knownCells[cell]
	return ok
}

// keepUnsupervised keeps the running instances of a cell that has just died, if its machine runs. The caller holds s.mu.
func (s *Scheduler) keepUnsupervised(cell string) {
	if !s.cfg.MachineRuns(cell) {
		return
	}
	for p := range s.placementsOn(cell) {
		if in, ok := s.reportedInstance(p); ok && in.Up() {
			_, in.Draining = s.draining[p.ID]
			s.unsupervised[p.App] = append(s.unsupervised[p.App], in)
		}
	}
}

// dropUnsupervised removes the unsupervised instances for which drop is true. The caller holds s.mu.
func (s *Scheduler) dropUnsupervised(drop func(app.Instance) bool) {
	for name, all := range s.unsupervised {
		s.unsupervised[name] = slices.DeleteFunc(all, drop)
		if len(s.unsupervised[name]) < len(all) {
			s.publishRoutes(name)
			s.changed.Notify()
		}
	}
	maps.DeleteFunc(s.unsupervised, func(_ string, all []app.Instance) bool { return len(all) == 0 })
}

// isSuperseded reports whether an unsupervised instance must no longer be reached. The caller holds s.mu.
func (s *Scheduler) isSuperseded(in app.Instance) bool {
	a, exists := s.apps[in.App]
	if !exists || in.Index >= a.DesiredInstances() || !s.cfg.MachineRuns(in.Cell) {
		return true
	}

	_, onSharedStorage := s.writers[in.ID]
	hasLocalData := len(a.NamedVolumes()) > 0 || (len(a.BoundPaths()) > 0 && !onSharedStorage)
	if s.placements[in.ID] == nil && hasLocalData {
		return true // the instance's data was given up, so new writes would be lost
	}

	for p := range s.placementsOf(in.App) {
		if p.Index == in.Index && s.health(s.reportedInstance(p)) == placement.Healthy {
			return true
		}
	}
	return false
}

// isUnsupervised reports whether an index of an app has an unsupervised instance. The caller holds s.mu.
func (s *Scheduler) isUnsupervised(name string, index int) bool {
	return slices.ContainsFunc(s.unsupervised[name], func(in app.Instance) bool { return in.Index == index })
}
