package scheduler

import (
	"context"
	"maps"
	"slices"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
	"lattice/scheduler/volumes"
)

// An update must not cost an app its data. Before the new revision first uses a volume, the cell takes a snapshot. If
// the update fails, the app is back at the old revision, but the cell only starts that on volumes that still equal
// their snapshots. app.RolloutData has all the state, which cells get with each assignment, so any restart is safe at
// any moment.

// protectedIndexes returns the indexes of the instances of a, or nil if it writes to no volume with snapshots. The caller holds s.mu.
func (s *Scheduler) protectedIndexes(a *app.App) (all []int) {
	if !s.volumes.ProtectsUpdates(a) {
		return nil
	}
	for i := range max(a.Instances, 1) {
		all = append(all, i)
	}
	return all
}

// rolloutData returns the data of the rollout that changes an app from now to a. Only a new program needs a snapshot.
func (s *Scheduler) rolloutData(now, a app.App, isRestart bool) app.RolloutData {
	s.mu.Lock()
	defer s.mu.Unlock()

	d := nextRolloutData(now, a, s.protectedIndexes(&a), isRestart, s.NewSnapshotName)
	isFresh := d.Snapshot != "" && (now.Rollout == nil || now.Rollout.Data.Snapshot != d.Snapshot)
	if release := s.releasing[a.Name]; release != nil && release.unattended {
		d.Unattended = isFresh || (d.Snapshot != "" && now.Rollout.Data.Unattended && s.isOnlyWriter(&now))
	}
	return d
}

// nextRolloutData is rolloutData for an app with these protectedIndexes.
func nextRolloutData(now, a app.App, indexes []int, isRestart bool, newName func(app.SnapshotKind) string) app.RolloutData {
	switch r := now.Rollout; {
	case now.GuardsData() && isSameProgram(now, a): // such as with a new secret: nobody has asked for the changed data
		return r.Data
	case now.GuardsData(), r != nil && !r.Ended() && r.Data.Snapshot != "":
		// The data may be half converted. What a failure has to go back to is still the earlier snapshot.
		isRollback := r.State == app.RolloutRunning && !r.Data.Guarded && a.Revision == r.From
		return app.RolloutData{Snapshot: r.Data.Snapshot, Pending: placement.Union(indexes, r.Data.Pending), Guarded: isRollback}
	case len(indexes) == 0, isRestart && (r == nil || r.Data.Guarded || len(r.Data.Pending) == 0):
		return app.RolloutData{}
	}

	return app.RolloutData{Snapshot: newName(app.SnapshotUpdate), Pending: indexes}
}

// isSameProgram reports whether two revisions of an app run the same version, as far as Lattice can tell.
func isSameProgram(a, b app.App) bool {
	return a.PinnedImage() == b.PinnedImage() && slices.Equal(a.Command, b.Command) && slices.Equal(a.Args, b.Args) &&
		maps.Equal(a.Env, b.Env) && slices.Equal(a.ConfigFiles, b.ConfigFiles) && slices.Equal(a.Volumes, b.Volumes)
}

// dataAfterFailure returns the data of the rollout of a, which has failed. The caller holds s.mu.
func (s *Scheduler) dataAfterFailure(a app.App) app.RolloutData {
	d := a.Rollout.Data
	if d.Snapshot != "" {
		d.Pending = placement.Union(s.protectedIndexes(&a), d.Pending)
		d.Guarded = true
		d.Unattended = d.Unattended && s.isOnlyWriter(&a)
	}

	ran := map[int]bool{}
	for _, in := range s.instances(a.Name) {
		if in.Revision == a.Revision && in.State != app.Unclaimed && in.Cause != app.CauseImage && in.Cause != app.CauseCommand {
			ran[in.Index] = true
		}
	}

	lacksSnapshot := func(v app.StoredVolume) bool {
		image := s.volumes.ImageOf(v)
		return (v.IsShared() || ran[v.Index]) &&
			(image == nil || !slices.ContainsFunc(image.Snapshots, func(o app.Snapshot) bool { return o.Name == d.Snapshot }))
	}

	d.Unprotected = len(ran) > 0 && (slices.ContainsFunc(s.volumes.WrittenBy(&a), lacksSnapshot) ||
		slices.ContainsFunc(a.WrittenData(0), func(d app.Data) bool { return d.Kind != app.DataVolume }))
	return d
}

// isOnlyWriter reports whether only the new revision of a can have written to its volumes during its rollout, and none of
// its instances has got past its start. The caller holds s.mu.
func (s *Scheduler) isOnlyWriter(a *app.App) bool {
	if a.Rollout.State == app.RolloutDone || a.AllowOverlap {
		return false
	}

	sharesWithOldInstances := a.Instances > 1 && slices.ContainsFunc(a.WrittenData(0), func(d app.Data) bool { return d.Mount.Shared })
	if sharesWithOldInstances {
		return false
	}
	for _, in := range s.instances(a.Name) {
		if in.Revision == a.Revision && in.MayServe() {
			return false
		}
	}
	return !s.hasOtherWriters(a)
}

// hasOtherWriters reports whether another app or a task that shares data with a has run since the rollout of a began. The caller
// holds s.mu.
func (s *Scheduler) hasOtherWriters(a *app.App) bool {
	since := a.Rollout.StartedAt
	hasRun := func(in app.Instance) bool { return in.State != app.Completed || in.Since.After(since) }
	for name, other := range s.apps {
		if _, shares := a.CommonData(&other); shares && name != a.Name && slices.ContainsFunc(s.instances(name), hasRun) {
			return true
		}
	}
	for _, t := range s.tasks.byName {
		if _, shares := a.CommonData(&t.App); shares && (t.EndedAt.IsZero() || t.EndedAt.After(since)) {
			return true
		}
	}
	return false
}

// mayLoseWrites reports whether an instance waits on changed data, and its cell can't rule out that clients have changed it. Unlike
// the router, the private network doesn't wait until an app's only instance passes its checks.
func mayLoseWrites(in app.Instance) bool { return in.Cause == app.CauseDataChanged && !in.NoClients }

// hadNoClients reports whether the cells have confirmed Instance.NoClients for every index that a restore would roll back.
func hadNoClients(s app.Status) bool {
	for _, index := range s.App.Rollout.Data.Pending {
		confirms := func(in app.Instance) bool { return in.Index == index && in.NoClients && in.IsCurrent(s.App) }
		if !slices.ContainsFunc(s.Instances, confirms) {
			return false
		}
	}
	return true
}

// staysUnattended reports whether app.RolloutData.Unattended still holds for a. The caller holds s.mu.
func (s *Scheduler) staysUnattended(a *app.App) bool {
	if !a.Rollout.Data.Guarded {
		return s.isOnlyWriter(a)
	}

	lacksEvidence := slices.ContainsFunc(s.instances(a.Name), func(in app.Instance) bool { return in.IsCurrent(*a) && mayLoseWrites(in) })
	lacksInstance := slices.ContainsFunc(a.Rollout.Data.Pending, func(index int) bool { return index >= a.Instances }) // to report any
	return !lacksEvidence && !lacksInstance && !s.hasOtherWriters(a)
}

// recordOtherWriters clears app.RolloutData.Unattended as soon as it no longer holds, because a later crash leaves no
// trace of having served. The caller holds s.writeMu.
func (s *Scheduler) recordOtherWriters() error {
	var c app.StoreChange
	s.mu.Lock()
	for name := range s.index.changedApps {
		a := s.apps[name]
		if r := a.Rollout; r != nil && r.Data.Unattended && !s.staysUnattended(&a) {
			a.Rollout = new(*r)
			a.Rollout.Data.Unattended = false
			c.PutApps = append(c.PutApps, a)
		}
	}
	s.mu.Unlock()
	return s.writeEach(c)
}

// FailRollout treats the update of an app to a revision as failed, even if it had succeeded. The app goes back to the
// revision before, which waits if its volumes differ from their snapshots. The error is app.ErrConflict unless that
// update was the app's last.
func (s *Scheduler) FailRollout(ctx context.Context, name string, revision uint64, reason string) error {
	failure := placement.RolloutChange{App: name, State: app.RolloutFailed, Reason: reason}
	_, err := s.changeApp(name, func(now app.App) (app.App, app.StoreChange, error) {
		r := now.Rollout
		if r == nil || r.To != revision || now.Revision != revision || r.From == revision {
			return now, app.StoreChange{}, app.Conflict("%s was changed again after its update to revision %d", name, revision)
		}

		a := s.applyRolloutChange(failure)
		return a, app.StoreChange{}, checkRollbackKeepsData(now, a)
	}, func(_, after app.App) {
		failure.Reason = after.FailureText()
		s.emitAppEvent(ctx, app.EventRolloutFailed, name, "%s", rolloutText(failure))
	})
	return err
}

// updateSnapshot returns the snapshot work that the cell of a placement of a has to do before the first start. A
// placement of another revision is about to be stopped, and must not get at the data meanwhile.
func updateSnapshot(a app.App, p app.Placement) app.UpdateSnapshot {
	r := a.Rollout
	if r == nil && a.Unproven && a.TakeoverSnapshot != "" {
		return app.UpdateSnapshot{Name: a.TakeoverSnapshot, Take: true}
	}
	if r == nil || !slices.Contains(r.Data.Pending, p.Index) {
		return app.UpdateSnapshot{}
	}
	return app.UpdateSnapshot{
		Name:       r.Data.Snapshot,
		Take:       p.Revision != r.From,
		Guard:      r.Data.Guarded || p.Revision != a.Revision,
		Unattended: r.Data.Unattended,
	}
}

// recordStarted removes the indexes from app.RolloutData.Pending at which the current revision has started. From then on, it's
// that revision that changes the volumes. The caller holds s.writeMu.
func (s *Scheduler) recordStarted() error {
	var c app.StoreChange
	s.mu.Lock()
	for name := range s.index.changedApps {
		a := s.apps[name]
		if a.Rollout == nil || len(a.Rollout.Data.Pending) == 0 {
			continue
		}

		started, waiting := map[int]bool{}, map[int]bool{}
		for p := range s.placementsOf(name) {
			in, _ := s.reportedInstance(p)
			ran := p.Revision == a.Revision && (in.GUID != "" || in.Succeeded() || in.LastExit != nil)
			started[p.Index], waiting[p.Index] = true, waiting[p.Index] || !ran
		}

		if changed := withoutPending(a, func(i int) bool { return started[i] && !waiting[i] }); changed.Rollout != a.Rollout {
			c.PutApps = append(c.PutApps, changed)
		}
	}
	s.mu.Unlock()
	return s.writeEach(c)
}

// withoutPending returns a without the chosen indexes in Pending. If no index is chosen, the result has the same
// Rollout.
func withoutPending(a app.App, chosen func(index int) bool) app.App {
	if slices.ContainsFunc(a.Rollout.Data.Pending, chosen) {
		a.Rollout = new(*a.Rollout)
		a.Rollout.Data.Pending = slices.DeleteFunc(slices.Clone(a.Rollout.Data.Pending), chosen)
	}
	return a
}

// KeepData lets the instances of an app start on the data that a failed update has left. The error is app.ErrInvalid if
// no instance is waiting.
func (s *Scheduler) KeepData(ctx context.Context, name string) (app.App, error) {
	return s.changeApp(name, func(a app.App) (app.App, app.StoreChange, error) {
		if !a.GuardsData() {
			return a, app.StoreChange{}, app.WithRemedies(app.Invalid("no instance of %s waits because an update has changed its data", name),
				app.NewRemedy("only changes the revision", "rollback", name))
		}
		return withoutPending(a, anyIndex), app.StoreChange{}, nil
	}, func(_, after app.App) {
		s.emitAppEvent(ctx, app.EventAppUpdated, name, "revision %d starts on the data that the update has left", after.Revision)
	})
}

// UpdateVolumes returns the name of the snapshots from before the last update of an app, and the volumes that may have
// such a snapshot and that RestoreData would roll back. The error is app.ErrInvalid if there is nothing to restore.
func (s *Scheduler) UpdateVolumes(name string) (snapshot string, all []app.StoredVolume, err error) {
	st, err := s.Status(name)
	if err != nil {
		return "", nil, err
	}

	a := st.App
	r := st.App.Rollout
	switch {
	case r == nil || r.Data.Snapshot == "":
		return "", nil, app.Invalid("no snapshot was taken before the last update of %s: 'ltc volume snapshots %s' lists the others, "+
			"'ltc volume rollback %[1]s SNAPSHOT' restores one, and 'ltc rollback %[1]s' only changes the revision", name, name)
	case r.Data.Restored && !a.GuardsData():
		return "", nil, restoredAlready(name)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	if from := s.specs[app.RevisionKey{App: name, Number: r.From}]; from != nil && !r.Data.Guarded {
		if err := checkRollbackKeepsData(a, *from); err != nil { // before its instances are stopped
			return "", nil, err
		}
	}

	all = s.volumes.WrittenBy(&a, s.specs[app.RevisionKey{App: name, Number: r.From}], s.specs[app.RevisionKey{App: name, Number: r.To}])
	return r.Data.Snapshot, slices.DeleteFunc(all, func(v app.StoredVolume) bool {
		return !s.volumes.Policy(v).Snapshots || (a.GuardsData() && !v.IsShared() && !slices.Contains(r.Data.Pending, v.Index))
	}), nil
}

// RestoreData rolls held volumes of an app back to the snapshot from before the last update, and the app to the
// matching revision. Both happen together or not at all. The error is app.ErrConflict if either has changed in the
// meantime.
func (s *Scheduler) RestoreData(ctx context.Context, name, snapshot string, held []app.StoredVolume) (app.App, error) {
	return s.changeApp(name, func(now app.App) (a app.App, c app.StoreChange, err error) {
		if now.Rollout == nil || now.Rollout.Data.Snapshot != snapshot {
			return now, c, app.Conflict("%s was updated in the meantime: nothing was rolled back", name)
		}

		a = now
		if !now.Rollout.Data.Guarded {
			if a, err = s.rolledBack(ctx, now, now.Rollout.From); err != nil {
				return now, c, err
			}
		}

		s.mu.Lock()
		defer s.mu.Unlock()

		d := now.Rollout.Data
		if !d.Guarded {
			d.Pending = s.protectedIndexes(&a) // an instance that has yet to report its snapshot must wait
		}
		d.Guarded = true
		d.Restored = true
		a.Rollout = new(*a.Rollout)
		a.Rollout.Data = d
		a = withoutPending(a, func(i int) bool {
			return slices.ContainsFunc(held, func(v app.StoredVolume) bool { return v.IsShared() || v.Index == i })
		})
		err = s.volumes.AddEpochs(&c, volumes.EpochsFrom(held, snapshot))
		return a, c, err
	}, func(before, after app.App) {
		s.emitAppEvent(ctx, app.EventVolumeRolledBack, name, "its volumes are back at the snapshot %s, for revision %d", snapshot, after.Revision)
		if before.Revision != after.Revision {
			s.emitRolloutStarted(ctx, after)
		}
	})
}

// NeededSnapshots returns the names of the snapshots that instances would be compared with if an update failed, or have
// yet to be compared with, each mapped to the app's name.
func (s *Scheduler) NeededSnapshots() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	needed := map[string]string{}
	for name, a := range s.apps {
		if r := a.Rollout; r != nil && r.Data.Snapshot != "" && (!r.Ended() || a.GuardsData()) {
			needed[r.Data.Snapshot] = name
		}
		if a.RestorePoint != nil && (a.GuardsData() || s.releasing[name] != nil) {
			needed[a.RestorePoint.Snapshot.Name] = name
		}
	}
	return needed
}

// AppsToRestore returns the apps that wait because a failed update has changed their data, and that ask for an
// automatic restore.
func (s *Scheduler) AppsToRestore() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, name := range slices.Sorted(maps.Keys(s.apps)) {
		if a := s.apps[name]; a.RestoresData(time.Now()) {
			st := s.status(a, name)
			losesNothing := hadNoClients(st) && !s.hasOtherWriters(&a)
			if _, waits := st.WaitsForData(); waits && (a.AutoRestoreData || losesNothing) {
				names = append(names, name)
			}
		}
	}
	return names
}
