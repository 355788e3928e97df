package restores

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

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
	release, err := r.keepFromGivingWay(deleted)
	if err != nil {
		return result, err
	}
	defer release()

	if err := r.Forks().MakePlaces(ctx, deleted); err != nil {
		return result, referToAdmin(err)
	}
	if err := operations.ClaimNow(ctx); err != nil {
		return result, err
	}

	err = r.Databases.Restore(ctx, databases, allowingImagesOf(databases, check), func(targets map[string]app.VolumeKey) (err error) {
		release() // UndoRestore holds them itself
		result, err = r.Backups.UndoRestore(ctx, ids, targets)
		return err
	})
	if err != nil {
		return result, referToAdmin(err)
	}

	var keys []app.VolumeKey
	for _, v := range r.Scheduler.Volumes().List() {
		if slices.Contains(ids, v.ID) {
			keys = append(keys, v.VolumeKey)
		}
	}
	if result.Warning, err = r.Forks().Reopen(ctx, keys); err != nil {
		return result, err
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

// keepFromGivingWay lets deleted volumes neither give way nor expire while their places are being made. release may be called twice.
func (r Restorer) keepFromGivingWay(deleted []app.StoredVolume) (release func(), err error) {
	var releases []func()
	release = sync.OnceFunc(func() {
		for _, f := range releases {
			f()
		}
	})

	for _, v := range deleted {
		f, err := r.Scheduler.Volumes().Hold(v.ID, "is being brought back")
		if err != nil {
			release()
			return nil, err
		}
		releases = append(releases, f)
	}
	return release, nil
}

// allowingImagesOf returns a check that lets deleted databases have their images again, as an update lets an app keep its image.
func allowingImagesOf(deleted []app.VolumeBackup, check server.AppCheck) server.AppCheck {
	return func(before, after app.App) error {
		for _, b := range deleted {
			hadImage := after.Image == b.Database.Image || after.Image == b.Database.Image+"@"+b.Database.Digest
			if after.Name == b.Volume.App && hadImage {
				before.Image = after.Image
			}
		}
		return check(before, after)
	}
}

// referToAdmin adds the way out to a refusal.
func referToAdmin(err error) error {
	if errors.Is(err, app.ErrForbidden) {
		return fmt.Errorf("%w\nAn admin can run the same command", err)
	}
	return err
}
