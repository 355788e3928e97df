package scheduler

import (
	"cmp"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/internal/changes"
	"lattice/scheduler/cellreport"
)

// An index finds placements and reported instances by app and by cell, and records the changes since the last plan, so
// that the work per change doesn't grow with the cluster. The index is guarded by Scheduler.mu.
type index struct {
	placementsByApp  map[string]placementSet
	placementsByCell map[string]placementSet
	withheld         placementSet // the placements with Placement.Withheld

	reportedByApp map[string]map[reportKey]*app.Instance

	autoRemoved     map[string]bool      // apps with Origin.AutoRemove
	globalApps      map[string]bool      // apps with Scale.Global
	unprovenApps    map[string]bool      // apps with AppStatus.Unproven
	nextProvenCheck map[string]time.Time // when to check each unproven app again, unless the app changes first

	sleepers           map[string]map[string]app.SleepPolicy // apps that sleep when idle, by app.SleepGroup and name
	changedSleepGroups map[string]bool                       // see notifySleepGroups

	// Not yet known to the planner:

	changedApps      map[string]bool // apps with a new spec, placements or reports
	changedCells     map[string]bool // cells with new reports or placements
	imagesChanged    bool            // which cells have which images
	hostPathsChanged bool            // which cells have data in which host paths

	// completedApps have had an instance complete since recordEnded. A plan can have taken them from changedApps meanwhile.
	completedApps []string
	usageByCell   map[string]cellUsage // cache; without cells that have changed
}

// A placementSet has placements by ID. Sets share the placements, which are therefore replaced and never changed.
type placementSet map[string]*app.Placement

// get returns the placement with this ID, or the zero value.
func (set placementSet) get(id string) (p app.Placement) {
	if found := set[id]; found != nil {
		p = *found
	}
	return p
}

// all returns the placements in any order.
func (set placementSet) all() iter.Seq[app.Placement] {
	return func(yield func(app.Placement) bool) {
		for _, p := range set {
			if !yield(*p) {
				return
			}
		}
	}
}

// sorted returns the placements by app, index and ID.
func (set placementSet) sorted() []*app.Placement {
	return slices.SortedFunc(maps.Values(set), func(a, b *app.Placement) int {
		if c := cmp.Or(strings.Compare(a.App, b.App), cmp.Compare(a.Index, b.Index)); c != 0 {
			return c
		}
		return strings.Compare(a.ID, b.ID)
	})
}

// A reportKey identifies a reported instance. After a move two cells may report the same
// ID.
type reportKey struct{ cell, id string }

func newIndex() index {
	return index{
		placementsByApp:    map[string]placementSet{},
		placementsByCell:   map[string]placementSet{},
		reportedByApp:      map[string]map[reportKey]*app.Instance{},
		globalApps:         map[string]bool{},
		unprovenApps:       map[string]bool{},
		autoRemoved:        map[string]bool{},
		sleepers:           map[string]map[string]app.SleepPolicy{},
		changedSleepGroups: map[string]bool{},
		nextProvenCheck:    map[string]time.Time{},
		changedApps:        map[string]bool{},
		changedCells:       map[string]bool{},
		usageByCell:        map[string]cellUsage{},
		withheld:           placementSet{},
	}
}

// putNested sets m[of][key].
func putNested[M ~map[K]V, K comparable, V any](m map[string]M, of string, key K, v V) {
	if m[of] == nil {
		m[of] = M{}
	}
	m[of][key] = v
}

// deleteNested undoes putNested.
func deleteNested[M ~map[K]V, K comparable, V any](m map[string]M, of string, key K) {
	delete(m[of], key)
	if len(m[of]) == 0 {
		delete(m, of)
	}
}

// putPlacement adds or replaces a placement.
func (s *Scheduler) putPlacement(p app.Placement) {
	s.placements[p.ID] = &p
	delete(s.index.withheld, p.ID)
	if p.Withheld {
		s.index.withheld[p.ID] = &p
	}

	putNested(s.index.placementsByApp, p.App, p.ID, &p)
	if p.NeedsCell() {
		putNested(s.index.placementsByCell, p.Cell, p.ID, &p)
	} else {
		deleteNested(s.index.placementsByCell, p.Cell, p.ID) // it needs no cell any more
	}
	s.markAppChanged(p.App)
}

// deletePlacement deletes a placement.
func (s *Scheduler) deletePlacement(id string) {
	p := s.placements.get(id)
	if in := s.index.reportedByApp[p.App][reportKey{p.Cell, id}]; in != nil && in.Stray {
		s.discard(*in) // its cell hasn't heard of the adoption, and would keep it running
	}
	s.expectLateReport(id, cellreport.Instance{Cell: p.Cell, App: p.App, Index: p.Index})
	delete(s.placements, id)
	delete(s.index.withheld, id)
	deleteNested(s.index.placementsByApp, p.App, id)
	deleteNested(s.index.placementsByCell, p.Cell, id)
	s.markAppChanged(p.App)
}

// placementsOf returns the placements of an app.
func (s *Scheduler) placementsOf(name string) iter.Seq[app.Placement] {
	return s.index.placementsByApp[name].all()
}

// placementsOn returns the placements on a cell that need it.
func (s *Scheduler) placementsOn(cell string) iter.Seq[app.Placement] {
	return s.index.placementsByCell[cell].all()
}

// applyReport replaces the reported instances of a cell, and reports whether a plan may
// change.
func (s *Scheduler) applyReport(before, after wire.CellReport) (matters bool) {
	for i := range after.Instances {
		is := &after.Instances[i]
		was := s.index.reportedByApp[is.App][reportKey{after.Cell, is.ID}]
		s.internStrings(is, was)

		switch {
		case was == nil || !samePlanInput(*was, *is):
			matters = true
			s.markInstanceChanged(is)
			if is.State == app.Completed {
				s.index.completedApps = append(s.index.completedApps, is.App)
			}
		default:
			if was.KeepsGroupAwake() != is.KeepsGroupAwake() {
				s.markSleeperChanged(is.App)
			}
			s.publishDifference(was, is)
			s.noticeMemory(after.Cell, is, s.countedMemory(was))
		}
		putNested(s.index.reportedByApp, is.App, reportKey{after.Cell, is.ID}, is)
	}

	for i := range before.Instances {
		was := &before.Instances[i]
		if key := (reportKey{before.Cell, was.ID}); s.index.reportedByApp[was.App][key] == was {
			matters = true
			deleteNested(s.index.reportedByApp, was.App, key)
			s.markInstanceChanged(was)
		}
	}

	if matters {
		s.markCellChanged(after.Cell)
	}
	s.notifySleepGroups()
	return matters
}

// internStrings makes a reported instance share memory with the last report, or with the placement if was is nil.
func (s *Scheduler) internStrings(is, was *app.Instance) {
	if was == nil {
		p := s.placements.get(is.ID)
		was = &app.Instance{ID: p.ID, App: p.App, Cell: p.Cell}
	}

	for _, pair := range [][2]*string{{&is.ID, &was.ID}, {&is.App, &was.App}, {&is.Cell, &was.Cell},
		{&is.GUID, &was.GUID}, {&is.IP, &was.IP}, {&is.Host, &was.Host}, {(*string)(&is.State), (*string)(&was.State)}} {
		if *pair[0] == *pair[1] {
			*pair[0] = *pair[1]
		}
	}

	if len(is.Ports) > 0 && slices.Equal(is.Ports, was.Ports) {
		is.Ports = was.Ports
	}
}

// applyUsage sets the usage of each of a cell's reported instances.
func (s *Scheduler) applyUsage(cell string, instances []app.Instance, usage []app.InstanceUsage) {
	for i, u := range usage {
		in := &instances[i]
		counted := s.countedMemory(in)
		switch {
		case in.SwapUsage(u) == u:
		case in.Task != nil:
			s.changes.Publish(changes.Task, in.App)
		default:
			s.changes.Publish(changes.Usage, in.App)
		}
		s.noticeMemory(cell, in, counted)
	}
}

// countedMemory is an instance's memory as counted in a plan; see placement.Instance.
type countedMemory struct{ usedMB, asleepMB int }

func (s *Scheduler) countedMemory(in *app.Instance) countedMemory {
	return countedMemory{in.CountedMemoryMB(), s.asleepMB(in)}
}

// noticeMemory records for the next plan if an instance counts with other memory than before. That's no reason to
// make a plan: it moves nothing, and instances that wait for room can wait for maxPlanInterval. Only falling asleep is.
func (s *Scheduler) noticeMemory(cell string, in *app.Instance, before countedMemory) {
	now := s.countedMemory(in)
	if now == before {
		return
	}
	if before.asleepMB == 0 && now.asleepMB > 0 {
		s.planRequested.Notify()
	}
	if in.Task == nil {
		s.index.changedApps[in.App] = true
	}
	delete(s.index.usageByCell, cell)
	s.changes.Publish(changes.Cell, cell)
}

// publishDifference publishes the difference between two reports of an instance that are the
// same for a plan.
func (s *Scheduler) publishDifference(was, is *app.Instance) {
	before := app.InstanceUsage{MemoryBytes: was.MemoryBytes, CPUPercent: was.CPUPercent, DiskBytes: was.DiskBytes}
	now := is.SwapUsage(before) // to compare the rest without a copy
	defer is.SwapUsage(now)
	switch {
	case is.Task != nil:
		s.changes.Publish(changes.Task, is.App)
	case !is.SameRoutes(was), is.Cause != was.Cause: // see isAwaited
		s.publishRoutes(is.App)
	case !reflect.DeepEqual(was, is):
		s.changes.Publish(changes.App, is.App)
	case now != before:
		s.changes.Publish(changes.Usage, is.App)
	}
}

// samePlanInput reports whether a and b are the same for a plan.
func samePlanInput(a, b app.Instance) bool {
	return a.ID == b.ID && a.State == b.State && a.Unready == b.Unready && a.Health == b.Health && a.NotListening == b.NotListening &&
		a.Stopping == b.Stopping && a.Crashes == b.Crashes && a.Stray == b.Stray && mayLoseWrites(a) == mayLoseWrites(b) &&
		a.Order == b.Order && a.NoClients == b.NoClients && a.Settling == b.Settling && reflect.DeepEqual(a.Survey, b.Survey) &&
		(a.Cause == app.CauseReadyTimeout) == (b.Cause == app.CauseReadyTimeout)
}

// reportedInstance returns the instance of a placement as reported by the cell.
func (s *Scheduler) reportedInstance(p app.Placement) (app.Instance, bool) {
	in := s.index.reportedByApp[p.App][reportKey{p.Cell, p.ID}]
	if in == nil || in.Stray {
		return app.Instance{}, false
	}
	return *in, true
}

// markAppChanged records that an app or the app's placements or instances have changed.
func (s *Scheduler) markAppChanged(name string) {
	s.index.changedApps[name] = true
	delete(s.index.nextProvenCheck, name)
	s.markSleeperChanged(name)
	s.publishRoutes(name)
}

// markInstanceChanged records that the app or task of an instance has changed.
func (s *Scheduler) markInstanceChanged(in *app.Instance) {
	if in.Task != nil {
		s.changes.Publish(changes.Task, in.App)
		return
	}
	s.markAppChanged(in.App)
}

// markCellChanged records that the instances on a cell have changed.
func (s *Scheduler) markCellChanged(cell string) {
	s.index.changedCells[cell] = true
	delete(s.index.usageByCell, cell)
	s.changes.Publish(changes.Cell, cell)
}

// publishDifferences publishes the names of all values that differ.
func publishDifferences[K, V comparable](s *Scheduler, kind changes.Kind, before, after map[K]V, name func(K) string) {
	for k, v := range after {
		if old, ok := before[k]; !ok || old != v {
			s.changes.Publish(kind, name(k))
		}
	}

	for k := range before {
		if _, ok := after[k]; !ok {
			s.changes.Publish(kind, name(k))
		}
	}
}

// publishRoutes publishes that the Status of an app has changed in a way that matters to
// routers.
func (s *Scheduler) publishRoutes(name string) {
	s.changes.Publish(changes.Routes, name)
	s.changes.Publish(changes.App, name)
}
