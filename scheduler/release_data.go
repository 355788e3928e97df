package scheduler

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/scheduler/volumes"
)

// A migration changes a database in another service, which the snapshots of update_data.go don't cover. So a release
// begins with an app.ReleaseSnapshot. Old versions still run then, and the database has other clients, so only a user
// may decide to restore that snapshot.

// An openRelease is a release that is under way. A new leader needn't know of it, because it ends with the term.
type openRelease struct {
	unattended bool
}

// ReleaseVolumes returns the IDs of the volumes that the new versions in a release of a project can change.
func (s *Scheduler) ReleaseVolumes(project string, uses []app.DataUse) []string {
	s.mu.Lock()
	defer s.mu.Unlock()

	var all []string
	for _, u := range uses {
		all = append(all, u.App)
	}
	return s.volumesWrittenBy(dependencies(app.DataUse{App: app.JoinName("", project), Needs: all}, uses, s.apps))
}

// dependencies returns the apps of its own project that a new version needs, directly or not.
func dependencies(of app.DataUse, release []app.DataUse, apps map[string]app.App) []string {
	planned := map[string][]string{}
	for _, u := range release {
		planned[u.App] = u.Needs
	}

	return of.Dependencies(func(name string) []string {
		if needs, ok := planned[name]; ok {
			return needs
		}
		return new(apps[name]).DataUse().Needs
	})
}

// volumesWrittenBy returns the IDs of the volumes that apps can write to. The caller holds s.mu.
func (s *Scheduler) volumesWrittenBy(names []string) (ids []string) {
	var apps []*app.App
	for _, name := range names {
		if _, exists := s.apps[name]; exists {
			apps = append(apps, new(s.apps[name]))
		}
	}
	for _, v := range s.volumes.WrittenBy(apps...) {
		ids = append(ids, v.ID)
	}
	return ids
}

// BeginRelease gives apps their restore points in taken, which may be zero. Until end is called, their updates count as
// part of the release. unattended says that nobody watches it.
func (s *Scheduler) BeginRelease(uses []app.DataUse, taken app.ReleaseSnapshot, unattended bool) (end func(), err error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	release := &openRelease{unattended: unattended}
	end = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		maps.DeleteFunc(s.releasing, func(_ string, r *openRelease) bool { return r == release })
	}

	var c app.StoreChange
	s.mu.Lock()
	for _, u := range uses {
		a, exists := s.apps[u.App]
		if !exists {
			continue
		}

		s.releasing[u.App] = release
		isHalfConverted := a.GuardsData() || (a.Rollout != nil && !a.Rollout.Ended() && a.Rollout.Data.Snapshot != "")
		if !isHalfConverted {
			a.RestorePoint = s.restorePoint(u, uses, taken)
		}

		wasWithdrawn := a.FilesChange.Withdrawn
		if wasWithdrawn {
			a.FilesChange = app.FilesChange{RenewedAt: time.Now().UTC()}
		}
		if wasWithdrawn || a.RestorePoint != s.apps[u.App].RestorePoint {
			c.PutApps = append(c.PutApps, a)
		}
	}
	s.mu.Unlock()

	if err := s.writeEach(c); err != nil {
		end()
		return nil, err
	}
	return end, nil
}

// restorePoint returns an app's part of taken, or nil if the snapshots of its own update cover all that it can change.
// Those are better, because they have the old version's last writes. The caller holds s.mu.
func (s *Scheduler) restorePoint(u app.DataUse, release []app.DataUse, taken app.ReleaseSnapshot) *app.RestorePoint {
	if taken.Name == "" {
		return nil
	}

	covered := func(apps []string) app.ReleaseSnapshot {
		reached := slices.Concat(s.volumesWrittenBy(apps), apps)
		return taken.Only(func(item string) bool { return item != u.App && slices.Contains(reached, item) })
	}
	needs := dependencies(u, release, s.apps)
	part := covered(append(needs, u.App))
	if len(part.Items()) == 0 || (len(covered(needs).Items()) == 0 && !u.PreStart) {
		return nil
	}
	return &app.RestorePoint{Snapshot: part, Revision: lastGoodRevision(s.apps[u.App])}
}

// nextRestorePoint returns the RestorePoint of an app that changes from now to the revision a. An update outside a
// release ends it, since restoring the data only ever undoes the last update.
func (s *Scheduler) nextRestorePoint(now, a app.App) *app.RestorePoint {
	s.mu.Lock()
	defer s.mu.Unlock()

	p := now.RestorePoint
	if p != nil && (s.releasing[a.Name] != nil || now.GuardsData() || a.Revision == p.Revision) {
		return p
	}
	return nil
}

// CheckRestorePoint returns why an app can't go back to the revision of its RestorePoint, if it can't.
func (s *Scheduler) CheckRestorePoint(ctx context.Context, a app.App) error {
	if a.RestorePoint.Restored && !a.GuardsData() {
		return restoredAlready(a.Name)
	}

	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	_, err := s.atRestorePoint(ctx, a)
	return err
}

func restoredAlready(name string) error {
	return app.WithRemedies(app.Invalid("the data of %s was already restored", name),
		app.NewRemedy("lists its snapshots", "volume", "snapshots", name))
}

// atRestorePoint returns a at the revision of its RestorePoint. The caller holds s.writeMu.
func (s *Scheduler) atRestorePoint(ctx context.Context, a app.App) (app.App, error) {
	if a.Revision == a.RestorePoint.Revision {
		return a, nil
	}
	return s.rolledBack(ctx, a, a.RestorePoint.Revision)
}

// A DataRestore is the data that a rollback takes back with one write.
type DataRestore struct {
	ID     string             // of the rollback
	Epochs []volumes.NewEpoch // for held volumes

	// Databases have the data of these moments ready in a new volume. They switch to that once their RestoredBy is ID.
	Databases map[string]time.Time
}

// String names the data, and says where it's back at.
func (r DataRestore) String() string {
	var parts []string
	if len(r.Epochs) > 0 {
		parts = append(parts, "its volumes and those of its dependencies are back at the snapshot "+r.Epochs[0].Base)
	}
	for _, name := range slices.Sorted(maps.Keys(r.Databases)) {
		parts = append(parts, name+" is back at "+r.Databases[name].Format(app.MomentLayout))
	}
	return strings.Join(parts, ", and ")
}

// addRestore adds the volumes and databases of r to c. clients are the apps that go back or are removed. The caller holds s.mu.
func (s *Scheduler) addRestore(c *app.StoreChange, r DataRestore, clients []string) error {
	for name := range r.Databases {
		a, exists := s.apps[name]
		if !exists {
			return app.Conflict("the database %s was removed in the meantime: nothing was rolled back", name)
		}

		a.RestoredBy = r.ID
		c.PutApps = append(c.PutApps, a)
	}

	// The later version of a client can take its whole grace period to stop, and would write to the restored data meanwhile.
	for _, server := range s.serversOf(r, clients) {
		i := slices.IndexFunc(c.PutApps, func(a app.App) bool { return a.Name == server })
		if i < 0 {
			i = len(c.PutApps)
			c.PutApps = append(c.PutApps, s.apps[server])
		}
		c.PutApps[i].DelayedStart.Clients = clients
		c.PutApps[i].DelayedStart.Until = time.Now().UTC().Add(maxStopWait)
	}
	return s.volumes.AddEpochs(c, r.Epochs)
}

// serversOf returns the databases of r, and the apps that write to its volumes and that clients depend on. The caller holds s.mu.
func (s *Scheduler) serversOf(r DataRestore, clients []string) []string {
	servers := slices.Collect(maps.Keys(r.Databases))
	for _, client := range clients {
		a := s.apps[client]
		for _, name := range dependencies(a.DataUse(), nil, s.apps) {
			written := s.volumesWrittenBy([]string{name})
			isRestored := func(e volumes.NewEpoch) bool { return slices.Contains(written, e.Volume.ID) }
			if name != client && slices.ContainsFunc(r.Epochs, isRestored) {
				servers = append(servers, name)
			}
		}
	}
	return servers
}

// ReturnToRestorePoint carries out r, and returns an app to the revision of its RestorePoint, which has this snapshot.
// Both happen together or not at all. The error is app.ErrConflict if either has changed in the meantime.
func (s *Scheduler) ReturnToRestorePoint(ctx context.Context, name, snapshot string, r DataRestore) (app.App, error) {
	return s.changeApp(name, func(now app.App) (a app.App, c app.StoreChange, err error) {
		if now.RestorePoint == nil || now.RestorePoint.Snapshot.Name != snapshot {
			return now, c, app.Conflict("%s was updated in the meantime: nothing was rolled back", name)
		}
		if a, err = s.atRestorePoint(ctx, now); err != nil {
			return now, c, err
		}

		s.mu.Lock()
		defer s.mu.Unlock()
		c.DeletePlacements = s.outdatedPlacements(a)
		err = s.addRestore(&c, r, []string{name})
		return withRestoredData(a, r.Epochs, r.Databases), c, err
	}, func(before, after app.App) {
		s.emitAppEvent(ctx, app.EventVolumeRolledBack, name, "%s, for revision %d", r, after.Revision)
		if before.Revision != after.Revision {
			s.emitRolloutStarted(ctx, after)
		}
	})
}

// outdatedPlacements returns the IDs of the placements that a restore replaces. Other revisions than a's must not restart
// and migrate the data again, and instances that have waited for the restore have yet to wait for their dependencies.
// The caller holds s.mu.
func (s *Scheduler) outdatedPlacements(a app.App) (ids []string) {
	for p := range s.placementsOf(a.Name) {
		if p.Revision != a.Revision || a.GuardsData() {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

// withRestoredData returns a after its data has gone back to before a release. No instance waits any more.
func withRestoredData(a app.App, epochs []volumes.NewEpoch, databases map[string]time.Time) app.App {
	snapshot := ""
	if len(epochs) > 0 {
		snapshot = epochs[0].Base
	}

	if a.RestorePoint != nil {
		a.RestorePoint = new(*a.RestorePoint)
		a.RestorePoint.Snapshot.Name = cmp.Or(snapshot, a.RestorePoint.Snapshot.Name)
		a.RestorePoint.Snapshot.Databases = databases
		if len(epochs) == 0 {
			a.RestorePoint.Snapshot.Volumes = nil
		}
		a.RestorePoint.Restored = true
	}
	if a.Rollout != nil {
		a.Rollout = new(*a.Rollout)
		a.Rollout.Data = app.RolloutData{Snapshot: snapshot, Guarded: true, Restored: true}
	}
	return a
}

// RestoreRelease carries out r after apps have gone back to their earlier revisions or were removed, and ends the waits of the
// apps that write to its volumes. The same write sets their RestoredBy to the rollback's ID.
// The error is app.ErrConflict if a volume has changed in the meantime.
func (s *Scheduler) RestoreRelease(project string, apps []string, r DataRestore) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	var c app.StoreChange
	s.mu.Lock()
	for name, a := range s.apps {
		if _, isRestored := r.Databases[name]; isRestored || app.ProjectOf(name) != project {
			continue
		}

		items := s.volumesWrittenBy([]string{name})
		if a.RestorePoint != nil && !a.GuardsData() {
			items = append(items, a.RestorePoint.Snapshot.Items()...)
		}
		epochs := slices.DeleteFunc(slices.Clone(r.Epochs), func(e volumes.NewEpoch) bool { return !slices.Contains(items, e.Volume.ID) })
		databases := maps.Clone(r.Databases)
		maps.DeleteFunc(databases, func(name string, _ time.Time) bool { return !slices.Contains(items, name) })
		hasRestoredData := len(epochs)+len(databases) > 0
		if !hasRestoredData && !slices.Contains(apps, name) {
			continue
		}

		c.DeletePlacements = append(c.DeletePlacements, s.outdatedPlacements(a)...)
		if hasRestoredData {
			a = withRestoredData(a, epochs, databases)
		}
		a.RestoredBy = r.ID
		c.PutApps = append(c.PutApps, a)
	}
	err := s.addRestore(&c, r, apps)
	s.mu.Unlock()
	if err != nil {
		return err
	}

	defer s.planRequested.Notify()
	return s.commit(c)
}

// How long an app.DelayedStart has an effect.
const (
	maxStartDelay  = 15 * time.Minute // in all, which leaves time for a failover
	maxUnreadyWait = 2 * time.Minute  // for a dependency that runs, but doesn't get ready
	maxStopWait    = 10 * time.Minute // for a client whose cell doesn't say that it has stopped
	reconnectWait  = 30 * time.Second // for the cells to report to a new leader
)

// DelayStarts makes new instances of apps wait for the dependencies that a restore is about to restart. An old version
// that fails for lack of its database would be replaced by the version that the user wants to be rid of.
func (s *Scheduler) DelayStarts(apps ...string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	var c app.StoreChange
	s.mu.Lock()
	for _, name := range apps {
		a := s.apps[name]
		needs := slices.DeleteFunc(dependencies(a.DataUse(), nil, s.apps), func(other string) bool {
			isExpected := func(in app.Instance) bool { return in.Up() || (in.OnItsWay() && s.apps[other].WritesData()) }
			return !s.apps[other].GuardsData() && !slices.ContainsFunc(s.instances(other), isExpected)
		})
		if len(needs) > 0 {
			a.DelayedStart = app.DelayedStart{Needs: needs, Until: time.Now().UTC().Add(maxStartDelay)}
			c.PutApps = append(c.PutApps, a)
		}
	}
	s.mu.Unlock()
	return s.writeEach(c)
}

// awaitedDependency returns an app that DelayStarts makes another wait for, or "". The caller holds s.mu.
func (s *Scheduler) awaitedDependency(name string) string {
	d := s.apps[name].DelayedStart
	for _, other := range d.Needs {
		endsWait := func(in app.Instance) bool {
			hasStarted := in.Accepting() || (in.Up() && time.Since(in.Since) > maxUnreadyWait)
			return hasStarted && !s.isUpgrading(other, in)
		}
		isExpected := s.apps[other].DesiredInstances() > 0 && time.Now().Before(d.Until)
		if isExpected && !slices.ContainsFunc(s.instances(other), endsWait) {
			return other
		}
	}
	return ""
}

// awaitedClient returns an app whose later version has to stop before a restored database starts, or "". The caller holds s.mu.
func (s *Scheduler) awaitedClient(database string) string {
	d := s.apps[database].DelayedStart
	if len(d.Clients) == 0 || !time.Now().Before(d.Until) {
		return ""
	}
	if isOfEarlierTerm := d.Until.Add(-maxStopWait).Before(s.started); isOfEarlierTerm && time.Since(s.started) < reconnectWait {
		return d.Clients[0] // the cells have yet to say what is still stopping
	}

	for _, client := range d.Clients {
		for key, in := range s.index.reportedByApp[client] { // s.instances would ask what the client waits for, which is the database
			isStopping := s.placements[key.id] == nil && !in.Stray && in.Task == nil
			if isStopping && in.Revision != s.apps[client].Revision {
				return client
			}
		}
	}
	return ""
}
