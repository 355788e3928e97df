package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// Status returns an app with its instances. A removed app is still returned, with only the name set, until the last
// instance has stopped; then the error is app.ErrNotFound.
func (s *Scheduler) Status(name string) (app.Status, error) { return s.StatusIn(nil, name) }

// StatusIn is Status, with the instances in the memory of buffer if they fit. The caller owns that slice either way.
func (s *Scheduler) StatusIn(buffer []app.Instance, name string) (app.Status, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, known := s.apps[name]
	st := s.statusIn(buffer, a, name)
	if !known && len(st.Instances) == 0 {
		return app.Status{}, fmt.Errorf("app %q %w", name, app.ErrNotFound)
	}
	st.App.Name = name
	return st, nil
}

// Statuses returns all apps by name.
func (s *Scheduler) Statuses() []app.Status { return s.ProjectStatuses("") }

// ProjectStatuses returns the apps of a project, or with "" of all projects, by name.
func (s *Scheduler) ProjectStatuses(project string) []app.Status {
	s.mu.Lock()
	defer s.mu.Unlock()

	names := namesIn(s.apps, project)
	sts := make([]app.Status, 0, len(names))
	for _, name := range names {
		sts = append(sts, s.status(s.apps[name], name))
	}
	return sts
}

// namesIn returns the sorted keys of a map by unique name that belong to a project, or with "" all of them.
func namesIn[T any](byName map[string]T, project string) (names []string) {
	for name := range byName {
		if project == "" || app.ProjectOf(name) == project {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// StatusesOf returns the apps with the given names, and the names that match no app.
func (s *Scheduler) StatusesOf(names []string) (sts []app.Status, missing []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, name := range names {
		if a, ok := s.apps[name]; ok {
			sts = append(sts, s.status(a, name))
		} else {
			missing = append(missing, name)
		}
	}
	return sts, missing
}

// status returns the status of an app. The caller holds s.mu.
func (s *Scheduler) status(a app.App, name string) app.Status { return s.statusIn(nil, a, name) }

func (s *Scheduler) statusIn(buffer []app.Instance, a app.App, name string) app.Status {
	all := s.instancesIn(buffer, name)
	return app.Status{
		App:         a,
		Instances:   all,
		Awaited:     isAwaited(a, all),
		PortsClosed: a.ClosesPorts(all),
		HostPaths:   s.hostPaths[app.ProjectOf(name)].MountedBy(&a),
		ForkOf:      s.forkParent(name),
		ForkAuth:    s.forkAuth(name),
		ForkKey:     s.forkKey(name),
	}
}

// isAwaited reports whether no instance takes requests, but an instance is starting, or is leaving so that a successor
// can start.
func isAwaited(a app.App, instances []app.Instance) bool {
	awaited := false
	for _, in := range instances {
		switch {
		case in.Stray || in.Index >= a.DesiredInstances(), in.Cause == app.CauseDataChanged && !a.RestoresData(time.Now()):
		case in.Cause == app.CauseNewerData:
		case in.Leaving(), in.OnItsWay():
			awaited = true
		case in.Routable(app.UDP): // whether it listens or not
			return false
		}
	}
	return awaited
}

// CellsWithoutReport returns the cells that have placements but haven't sent a report since
// the brain started.
func (s *Scheduler) CellsWithoutReport() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	missing := map[string]bool{}
	for cell := range s.index.placementsByCell {
		if _, ok := s.reports[cell]; !ok {
			missing[cell] = true
		}
	}
	return slices.Sorted(maps.Keys(missing))
}

// instances returns the instances of an app by index, whether reported, placed but not reported yet, or unplaceable.
// The result is never nil. The caller holds s.mu.
func (s *Scheduler) instances(name string) []app.Instance {
	return s.instancesIn(nil, name)
}

// instancesIn is instances, in the memory of buffer if they fit.
func (s *Scheduler) instancesIn(buffer []app.Instance, name string) []app.Instance {
	if buffer == nil {
		buffer = []app.Instance{}
	}

	placed := s.index.placementsByApp[name]
	all := slices.Grow(buffer[:0], max(len(placed), s.apps[name].DesiredInstances()))
	for key, reported := range s.index.reportedByApp[name] {
		if p := placed[key.id]; (p == nil || p.Cell != key.cell) && !reported.Stray && reported.Task == nil {
			in := *reported
			in.Stopping = true // even if the cell doesn't know that yet
			all = append(all, in)
		}
	}

	a := s.apps[name]
	for _, p := range placed.sorted() { // so that the instances, which are much larger, are mostly in order
		in, ok := s.reportedInstance(*p)
		if p.Ended != nil {
			if !in.IsKept() || in.State != app.Completed { // otherwise the report may know more
				in = *p.Ended
			}
			all = append(all, in)
			continue
		}

		if !ok {
			in = app.Instance{ID: p.ID, App: p.App, Index: p.Index, Revision: p.Revision, Cell: p.Cell, State: app.Claimed, Since: p.At}
		}
		if p.Withheld {
			in.Reason = s.handoverReason(*p)
			in.Cause = app.CauseVolume
		}
		if a.Compose {
			in = s.withOrders(&a, in, ok)
		}
		if why := s.unplaceable[instanceKey{p.App, p.Index}]; !ok && why.Reason != "" && s.cellUnavailable(p.Cell) && !in.Halted() {
			continue // waits for the volume's cell; withUnclaimed adds the instance with the reason
		}

		if d, ok := s.draining[p.ID]; ok {
			in.Draining = true
			in.OpenRequests = d.open
			in.DrainUntil = d.until
		}

		if r := s.unplaceable[instanceKey{p.App, p.Index}]; r.Reason != "" && in.Started() {
			in.Reason = r.Reason
			in.Cause = r.Cause
			in.Obstacle = r.Obstacle
			if r.Cause == app.CauseHostPath {
				in.Reason = "stays where it is: " + r.Reason
			} else if in.WaitsForRoom() {
				in.Reason = "waits for room to move to: " + r.Reason
			}
		}
		all = append(all, in)
	}

	s.explainUnreplaced(all, &a)
	all = s.withUnclaimed(all, name)
	app.SortInstances(all, a.Revision)
	return all
}

// explainUnreplaced marks the stopped and crashed containers of old revisions whose successors fit on no cell. The
// caller holds s.mu.
func (s *Scheduler) explainUnreplaced(all []app.Instance, a *app.App) {
	for i := range all {
		in := &all[i]
		r := s.unplaceable[instanceKey{in.App, in.Index}]
		fitsNowhere := r.Reason != "" && r.Cause != app.CauseTurn && r.Cause != app.CausePeer
		if !fitsNowhere || in.Revision == a.Revision {
			continue
		}

		switch {
		case a.Compose && a.Stopped && in.State == app.Completed:
			in.Reason = "can't be replaced: " + r.Reason
		case in.Restarting():
			in.Reason += ", and can't be replaced: " + r.Reason
		default:
			continue
		}
		in.Obstacle = r.Obstacle
		in.Irreplaceable = true
	}
}

// withUnclaimed adds the desired instances that have no cell, with the reason.
func (s *Scheduler) withUnclaimed(all []app.Instance, name string) []app.Instance {
	a := s.apps[name]
	placed := make([]bool, a.PlacedInstances())
	for _, in := range all {
		if (!in.Stopping || (in.IsKept() && s.placements[in.ID] != nil)) && in.Index < len(placed) {
			placed[in.Index] = true
		}
	}

	for i, ok := range placed {
		if !ok {
			r := s.unplaceable[instanceKey{name, i}]
			if r.Reason != "" && s.isUnsupervised(name, i) {
				r.Reason += "; until then its old container keeps its routes and connections, because that machine still answers"
			}
			all = append(all, app.Instance{
				App:      name,
				Index:    i,
				Revision: a.Revision,
				State:    app.Unclaimed,
				Reason:   r.Reason,
				Cause:    r.Cause,
				Obstacle: r.Obstacle,
				Since:    cmp.Or(r.since, a.CreatedAt), // without a reason, it is placed within moments
			})
		}
	}

	return all
}

// Cells returns all cells by ID with their reserved resources. Dead cells are included while any placements remain
// there.
func (s *Scheduler) Cells() []app.Cell {
	s.mu.Lock()
	defer s.mu.Unlock()

	cells := make([]app.Cell, 0, len(s.knownCells))
	for _, id := range slices.Sorted(maps.Keys(s.knownCells)) {
		c := s.knownCells[id]
		c.Used = s.usageOf(id).reserved
		c.Draining = s.drains[id].Draining
		c.HostStatus = s.reports[id].HostStatus
		c.DiskFault = s.reports[id].DiskFault
		c.VolumesUnknown = c.HostStatus != nil && s.reports[id].Volumes == nil
		c.HostResources = s.reports[id].HostResources
		c.UnlimitedMB = s.usageOf(id).unlimitedMB
		c.NoSnapshots = s.reports[id].NoSnapshots
		c.Used.MemoryMB += c.UnlimitedMB
		cells = append(cells, c)
	}

	return cells
}

// InstanceCounts returns the number of running and starting instances on each cell.
func (s *Scheduler) InstanceCounts() map[string]app.InstanceCount {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := make(map[string]app.InstanceCount, len(s.knownCells))
	for id := range s.knownCells {
		counts[id] = s.usageOf(id).instances
	}
	return counts
}

// Usage returns the total resource usage of instances, for every app.
func (s *Scheduler) Usage() map[string]app.InstanceUsage {
	s.mu.Lock()
	defer s.mu.Unlock()

	byApp := make(map[string]app.InstanceUsage, len(s.apps))
	for name := range s.apps {
		byApp[name] = app.InstanceUsage{}
	}

	add := func(u app.InstanceUsage, in *app.Instance) app.InstanceUsage {
		return app.InstanceUsage{
			MemoryBytes: u.MemoryBytes + in.MemoryBytes,
			CPUPercent:  u.CPUPercent + in.CPUPercent,
			DiskBytes:   u.DiskBytes + in.DiskBytes,
		}
	}

	for _, r := range s.reports {
		for i := range r.Instances {
			in := &r.Instances[i]
			if sum, known := byApp[in.App]; known && !in.Stray && in.Task == nil {
				byApp[in.App] = add(sum, in)
			}
		}
	}
	return byApp
}

// AppStatuses returns the status of every app by name. Unlike Statuses, AppStatuses doesn't look at instances.
func (s *Scheduler) AppStatuses() map[string]app.AppStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]app.AppStatus, len(s.apps))
	for name := range s.apps {
		all[name] = s.apps[name].AppStatus
	}
	return all
}

// cellUsage summarizes what is placed on a cell.
type cellUsage struct {
	reserved    app.Resources
	unlimitedMB int           // see app.Cell
	byForks     app.Resources // the part of reserved and unlimitedMB that the running instances of forks have
	instances   app.InstanceCount
}

// usageOf returns the usage of a cell from the cache or counts it. The caller holds s.mu.
func (s *Scheduler) usageOf(cell string) cellUsage {
	if u, known := s.index.usageByCell[cell]; known {
		return u
	}

	var u cellUsage
	for p := range s.placementsOn(cell) {
		a := s.specOf(p)
		if p.Ended != nil {
			u.reserved.Add(a.Resources().WithoutProcess(), 1)
			continue
		}

		in, known := s.reportedInstance(p)
		need := a.Resources()
		unlimitedMB := 0
		if a.MemoryMB == 0 {
			unlimitedMB = cmp.Or(s.asleepMB(&in), in.CountedMemoryMB())
		} else {
			need.MemoryMB = cmp.Or(s.asleepMB(&in), need.MemoryMB)
		}

		u.reserved.Add(need, 1)
		u.unlimitedMB += unlimitedMB
		if s.forkParent(p.App) != "" {
			u.byForks.Add(need, 1)
			u.byForks.MemoryMB += unlimitedMB
		}

		switch {
		case !known || (in.State == app.Claimed && !in.Stopping):
			u.instances.Claimed++
		case in.Up():
			u.instances.Running++
		}
	}

	for name := range s.tasks.active {
		t := s.tasks.byName[name]
		if cur := t.CurrentAttempt(); cur != nil && cur.Cell == cell {
			u.reserved.Add(t.App.Resources(), 1)
			if t.App.MemoryMB == 0 {
				u.unlimitedMB += s.attemptMemoryMB(name, cur)
			}
		}
	}

	s.index.usageByCell[cell] = u
	return u
}

// specOf returns the app at the revision of a placement. The caller holds s.mu.
func (s *Scheduler) specOf(p app.Placement) app.App {
	now := s.apps[p.App]
	if then, ok := s.specs[app.RevisionKey{App: p.App, Number: p.Revision}]; ok {
		return withRevision(now, *then)
	}
	return now
}

// forCells returns a without the fields that change although cells don't need them.
func forCells(a app.App) app.App {
	a.Declared = nil
	a.Rollout = nil
	a.Unproven = false
	a.Follow = app.Follow{}
	a.Following = app.FollowStatus{}
	return a
}

// DesiredState returns everything that a cell should run, ordered by app and index. The state is empty for an unknown
// cell. The error is app.ErrConflict if the cell is too old to understand the state.
func (s *Scheduler) DesiredState(cell string) (wire.CellDesiredState, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.knownCells[cell].Protocol.IsSupported() {
		return wire.CellDesiredState{}, app.TooOld("cell " + cell)
	}

	w := wire.CellDesiredState{
		StoreID:        s.cfg.Store.ID(),
		Domain:         s.cfg.Domain,
		Assignments:    []wire.Assignment{},
		Tasks:          s.taskAssignments(cell),
		ReportInterval: app.Duration(wire.ReportInterval(len(s.knownCells))),
		DiscardStrays:  slices.Sorted(maps.Keys(s.discardStrays[cell])),
		DeleteVolumes:  s.volumes.ToDelete(cell),
		Expendable:     s.volumes.Expendable(cell),
		PruneImages:    s.imagePrune,
		Network:        s.cellNetwork(cell),
		Draining:       s.drains[cell].Draining,
	}
	w.Volumes, w.StandbyImages = s.volumes.Desired(cell)
	placed := s.index.placementsByCell[cell].sorted()
	w.Assignments = slices.Grow(w.Assignments, len(placed))

	for _, p := range placed {
		if p.Withheld {
			continue
		}

		a := forCells(s.specOf(*p))
		as := wire.Assignment{ID: p.ID, Index: p.Index, App: a, Volumes: s.volumes.Assigned(&a, p.Index), Ended: p.Ended}
		as.ChangedAt = s.apps[p.App].ChangedAt()
		addTrial(&as, s.apps[p.App])
		if len(as.Volumes) > 0 {
			as.Update = updateSnapshot(s.apps[p.App], *p)
		}
		if a.Compose {
			as.Suspended = s.volumes.Suspension(cell, as)
		}

		switch {
		case a.Compose && (a.Stopped || p.Ended != nil):
			w.Stopped = append(w.Stopped, as)
		case !a.Stopped || !s.apps[p.App].Compose: // otherwise it's from before the app became a Compose service, and can't be kept
			w.Assignments = append(w.Assignments, as)
		}
	}

	s.addSleepOrders(cell, w.Assignments)
	s.addDefaultEgress(cell, w)
	s.markForks(w)
	return w, nil
}
