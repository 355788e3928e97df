// Package restores carries a restore from its backups to apps that run on the data. It ends by checking the result as the user would.
package restores

import (
	"cmp"
	"context"
	"slices"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
	"lattice/leader/databases"
	"lattice/leader/volumetransfer"
	"lattice/scheduler"
)

// A Restorer implements server.Restores. All fields are required.
type Restorer struct {
	Scheduler *scheduler.Scheduler
	Backups   *volumetransfer.Backups
	Databases *databases.Manager
	Forks     func() Forks
}

// Forks is the part of forks.Manager that brings removed forks back.
type Forks interface {
	MakePlaces(ctx context.Context, deleted []app.StoredVolume) error
	Reopen(ctx context.Context, keys []app.VolumeKey) (differences string, err error)
}

// Restore implements server.Restores. Lost volumes come back one at a time, so their apps can't be checked yet.
func (r Restorer) Restore(
	ctx context.Context, all []app.VolumeBackup, req api.VolumeRestoreRequest, check server.AppCheck, progress func(app.VolumeProgress),
) (result app.VolumeProgress, err error) {
	switched := r.watchSwitches(restoredKeys(all, api.VolumeRestoreRequest{}))
	defer func() { result.Switched = switched() }()

	restore := func(targets map[string]app.VolumeKey) (err error) {
		req.Targets = targets
		result, err = r.Backups.Restore(ctx, all, req, progress)
		return err
	}

	if req.OnlyLost || req.Volume != "" {
		err = restore(nil)
	} else {
		err = r.Databases.Restore(ctx, all, check, restore)
	}
	if err != nil || req.OnlyLost {
		return result, err
	}
	return result, r.useAndCheck(ctx, restoredKeys(all, req))
}

// restoredKeys returns the volumes that a valid request fills from the backups.
func restoredKeys(all []app.VolumeBackup, req api.VolumeRestoreRequest) (keys []app.VolumeKey) {
	if named, err := app.ParseVolumeKey(req.Volume); err == nil {
		return []app.VolumeKey{named}
	}

	for _, b := range all {
		keys = append(keys, cmp.Or(req.Targets[b.Name], b.Volume))
	}
	return keys
}

// Resume does the last steps of a restore whose leader stopped after it had filled the volumes.
func (r Restorer) Resume(ctx context.Context, keys []app.VolumeKey) error {
	if err := r.Databases.ResumeRestore(ctx, keys); err != nil {
		return err
	}
	if _, err := r.Forks().Reopen(ctx, keys); err != nil {
		return err
	}
	return r.Check(ctx, keys)
}

// useAndCheck makes sure that the volumes which a restore has filled are in use, and that their apps work.
func (r Restorer) useAndCheck(ctx context.Context, keys []app.VolumeKey) error {
	if err := r.Databases.UseVolumes(ctx, keys); err != nil {
		return err
	}
	return r.Check(ctx, keys)
}

// watchSwitches notes the current volume of each managed database that owns one of the keys. switched returns those that are no
// longer current.
func (r Restorer) watchSwitches(keys []app.VolumeKey) (switched func() []app.VolumeKey) {
	var before []app.VolumeKey
	for _, key := range keys {
		if db := r.Databases.Server(key.App); db != nil && !slices.Contains(before, db.Key(key.App)) {
			before = append(before, db.Key(key.App))
		}
	}

	return func() []app.VolumeKey {
		return slices.DeleteFunc(slices.Clone(before), func(key app.VolumeKey) bool {
			db := r.Databases.Server(key.App)
			return db == nil || db.Volume == key.Name
		})
	}
}
