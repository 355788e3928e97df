package scheduler

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// A cell keeps the old and the new container of an instance apart by itself. This file handles the cases that no cell
// can see: that a service has taken another service's place, and that a container on another cell still writes to
// shared storage.

// checkDataConflicts returns an app.ErrConflict if storing a would start it on data that a sibling still writes to. Apps that
// already run side by side can still be changed. The caller holds s.writeMu.
func (s *Scheduler) checkDataConflicts(a *app.App) error {
	if a.ApplySet == "" || !a.WritesData() {
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	before, exists := s.apps[a.Name]
	for name := range s.apps {
		if s.apps[name].ApplySet != a.ApplySet {
			continue
		}

		for _, other := range s.writingRevisions(name) {
			d, conflicts := a.ConflictingData(&other)
			conflicts = conflicts && a.DesiredInstances() > 0
			if !exists && isUndeclaredRename(a, &other) {
				d, conflicts = a.CommonData(&other)
			}
			if !conflicts {
				continue
			}

			_, sharedBefore := before.CommonData(&other)
			if !sharedBefore || before.DesiredInstances() == 0 || len(s.writingRevisions(a.Name)) == 0 {
				return app.Conflict("%s", app.DataConflictText(a.Name, name, d))
			}
		}
	}

	return nil
}

// isUndeclaredRename reports whether a new app from a client that doesn't send DataPeers is a sibling under another name.
func isUndeclaredRename(a, other *app.App) bool {
	sameJob := a.HasSameRepository(other) && slices.Equal(a.Command, other.Command) && slices.Equal(a.Args, other.Args) &&
		slices.Equal(a.Volumes, other.Volumes)
	return len(a.DataPeers) == 0 && a.IsSibling(other) && !a.MayShareData(other) && sameJob
}

// writingRevisions returns an app at each revision that has a process or is about to get one. The caller holds s.mu.
func (s *Scheduler) writingRevisions(name string) []app.App {
	a := s.apps[name]
	if !(app.Status{App: a, Instances: s.instances(name)}).MayWrite() {
		return nil
	}

	all := []app.App{a}
	for _, in := range s.instances(name) {
		listed := slices.ContainsFunc(all, func(o app.App) bool { return o.Revision == in.Revision })
		if !listed && in.State != app.Completed {
			all = append(all, s.specOf(app.Placement{App: name, Revision: in.Revision}))
		}
	}
	return all
}

// takeoverSnapshot returns app.AppStatus.TakeoverSnapshot for a new app.
func (s *Scheduler) takeoverSnapshot(a *app.App) string {
	if a.ApplySet == "" || a.Origin.OneOff {
		return ""
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range s.volumes.WrittenBy(a) {
		if v.Provisioned && s.volumes.Policy(v).Snapshots {
			return s.NewSnapshotName(app.SnapshotUpdate)
		}
	}
	return ""
}

// GuardData treats a stopped app as if an update had failed, because another app has failed on the same volumes. The
// app only starts again if the volumes still equal the snapshot, or once the user has chosen. The error is
// app.ErrNotFound if there is no such app.
func (s *Scheduler) GuardData(ctx context.Context, name, snapshot, reason string) error {
	_, err := s.changeApp(name, func(a app.App) (app.App, app.StoreChange, error) {
		s.mu.Lock()
		defer s.mu.Unlock()

		if a.GuardsData() { // an earlier attempt may have changed the data before this snapshot was taken
			snapshot = a.Rollout.Data.Snapshot
		}

		now := time.Now().UTC()
		a.Rollout = &app.Rollout{
			RolloutOptions: app.RolloutOptions{Strategy: app.Rolling},
			From:           a.Revision,
			To:             a.Revision,
			State:          app.RolloutFailed,
			Reason:         reason,
			StartedAt:      now,
			EndedAt:        now,
			Data:           app.RolloutData{Snapshot: snapshot, Pending: s.protectedIndexes(&a), Guarded: true},
		}

		var c app.StoreChange
		for p := range s.placementsOf(name) { // a cell only compares the volumes before a container's first start
			c.DeletePlacements = append(c.DeletePlacements, p.ID)
		}
		return a, c, nil
	}, func(_, _ app.App) {
		s.emitAppEvent(ctx, app.EventAppUpdated, name, "%s, so it only starts if its volumes equal the snapshot %s", reason, snapshot)
	})
	return err
}

// unreportedStartTime is how long a cell may take to report a newly assigned instance. Until then, a report without the
// instance doesn't mean that the instance has ended.
const unreportedStartTime = 3 * time.Second

// A stoppingWriter is the stored record with what this term has seen of the instance.
type stoppingWriter struct {
	app.StoppingWriter
	trustedFrom time.Time // only a later report proves that the instance has ended
}

// withHandovers adds to c the deleted placements that may still write to shared storage, and lets c's new placements
// wait for these writers. The caller holds s.mu.
func (s *Scheduler) withHandovers(c app.StoreChange) app.StoreChange {
	for _, id := range c.DeletePlacements {
		p := s.placements.get(id)
		if data := s.sharedStorageOf(p); len(data) > 0 && p.Ended == nil {
			c.PutWriters = append(c.PutWriters, app.StoppingWriter{ID: id, App: p.App, Index: p.Index, Cell: p.Cell, Data: data})
		}
	}
	isDelayed := func(p app.Placement) bool {
		return s.awaitedDependency(p.App) != "" || s.awaitedClient(p.App) != "" || s.awaitedDatabase(p) != ""
	}
	if len(c.PutWriters)+len(s.writers) == 0 && !slices.ContainsFunc(c.PutPlacements, isDelayed) {
		return c
	}

	writers := slices.Clone(c.PutWriters)
	for _, w := range s.writers {
		writers = append(writers, w.StoppingWriter)
	}
	for i, p := range c.PutPlacements {
		if s.placements[p.ID] != nil {
			continue
		}

		spec := s.specOf(p)
		c.PutPlacements[i].Withheld = isDelayed(p) ||
			slices.ContainsFunc(writers, func(w app.StoppingWriter) bool { return s.blocks(w, p, &spec) })
	}
	return c
}

// sharedStorageOf returns the data that a placement writes to, and that other cells may be able to mount. The caller holds s.mu.
func (s *Scheduler) sharedStorageOf(p app.Placement) []app.Data {
	spec := s.specs[app.RevisionKey{App: p.App, Number: p.Revision}]
	if spec == nil || p.Withheld {
		return nil
	}

	return slices.DeleteFunc(spec.WrittenData(p.Index), func(d app.Data) bool {
		// A path may be shared although nobody has said so, and waiting for a cell that answers costs little.
		if d.Kind == app.DataHostPath && slices.Contains(spec.BoundPaths(), d.Path) && !s.cellUnavailable(p.Cell) {
			return false
		}
		isSharedPath := d.Kind == app.DataHostPath && slices.ContainsFunc(s.hostPaths[app.ProjectOf(p.App)], func(h app.HostPath) bool {
			return h.Shared && h.Cell == p.Cell && h.Path == d.Path
		})
		return d.Kind != app.DataNFS && !isSharedPath
	})
}

// applyWriters applies the stopping writers of c to the state in memory. The caller holds s.mu.
func (s *Scheduler) applyWriters(c app.StoreChange) {
	for _, w := range c.PutWriters {
		known := stoppingWriter{StoppingWriter: w}
		if s.index.reportedByApp[w.App][reportKey{w.Cell, w.ID}] == nil {
			known.trustedFrom = time.Now().Add(unreportedStartTime)
		}
		s.writers[w.ID] = known
	}

	for _, id := range c.DeleteWriters {
		delete(s.writers, id)
	}
	if len(c.PutWriters)+len(c.DeleteWriters) > 0 {
		for p := range s.index.withheld.all() {
			s.markAppChanged(p.App)
		}
	}
}

// completeHandovers forgets the writers that have ended, and releases the placements that no longer wait for any. cells
// are the cells in gossip. The caller holds s.writeMu.
func (s *Scheduler) completeHandovers(cells []app.Cell) error {
	var ended, released app.StoreChange

	s.mu.Lock()
	if len(s.writers) > 0 {
		cells = s.allCells(cells)
	}
	for id, w := range s.writers {
		if s.hasEnded(w, cells) {
			ended.DeleteWriters = append(ended.DeleteWriters, id)
		}
	}
	s.mu.Unlock()
	if err := s.writeEach(ended); err != nil {
		return err
	}

	s.mu.Lock()
	for p := range s.index.withheld.all() {
		if s.handoverReason(p) == "" {
			p.Withheld = false
			released.PutPlacements = append(released.PutPlacements, p)
		}
	}
	s.mu.Unlock()
	return s.writeEach(released)
}

// hasEnded reports whether a writer's cell says that it has ended, or the cell's machine is gone. The caller holds s.mu.
func (s *Scheduler) hasEnded(w stoppingWriter, cells []app.Cell) bool {
	if slices.ContainsFunc(cells, func(c app.Cell) bool { return c.ID == w.Cell && c.State == app.CellDead }) {
		return !s.cfg.MachineRuns(w.Cell)
	}

	_, heard := s.reports[w.Cell]
	isListed := s.index.reportedByApp[w.App][reportKey{w.Cell, w.ID}] != nil
	return heard && !isListed && s.reportedAt[w.Cell].After(w.trustedFrom)
}

// handoverReason says what a withheld placement waits for, or "" if it can start. The caller holds s.mu.
func (s *Scheduler) handoverReason(p app.Placement) string {
	if other := s.awaitedDependency(p.App); other != "" {
		return "waiting for " + other + " to start on the restored data"
	}
	if client := s.awaitedClient(p.App); client != "" {
		return "waiting for the later version of " + client + " to stop, which must not write to the restored data"
	}
	if database := s.awaitedDatabase(p); database != "" {
		return "waiting for its database " + database + " to be ready"
	}

	spec := s.specOf(p)
	cell := ""
	for _, w := range s.writers {
		if s.blocks(w.StoppingWriter, p, &spec) {
			cell = max(cell, w.Cell) // the same cell each time
		}
	}
	if cell == "" {
		return ""
	}
	return fmt.Sprintf("waiting for the previous instance on cell %s to stop, because both write to the same data", cell)
}

// awaitedDatabase returns a managed database that a placement is bound to and that isn't ready, or "". A database that a
// user has stopped holds nothing up. The caller holds s.mu.
func (s *Scheduler) awaitedDatabase(p app.Placement) string {
	spec := s.specs[app.RevisionKey{App: p.App, Number: p.Revision}]
	if spec == nil {
		return ""
	}

	for _, name := range spec.BoundServices() {
		database := s.apps[name]
		if !database.IsDatabase() || database.DesiredInstances() == 0 {
			continue
		}

		serves := func(in app.Instance) bool { return in.Accepting() && !s.isUpgrading(name, in) }
		if !slices.ContainsFunc(s.instances(name), serves) {
			return name
		}
	}
	return ""
}

// blocks reports whether a placement has to wait for a writer on another cell. The caller holds s.mu.
func (s *Scheduler) blocks(w app.StoppingWriter, p app.Placement, spec *app.App) bool {
	retired := s.apps[w.App].DesiredInstances() == 0
	return w.Cell != p.Cell && w.Blocks(spec, p.Index, retired)
}

// downIndexes returns the indexes of an app's instances that should be healthy and aren't, in order. The result is
// empty if no instance is healthy, because then there is nothing to protect.
func (s *Scheduler) downIndexes(a app.App) []int {
	s.mu.Lock()
	defer s.mu.Unlock()

	healthy := map[int]bool{}
	for p := range s.placementsOf(a.Name) {
		in, known := s.reportedInstance(p)
		justRestarted := in.Crashes > 0 && time.Since(in.Since) < app.UpdateSettleTime
		if s.health(in, known) == placement.Healthy && !justRestarted {
			healthy[p.Index] = true
		}
	}

	var down []int
	for index := range a.DesiredInstances() {
		if len(healthy) > 0 && !healthy[index] {
			down = append(down, index)
		}
	}
	return down
}

// isUpgrading reports whether an instance of an app is a step in the change of a database, which accepts no clients. The caller holds s.mu.
func (s *Scheduler) isUpgrading(name string, in app.Instance) bool {
	return s.specOf(app.Placement{App: name, Revision: in.Revision}).IsUpgrading()
}
