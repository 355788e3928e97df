package volumes

import (
	"context"
	"slices"
	"time"

	"lattice/app"
)

// RestoresAsImage reports whether a volume should have snapshots or a size limit, and is on a cell that supports snapshots.
func (vc *Controller) RestoresAsImage(v app.StoredVolume) bool {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	return vc.state.Policy(v) != app.VolumePolicy{} && vc.state.view().Reports[v.Cell].Snapshots
}

// SizeLimitMB returns the size limit that a volume has or will get, in MiB, or 0 if it has none.
func (vc *Controller) SizeLimitMB(v app.StoredVolume) int {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	return vc.state.Policy(v).SizeMB
}

// Reserve counts a volume against the project's quota until release is called, while a cell receives the data. The
// error is app.ErrQuota if the volume doesn't fit.
func (vc *Controller) Reserve(v app.StoredVolume) (release func(), err error) {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	if err := vc.cfg.Writer.CheckQuotas(app.StoreChange{PutVolumes: []app.StoredVolume{v}}); err != nil {
		return nil, err
	}

	vc.state.reserved[v.ID] = v
	return func() {
		vc.cfg.Mu.Lock()
		defer vc.cfg.Mu.Unlock()
		delete(vc.state.reserved, v.ID)
		vc.state.reportsPending = true // see StagingKey
		vc.state.cluster.RequestPlan()
	}, nil
}

// Replace stores a volume that already exists on a cell, and in the same commit deletes the volume with the ID old,
// unless old is empty. The error is app.ErrConflict if another volume has the key now, or if the old volume was deleted
// or renamed.
func (vc *Controller) Replace(ctx context.Context, old string, v app.StoredVolume, format string, args ...any) error {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	v = asNewVolume(v)
	c := app.StoreChange{PutVolumes: []app.StoredVolume{v}}
	vc.cfg.Mu.Lock()
	if o := vc.state.records[old]; old != "" && (o.Removing || o.VolumeKey != v.VolumeKey) {
		vc.cfg.Mu.Unlock()
		return app.Conflict("volume %s was changed or deleted in the meantime: try again if it's still there", v.VolumeKey)
	}

	for _, o := range vc.state.records {
		switch {
		case o.ID == old:
			o.Removing = true
			c.PutVolumes = append(c.PutVolumes, o)
		case o.VolumeKey == v.VolumeKey && o.ID != v.ID && !o.Removing:
			vc.cfg.Mu.Unlock()
			return app.Conflict("a new volume %s was created in the meantime: try again", v.VolumeKey)
		}
	}
	vc.cfg.Mu.Unlock()

	if err := vc.cfg.Writer.Commit(c); err != nil {
		return err
	}

	e := volumeEvent(app.EventVolumeMoved, v.VolumeKey, v.Cell, format, args...)
	e.Actor = app.ActorFromContext(ctx)
	vc.cfg.EmitEvent(e)
	vc.state.cluster.RequestPlan()
	return nil
}

// A Restored is a new volume that has been restored on a cell.
type Restored struct {
	app.StoredVolume
	Replaces string // the ID of the existing volume with the same key, if any
	Backup   string // the backup that was restored; empty for an import
	OnlyLost bool   // the replaced volume must be lost

	DeleteReplaced bool // the user has asked to delete the replaced volume
}

// AddRestored atomically stores restored volumes in place of the current volumes. A replaced volume is set aside, or
// deleted on request. A lost volume is only forgotten, because nobody has seen the data since. A lost volume that turns
// up again is a spare. The same goes for a deleted volume's copies on cells that don't answer, since such a cell may
// have been the primary until a failover. The error is app.ErrConflict if a key belongs to another volume now.
func (vc *Controller) AddRestored(ctx context.Context, all []Restored) error {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	c, err := vc.restoreChange(all)
	if err != nil {
		return err
	}
	if err := vc.cfg.Writer.Commit(c); err != nil {
		return err
	}

	for _, v := range all {
		e := volumeEvent(app.EventVolumeMoved, v.VolumeKey, v.Cell,
			"volume %s was restored on cell %s from the backup %s", v.VolumeKey, v.Cell, v.Backup)
		if v.Backup == "" {
			e = volumeEvent(app.EventVolumeMoved, v.VolumeKey, v.Cell, "volume %s was imported on cell %s", v.VolumeKey, v.Cell)
		}
		e.Actor = app.ActorFromContext(ctx)
		vc.cfg.EmitEvent(e)
	}

	vc.state.cluster.RequestPlan()
	return nil
}

func (vc *Controller) restoreChange(all []Restored) (c app.StoreChange, err error) {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	now := time.Now()
	for _, r := range all {
		for _, o := range vc.state.records {
			if o.VolumeKey == r.VolumeKey && o.ID != r.ID && o.ID != r.Replaces && !o.Removing {
				return c, app.Conflict("a new volume %s was created in the meantime: try again", r.VolumeKey)
			}
		}

		v, old := r.StoredVolume, vc.state.records[r.Replaces]
		v.Backups = nil
		if old.VolumeKey == v.VolumeKey {
			v = v.InPlaceOf(old) // it may have changed during the restore
		}

		switch lost := vc.state.cellUnavailable(old.Cell) || vc.state.volumeState(old, false) == app.VolumeLost; {
		case r.Replaces == "":
		case old.Removing || old.VolumeKey != v.VolumeKey:
			return c, app.Conflict("volume %s was changed or deleted in the meantime: try again if it's still there", v.VolumeKey)
		case lost:
			c.DeleteVolumes = append(c.DeleteVolumes, old.ID)
		case r.OnlyLost:
			return c, app.Conflict("volume %s is back on cell %s, so it stays as it is", v.VolumeKey, old.Cell)
		case !r.DeleteReplaced:
			c.PutVolumes = append(c.PutVolumes, old.SetAside(now))
		default:
			if err := vc.state.checkNothingStranded(old); err != nil {
				return c, err
			}
			old.Removing = true
			for _, cells := range []*[]string{&old.Copies, &old.Handover.FormerCopies} {
				*cells = slices.DeleteFunc(slices.Clone(*cells), vc.state.cellUnavailable)
			}
			c.PutVolumes = append(c.PutVolumes, old)
		}
		c.PutVolumes = append(c.PutVolumes, asNewVolume(v))
	}

	return c, nil
}
