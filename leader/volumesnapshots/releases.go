package volumesnapshots

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/operations"
	"lattice/scheduler"
	"lattice/scheduler/volumes"
)

// Releases knows which snapshots a restore goes back to; see deploys.Runner.
type Releases interface {
	// SnapshotsToRestore returns the snapshots that undo the release that has taken s, for the data of s.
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

// BeginRelease takes the snapshots before a release of a project, notes the moment for its databases, and calls
// Scheduler.BeginRelease. Volumes that can't have a snapshot now, as on a cell that is down, are left out.
func (k *Keeper) BeginRelease(
	ctx context.Context, project string, uses []app.DataUse, unattended bool,
) (taken app.ReleaseSnapshot, end func(), err error) {
	group := k.releaseGroup(project, uses)
	if len(group) > 0 {
		unlock, err := k.lockAndLocate(ctx, group)
		if err != nil {
			return taken, nil, err
		}
		defer unlock()
	}

	taken.Databases = k.noteMoments(project, uses, group) // first, so that no row refers to a file that the snapshots lack
	switch {
	case len(group) > 0:
		set, err := k.takeSet(ctx, group, app.SnapshotUpdate)
		if err != nil {
			return taken, nil, snapshotFailure(project, err)
		}
		taken.Name = set.Name
		taken.Volumes = idsOf(group)
	case len(taken.Databases) > 0:
		taken.Name = k.sched.NewSnapshotName(app.SnapshotUpdate)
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
		isReady := isSettled(v) && v.Policy.Snapshots && v.State != app.VolumeSpare
		if isReady && app.ProjectOf(v.Owner()) == project && slices.Contains(ids, v.ID) {
			group = append(group, v.StoredVolume)
		}
	}
	return group
}

// RestoreData returns an app to the revision before the last update, and its volumes to their snapshots from then. If
// the update was part of a release, the data of the services that the app depends on goes back, too. only is as for
// app.ChooseRestorePart.
func (k *Keeper) RestoreData(ctx context.Context, name string, only []string, may func(owner string) bool) (a app.App, err error) {
	st, _ := k.sched.Status(name) // restoreData says if it's gone
	if point := st.App.RestorePoint; point == nil || !k.mayRewind(app.ProjectOf(name), point.Snapshot) {
		return k.restoreData(ctx, name, only, may)
	}

	spec := operations.Spec{Kind: app.OperationRestore, Projects: []string{app.ProjectOf(name)}, Subject: "the data of " + name}
	err = k.ops.Run(ctx, spec, func(ctx context.Context) (err error) {
		a, err = k.restoreData(ctx, name, only, may)
		return err
	})
	return a, err
}

func (k *Keeper) restoreData(ctx context.Context, name string, only []string, may func(owner string) bool) (a app.App, err error) {
	st, err := k.sched.Status(name)
	if err != nil {
		return a, err
	}

	if st.App.RestoreUndoesRollback() {
		refusal := app.Invalid("nothing was rolled back, because the last change of %s was a rollback, and undoing it would bring back "+
			"revision %d: to restore the data, run 'ltc volume rollback %[1]s SNAPSHOT' with a snapshot from before "+
			"the change to revision %[2]d", name, st.App.DataRevision())
		return a, app.WithRemedies(refusal, app.NewRemedy("lists its snapshots", "volume", "snapshots", name))
	}
	if err := k.checkSameDatabases(st.App); err != nil {
		return a, err
	}

	point := st.App.RestorePoint
	if point == nil {
		if err := k.checkOwnPart(name, only); err != nil {
			return a, withVersions(err, st.App)
		}
		return k.restoreOwnData(ctx, name, may)
	}
	if err := k.sched.CheckRestorePoint(ctx, st.App); err != nil { // before any instance is stopped
		return a, err
	}

	project := app.ProjectOf(name)
	part, err := k.ChoosePart([]string{name}, k.releases.SnapshotsToRestore(project, point.Snapshot), only, partRemedy(name))
	if err != nil {
		return a, withVersions(err, st.App)
	}
	r := restoration{id: app.NewOperationID(), project: project, snapshots: part.Snapshots, apps: []string{name}}
	r.step = operations.FromContext(ctx).SetStep
	err = k.restore(ctx, r, func(data scheduler.DataRestore) (err error) {
		if err := k.releases.TakeBackJobs(ctx, name, point.Snapshot.Name); err != nil { // or they would run again on the restored data
			return err
		}
		if a, err = k.sched.ReturnToRestorePoint(ctx, name, point.Snapshot.Name, data); err != nil {
			return err
		}
		return k.releases.RecordRestore(project, point.Snapshot.Name)
	})
	return a, err
}

// withVersions adds to the refusal of a restore where the earlier versions of a are listed. After a release those are the project's,
// because a rollback of a alone would leave the release's migrations in place.
func withVersions(refusal error, a app.App) error {
	if a.RestorePoint == nil {
		return app.AddRemedy(refusal, app.NewRemedy("lists what it can go back to without its data", "app", "revisions", a.Name))
	}
	const effect = "lists what the project can go back to without its data"
	return app.AddRemedy(refusal, app.NewRemedy(effect, "releases", "--project", app.ProjectOf(a.Name)))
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

	own := []app.ReleaseSnapshot{{Name: snapshot, Volumes: idsOf(group)}}
	if lost := k.lostSnapshots(own); len(lost) > 0 {
		return k.errLost(lost, nil)
	}

	part, err := k.ChoosePart([]string{name}, own, only, partRemedy(name))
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

// ChoosePart is app.ChooseRestorePart for the apps with these names, and those that they depend on. A database whose snapshot was deleted
// goes back to the same moment with point-in-time recovery, if it can. Any other volume without its snapshot can't be in the part.
// ChoosePart also fails if a database can no longer be restored to its moment.
func (k *Keeper) ChoosePart(
	names []string, all []app.ReleaseSnapshot, only []string, remedy func(part string) app.Remedy,
) (app.RestorePart, error) {
	left, lost := k.replaceLost(all)
	part, err := app.ChooseRestorePart(k.withDependencies(names), k.volumes.List(), left, only, remedy)
	switch isIncomplete := len(lost) > 0 && len(only) == 0; {
	case isIncomplete && len(part.GoesBack) == 0:
		return part, k.errLost(lost, nil)
	case isIncomplete:
		return part, k.errLost(lost, []app.Remedy{remedy(strings.Join(part.GoesBack, ","))})
	case err != nil:
		return part, err
	}
	return part, k.checkMoments(part, remedy)
}

// isSettled reports whether a volume with snapshots is writable on a cell that is up.
func isSettled(v app.VolumeStatus) bool { return v.Image != nil && v.Image.Live && !v.CellUnavailable }

// hasSnapshot reports whether the volume's cell has listed the snapshot in its last report.
func (k *Keeper) hasSnapshot(v app.StoredVolume, name string) bool {
	_, has := k.volumes.ReportedSnapshot(v.ID, name)[v.Cell]
	return has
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
		if !k.hasSnapshot(v, s.Name) {
			return nil, notFound(v, s.Name)
		}
		group = append(group, v)
	}
	return group, nil
}

// RestoreRelease rolls data back for the rollback d, all or nothing, as a part of the operation of ctx. It calls goBack, which returns
// apps to their earlier revisions or removes them, while nothing uses the data. After an error, the apps' RestoredBy tells whether the
// data goes back all the same.
func (k *Keeper) RestoreRelease(ctx context.Context, d app.Release, all []app.ReleaseSnapshot, apps []string, goBack func() error) error {
	release := operations.FromContext(ctx)
	r := restoration{id: d.ID, project: d.Project, snapshots: all, apps: apps, step: func(text string) { release.Printf("%s.", text) }}
	commit := func(data scheduler.DataRestore) error {
		if err := k.volumes.CheckEpochs(data.Epochs); err != nil { // a failover may be what has ended the wait for the volumes
			return fmt.Errorf("nothing was rolled back: %w", err)
		}
		if err := goBack(); err != nil {
			return err
		}
		if err := k.sched.RestoreRelease(d.Project, apps, data); err != nil {
			return err
		}

		for _, e := range data.Epochs {
			k.emitEach(ctx, app.EventVolumeRolledBack, []app.StoredVolume{e.Volume}, "was rolled back to the snapshot "+e.Base)
		}
		return nil
	}

	spec := operations.Spec{Kind: app.OperationRestore, Projects: []string{d.Project}, Subject: d.Project, Unrecorded: true}
	spec.Print = func(line string) { release.Printf("%s", line) }
	return k.ops.Run(ctx, spec, func(ctx context.Context) error { return k.restore(ctx, r, commit) })
}

// A restoration is the work of a rollback on the data.
type restoration struct {
	id        string // see scheduler.DataRestore
	project   string
	snapshots []app.ReleaseSnapshot // no volume or database is in two of them
	apps      []string              // their new instances wait for their dependencies
	step      func(string)
}

// restore gets the data of the databases ready, stops the users of the snapshots' volumes, calls commit with what rolls both back, and
// waits for the cells.
func (k *Keeper) restore(ctx context.Context, r restoration, commit func(scheduler.DataRestore) error) error {
	var group []app.StoredVolume
	bases := map[string]string{} // by volume ID
	for _, s := range r.snapshots {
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

	data := scheduler.DataRestore{ID: r.id, Databases: app.DatabasesIn(r.snapshots)}
	if len(group)+len(data.Databases) == 0 {
		return app.Invalid("nothing was rolled back, because the volumes that had the snapshots were deleted or replaced")
	}

	unlock, err := k.lockAndLocate(ctx, group)
	if err != nil {
		return err
	}
	unlock = sync.OnceFunc(unlock)
	defer unlock()

	if data.Epochs, err = k.confirmBases(ctx, r.project, group, bases); err != nil {
		return err
	}
	return k.databases.RewindTogether(ctx, r.id, data.Databases, r.step, func() error {
		defer unlock() // the databases end with a backup of the project

		if err := k.sched.DelayStarts(r.apps...); err != nil {
			return err
		}
		if err := k.whileHeld(ctx, group, func() error { return commit(data) }); err != nil {
			return err
		}
		return k.awaitRollback(ctx, group)
	})
}

// confirmBases returns the epochs that roll locked volumes back to bases, once their cells have confirmed the snapshots.
func (k *Keeper) confirmBases(
	ctx context.Context, project string, group []app.StoredVolume, bases map[string]string,
) (epochs []volumes.NewEpoch, err error) {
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
