package volumes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// RemoveVolume deletes a volume with its data, for good. The cell deletes the data later, but nothing can use the volume once
// RemoveVolume has returned. The error is app.ErrNotFound if there is no such volume, and app.ErrConflict while an
// instance uses the volume. If the volume's cells are gone, a second call drops the record from the store.
func (vc *Controller) RemoveVolume(ctx context.Context, id string) error {
	return vc.remove(ctx, id, forGood)
}

// SoftDelete is RemoveVolume for a user's wish: the data is kept for app.KeepDeletedFor. A volume that is already deleted isn't found,
// so that a repeated request does no harm.
func (vc *Controller) SoftDelete(ctx context.Context, id string) error {
	return vc.remove(ctx, id, keepData)
}

// A removal says what becomes of a volume's data.
type removal bool

const (
	forGood  removal = false
	keepData removal = true
)

// removed returns the records to write for the removal of volumes. The caller holds WriteMu.
func (vc *Controller) removed(how removal, all ...app.StoredVolume) []app.StoredVolume {
	if how == forGood {
		return markRemoving(all)
	}

	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	now := time.Now()
	for i, v := range all {
		all[i] = vc.state.afterDeletion(v, vc.knownDatabases(), now)
	}
	return all
}

// knownDatabases returns nil until the databases are open.
func (vc *Controller) knownDatabases() Databases {
	if set := vc.databases.Load(); set != nil {
		return *set
	}
	return nil
}

func (vc *Controller) remove(ctx context.Context, id string, how removal) error {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	vc.cfg.Mu.Lock()
	v, isKnown := vc.state.records[id]
	ok := isKnown
	if !ok {
		v, ok = vc.state.findSpareVolume(id)
	}
	user, held := vc.state.volumeUser(v), vc.state.held[id]
	task := vc.state.taskWithVolume(v)
	if ok && vc.state.isUnusedSpare(v) {
		user = ""
	}
	away := !slices.ContainsFunc(vc.state.holdersOf(v), func(cell string) bool { // only cells that are gone may still have it
		return !vc.state.cellUnavailable(cell) && (vc.state.view().Reports[cell].Volumes == nil || vc.state.reported[id][cell] != nil)
	})
	vc.cfg.Mu.Unlock()

	switch {
	case !ok, how == keepData && v.IsDeleted():
		return fmt.Errorf("volume %q %w", id, app.ErrNotFound)
	case held != "":
		return app.Conflict("volume %s %s: try again when that's done", v.VolumeKey, held)
	case user != "" && task != "" && !v.Removing:
		return app.WithRemedies(app.Conflict("volume %s is in use by task %s", v.VolumeKey, task),
			app.NewRemedy("ends it", "task", "remove", task))
	case user != "" && !v.Removing:
		return app.Conflict("volume %s is in use by %s: stop it first, or scale it down", v.VolumeKey, user)
	}
	if databases := vc.databases.Load(); databases != nil && isKnown && !v.Removing {
		if err := (*databases).CheckVolumeRemoval(v.VolumeKey); err != nil {
			return err
		}
	}

	after := vc.removed(how, v)
	c := app.StoreChange{PutVolumes: after}
	if v.Removing && away {
		c = app.StoreChange{DeleteVolumes: []string{id}}
	}
	if err := vc.cfg.Writer.Commit(c); err != nil {
		return err
	}

	vc.cfg.EmitEvent(RemovedEvent(ctx, after[0]))
	vc.state.cluster.RequestPlan()
	return nil
}

// RemoveUnmounted deletes volumes that no app or task mounts any more, all or none. Unlike RemoveVolume, it doesn't mind
// instances that are still stopping. The error is app.ErrConflict if a volume is mounted or held.
func (vc *Controller) RemoveUnmounted(ctx context.Context, ids []string) error {
	return vc.removeUnmounted(ctx, ids, forGood)
}

// SoftDeleteUnmounted is RemoveUnmounted, but keeps the data as SoftDelete does.
func (vc *Controller) SoftDeleteUnmounted(ctx context.Context, ids []string) error {
	return vc.removeUnmounted(ctx, ids, keepData)
}

func (vc *Controller) removeUnmounted(ctx context.Context, ids []string, how removal) error {
	vc.cfg.WriteMu.Lock()
	defer vc.cfg.WriteMu.Unlock()

	var c app.StoreChange
	var refusal error
	vc.cfg.Mu.Lock()
	users := vc.state.volumeUsers()
	for _, id := range ids {
		switch v, exists := vc.state.records[id]; {
		case !exists, how == keepData && v.IsDeleted():
		case vc.state.held[id] != "":
			refusal = app.Conflict("volume %s %s: try again when that's done", v.VolumeKey, vc.state.held[id])
		case len(usersOf(v, users)) > 0:
			refusal = app.Conflict("volume %s is mounted by %s: remove it from there first", v.VolumeKey, usersOf(v, users)[0])
		default:
			c.PutVolumes = append(c.PutVolumes, v)
		}
	}
	vc.cfg.Mu.Unlock()
	if refusal != nil {
		return refusal
	}

	c.PutVolumes = vc.removed(how, c.PutVolumes...)
	if err := vc.cfg.Writer.Commit(c); err != nil {
		return err
	}
	for _, v := range c.PutVolumes {
		vc.cfg.EmitEvent(RemovedEvent(ctx, v))
	}
	vc.state.cluster.RequestPlan()
	return nil
}

// RemovedEvent returns the event that says that the actor of ctx has deleted a volume, which now has the record v.
func RemovedEvent(ctx context.Context, v app.StoredVolume) app.Event {
	e := volumeEvent(app.EventVolumeRemoved, v.VolumeKey, v.Cell, "volume %s was deleted from cell %s", v.VolumeKey, v.Cell)
	if v.IsDeleted() {
		e = deletionEvent(v, "volume %s was deleted from cell %s, and its data is kept as %s for up to seven days",
			v.Replaced.Volume, v.Cell, v.VolumeKey)
	}
	e.Actor = app.ActorFromContext(ctx)
	return e
}

func markRemoving(all []app.StoredVolume) []app.StoredVolume {
	for i := range all {
		all[i].Removing = true
	}
	return all
}

// IsRemoving reports whether the removal of the volume with an ID has been stored, and its record still exists.
func (s *State) IsRemoving(id string) bool { return s.records[id].Removing }

// findSpareVolume finds a volume that a cell reports but the store doesn't know.
func (s *State) findSpareVolume(id string) (app.StoredVolume, bool) {
	for cell, r := range s.view().Reports {
		for _, v := range r.Volumes {
			if v.ID == id {
				return app.StoredVolume{ID: id, VolumeKey: v.VolumeKey, Cell: cell, CreatedAt: time.Now().UTC(), Provisioned: true}, true
			}
		}
	}
	return app.StoredVolume{}, false
}

// isUnusedSpare reports whether v is a spare, and the instances that ask for its name get another volume. A stray may still run on a
// spare, which then has the newer data.
func (s *State) isUnusedSpare(v app.StoredVolume) bool {
	_, isStored := s.records[v.ID]
	hasStrays := slices.ContainsFunc(s.view().Reports[v.Cell].Instances, func(in app.Instance) bool { return in.Stray })
	if isStored || hasStrays {
		return false
	}

	for _, other := range s.records {
		if other.VolumeKey == v.VolumeKey && !other.Removing {
			return true
		}
	}
	return false
}

// ToDelete returns the IDs of the volumes that a cell should delete.
func (s *State) ToDelete(cell string) (ids []string) {
	for id, v := range s.records {
		if v.Removing && slices.Contains(s.cellsOf(v), cell) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// holdersOf returns the cells that may have data of a volume.
func (s *State) holdersOf(v app.StoredVolume) []string {
	v.Witnesses = nil
	v.Handover.FormerWitnesses = nil
	return s.cellsOf(v)
}

// isDeleted reports whether all cells that may have had a volume report that they don't.
func (s *State) isDeleted(v app.StoredVolume) bool {
	return !slices.ContainsFunc(s.holdersOf(v), func(cell string) bool {
		return s.view().Reports[cell].Volumes == nil || s.reported[v.ID][cell] != nil
	})
}
