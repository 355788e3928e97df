package volumes

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"lattice/app"
	"lattice/scheduler/placement"
)

// Desired returns the volumes with snapshots in which a cell has a part, and the images that the cell needs in case of a failover.
func (s *State) Desired(cell string) (volumes []app.DesiredVolume, standbyImages []string) {
	if cell == "" {
		return nil, nil
	}
	d := s.desiredVolumesOf(cell)[cell]
	return d.volumes, d.images
}

// desiredVolumes is a cell's part of wire.CellDesiredState.
type desiredVolumes struct {
	volumes []app.DesiredVolume
	images  []string
}

func stranded(image *app.VolumeImage) (all []app.Snapshot) {
	if image != nil {
		for _, snapshot := range image.Snapshots {
			if snapshot.Kind == app.SnapshotStranded {
				all = append(all, snapshot)
			}
		}
	}
	return all
}

// cellsOf returns the cells that have a part in a volume, or had one and may not know, sorted.
func (s *State) cellsOf(v app.StoredVolume) []string {
	cells := slices.Concat([]string{v.Cell}, v.Copies, v.Witnesses, v.Handover.FormerWitnesses, v.Handover.FormerCopies)
	for cell, r := range s.reported[v.ID] {
		if r.Image != nil {
			cells = append(cells, cell)
		}
	}
	slices.Sort(cells)
	return slices.DeleteFunc(slices.Compact(cells), func(cell string) bool { return cell == "" || cell == app.UnknownCell })
}

// desiredVolumesOf returns the desired volumes with snapshots for a cell, or for all cells if only is empty.
func (s *State) desiredVolumesOf(only string) map[string]desiredVolumes {
	all := map[string]desiredVolumes{}
	var states map[string]placement.VolumeCell
	leaving := map[string]bool{} // by group
	for _, d := range s.volumeDrains() {
		leaving[d.ID] = d.Err == nil
	}

	for id, g := range s.groups() {
		v := s.records[id]
		if !s.isManaged(v) && g.copies == 0 {
			continue
		}

		for _, cell := range s.cellsOf(v) {
			if only != "" && cell != only {
				continue
			}

			d, ok := s.desiredVolume(v, cell)
			if !ok {
				continue
			}

			if slices.Contains(v.Handover.FormerCopies, cell) {
				if states == nil {
					states = s.volumeCellStates()
				}
				d.Discard = s.observedGroup(g, states).MayDiscard(s.observedVolume(v), cell)
				if d.Discard {
					d.Inherited = s.observedVolume(v).InheritedSnapshots()
				}
			}

			d.Stays = cell == v.Cell && s.view().Drains[cell].Draining && s.view().Reports[cell].Volumes != nil && !leaving[d.Group]
			its := all[cell]
			its.volumes = append(its.volumes, d)
			if slices.Contains(v.Copies, cell) && s.observedGroup(g, nil).CanRun(s.cellForRules(cell)) {
				its.images = append(its.images, g.images()...)
			}
			all[cell] = its
		}
	}

	for cell, its := range all {
		slices.SortFunc(its.volumes, func(a, b app.DesiredVolume) int { return strings.Compare(a.ID, b.ID) })
		slices.Sort(its.images)
		all[cell] = desiredVolumes{its.volumes, slices.Compact(its.images)}
	}
	return all
}

// cellForRules returns a cell with all that placement rules look at.
func (s *State) cellForRules(id string) app.Cell {
	c := s.view().Cells[id]
	c.HostResources = s.view().Reports[id].HostResources
	return c
}

// desiredVolume returns a volume's desired state for a cell, or false if that cell should leave the volume alone.
func (s *State) desiredVolume(v app.StoredVolume, cell string) (app.DesiredVolume, bool) {
	d := app.DesiredVolume{
		ID:               v.ID,
		VolumeKey:        v.VolumeKey,
		VolumeAssignment: v.VolumeAssignment,
		Primary:          v.Cell,
		Policy:           s.groupPolicy(v),
		Group:            s.groups()[v.ID].ids[0],
	}
	switch {
	case s.observedVolume(v).IsRival(cell), v.Cell == app.UnknownCell && s.view().Reports[cell].Volumes == nil:
		return d, false // it may turn out to be the primary
	case d.Policy.Snapshots || v.DropSnapshots:
	case s.isInFork(v) && cell == v.Cell && (d.Policy.SizeMB > 0 || s.ImageOf(v) != nil):
		d.Policy.Snapshots = s.ImageOf(v) != nil // an image of its own stays one, also without a limit
	case cell == v.Cell:
		return d, false // the zero policy would delete snapshots that it hasn't reported yet
	default:
		d.Policy = app.ResolveVolumeSettings(app.VolumeSettings{Snapshots: new(true)})
	}
	return d, true
}

// updateCopies stores the next step for the copies, witnesses and failovers of all volumes, and tells the cells. The caller holds
// WriteMu.
func (vc *Controller) updateCopies() (map[app.VolumeKey]placement.VolumeNote, error) {
	vc.cfg.Mu.Lock()
	if vc.state.hasUnwritable() {
		vc.cfg.Mu.Unlock()
		edited := vc.cfg.EditedProjects()
		vc.cfg.Mu.Lock()
		vc.state.editedProjects = edited
	}

	groups := vc.state.managedGroups()
	var steps []Step
	if len(groups) > 0 {
		cells := vc.state.volumeCellStates()
		for _, g := range groups {
			observed := vc.state.observedGroup(g, cells)
			countIncoming(observed, nil, observed.Volumes[0].Copies)
		}

		for _, g := range groups {
			observed := vc.state.observedGroup(g, cells)
			next, failover := observed.Next()
			countIncoming(observed, observed.Volumes[0].Copies, next[0].Copies)
			if step := vc.state.newStep(observed, next, failover); !step.Change.Empty() {
				steps = append(steps, step)
			}
		}
	}
	vc.cfg.Mu.Unlock()

	if err := vc.cfg.Writer.WriteSteps(steps); err != nil {
		return nil, err
	}

	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	var desired map[string]desiredVolumes
	if len(groups) > 0 {
		desired = vc.state.desiredVolumesOf("")
	}

	for _, cell := range slices.Concat(slices.Collect(maps.Keys(desired)), slices.Collect(maps.Keys(vc.state.desired))) {
		if !reflect.DeepEqual(desired[cell], vc.state.desired[cell]) {
			vc.state.cluster.NotifyCell(cell)
		}
	}

	vc.state.desired = desired
	return vc.state.volumeNotes(), nil
}

// countIncoming adds the copies that haven't been counted yet to g.Cells, so that other groups don't count on the same room.
func countIncoming(g placement.VolumeGroup, counted, copies []string) {
	for _, id := range copies {
		if c, known := g.Cells[id]; known && !slices.Contains(counted, id) {
			c.IncomingBytes += g.MissingBytes(id)
			g.Cells[id] = c
		}
	}
}

// newStep returns the step that turns the volumes of g into next. failover is the failover that the step completes, or
// nil.
func (s *State) newStep(g placement.VolumeGroup, next []app.StoredVolume, failover *app.VolumeFailover) (step Step) {
	for i, was := range g.Volumes {
		v := next[i]
		event := func(kind, format string, args ...any) {
			step.Events = append(step.Events, s.ownersEvent(kind, v, format, args...))
		}
		switch {
		case failover != nil:
			e := s.ownersEvent(app.EventVolumeFailedOver, v, "volume %s failed over from cell %s to its copy on cell %s, so %s; "+
				"if cell %[2]s comes back, that is kept as a stranded snapshot", v.VolumeKey, was.Cell, v.Cell, failover.LossText())
			e.Subject = v.VolumeKey.String()
			e.FormerCell = was.Cell
			step.Events = append(step.Events, e)
		case v.Fence != 0 && was.Fence == 0:
			event(app.EventVolumeFenced, "volume %s is about to fail over, because %s", v.VolumeKey,
				cmp.Or(g.WriteProblem(), "cell "+v.Cell+" is lost"))
		case v.Fence == 0 && was.Fence != 0:
			_, why := g.AutomaticFailover()
			event(app.EventVolumeUnfenced, "volume %s stays on cell %s, and doesn't fail over by itself: %v", v.VolumeKey, v.Cell, why)
		case !slices.Equal(v.Copies, was.Copies) && len(v.Copies) > 0:
			event(app.EventVolumeCopies, "volume %s is copied to %s", v.VolumeKey, strings.Join(v.Copies, " and "))
		}

		for _, left := range s.strandedSnapshots(v.ID) {
			if !slices.Contains(v.Handover.Announced, left.Name) && len(v.Handover.Announced) < maxAnnounced {
				v.Handover.Announced = append(slices.Clone(v.Handover.Announced), left.Name)
				event(app.EventVolumeStranded, "cell %s has kept data of volume %s that a failover left behind, as the stranded snapshot %s: "+
					"'ltc volume rollback %[2]s %[3]s --as NEW' opens it", left.Cell, v.VolumeKey, left.Name)
			}
		}

		if n := len(v.Handover.Announced); n >= maxAnnounced {
			v.Handover.Announced = slices.DeleteFunc(slices.Clone(v.Handover.Announced), func(name string) bool {
				return !slices.ContainsFunc(s.strandedSnapshots(v.ID), func(o app.StrandedSnapshot) bool { return o.Name == name })
			})
		}
		if !reflect.DeepEqual(v, was.StoredVolume) {
			s.putVolume(&step.Change, v)
		}
	}

	return step
}

// maxAnnounced bounds app.VolumeHandover.Announced. When that list is full, snapshots that no cell reports are dropped.
const maxAnnounced = 100

// ownersEvent returns an event about a volume that the users of its project can see.
func (s *State) ownersEvent(kind string, v app.StoredVolume, format string, args ...any) app.Event {
	e := volumeEvent(kind, v.VolumeKey, v.Cell, format, args...)
	if g := s.groups()[v.ID]; g != nil && v.IsShared() {
		for _, u := range g.users {
			if app.ProjectOf(u.spec.Name) == v.Project && (e.App == "" || u.spec.Name < e.App) {
				e.App = u.spec.Name
				e.Index = app.NoIndex
			}
		}
	}
	return e
}

// strandedSnapshots returns the stranded snapshots of a volume on all cells, the oldest first.
func (s *State) strandedSnapshots(id string) (all []app.StrandedSnapshot) {
	for cell, r := range s.reported[id] {
		for _, snapshot := range stranded(r.Image) {
			all = append(all, app.StrandedSnapshot{Snapshot: snapshot, Cell: cell})
		}
	}
	slices.SortFunc(all, func(a, b app.StrandedSnapshot) int {
		return cmp.Or(a.At.Compare(b.At), strings.Compare(a.Cell, b.Cell))
	})
	return all
}

// putVolume adds v to c. If v has moved, the placements that use v on the old cell are deleted too, so that no route or
// name points there again, and the next plan starts replacements regardless of the restart policy.
func (s *State) putVolume(c *app.StoreChange, v app.StoredVolume) {
	c.PutVolumes = append(c.PutVolumes, v)
	if was := s.records[v.ID]; was.Cell != v.Cell {
		for _, p := range s.cluster.PlacementsUsing(was) {
			// A replacement of an instance that has ended, or of a one-off, would run the command again.
			if p.Ended == nil && !s.view().Apps[p.App].Origin.OneOff && !slices.Contains(c.DeletePlacements, p.ID) {
				c.DeletePlacements = append(c.DeletePlacements, p.ID)
			}
		}
	}
}

// NeedsSnapshots reports whether any new volume of an instance would get snapshots.
func (vc *Controller) NeedsSnapshots(spec *app.App, index int) bool {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	return slices.ContainsFunc(spec.NamedVolumes(), func(m app.Volume) bool {
		v := app.StoredVolume{VolumeKey: m.Key(spec.Name, index)}
		v.AppSettings = spec.SettingsFor(v)
		return vc.state.Policy(v).Snapshots
	})
}

// volumeNotes returns what the planner has to know about volumes with snapshots.
func (s *State) volumeNotes() map[app.VolumeKey]placement.VolumeNote {
	notes := map[app.VolumeKey]placement.VolumeNote{}
	for id := range s.groups() {
		if v := s.records[id]; len(v.Copies)+len(v.Handover.FormerCopies) > 0 || len(s.reported[id]) > 1 || v.Cell == app.UnknownCell {
			notes[v.VolumeKey] = placement.VolumeNote{Copied: s.isManaged(v), FailingOver: v.Fence != 0}
		}
	}

	for _, d := range s.volumeDrains() {
		for _, id := range s.groups()[d.ID].ids {
			note := notes[s.records[id].VolumeKey]
			note.Leaving = d.Err == nil
			note.Stuck = ""
			if d.Err != nil {
				note.Stuck = d.Err.Error()
			}
			notes[s.records[id].VolumeKey] = note
		}
	}

	return notes
}
