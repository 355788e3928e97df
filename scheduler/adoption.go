package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/ownership"
	"lattice/app/wire"
	"lattice/scheduler/volumes"
)

// Adopt adds the strays of an app, or all strays if name is empty, to the store, and returns them. They keep running. An app that
// the store lacks, or has in an older version, is restored from the cells' records. Each app is adopted in one commit.
//
// Strays that can't be adopted are skipped, with app.ErrExists if a task is involved and the name is taken, or with
// app.ErrConflict if they don't have the current data. The error is app.ErrNotFound if there are no strays.
func (s *Scheduler) Adopt(ctx context.Context, name string) (adopted []app.Instance, err error) {
	s.awaitStrays(ctx)
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	defer s.planRequested.Notify()

	chosen, err := s.selectStrays(name)
	if err != nil {
		return nil, err
	}
	byApp := map[string][]app.Instance{}
	for _, in := range chosen {
		byApp[in.App] = append(byApp[in.App], in)
	}

	var errs []error
	names := s.names()
	for _, name := range slices.Sorted(maps.Keys(byApp)) {
		var a adoption
		errs = append(errs, s.collectStrays(&a, byApp[name]))
		if len(a.assignments) > 0 {
			s.adoptApp(&a, names)
		}
		if err := s.write(a.Change); err != nil {
			return adopted, err
		}

		s.pathsRecorded = false
		adopted = append(adopted, a.instances...)
		for _, e := range a.Events {
			e.Actor = app.ActorFromContext(ctx)
			s.cfg.EmitEvent(e)
		}
	}
	return adopted, errors.Join(errs...)
}

// An adoption collects the changes that add the strays with one name to the store.
type adoption struct {
	volumes.Step
	instances   []app.Instance
	assignments []wire.Assignment // of the instances; empty for a task
}

func (a *adoption) announce(kind, name, format string, args ...any) {
	a.Events = append(a.Events, app.Event{Kind: kind, App: name, Index: app.NoIndex, Message: fmt.Sprintf(format, args...)})
}

// collectStrays adds the strays that can be adopted, with their volumes, and returns why the others can't.
func (s *Scheduler) collectStrays(a *adoption, strays []app.Instance) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	var errs []error
	for _, in := range strays {
		if err := s.collectStray(a, in); err != nil {
			errs = append(errs, fmt.Errorf("%s on cell %s: %w", in.Name(), in.Cell, err))
		}
	}
	return errors.Join(errs...)
}

func (s *Scheduler) collectStray(a *adoption, in app.Instance) error {
	_, isApp := s.apps[in.App]
	_, isTask := s.tasks.byName[in.App]
	isApp = isApp || len(a.assignments) > 0
	isTask = isTask || len(a.Change.PutTasks) > 0
	reported := s.reports[in.Cell].Strays
	i := slices.IndexFunc(reported, func(as wire.Assignment) bool { return isAssignmentOf(&as, &in) })

	switch {
	case s.discardStrays[in.Cell][in.ID]:
		return nil
	case isTask, isApp && in.Task != nil:
		return fmt.Errorf("app or task %q %w: discard its strays, or remove the app or delete the task and adopt again", in.App, app.ErrExists)
	case i < 0:
		return app.WithRemedies(app.Conflict("its cell doesn't know its settings"),
			app.NewRemedy("stops it", "cluster", "adopt", "--discard", in.App))
	}
	if err := s.checkStrayRole(&reported[i]); err != nil {
		return err
	}

	if in.Task != nil {
		a.Change.PutTasks = []app.Task{adoptedTask(in, reported[i])}
	} else {
		if err := s.volumes.Adopt(&a.Step, in.Cell, reported[i]); err != nil {
			return err
		}
		a.assignments = append(a.assignments, reported[i])
	}

	a.instances = append(a.instances, in)
	return nil
}

// adoptApp adds the app, its revisions and its placements to a. The caller holds s.writeMu.
func (s *Scheduler) adoptApp(a *adoption, names *ownership.Names) {
	name := a.instances[0].App
	now := time.Now().UTC()
	stored, exists := s.findApp(name)
	merged := mergeStrays(stored, s.revisionsOf(name), a.assignments, now)
	next := merged.app
	if exists {
		a.announce(app.EventAppUpdated, name, "adopted instances that this brain did not know: the app is at revision %d", next.Revision)
	} else {
		a.announce(app.EventAppCreated, name, "adopted with its running instances, which this brain did not know")
	}

	next, lost := names.Adopt(next)
	if lost != nil {
		a.announce(app.EventAppUpdated, name, "it has lost its routes for %s, which another project has now", strings.Join(lost, ", "))
	}
	if err := s.checkSecrets(&next); err != nil {
		a.announce(app.EventAppUpdated, name, "only its cell has the values of its secrets or services: set them again before it's updated")
	}

	a.Change.PutApps = []app.App{next}
	a.Change.PutRevisions = merged.added
	for _, in := range a.instances {
		p := app.Placement{ID: in.ID, App: name, Index: in.Index, Cell: in.Cell, Revision: merged.numbers[in.ID], At: now}
		a.Change.PutPlacements = append(a.Change.PutPlacements, p)
	}
	s.retirePredecessors(a, &next)
}

// retirePredecessors removes what the adopted instances had replaced: their former placements, and the service from before a
// rename. Instances that have started again are left to the planner, which drains them.
func (s *Scheduler) retirePredecessors(a *adoption, next *app.App) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for p := range s.placementsOf(next.Name) {
		isReplaced := slices.ContainsFunc(a.instances, func(in app.Instance) bool { return in.Index == p.Index })
		if in, _ := s.reportedInstance(p); isReplaced && !in.Started() && !slices.Contains(a.Change.DeletePlacements, p.ID) {
			a.Change.DeletePlacements = append(a.Change.DeletePlacements, p.ID)
		}
	}

	if next.Stopped || !next.WritesData() {
		return
	}
	for _, other := range s.apps {
		if d, conflicts := next.ConflictingData(&other); conflicts && !other.Stopped {
			other = other.WithOrder(app.Order{Action: app.OrderStop}, time.Now())
			a.Change.PutApps = append(a.Change.PutApps, other)
			a.announce(app.EventAppStopped, other.Name, "its instances stop, because the adopted %s writes to %s", next.Name, d)
		}
	}
}

// A mergedApp is an app with what its strays know.
type mergedApp struct {
	app     app.App
	added   []app.Revision
	numbers map[string]uint64 // the revision of each stray, by ID
}

// mergeStrays combines a stored app and its revisions, which may both be zero, with the app's strays. The latest version wins.
// If the store has given a stray's number to other settings, both have changed since the backup. The stray then gets a new
// number and wins, because it's the version that has the data.
func mergeStrays(stored app.App, revisions []app.Revision, strays []wire.Assignment, now time.Time) mergedApp {
	m := mergedApp{app: stored, numbers: map[string]uint64{}}
	specs := map[uint64]app.Spec{}
	var highest uint64
	for _, r := range revisions {
		specs[r.App.Revision] = r.App.Spec
		highest = max(highest, r.App.Revision)
	}

	oldestFirst := slices.SortedFunc(slices.Values(strays), func(a, b wire.Assignment) int {
		return cmp.Or(a.ChangedAt.Compare(b.ChangedAt), cmp.Compare(a.App.Revision, b.App.Revision))
	})
	for _, as := range oldestFirst {
		if spec, taken := specs[as.App.Revision]; taken && !spec.Equal(as.App.Spec) {
			as.App.Revision = highest + 1
			if specs[highest].Equal(as.App.Spec) {
				as.App.Revision = highest
			}
		}

		number := as.App.Revision
		version := versionOf(as, m.app)
		if _, known := specs[number]; !known {
			specs[number] = version.Spec
			m.added = append(m.added, app.Revision{App: version, At: now, Cause: "adopted"})
		}
		if m.app.Name == "" || number > highest || as.ChangedAt.After(m.app.ChangedAt()) {
			version.Rollout = adoptedRollout(m.app, as, now)
			m.app = version
		}
		highest = max(highest, number)
		m.numbers[as.ID] = number
	}

	for _, as := range strays { // the app may have been started or scaled without a new revision
		if m.numbers[as.ID] == m.app.Revision || stored.Name == "" {
			m.app.Instances = max(m.app.Instances, as.Index+1)
			m.app.Stopped = m.app.Stopped && as.App.Stopped && as.App.Compose
		}
	}
	m.app = m.app.WithRecoveredRecord()
	return m
}

// versionOf returns the app of a stray, completed from the stored app with what cells aren't told or can't decide.
func versionOf(as wire.Assignment, stored app.App) app.App {
	a := as.App
	a.Declared = stored.Declared
	a.Follow = stored.Follow
	a.AppStatus = app.AppStatus{
		Revision:     a.Revision,
		CreatedAt:    cmp.Or(stored.CreatedAt, a.CreatedAt),
		HostLabel:    a.HostLabel,
		ProjectHosts: a.ProjectHosts,
		Stopped:      a.Stopped && a.Compose,
		Orders:       a.Orders,
		FilesChange:  a.FilesChange,
		RouterPorts:  a.RouterPorts,
		ChosenPorts:  a.ChosenPorts,
		Address:      stored.Address,
		Following:    stored.Following,
	}
	return a
}

// adoptedRollout returns the rollout that has brought an app to the version of a stray, or nil if that is its first version.
func adoptedRollout(before app.App, as wire.Assignment, now time.Time) *app.Rollout {
	if before.Name == "" && !as.ChangedAt.After(as.App.CreatedAt) {
		return nil
	}

	r := &app.Rollout{To: as.App.Revision, State: app.RolloutDone, StartedAt: cmp.Or(as.ChangedAt, now), EndedAt: now}
	r.Strategy = app.Rolling
	if before.Revision != r.To {
		r.From = before.Revision
	}
	return r
}

// adoptedTask returns a task with the stray as its last attempt.
func adoptedTask(in app.Instance, stray wire.Assignment) app.Task {
	now := time.Now().UTC()
	t := app.Task{Name: stray.App.Name, App: stray.App}
	if stray.Task != nil {
		t.TaskOptions = stray.Task.TaskOptions
	}
	t = t.WithDefaults()
	t.State = app.Claimed
	t.CreatedAt = now
	t.Attempts = []app.Attempt{{ID: in.ID, Cell: in.Cell, At: now}}
	return t
}
