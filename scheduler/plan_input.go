package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler/placement"
)

// updatePlanner gives the planner everything that has changed since the last call, and
// returns all cells, valid until the next call, and tasks. The caller holds s.writeMu.
func (s *Scheduler) updatePlanner(cells []app.Cell, now time.Time) ([]app.Cell, []placement.Task) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.planCells = s.completeCells(append(s.planCells[:0], cells...))
	s.emitEarlierDeaths(s.planCells[len(cells):])
	cells = s.planCells
	s.planner.SetCells(cells, s.drains)
	s.planner.SetSnapshotCells(s.hasSnapshots, s.volumeController.NeedsSnapshots)
	s.planner.SetForks(s.cfg.Forks)
	s.updateDraining()
	s.watchEnds = time.Time{}

	for name := range s.index.changedApps {
		placed, unsteady := s.observedInstances(name, now)
		if a, ok := s.apps[name]; ok {
			s.planner.SetApp(name, &a, placed)
		} else {
			s.planner.SetApp(name, nil, placed)
		}
		if !unsteady {
			delete(s.index.changedApps, name)
		}
	}

	if s.index.imagesChanged {
		images := make(map[string][]string, len(s.reports))
		for cell, r := range s.reports {
			images[cell] = r.Images
		}
		s.planner.SetImages(images)
		s.index.imagesChanged = false
	}

	if s.volumes.TakeChanged() || s.index.hostPathsChanged {
		s.planner.SetVolumeCells(s.volumes.Locations())
		s.planner.SetHostPaths(s.hostPaths)
		s.planner.SetHeldVolumes(s.volumes.Held())
		s.index.hostPathsChanged = false
	}

	tasks, attempts := s.taskInput(now)
	for cell := range s.index.changedCells {
		s.planner.SetStopping(cell, s.stoppingResources(cell, attempts))
	}

	clear(s.index.changedCells)
	s.planner.SetHeadroom(s.headroom(tasks, attempts))
	return cells, tasks
}

// firstReportTimeout is how long an instance from an earlier term counts as having open requests, unless its cell reports.
const firstReportTimeout = 5 * time.Second

// observedInstances returns the placements of an app with their observed state. unsteady is
// true if that state can change without a report, because of a timeout.
func (s *Scheduler) observedInstances(name string, now time.Time) (placed []placement.Instance, unsteady bool) {
	placed = make([]placement.Instance, 0, len(s.index.placementsByApp[name]))
	a := s.apps[name]
	for p := range s.placementsOf(name) {
		if p.Ended != nil {
			placed = append(placed, placement.Instance{Placement: p, Health: endedHealth(*p.Ended), CrashReason: p.Ended.Reason})
			continue
		}

		in, known := s.reportedInstance(p)
		d, draining := s.draining[p.ID]
		_, heard := s.reports[p.Cell]
		mayServe := !heard && p.At.Before(s.started) && now.Sub(s.started) < firstReportTimeout

		x := placement.Instance{
			Placement:   p,
			Health:      s.health(in, known),
			Starting:    s.isStarting(p, in, known, now),
			UsedMB:      in.CountedMemoryMB(),
			AsleepMB:    s.asleepMB(&in),
			Crashes:     in.Crashes,
			CrashReason: cmp.Or(in.HookFailure, in.Reason),
			NeverReady:  in.Cause == app.CauseReadyTimeout || in.HookFailure != "",
			Kept:        in.IsKept(),
			Busy:        mayServe || (known && in.Started() && (!draining || d.busy(now))),
		}

		if owesBaseline(&a, in) && x.Health == placement.Healthy {
			x.Health = placement.Unhealthy
		}
		if surveyed(&a) == p.ID {
			x.Busy = true
			unsteady = true
			s.watchUntil(a.Rollout.StartedAt.Add(surveyTimeout))
		}

		unsteady = unsteady || x.Starting || draining || mayServe
		placed = append(placed, x)
	}

	return placed, unsteady
}

// asleepMB returns placement.Instance.AsleepMB. Sleeping forks never keep room from others.
func (s *Scheduler) asleepMB(in *app.Instance) int {
	if !in.Asleep() || (!s.cfg.Overcommit && s.forkParent(in.App) == "") {
		return 0
	}
	return in.AsleepMemoryMB()
}

// stoppingResources returns the resources that are still used on a cell by instances and task attempts that are no
// longer placed there. attempts are the current attempts of tasks.
func (s *Scheduler) stoppingResources(cell string, attempts map[string]bool) (taken app.Resources) {
	for _, in := range s.reports[cell].Instances {
		if s.isStopping(&in, attempts) {
			taken.MemoryMB += in.MemoryMB + in.CountedMemoryMB()
			taken.DiskMB += in.DiskMB
			taken.Containers++
		}
	}
	return taken
}

// isStopping reports whether a reported instance or task attempt is still on the cell, although no longer placed.
func (s *Scheduler) isStopping(in *app.Instance, attempts map[string]bool) bool {
	return s.placements[in.ID] == nil && !attempts[in.ID] && in.State != app.Completed
}

// recordEnded stores the end of instances that are not started again. From then on they take no
// memory, and are not replaced if their cell is lost. The caller holds s.writeMu.
func (s *Scheduler) recordEnded() error {
	var c app.StoreChange
	s.mu.Lock()
	for _, name := range s.index.completedApps {
		s.index.changedApps[name] = true
	}

	s.index.completedApps = nil
	for name := range s.index.changedApps {
		a := s.apps[name]
		for p := range s.placementsOf(name) {
			if in, ok := s.reportedInstance(p); ok && in.State == app.Completed && p.Ended == nil && !awaitsStart(&a, in) {
				in.Host = ""
				if !in.IsKept() {
					in.Cell = ""
				}
				p.Ended = new(in)
				c.PutPlacements = append(c.PutPlacements, p)
			}
		}
	}
	s.mu.Unlock()
	return s.writeEach(c)
}

func endedHealth(in app.Instance) placement.Health {
	if in.Succeeded() || in.Halted() {
		return placement.Healthy
	}
	return placement.Unhealthy
}

func (s *Scheduler) health(in app.Instance, known bool) placement.Health {
	switch {
	case !known, s.knownCells[in.Cell].State == app.CellSuspect:
		return placement.Unknown
	case in.HookFailure != "", in.NotListening && s.replacesListener(in):
		return placement.Unhealthy
	case in.Ready():
		return placement.Healthy
	}
	return placement.Unhealthy
}

// replacesListener reports whether another instance with the index of in accepts connections. The caller holds s.mu.
func (s *Scheduler) replacesListener(in app.Instance) bool {
	for _, o := range s.index.reportedByApp[in.App] {
		if o.Index == in.Index && o.ID != in.ID && o.Up() && !o.Stray &&
			slices.ContainsFunc(o.Listeners, app.Listener.IsPublic) {
			return true
		}
	}
	return false
}

// startingTimeout is the longest that an instance counts as starting. Otherwise instances
// that hang would block others through the start limits.
const startingTimeout = 2 * time.Minute

// isStarting reports whether an instance is neither healthy nor failed yet.
func (s *Scheduler) isStarting(p app.Placement, in app.Instance, known bool, now time.Time) bool {
	if now.Sub(p.At) > startingTimeout || s.knownCells[p.Cell].State == app.CellSuspect {
		return false
	}
	return !known || (in.State == app.Claimed && in.Crashes == 0 && in.Cause != app.CauseDataChanged && in.Cause != app.CauseNewerData)
}

// updateCells replaces the known cells, and deletes the reports of cells that have died.
func (s *Scheduler) updateCells(cells []app.Cell) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.dropUnsupervised(s.isSuperseded)
	if s.cellsUnchanged(cells) {
		return
	}

	before := maps.Clone(s.knownCells)
	for id, c := range s.knownCells {
		c.State = app.CellDead
		c.SlowUntil = time.Time{}
		s.knownCells[id] = c
	}

	for _, c := range cells {
		s.knownCells[c.ID] = c
	}

	needed := map[string]bool{}
	for cell := range s.cellsInUse() {
		needed[cell] = true
	}

	for _, all := range s.unsupervised {
		for _, in := range all {
			needed[in.Cell] = true // so that the cell keeps the tunnel
		}
	}

	for id, c := range s.knownCells {
		if c.State == app.CellDead && before[id].State != app.CellDead {
			s.keepUnsupervised(id)
			s.applyReport(s.reports[id], wire.CellReport{Cell: id})
			s.volumes.ForgetReport(id, s.reports[id])
			delete(s.reports, id)
			s.index.imagesChanged = true
			delete(s.discardStrays, id)
		}

		if before[id].Address != c.Address {
			s.recheckInstances(id)
		}
		if before[id].State != c.State {
			s.rebalanceToNewCell(before[id], c)
			for p := range s.placementsOn(id) {
				s.markAppChanged(p.App)
			}
		}
		if c.State == app.CellDead && !needed[id] {
			delete(s.knownCells, id)
			delete(s.reportedAt, id)
			s.changes.Publish(changes.Cell, id)
		}
		if !sameCell(before[id], c) {
			s.changes.Publish(changes.Cell, id)
		}
	}

	if !maps.EqualFunc(before, s.knownCells, sameCell) {
		s.emitCellEvents(before)
		s.changed.Notify()
	}
}

// cellsUnchanged reports whether the known cells are exactly these.
func (s *Scheduler) cellsUnchanged(cells []app.Cell) bool {
	return len(cells) == len(s.knownCells) && !slices.ContainsFunc(cells, func(c app.Cell) bool {
		known, ok := s.knownCells[c.ID]
		return !ok || !sameCell(known, c)
	})
}

// sameCell reports whether a and b are the same for plans and users.
func sameCell(a, b app.Cell) bool {
	return a.State == b.State && a.SlowUntil.Equal(b.SlowUntil) && a.Capacity == b.Capacity && a.Protocol == b.Protocol &&
		a.Address == b.Address && a.Zone == b.Zone && a.Platform == b.Platform && slices.Equal(a.FloatingAddresses, b.FloatingAddresses) &&
		a.Version == b.Version && a.AllowsPrivileged == b.AllowsPrivileged && a.RunsRouter == b.RunsRouter && a.SameLabels(&b) &&
		a.DisconnectedSince.Equal(b.DisconnectedSince)
}

// allCells adds cells that are in use but missing, and completes each cell from the brain's records and the cell's
// report. A missing cell that was there during this term, or that was seen dying earlier, is dead. Any other may not
// have noticed the start yet, and so is suspect until Config.RestartGrace is over. The caller holds s.mu.
func (s *Scheduler) allCells(cells []app.Cell) []app.Cell {
	return s.completeCells(slices.Clone(cells))
}

// completeCells is allCells in place.
func (s *Scheduler) completeCells(all []app.Cell) []app.Cell {
	if s.listedCells == nil {
		s.listedCells = map[string]bool{}
	}
	known := s.listedCells
	clear(known)
	for i := range all {
		known[all[i].ID] = true
	}

	for cell := range s.cellsInUse() {
		if known[cell] {
			continue
		}
		known[cell] = true
		c := app.Cell{ID: cell, State: app.CellSuspect}
		if _, met := s.knownCells[cell]; met || s.cfg.SeenDead(cell) || time.Since(s.started) >= s.cfg.RestartGrace {
			c.State = app.CellDead
		}
		all = append(all, c)
	}

	for i := range all {
		c := &all[i]
		report := s.reports[c.ID]
		c.DiskFault = report.DiskFault
		c.Draining = s.drains[c.ID].Draining
		c.HostResources = report.HostResources
		c.HostStatus = report.HostStatus
	}
	return all
}

// watchUntil asks for another plan at a time, or sooner. The caller holds s.mu.
func (s *Scheduler) watchUntil(end time.Time) {
	if s.watchEnds.IsZero() || end.Before(s.watchEnds) {
		s.watchEnds = end
	}
}
