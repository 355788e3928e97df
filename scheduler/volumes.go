package scheduler

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/cellreport"
	"lattice/scheduler/placement"
)

// volumeCells returns the cell of each volume, except those being removed. The caller holds
// s.mu.
func (s *Scheduler) volumeCells() map[app.VolumeKey]string {
	at := make(map[app.VolumeKey]string, len(s.volumes))
	for _, v := range s.volumes {
		if !v.Removing && v.Before != (app.VolumeKey{}) {
			at[v.Before] = v.Cell
		}
	}
	for _, v := range s.volumes {
		if !v.Removing {
			at[v.VolumeKey] = v.Cell
		}
	}
	return at
}

// applyVolumes applies the volumes of c to the state in memory. The caller holds s.mu.
func (s *Scheduler) applyVolumes(c app.StoreChange) {
	for _, id := range c.DeleteVolumes {
		s.notifyCellsOf(s.volumes[id])
		delete(s.volumes, id)
		delete(s.copies.currentAt, id)
		s.index.volumesChanged = true
	}
	for _, v := range c.PutVolumes {
		s.notifyCellsOf(s.volumes[v.ID])
		s.notifyCellsOf(v)
		s.volumes[v.ID] = v
		s.index.volumesChanged = true
		s.index.volumeReportsPending = s.index.volumeReportsPending || v.Removing // if the cell doesn't have it, no new report will follow
	}
}

func (s *Scheduler) notifyCellsOf(v app.StoredVolume) {
	for _, cell := range s.cellsOf(v) {
		s.notifyCell(cell)
	}
}

// createVolumes adds the named volumes that an instance or task uses for the first time to
// c, on its cell. at has the cells of existing volumes.
func createVolumes(c *app.StoreChange, at map[app.VolumeKey]string, spec *app.App, index int, cell string) (events []app.Event) {
	for _, v := range spec.NamedVolumes() {
		key := v.Key(spec.Name, index)
		if at[key] == "" && !slices.ContainsFunc(c.PutVolumes, func(o app.StoredVolume) bool { return o.VolumeKey == key }) {
			made := app.StoredVolume{ID: app.NewGUID(), VolumeKey: key, Cell: cell, CreatedAt: time.Now().UTC()}
			c.PutVolumes = append(c.PutVolumes, made.MountedAs(v))
			e := volumeEvent(app.EventVolumeCreated, key, cell, "volume %s was created on cell %s", key, cell)
			e.App = spec.Name
			events = append(events, e)
		}
	}
	return events
}

// createVolumesFor calls createVolumes for all new placements.
func (s *Scheduler) createVolumesFor(c *app.StoreChange, placed []app.Placement) (events []app.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.volumeCells()
	for _, p := range placed {
		if spec := s.specs[app.RevisionKey{App: p.App, Number: p.Revision}]; spec != nil {
			events = append(events, createVolumes(c, at, spec, p.Index, p.Cell)...)
		}
	}
	return events
}

func volumeEvent(kind string, key app.VolumeKey, cell, format string, args ...any) app.Event {
	return app.Event{Kind: kind, App: key.App, Index: key.Index, Cell: cell, Message: fmt.Sprintf(format, args...)}
}

// assignedVolumes returns the named volumes of an instance for its cell. The caller holds
// s.mu.
func (s *Scheduler) assignedVolumes(spec *app.App, index int) (all []app.AssignedVolume) {
	named := spec.NamedVolumes()
	if len(named) == 0 {
		return nil
	}
	sources, files := make(map[app.VolumeKey]string, len(named)), map[string]string{}
	for _, v := range named {
		sources[v.Key(spec.Name, index)] = v.Source
		if v.Files != "" {
			files[v.Source] = s.filesOf(v, spec.Name)
		}
	}
	for _, v := range s.volumes {
		if source := cmp.Or(sources[v.VolumeKey], sources[v.Before]); source != "" && !v.Removing {
			all = append(all, app.AssignedVolume{ID: v.ID, Name: source, MustExist: v.Provisioned, Epoch: v.Epoch, Files: files[source]})
		}
	}
	slices.SortFunc(all, func(a, b app.AssignedVolume) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// filesOf returns the digest of the files for a volume of an app. If several apps have files for
// it, the most recently changed app wins; otherwise instances that restart would replace each
// other's. The caller holds s.mu.
func (s *Scheduler) filesOf(v app.Volume, name string) string {
	if !v.Shared {
		return v.Files
	}
	files, newest := v.Files, time.Time{}
	_, isApp := s.apps[name]
	for _, a := range s.apps {
		if a.Stopped && !isApp { // a task may bring the volume up to date
			continue
		}
		at := a.CreatedAt
		if a.Rollout != nil {
			at = a.Rollout.StartedAt
		}
		for _, o := range a.Volumes {
			if o.Files != "" && at.After(newest) && o.Key(a.Name, 0) == v.Key(name, 0) {
				files, newest = o.Files, at
			}
		}
	}
	return files
}

// volumesToDelete returns the IDs of the volumes that a cell should delete. The caller holds
// s.mu.
func (s *Scheduler) volumesToDelete(cell string) (ids []string) {
	for id, v := range s.volumes {
		if v.Removing && slices.Contains(s.cellsOf(v), cell) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// noticeVolumes requests a plan if the volumes of a cell have changed. The caller holds
// s.mu.
func (s *Scheduler) noticeVolumes(before, after wire.CellReport) {
	s.indexVolumes(before, after)
	s.copies.reportedAt[after.Cell] = time.Now()
	if !slices.Equal(before.Fences, after.Fences) || !slices.EqualFunc(before.Lapses, after.Lapses, sameLapse) ||
		!reflect.DeepEqual(before.Leases, after.Leases) || before.Snapshots != after.Snapshots {
		s.planRequested.Notify()
	}
	if after.Volumes != nil && (before.Volumes == nil || !slices.EqualFunc(before.Volumes, after.Volumes, sameForPlans)) {
		s.index.volumeReportsPending = true
		s.planRequested.Notify()
	}
}

func sameLapse(a, b app.VolumeLapse) bool { return a.ID == b.ID }

// updateVolumes updates the stored volumes from the reports of the cells. The caller holds
// s.writeMu.
func (s *Scheduler) updateVolumes() error {
	s.mu.Lock()
	var c app.StoreChange
	var events []app.Event
	pending := s.index.volumeReportsPending
	if pending {
		s.index.volumeReportsPending = false
		counts := cellreport.CountVolumes(s.volumes)
		for _, cell := range slices.Sorted(maps.Keys(s.reports)) { // all cells, since a volume may have been moved between them
			events = append(events, s.applyVolumeReport(s.reports[cell], counts, &c)...)
		}
		for id, v := range s.volumes {
			if v.Removing && s.isDeleted(v) {
				c.DeleteVolumes = append(c.DeleteVolumes, id)
			}
		}
	}
	s.mu.Unlock()
	if !pending {
		return nil
	}
	err := s.writeEach(c)
	if err == nil {
		for _, e := range events {
			s.cfg.Log.Info(e.Kind, "app", e.App, "cell", e.Cell, "reason", e.Message)
			s.cfg.EmitEvent(e)
		}
		err = s.catchUpWithCells()
	}
	if err != nil {
		s.mu.Lock()
		s.index.volumeReportsPending = true
		s.mu.Unlock()
	}
	return err
}

// catchUpWithCells stores the epochs that cells report and the store doesn't have. The caller holds s.writeMu.
func (s *Scheduler) catchUpWithCells() error {
	var steps []volumeStep
	s.mu.Lock()
	for _, was := range s.volumes {
		if v, changed := s.observedVolume(was).CatchUp(time.Now()); changed && !was.Removing {
			var step volumeStep
			s.putVolume(&step.change, v)
			if v.Cell != was.Cell {
				step.events = []app.Event{s.ownersEvent(app.EventVolumeMoved, v, "volume %s is on cell %s: the cells know more than the "+
					"brain's records, which have it on cell %s", v.VolumeKey, v.Cell, was.Cell)}
			}
			steps = append(steps, step)
		}
	}
	s.mu.Unlock()
	return s.writeSteps(steps)
}

// holdersOf returns the cells that may have data of a volume. The caller holds s.mu.
func (s *Scheduler) holdersOf(v app.StoredVolume) []string {
	v.Witnesses, v.Handover.FormerWitnesses = nil, nil
	return s.cellsOf(v)
}

// isDeleted reports whether all cells that may have had a volume report that they don't. The caller holds s.mu.
func (s *Scheduler) isDeleted(v app.StoredVolume) bool {
	return !slices.ContainsFunc(s.holdersOf(v), func(cell string) bool {
		return s.reports[cell].Volumes == nil || s.copies.reported[v.ID][cell] != nil
	})
}

// applyVolumeReport adds to c what a report changes: volumes that now exist, were
// moved from another cell, or were unknown to the store. The caller holds s.mu.
func (s *Scheduler) applyVolumeReport(r wire.CellReport, counts cellreport.VolumeCounts, c *app.StoreChange) (events []app.Event) {
	if r.Volumes == nil {
		return nil
	}
	at := s.volumeCells()
	for _, v := range c.PutVolumes {
		at[v.VolumeKey] = v.Cell
	}
	for _, v := range r.Volumes {
		known, ok := s.volumes[v.ID]
		switch {
		case v.Disputed:
		case !ok && at[v.VolumeKey] == "" && !counts.HasRoom(r.Cell, v):
			s.warnOfObjections(r.Cell, cellreport.Objections{"it has too many volumes that the brain doesn't know, so the rest count as spare"})
		case v.Image != nil && !v.Image.Live: // a copy
			if !ok && at[v.VolumeKey] == "" && len(v.Image.Snapshots) > 0 { // so that no app starts with an empty volume instead
				at[v.VolumeKey] = app.UnknownCell
				counts[app.UnknownCell]++
				c.PutVolumes = append(c.PutVolumes, app.StoredVolume{
					ID: v.ID, VolumeKey: v.VolumeKey, Cell: app.UnknownCell, CreatedAt: time.Now().UTC(), Provisioned: true,
				})
				events = append(events, volumeEvent(app.EventVolumeCreated, v.VolumeKey, r.Cell, "a copy of volume %s was found on cell %s",
					v.VolumeKey, r.Cell))
			}
		case !ok && at[v.VolumeKey] == "":
			at[v.VolumeKey] = r.Cell
			counts[r.Cell]++
			c.PutVolumes = append(c.PutVolumes, app.StoredVolume{
				ID: v.ID, VolumeKey: v.VolumeKey, Cell: r.Cell, CreatedAt: time.Now().UTC(), Provisioned: true,
			})
			events = append(events, volumeEvent(app.EventVolumeCreated, v.VolumeKey, r.Cell, "volume %s was found on cell %s", v.VolumeKey, r.Cell))
		case ok && known.Cell == r.Cell && !known.Provisioned:
			known.Provisioned = true
			c.PutVolumes = append(c.PutVolumes, known)
		case v.Image != nil && v.Image.Epoch != known.Epoch, v.Image == nil && len(known.Copies) > 0: // not the current data
		case ok && known.Cell != r.Cell && known.Is(v.VolumeKey) && !known.Removing && !s.mayHaveVolume(known):
			events = append(events, volumeEvent(app.EventVolumeMoved, v.VolumeKey, r.Cell,
				"volume %s was moved from cell %s to cell %s", v.VolumeKey, known.Cell, r.Cell))
			known = placement.WithPrimary(known, r.Cell, len(known.Copies) > 0, time.Now())
			known.Provisioned = true
			c.PutVolumes = append(c.PutVolumes, known)
		}
	}
	return events
}

// mayHaveVolume reports whether the cell of a volume has it, as far as known. The caller
// holds s.mu.
func (s *Scheduler) mayHaveVolume(v app.StoredVolume) bool {
	r, heard := s.reports[v.Cell]
	if !heard {
		c, seen := s.knownCells[v.Cell]
		return seen && c.State != app.CellDead
	}
	return r.Volumes == nil || s.observedVolume(v).IsOnPrimary()
}

// Volumes returns all named volumes, by app, name and index.
func (s *Scheduler) Volumes() []app.VolumeStatus {
	edited := s.cfg.EditedProjects()
	s.mu.Lock()
	defer s.mu.Unlock()
	told := map[string]map[string]app.ReportedVolume{} // by ID and cell
	for cell, r := range s.reports {
		for _, v := range r.Volumes {
			if v.Disputed {
				continue
			}
			if told[v.ID] == nil {
				told[v.ID] = map[string]app.ReportedVolume{}
			}
			told[v.ID][cell] = v
		}
	}
	all, users := make([]app.VolumeStatus, 0, len(s.volumes)), s.volumeUsers()
	for id, v := range s.volumes {
		apps := usersOf(v, users)
		st := app.VolumeStatus{StoredVolume: v, Apps: apps, State: s.volumeState(v, len(apps) > 0), Bytes: told[id][v.Cell].Bytes,
			Conflicts: told[id][v.Cell].Conflicts, CellUnavailable: s.cellUnavailable(v.Cell),
			Dir: volumeDir(v.ID, cmp.Or(told[id][v.Cell].VolumeKey, v.VolumeKey), told[id][v.Cell].Image)} // a detached one keeps its directory
		st.LastBackup = s.lastBackups[v.VolumeKey.String()]
		st.Restricted = slices.Contains(edited, app.ProjectOf(v.Owner()))
		if told[id][v.Cell].Image != nil {
			st.Dir = "cell/volumes/" + id + ".image/mnt/live/data"
		}
		delete(told[id], v.Cell)
		all = append(all, st)
	}
	s.describeCopies(all)
	for id, cells := range told {
		for cell, v := range cells {
			if _, known := s.volumes[id]; known && v.Image != nil { // a copy
				continue
			}
			all = append(all, app.VolumeStatus{StoredVolume: app.StoredVolume{ID: id, VolumeKey: v.VolumeKey, Cell: cell, Provisioned: true},
				State: app.VolumeSpare, Bytes: v.Bytes, Dir: volumeDir(id, v.VolumeKey, v.Image)})
		}
	}
	slices.SortFunc(all, func(a, b app.VolumeStatus) int {
		if c := a.Compare(b.VolumeKey); c != 0 {
			return c
		}
		return strings.Compare(a.Cell+a.ID, b.Cell+b.ID)
	})
	return all
}

// volumeDir returns where a cell has the files of a volume, or the image of a copy. image is nil for a plain directory.
func volumeDir(id string, k app.VolumeKey, image *app.VolumeImage) string {
	switch {
	case image == nil:
		return "cell/volumes/" + app.VolumeDir(id, k)
	case image.Live:
		return "cell/volumes/" + id + ".image/mnt/live/data"
	}
	return "cell/volumes/" + id + ".image"
}

func (s *Scheduler) cellUnavailable(cell string) bool {
	c, seen := s.knownCells[cell]
	return !seen || c.State == app.CellDead
}

// volumeState returns the state of a volume in the store. hasApp is whether an app or task has
// it. The caller holds s.mu.
func (s *Scheduler) volumeState(v app.StoredVolume, hasApp bool) app.VolumeState {
	_, heard := s.reports[v.Cell]
	switch {
	case v.Removing:
		return app.VolumeRemoving
	case v.Provisioned && heard && !s.mayHaveVolume(v):
		return app.VolumeLost
	case s.volumeUser(v) != "":
		return app.VolumeInUse
	case hasApp:
		return app.VolumeKept
	}
	return app.VolumeOrphan
}

// RemoveVolume deletes a volume with its data. The cell deletes the data later, but nothing
// can use the volume once RemoveVolume has returned. The error is app.ErrNotFound if there
// is no such volume, and app.ErrConflict while an instance uses it. Removing a volume again
// whose cells are gone drops it from the store.
func (s *Scheduler) RemoveVolume(ctx context.Context, id string) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.mu.Lock()
	v, ok := s.volumes[id]
	if !ok {
		v, ok = s.findSpareVolume(id)
	}
	user, held := s.volumeUser(v), s.heldVolumes[id]
	away := !slices.ContainsFunc(s.holdersOf(v), func(cell string) bool { // only cells that are gone may still have it
		return !s.cellUnavailable(cell) && (s.reports[cell].Volumes == nil || s.copies.reported[id][cell] != nil)
	})
	s.mu.Unlock()
	switch {
	case !ok:
		return fmt.Errorf("volume %q %w", id, app.ErrNotFound)
	case held != "":
		return conflictError{fmt.Sprintf("volume %s %s: try again when that's done", v.VolumeKey, held)}
	case user != "" && !v.Removing:
		return conflictError{fmt.Sprintf("volume %s is in use by %s: stop it first, or scale it down", v.VolumeKey, user)}
	}
	c := app.StoreChange{PutVolumes: []app.StoredVolume{v}}
	if v.Removing && away {
		c = app.StoreChange{DeleteVolumes: []string{id}}
	}
	c.PutVolumes = markRemoving(c.PutVolumes)
	e := volumeEvent(app.EventVolumeRemoved, v.VolumeKey, v.Cell, "volume %s was deleted from cell %s", v.VolumeKey, v.Cell)
	e.Actor = app.ActorFromContext(ctx)
	if err := s.commit(c); err != nil {
		return err
	}
	s.cfg.EmitEvent(e)
	s.planRequested.Notify()
	return nil
}

// conflictError is an app.ErrConflict with a custom message.
type conflictError struct{ sentence string }

func (e conflictError) Error() string        { return e.sentence }
func (e conflictError) Is(target error) bool { return target == app.ErrConflict }

func markRemoving(all []app.StoredVolume) []app.StoredVolume {
	for i := range all {
		all[i].Removing = true
	}
	return all
}

// findSpareVolume finds a volume that a cell reports but the store doesn't know. The caller
// holds s.mu.
func (s *Scheduler) findSpareVolume(id string) (app.StoredVolume, bool) {
	for cell, r := range s.reports {
		for _, v := range r.Volumes {
			if v.ID == id {
				return app.StoredVolume{ID: id, VolumeKey: v.VolumeKey, Cell: cell, CreatedAt: time.Now().UTC(), Provisioned: true}, true
			}
		}
	}
	return app.StoredVolume{}, false
}
