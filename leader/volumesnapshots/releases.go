package volumesnapshots

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/scheduler/volumes"
)

// Releases knows which snapshots a restore goes back to; see deploys.Runner.
type Releases interface {
	// SnapshotsToRestore returns the snapshots that undo the release that has taken s, for the volumes of s.
	SnapshotsToRestore(project string, s app.ReleaseSnapshot) []app.ReleaseSnapshot

	// RecordRestore notes that a user has undone the release that has taken a snapshot.
	RecordRestore(project, snapshot string) error

	// TakeBackJobs gives the migrations that an app depends on the versions from before the release that has taken a snapshot.
	TakeBackJobs(ctx context.Context, name, snapshot string) error

	// NeededSnapshots returns the names of the snapshots that undo a project's latest failures.
	NeededSnapshots(project string) []string
}

// SetReleases must be called before Run and RestoreData.
func (k *Keeper) SetReleases(r Releases) { k.releases = r }

// BeginRelease takes the snapshots before a release of a project, and calls Scheduler.BeginRelease. Volumes that can't
// have a snapshot now, as on a cell that is down, are left out.
func (k *Keeper) BeginRelease(
	ctx context.Context, project string, uses []app.DataUse, unattended bool,
) (taken app.ReleaseSnapshot, end func(), err error) {
	if group := k.releaseGroup(project, uses); len(group) > 0 {
		unlock, err := k.lockAndLocate(ctx, group)
		if err != nil {
			return taken, nil, err
		}
		defer unlock()

		set, err := k.takeSet(ctx, group, app.SnapshotUpdate)
		if err != nil {
			return taken, nil, snapshotFailure(project, err)
		}
		taken = app.ReleaseSnapshot{Name: set.Name, Volumes: idsOf(group)}
	}

	end, err = k.sched.BeginRelease(uses, taken, unattended)
	return taken, end, err
}

// snapshotFailure returns the error of a release whose snapshots have failed, with the ways to go on.
func snapshotFailure(project string, err error) error {
	return fmt.Errorf("nothing was deployed, because the snapshot before the release has failed: %w; "+
		"if the disk is full, make room with 'ltc volume snapshots remove VOLUME SNAPSHOT' ('ltc volume snapshots --project %s' "+
		"lists them) or, as an admin, 'ltc image prune --unused 0s --build-cache', and deploy again; "+
		"'ltc update APP --image IMAGE' changes one app without snapshots of its dependencies", err, project)
}

// releaseGroup returns the project's volumes that get a snapshot before a release.
func (k *Keeper) releaseGroup(project string, uses []app.DataUse) (group []app.StoredVolume) {
	if len(k.volumes.WithSnapshots()) == 0 {
		return nil
	}

	ids := k.sched.ReleaseVolumes(project, uses)
	for _, v := range k.volumes.List() {
		isReady := v.Image != nil && v.Image.Live && v.Policy.Snapshots && !v.CellUnavailable && v.State != app.VolumeSpare
		if isReady && app.ProjectOf(v.Owner()) == project && slices.Contains(ids, v.ID) {
			group = append(group, v.StoredVolume)
		}
	}
	return group
}

// RestoreData returns an app to the revision before the last update, and its volumes to their snapshots from then. If
// the update was part of a release, the volumes of the services that the app depends on go back, too. only is as for
// app.ChooseRestorePart.
func (k *Keeper) RestoreData(ctx context.Context, name string, only []string, may func(owner string) bool) (a app.App, err error) {
	st, err := k.sched.Status(name)
	if err != nil {
		return a, err
	}

	if err := k.checkSameDatabases(st.App); err != nil {
		return a, err
	}

	point := st.App.RestorePoint
	if point == nil {
		if err := k.checkOwnPart(name, only); err != nil {
			return a, err
		}
		return k.restoreOwnData(ctx, name, may)
	}
	if err := k.sched.CheckRestorePoint(ctx, st.App); err != nil { // before any instance is stopped
		return a, err
	}

	project := app.ProjectOf(name)
	part, err := k.ChoosePart([]string{name}, k.releases.SnapshotsToRestore(project, point.Snapshot), only, partRemedy(name))
	if err != nil {
		return a, err
	}
	err = k.restore(ctx, project, part.Snapshots, []string{name}, func(epochs []volumes.NewEpoch) (err error) {
		if err := k.releases.TakeBackJobs(ctx, name, point.Snapshot.Name); err != nil { // or they would run again on the restored data
			return err
		}
		if a, err = k.sched.ReturnToRestorePoint(ctx, name, point.Snapshot.Name, epochs); err != nil {
			return err
		}
		return k.releases.RecordRestore(project, point.Snapshot.Name)
	})
	return a, err
}

func partRemedy(name string) func(part string) app.Remedy {
	return func(part string) app.Remedy {
		return app.NewRemedy("rolls back that part", "rollback", name, "--restore-data", "--only", part)
	}
}

// checkOwnPart returns an error unless the user means just the volumes that restoreOwnData rolls back.
func (k *Keeper) checkOwnPart(name string, only []string) error {
	snapshot, group, err := k.sched.UpdateVolumes(name)
	if err != nil || len(group) == 0 { // restoreOwnData says why
		return err
	}

	part, err := k.ChoosePart([]string{name}, []app.ReleaseSnapshot{{Name: snapshot, Volumes: idsOf(group)}}, only, partRemedy(name))
	if err == nil && len(part.GoesBack) < len(group) {
		return app.Invalid("nothing was rolled back, because these volumes only go back together: %s", namesOf(group))
	}
	return err
}

// checkSameDatabases returns an error if the revision that belongs to the data of a has other databases or passwords.
func (k *Keeper) checkSameDatabases(a app.App) error {
	revisions, _ := k.sched.Revisions(a.Name) // none if the app is gone
	for _, r := range revisions {
		if r.App.Revision == a.DataRevision() && !k.sched.WithDatabasesOf(a, r.App).Spec.Equal(r.App.Spec) {
			return app.WithRemedies(app.Invalid("nothing was rolled back, because revision %d of %s has other databases or passwords",
				r.App.Revision, a.Name), app.NewRemedy("lists the snapshots that its volumes can go back to", "volume", "snapshots", a.Name))
		}
	}
	return nil
}

// ChoosePart is app.ChooseRestorePart for the apps with these names, and those that they depend on.
func (k *Keeper) ChoosePart(
	names []string, all []app.ReleaseSnapshot, only []string, remedy func(part string) app.Remedy,
) (app.RestorePart, error) {
	return app.ChooseRestorePart(k.withDependencies(names), k.volumes.List(), all, only, remedy)
}

// VolumesOf returns the volumes that the apps with these names mount, or reach through the apps that they depend on.
func (k *Keeper) VolumesOf(names []string) []app.VolumeStatus {
	apps := k.withDependencies(names)
	return slices.DeleteFunc(k.volumes.List(), func(v app.VolumeStatus) bool {
		return !slices.ContainsFunc(apps, func(a app.App) bool { return slices.Contains(v.Apps, a.Name) })
	})
}

func (k *Keeper) withDependencies(names []string) (apps []app.App) {
	find := func(name string) app.App {
		s, _ := k.sched.Status(name) // an app that is gone needs nothing, and writes nothing
		return s.App
	}
	needsOf := func(name string) []string { return new(find(name)).Needs() }

	for _, name := range names {
		for _, other := range append(app.DataUse{App: name, Needs: needsOf(name)}.Dependencies(needsOf), name) {
			apps = append(apps, find(other))
		}
	}
	return apps
}

// volumesOf returns the volumes of s that still exist. It fails if one of them lacks the snapshot, because restoring
// only the others would leave data from different moments.
func (k *Keeper) volumesOf(s app.ReleaseSnapshot) (group []app.StoredVolume, err error) {
	for _, id := range s.Volumes {
		v, err := k.volumes.Find(id, app.VolumeKey{})
		if err != nil { // it was deleted
			continue
		}
		if _, has := k.volumes.ReportedSnapshot(id, s.Name)[v.Cell]; !has {
			return nil, notFound(v, s.Name)
		}
		group = append(group, v)
	}
	return group, nil
}

// RestoreRelease rolls volumes back for the rollback d, all or nothing. It calls goBack, which returns apps to their earlier
// revisions, while nothing uses the volumes. After an error, the apps' RestoredBy tells whether the volumes go back all the same.
func (k *Keeper) RestoreRelease(ctx context.Context, d app.Release, all []app.ReleaseSnapshot, apps []string, goBack func() error) error {
	return k.restore(ctx, d.Project, all, apps, func(epochs []volumes.NewEpoch) error {
		if err := k.volumes.CheckEpochs(epochs); err != nil { // a failover may be what has ended the wait for the volumes
			return fmt.Errorf("nothing was rolled back: %w", err)
		}
		if err := goBack(); err != nil {
			return err
		}
		if err := k.sched.RestoreRelease(d.Project, d.ID, apps, epochs); err != nil {
			return err
		}

		for _, e := range epochs {
			k.emitEach(ctx, app.EventVolumeRolledBack, []app.StoredVolume{e.Volume}, "was rolled back to the snapshot "+e.Base)
		}
		return nil
	})
}

// restore stops the users of the snapshots' volumes, calls commit with the epochs that roll these back, and waits for the cells.
// No volume may be in two of the snapshots. New instances of apps wait for their dependencies.
func (k *Keeper) restore(
	ctx context.Context, project string, all []app.ReleaseSnapshot, apps []string, commit func([]volumes.NewEpoch) error,
) error {
	var group []app.StoredVolume
	bases := map[string]string{} // by volume ID
	for _, s := range all {
		k.awaitArrival(ctx, s.Volumes)
		found, err := k.volumesOf(s)
		if err != nil {
			return err
		}

		group = append(group, found...)
		for _, v := range found {
			bases[v.ID] = s.Name
		}
	}

	unlock, err := k.lockAndLocate(ctx, group)
	if err != nil {
		return err
	}
	defer unlock()

	epochs, err := k.confirmBases(ctx, project, group, bases)
	if err != nil {
		return err
	}
	if err := k.sched.DelayStarts(apps...); err != nil {
		return err
	}
	if err := k.whileHeld(ctx, group, func() error { return commit(epochs) }); err != nil {
		return err
	}
	return k.awaitRollback(ctx, group)
}

// confirmBases returns the epochs that roll locked volumes back to bases, once their cells have confirmed the snapshots.
func (k *Keeper) confirmBases(
	ctx context.Context, project string, group []app.StoredVolume, bases map[string]string,
) (epochs []volumes.NewEpoch, err error) {
	if len(group) == 0 {
		return nil, app.Invalid("the volumes that had the snapshots were deleted or replaced: leave out --restore-data")
	}

	for i, v := range group {
		base := app.Snapshot{Name: bases[v.ID]}
		have, err := k.order(ctx, group[i:i+1], sessions.SnapshotOrder{Action: sessions.FindSnapshot, Snapshot: base})
		if err != nil {
			return nil, err
		}
		if len(have.volumes) == 0 || app.ProjectOf(v.Owner()) != project {
			return nil, notFound(v, base.Name)
		}
		epochs = append(epochs, volumes.NewEpoch{Volume: v, Cell: v.Cell, Base: base.Name})
	}
	return epochs, k.checkLimit(group, app.SnapshotReplaced)
}
