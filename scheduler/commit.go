package scheduler

import (
	"maps"
	"reflect"
	"time"

	"lattice/app"
	"lattice/internal/changes"
)

// commit writes c to the store and then applies the change, unless c takes a project beyond a quota or another limit.
// The caller holds s.writeMu.
func (s *Scheduler) commit(c app.StoreChange) error {
	if c.Empty() {
		return nil
	}
	if err := s.admit(c); err != nil {
		return err
	}
	if err := s.checkJobs(c); err != nil {
		return err
	}
	return s.write(c)
}

// write is commit for changes that no limit may refuse: facts that cells report, and steps that carry out an admitted
// change.
func (s *Scheduler) write(c app.StoreChange) error {
	if c.Empty() {
		return nil
	}

	c = s.withServiceDrains(c)
	s.mu.Lock()
	c = s.withConverting(s.withHandovers(s.withHostPaths(c)))
	c = s.withJobSchedules(c)
	s.volumes.Prepare(c.PutVolumes)
	s.mu.Unlock()

	c = s.withAppsRecorded(c)
	s.applyFeatures(c)
	s.addAddresses(c.PutApps)
	if err := s.cfg.Store.Commit(c); err != nil {
		return err
	}

	s.applyCommitted(c)
	return nil
}

// applyCommitted applies a change that has been written to the state in memory.
func (s *Scheduler) applyCommitted(c app.StoreChange) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.records.apply(c)
	if c.PutNetwork != nil {
		s.applyNetwork(*c.PutNetwork)
	}

	for _, name := range c.DeleteApps {
		delete(s.addresses, s.apps[name].Address)
		delete(s.apps, name)
		delete(s.index.globalApps, name)
		delete(s.index.autoRemoved, name)
		delete(s.index.unprovenApps, name)
		s.indexSleeper(name)
		s.markAppChanged(name)
		maps.DeleteFunc(s.revisions, func(k app.RevisionKey, _ app.Revision) bool { return k.App == name })
		maps.DeleteFunc(s.specs, func(k app.RevisionKey, _ *app.App) bool { return k.App == name })
	}

	for _, k := range c.DeleteRevisions {
		delete(s.revisions, k)
		delete(s.specs, k)
	}

	for _, a := range c.PutApps {
		onlyProven := s.index.unprovenApps[a.Name] && !a.Unproven && reflect.DeepEqual(proven(s.apps[a.Name]), a)
		s.apps[a.Name] = a
		s.indexSleeper(a.Name)
		if s.concernsFollower(a.Name) {
			s.followChanged.Notify()
		}
		s.addresses[a.Address] = a.Name
		delete(s.index.globalApps, a.Name)
		if a.Global {
			s.index.globalApps[a.Name] = true
		}

		delete(s.index.autoRemoved, a.Name)
		if a.Origin.AutoRemove {
			s.index.autoRemoved[a.Name] = true
		}

		delete(s.index.unprovenApps, a.Name)
		if a.Unproven {
			s.index.unprovenApps[a.Name] = true
		}
		if onlyProven { // which concerns neither plans nor routers
			s.changes.Publish(changes.App, a.Name)
			continue
		}

		s.markAppChanged(a.Name)
		for p := range s.placementsOf(a.Name) {
			s.notifyCell(p.Cell) // fields that are in force at once have changed
		}
	}

	for _, r := range c.PutRevisions {
		k := app.RevisionKey{App: r.App.Name, Number: r.App.Revision}
		s.revisions[k] = r
		s.specs[k] = &r.App
	}

	s.applyPlacements(c)
	s.applyTasks(c)
	s.volumes.Apply(c)
	s.applyHostPaths(c)
	s.applyWriters(c)
	s.applySecrets(c)
	s.applyLogDrains(c)

	for _, cell := range c.DeleteDrains {
		delete(s.drains, cell)
		s.notifyCell(cell)
		s.changes.Publish(changes.Cell, cell)
	}

	for _, o := range c.PutDrains {
		s.drains[o.Cell] = o
		s.notifyCell(o.Cell)
		s.changes.Publish(changes.Cell, o.Cell)
	}

	s.features = mergeFeatures(s.features, c.PutFeatures)
	for _, p := range c.PutProjects {
		if !reflect.DeepEqual(s.projects[p.Name].Egress, p.Egress) || isOpenFork(s.projects[p.Name]) != isOpenFork(p) {
			for cell := range s.network.Cells {
				s.notifyCell(cell)
			}
		}

		before := s.projects[p.Name]
		s.projects[p.Name] = p
		if p.IsBlank() {
			delete(s.projects, p.Name)
		}
		s.applyFork(before, p)
		if before.SleepAfter != p.SleepAfter || before.SleepMode != p.SleepMode {
			for name := range s.apps {
				s.indexSleeper(name)
			}
		}
		s.followChanged.Notify()
	}

	s.notifySleepGroups()
	s.changed.Notify()
}

func (s *Scheduler) applyPlacements(c app.StoreChange) {
	for _, p := range c.PutPlacements {
		s.putPlacement(p)
		s.checksOf(p.Cell).ran[p.App] = time.Now()
		delete(s.unplaceable, instanceKey{p.App, p.Index})
		s.notifyCell(p.Cell)
	}

	for _, id := range c.DeletePlacements {
		s.notifyCell(s.placements.get(id).Cell)
		s.deletePlacement(id)
		delete(s.draining, id)
	}
}

// notifyCell wakes a cell because its desired state has changed. The caller holds s.mu.
func (s *Scheduler) notifyCell(cell string) {
	s.markCellChanged(cell)
	s.changes.Publish(changes.DesiredState, cell)
}
