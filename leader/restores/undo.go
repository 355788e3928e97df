package restores

import (
	"context"
	"slices"

	"lattice/api/server"
	"lattice/app"
	"lattice/operations"
)

// Undo implements server.Restores. The data of a deleted database is restored like a backup of it, so the database comes back with the
// version that has written the data. It takes its password from its variables at each start.
func (r Restorer) Undo(ctx context.Context, ids []string, check server.AppCheck) (result app.VolumeProgress, err error) {
	swaps, err := r.Scheduler.Volumes().PlanUndoRestore(ids, nil)
	if err != nil {
		return result, err
	}

	var deleted []app.StoredVolume
	for _, swap := range swaps {
		if swap.Kept.Deleted != nil {
			deleted = append(deleted, swap.Kept)
		}
	}
	databases, err := r.databasesIn(deleted)
	if err != nil {
		return result, err
	}
	newForks, err := r.makePlacesFor(ctx, deleted)
	if err != nil {
		return result, err
	}
	if err := operations.ClaimNow(ctx); err != nil {
		return result, err
	}

	err = r.Databases.Restore(ctx, databases, check, func(targets map[string]app.VolumeKey) (err error) {
		result, err = r.Backups.UndoRestore(ctx, ids, targets)
		return err
	})
	if err != nil {
		return result, err
	}

	var keys []app.VolumeKey
	for _, v := range r.Scheduler.Volumes().List() {
		if slices.Contains(ids, v.ID) {
			keys = append(keys, v.VolumeKey)
		}

		// The empty volumes of a fork that was only created for this data aren't worth keeping.
		i := slices.Index(result.Kept, v.VolumeKey.String())
		if i >= 0 && newForks[app.ProjectOf(v.Owner())] && r.Scheduler.Volumes().RemoveVolume(ctx, v.ID) == nil {
			result.Kept = slices.Delete(result.Kept, i, i+1)
		}
	}

	switched := r.watchSwitches(keys)
	err = r.useAndCheck(ctx, keys)
	result.Switched = switched()
	return result, err
}

// databasesIn describes the deleted volumes of managed databases as backups, whose names are the IDs.
func (r Restorer) databasesIn(deleted []app.StoredVolume) (all []app.VolumeBackup, err error) {
	for _, v := range deleted {
		b := app.VolumeBackup{Name: v.ID, Volume: v.Replaced.Volume, Database: v.Deleted.Database}
		if b.Database.Template == "" {
			continue
		}

		name := b.Volume.App
		if slices.ContainsFunc(all, func(other app.VolumeBackup) bool { return other.Volume.App == name }) {
			return nil, app.Invalid("two of the volumes have data of the database %s: bring back one at a time", name)
		}
		now, _ := r.Scheduler.Status(name)
		if now.App.Image != "" && now.App.ServiceTemplate != b.Database.Template {
			return nil, app.Conflict("%s was a %s database, and is something else now: remove that first", name, b.Database.Template)
		}
		all = append(all, b)
	}
	return all, nil
}

// makePlacesFor returns the names of the forks that it has created again for deleted volumes.
func (r Restorer) makePlacesFor(ctx context.Context, deleted []app.StoredVolume) (map[string]bool, error) {
	newForks := map[string]bool{}
	for _, v := range deleted {
		isNew, err := r.MakePlaceFor(ctx, v)
		if err != nil {
			return nil, err
		}
		if isNew {
			newForks[app.ProjectOf(v.Owner())] = true
		}
	}
	return newForks, nil
}
