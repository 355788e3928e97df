package volumes

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/cellreport"
	"lattice/scheduler/placement"
)

// ApplyReport takes in a cell's new report, and requests a plan if the cell's volumes, leases or fences have changed.
func (s *State) ApplyReport(before, after wire.CellReport) {
	s.indexVolumes(before, after)
	s.noteGivenWay(before, after)
	if !slices.Equal(before.Fences, after.Fences) || !slices.EqualFunc(before.Lapses, after.Lapses, sameLapse) ||
		!reflect.DeepEqual(before.Leases, after.Leases) || before.Snapshots != after.Snapshots ||
		before.DiskFault.Kind != after.DiskFault.Kind {
		s.cluster.RequestPlan()
	}
	hasNewStrays := len(after.Strays) > len(before.Strays)
	if after.Volumes != nil && (before.Volumes == nil || hasNewStrays || !slices.EqualFunc(before.Volumes, after.Volumes, sameForPlans)) {
		s.reportsPending = true
		s.cluster.RequestPlan()
	}
}

// ForgetReport drops the volumes in the last report of a cell that has died.
func (s *State) ForgetReport(cell string, last wire.CellReport) {
	s.indexVolumes(last, wire.CellReport{Cell: cell})
	s.reportsPending = s.reportsPending || len(s.records) > 0
}

// indexVolumes replaces what a cell has reported about volumes.
func (s *State) indexVolumes(before, after wire.CellReport) {
	for _, v := range before.Volumes {
		delete(s.reported[v.ID], after.Cell)
		if len(s.reported[v.ID]) == 0 {
			delete(s.reported, v.ID)
		}
	}

	for i, v := range after.Volumes {
		putByCell(s.reported, v.ID, after.Cell, &after.Volumes[i])
		if _, stored := s.records[v.ID]; stored && v.Image != nil {
			putByCell(s.currentAt, v.ID, after.Cell, v.Image.CurrentAt)
		}
	}
}

// putByCell sets m[id][cell].
func putByCell[V any](m map[string]map[string]V, id, cell string, value V) {
	if m[id] == nil {
		m[id] = map[string]V{}
	}
	m[id][cell] = value
}

func sameLapse(a, b app.VolumeLapse) bool { return a.ID == b.ID }

// sameForPlans reports whether two reports of a volume are the same, apart from what changes with every update of a copy.
func sameForPlans(a, b app.ReportedVolume) bool {
	if a.Unwritable != b.Unwritable || !a.WritesEndedAt.Equal(b.WritesEndedAt) {
		return false
	}
	if a.ID != b.ID || a.VolumeKey != b.VolumeKey || a.Image == nil || b.Image == nil {
		return a.ID == b.ID && a.VolumeKey == b.VolumeKey && a.Image == b.Image && a.Disputed == b.Disputed
	}
	return a.Image.Epoch == b.Image.Epoch && a.Image.Live == b.Image.Live && slices.Equal(stranded(a.Image), stranded(b.Image)) &&
		a.Image.CurrentAt.IsZero() == b.Image.CurrentAt.IsZero() && b.Image.CurrentAt.Sub(a.Image.CurrentAt) < app.MaxFailoverLag/2
}

// Given returns the record against which reports about a volume are checked, or false if the ID is unknown.
func (s *State) Given(id string) (cellreport.Volume, bool) {
	v, ok := s.records[id]
	if !ok {
		return cellreport.Volume{}, false
	}

	isLost := v.Provisioned && s.view().Reports[v.Cell].Volumes != nil && !s.observedVolume(v).IsOnPrimary()
	inDoubt := isLost || v.Cell == app.UnknownCell || v.Handover.Store != s.cluster.StoreID()
	return cellreport.Volume{StoredVolume: v, HasSnapshots: s.Policy(v).Snapshots, InDoubt: inDoubt}, true
}

// storeReports updates the stored volumes from the reports of the cells. The caller holds WriteMu.
func (vc *Controller) storeReports() error {
	vc.cfg.Mu.Lock()
	var c app.StoreChange
	var events []app.Event
	pending := vc.state.reportsPending
	if pending {
		vc.state.reportsPending = false
		counts := cellreport.CountVolumes(vc.state.records)
		for _, cell := range slices.Sorted(maps.Keys(vc.state.view().Reports)) { // all cells, since a volume may have been moved between them
			events = append(events, vc.state.applyVolumeReport(vc.state.view().Reports[cell], counts, &c)...)
		}

		for id, v := range vc.state.records {
			if v.Removing && vc.state.isDeleted(v) {
				c.DeleteVolumes = append(c.DeleteVolumes, id)
			}
		}
	}
	vc.cfg.Mu.Unlock()
	if !pending {
		return nil
	}

	err := vc.cfg.Writer.WriteEach(c)
	if err == nil {
		for _, e := range events {
			vc.cfg.Log.Info(e.Kind, "app", e.App, "cell", e.Cell, "reason", e.Message)
			vc.cfg.EmitEvent(e)
		}
		err = vc.catchUpWithCells()
	}
	if err != nil {
		vc.cfg.Mu.Lock()
		vc.state.reportsPending = true
		vc.cfg.Mu.Unlock()
	}
	return err
}

// applyVolumeReport adds to c what a report changes: volumes that now exist, were moved from another cell, or were unknown to the
// store.
func (s *State) applyVolumeReport(r wire.CellReport, counts cellreport.VolumeCounts, c *app.StoreChange) (events []app.Event) {
	if r.Volumes == nil {
		return nil
	}

	at := s.Locations()
	for _, v := range c.PutVolumes {
		at[v.VolumeKey] = v.Cell
	}

	for _, v := range r.Volumes {
		known, ok := s.records[v.ID]
		switch {
		case v.Disputed:
		case s.isStaged(v):
			if counts.HasRoom(r.Cell, v) {
				counts[r.Cell]++
				s.discardStaged(c, r.Cell, v)
			}
		case !ok && at[v.VolumeKey] == "" && !counts.HasRoom(r.Cell, v):
			s.cluster.Warn(r.Cell, cellreport.Objections{"it has too many volumes that the brain doesn't know, so the rest count as spare"})
		case v.Image != nil && !v.Image.Live: // a copy
			if !ok && at[v.VolumeKey] == "" && len(v.Image.Snapshots) > 0 { // so that no app starts with an empty volume instead
				at[v.VolumeKey] = app.UnknownCell
				counts[app.UnknownCell]++
				c.PutVolumes = append(c.PutVolumes, app.StoredVolume{
					ID:          v.ID,
					VolumeKey:   v.VolumeKey,
					Cell:        app.UnknownCell,
					CreatedAt:   time.Now().UTC(),
					Provisioned: true,
				})
				events = append(events, volumeEvent(app.EventVolumeCreated, v.VolumeKey, r.Cell, "a copy of volume %s was found on cell %s",
					v.VolumeKey, r.Cell))
			}
		case !ok && at[v.VolumeKey] == "":
			at[v.VolumeKey] = r.Cell
			counts[r.Cell]++
			c.PutVolumes = append(c.PutVolumes, app.StoredVolume{
				ID:          v.ID,
				VolumeKey:   v.VolumeKey,
				Cell:        r.Cell,
				CreatedAt:   time.Now().UTC(),
				Provisioned: true,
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

// mayHaveVolume reports whether the cell of a volume has it, as far as known.
func (s *State) mayHaveVolume(v app.StoredVolume) bool {
	r, heard := s.view().Reports[v.Cell]
	if !heard {
		c, seen := s.view().Cells[v.Cell]
		return seen && c.State != app.CellDead
	}
	return r.Volumes == nil || s.observedVolume(v).IsOnPrimary()
}

// catchUpWithCells stores the successors and epochs that cells report and the store doesn't have. The caller holds WriteMu.
func (vc *Controller) catchUpWithCells() error {
	vc.cfg.Mu.Lock()
	steps := vc.state.followSuccessors()
	vc.cfg.Mu.Unlock()
	if err := vc.cfg.Writer.WriteSteps(steps); err != nil {
		return err
	}

	steps = nil
	vc.cfg.Mu.Lock()
	for _, was := range vc.state.records {
		if v, changed := vc.state.observedVolume(was).CatchUp(time.Now()); changed && !was.Removing {
			var step Step
			vc.state.putVolume(&step.Change, v)
			if v.Cell != was.Cell {
				step.Events = []app.Event{vc.state.ownersEvent(app.EventVolumeMoved, v, "volume %s is on cell %s: the cells know more than the "+
					"brain's records, which have it on cell %s", v.VolumeKey, v.Cell, was.Cell)}
			}
			steps = append(steps, step)
		}
	}
	vc.cfg.Mu.Unlock()
	return vc.cfg.Writer.WriteSteps(steps)
}

// CatchUpTime is how long into a term any cell may correct the record of a volume that the store hasn't created.
const CatchUpTime = 24 * time.Hour

// confirmVolumes sets app.VolumeHandover.Store in the volumes that this store hasn't created, once cells have had CatchUpTime to
// correct the records and the primary agrees. The caller holds WriteMu.
func (vc *Controller) confirmVolumes() error {
	if time.Since(vc.state.view().TermStart) < CatchUpTime {
		return nil
	}

	var c app.StoreChange
	store := vc.state.cluster.StoreID()
	vc.cfg.Mu.Lock()
	for _, v := range vc.state.records {
		if v.Handover.Store != store && !v.Removing && vc.state.observedVolume(v).HasBegun() {
			v.Handover.Store = store
			c.PutVolumes = append(c.PutVolumes, v)
		}
	}
	vc.cfg.Mu.Unlock()
	return vc.cfg.Writer.WriteEach(c)
}
