package volumes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// A Swap undoes the restore or the deletion of a volume.
type Swap struct {
	Kept    app.StoredVolume // the volume that was set aside, with the name that it gets in Replaced
	Current app.StoredVolume // the volume that has the name now, or the zero value
}

// records returns the volumes as they are after the swap.
func (swap Swap) records(now time.Time) (all []app.StoredVolume) {
	place := app.StoredVolume{VolumeKey: swap.Kept.Replaced.Volume}
	if swap.Current.ID != "" {
		place = swap.Current
		all = append(all, swap.Current.SetAside(now))
	}
	if swap.Kept.Deleted != nil {
		return append(all, swap.Kept.Undeleted(swap.Current))
	}
	return append(all, swap.Kept.InPlaceOf(place))
}

// CheckRoomFor returns the app.ErrQuota that UndoRestore would, so that no app is stopped in vain.
func (vc *Controller) CheckRoomFor(swaps []Swap) error {
	var c app.StoreChange
	for _, swap := range swaps {
		c.PutVolumes = append(c.PutVolumes, swap.records(time.Now())...)
	}

	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	return vc.cfg.Writer.CheckQuotas(c)
}

// PlanUndoRestore returns the swaps that bring back the volumes with these IDs. targets has the names, by ID, of those that don't get
// their former ones. The error says why a volume can't come back.
func (vc *Controller) PlanUndoRestore(ids []string, targets map[string]app.VolumeKey) ([]Swap, error) {
	all := vc.WithDeleted()
	for i, v := range all {
		all[i].Replaced = v.FormerPlace()
		if key, hasTarget := targets[v.ID]; hasTarget && v.Replaced != nil {
			all[i].Replaced = &app.ReplacedVolume{Volume: key, At: v.Replaced.At}
		}
	}
	return planUndoRestore(all, ids)
}

func planUndoRestore(all []app.VolumeStatus, ids []string) (swaps []Swap, err error) {
	all = slices.DeleteFunc(slices.Clone(all), func(v app.VolumeStatus) bool { return v.Removing || v.State == app.VolumeSpare })
	returning := map[app.VolumeKey]app.StoredVolume{} // by the name that they get back

	for _, id := range ids {
		i := slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.ID == id })
		if i < 0 {
			return nil, fmt.Errorf("volume %.200q %w", id, app.ErrNotFound)
		}

		v := all[i]
		switch {
		case v.Replaced == nil:
			return nil, app.WithRemedies(app.Invalid("volume %s wasn't replaced or deleted", v.VolumeKey),
				app.NewRemedy("shows those that were", "volume", "kept"))
		case len(v.Apps) > 0:
			return nil, app.Conflict("volume %s is mounted by %s: remove it from there first", v.VolumeKey, v.Apps[0])
		case v.IsDeleted() && v.State == app.VolumeLost:
			return nil, app.WithRemedies(app.Conflict("volume %s can't come back, because cell %s no longer has its data", v.VolumeKey, v.Cell),
				app.NewRemedy("shows what else is kept", "volume", "kept"))
		case v.IsLost():
			return nil, app.Conflict("volume %s is unavailable on cell %s: try again when it's back", v.VolumeKey, v.Cell)
		case returning[v.Replaced.Volume].ID != "":
			return nil, app.Invalid("two of the volumes would become %s: choose one", v.Replaced.Volume)
		}
		returning[v.Replaced.Volume] = v.StoredVolume
		swaps = append(swaps, Swap{Kept: v.StoredVolume})
	}

	for i, swap := range swaps {
		at := slices.IndexFunc(all, func(v app.VolumeStatus) bool { return v.Deleted == nil && v.Is(swap.Kept.Replaced.Volume) })
		if at < 0 {
			continue
		}
		swaps[i].Current = all[at].StoredVolume

		for _, other := range all {
			cell := other.Cell
			if v, returns := returning[other.VolumeKey]; returns {
				cell = v.Cell
			}
			if other.Group == all[at].Group && other.ID != all[at].ID && cell != swap.Kept.Cell {
				return nil, app.Conflict("volume %s has to be on the same cell as %s: run 'ltc volume move %[1]s --to %[3]s' first",
					swap.Kept.VolumeKey, other.VolumeKey, cell)
			}
		}
	}

	return swaps, nil
}

// UndoRestore carries out all swaps atomically. Their volumes must be held. The current volumes are set aside in turn,
// so nothing is deleted. The error is app.ErrConflict if the swaps are out of date.
func (vc *Controller) UndoRestore(ctx context.Context, planned []Swap) error {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	var ids []string
	targets := map[string]app.VolumeKey{}
	for _, swap := range planned {
		ids = append(ids, swap.Kept.ID)
		if swap.Kept.Deleted != nil {
			targets[swap.Kept.ID] = swap.Kept.Replaced.Volume
		}
	}
	swaps, err := vc.PlanUndoRestore(ids, targets)
	if err != nil {
		return err
	}

	var c app.StoreChange
	var events []app.Event
	now := time.Now()
	for i, swap := range swaps {
		if swap.Current.ID != planned[i].Current.ID {
			return app.Conflict("volume %s was changed in the meantime: try again", swap.Kept.Replaced.Volume)
		}

		key := swap.Kept.Replaced.Volume
		if swap.Current.ID != "" {
			key = swap.Current.VolumeKey
		}
		c.PutVolumes = append(c.PutVolumes, swap.records(now)...)
		events = append(events, volumeEvent(app.EventVolumeRolledBack, key, swap.Kept.Cell,
			"volume %s was restored from the data that was kept as %s", key, swap.Kept.VolumeKey))
	}

	if err := vc.cfg.Writer.Commit(c); err != nil {
		return err
	}

	for _, e := range events {
		e.Actor = app.ActorFromContext(ctx)
		vc.cfg.EmitEvent(e)
	}
	vc.state.cluster.RequestPlan()
	return nil
}
