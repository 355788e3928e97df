package server

import (
	"context"
	"slices"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// Snapshots manages the snapshots of volumes, which are identified by ID. Each method changes all the volumes or
// changes nothing. may reports whether the caller may change the volumes of an owner; this matters because operations
// extend to volumes that are used together with the requested volumes.
type Snapshots interface {
	TakeSnapshots(ctx context.Context, ids []string, may func(owner string) bool) (app.SnapshotSet, error)
	RollBackVolumes(ctx context.Context, ids []string, snapshot string, may func(owner string) bool) (app.SnapshotSet, error)
	CloneSnapshot(ctx context.Context, id, snapshot string, as app.VolumeKey) (app.SnapshotSet, error)
	RemoveSnapshot(ctx context.Context, id, snapshot string) error

	// RestoreData and KeepData carry out an app.DataChoice for an app.
	RestoreData(ctx context.Context, name string, only []string, may func(owner string) bool) (app.App, error)
	KeepData(ctx context.Context, name string) (app.App, error)
}

func (s *server) takeSnapshot(c *gin.Context, r api.SnapshotRequest) (w work[app.SnapshotSet], err error) {
	w.volumes = volumeSet(c, r)
	w.Spec = s.onVolumes(app.OperationSnapshot, w.volumes...)
	w.run = func(ctx context.Context, _ func(app.SnapshotSet)) (app.SnapshotSet, error) {
		return s.cfg.Snapshots.TakeSnapshots(ctx, volumeSet(c, r), callerOf(c).Sees)
	}
	return w, nil
}

// volumeSet returns the IDs of the volumes in the path and in the request's body.
func volumeSet(c *gin.Context, r api.SnapshotRequest) []string {
	return slices.Compact(slices.Sorted(slices.Values(append(r.With, c.Param("id")))))
}

func (s *server) rollBackVolume(c *gin.Context, r api.SnapshotRequest) (w work[app.SnapshotSet], err error) {
	w.volumes = volumeSet(c, r)
	w.Spec = s.onVolumes(app.OperationRestore, w.volumes...)
	w.run = func(ctx context.Context, _ func(app.SnapshotSet)) (app.SnapshotSet, error) {
		set, err := s.cfg.Snapshots.RollBackVolumes(ctx, volumeSet(c, r), c.Param("snapshot"), callerOf(c).Sees)
		if err != nil {
			return set, err
		}

		var keys []app.VolumeKey
		for _, name := range set.Volumes {
			key, _ := app.ParseVolumeKey(name) // it's the brain's own
			keys = append(keys, key)
		}
		return set, s.cfg.Restores.Check(ctx, keys)
	}
	return w, nil
}

func (s *server) cloneSnapshot(c *gin.Context, r api.SnapshotCloneRequest) (w work[app.SnapshotSet], err error) {
	key, err := app.ParseVolumeKey(r.Volume)
	if err != nil {
		return w, err
	}
	w.Spec = s.onVolumes(app.OperationClone, c.Param("id"))
	w.run = copyJob(s, func(ctx context.Context, _ func(app.SnapshotSet)) (app.SnapshotSet, error) {
		return s.cfg.Snapshots.CloneSnapshot(ctx, c.Param("id"), c.Param("snapshot"), key)
	})
	return w, nil
}

func (s *server) removeSnapshot(c *gin.Context) error {
	return s.cfg.Snapshots.RemoveSnapshot(c.Request.Context(), c.Param("id"), c.Param("snapshot"))
}

// rollBackData is rollbackApp with a choice about the app's data.
func (s *server) rollBackData(c *gin.Context, r api.RollbackRequest) (app.App, error) {
	ctx := c.Request.Context()
	name := c.Param("name")
	switch {
	case r.Revision != 0:
		return app.App{}, app.Invalid("the data belongs to the revision before the last update: leave out the revision")
	case r.Data == app.KeepData:
		return s.cfg.Snapshots.KeepData(ctx, name)
	case r.Data != app.RestoreData:
		return app.App{}, app.Invalid("invalid data %.40q: use restore or keep", r.Data)
	}

	now, err := s.cfg.Apps.Status(name)
	if err != nil {
		return app.App{}, err
	}
	if _, waits := now.WaitsForData(); r.IfWaiting && !waits {
		return app.App{}, app.Conflict("nothing was rolled back, because %s no longer waits for a choice about its data: check its status", name)
	}

	if to := now.App.DataRevision(); to != now.App.Revision {
		if err := s.checkRollback(c, name, to); err != nil {
			return app.App{}, err
		}
	}
	return s.cfg.Snapshots.RestoreData(ctx, name, r.Only, callerOf(c).Sees)
}
