package scheduler

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/scheduler/placement"
)

// copyState is what the scheduler keeps in memory about the copies of volumes. It is guarded by Scheduler.mu.
type copyState struct {
	groups     map[string]*volumeGroup                   // see Scheduler.groups; nil: to be computed
	reported   map[string]map[string]*app.ReportedVolume // by ID and cell
	reportedAt map[string]time.Time                      // by cell, also if it has died since
	currentAt  map[string]map[string]time.Time           // the last VolumeImage.CurrentAt, by ID and cell; the same

	moves     map[string]string // the cell to which a volume is being moved, by ID
	failovers map[string]bool   // volumes for whose failover a user waits, by ID

	desired map[string]desiredVolumes // by cell, as of the last plan
}

func newCopyState() copyState {
	return copyState{
		reported: map[string]map[string]*app.ReportedVolume{}, reportedAt: map[string]time.Time{},
		currentAt: map[string]map[string]time.Time{}, moves: map[string]string{}, failovers: map[string]bool{},
	}
}

// desiredVolumes is a cell's part of wire.CellDesiredState.
type desiredVolumes struct {
	volumes []app.DesiredVolume
	images  []string
}

// indexVolumes replaces what a cell has reported about volumes. The caller holds s.mu.
func (s *Scheduler) indexVolumes(before, after wire.CellReport) {
	for _, v := range before.Volumes {
		deleteNested(s.copies.reported, v.ID, after.Cell)
	}
	for i, v := range after.Volumes {
		putNested(s.copies.reported, v.ID, after.Cell, &after.Volumes[i])
		if _, stored := s.volumes[v.ID]; stored && v.Image != nil {
			putNested(s.copies.currentAt, v.ID, after.Cell, v.Image.CurrentAt)
		}
	}
}

// sameForPlans reports whether two reports of a volume are the same, apart from what changes with every update of a copy.
func sameForPlans(a, b app.ReportedVolume) bool {
	if a.ID != b.ID || a.VolumeKey != b.VolumeKey || a.Image == nil || b.Image == nil {
		return a.ID == b.ID && a.VolumeKey == b.VolumeKey && a.Image == b.Image && a.Disputed == b.Disputed
	}
	return a.Image.Epoch == b.Image.Epoch && a.Image.Live == b.Image.Live && slices.Equal(stranded(a.Image), stranded(b.Image)) &&
		a.Image.CurrentAt.IsZero() == b.Image.CurrentAt.IsZero() && b.Image.CurrentAt.Sub(a.Image.CurrentAt) < app.MaxFailoverLag/2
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

// cellsOf returns the cells that have a part in a volume, or had one and may not know, sorted. The caller holds s.mu.
func (s *Scheduler) cellsOf(v app.StoredVolume) []string {
	cells := slices.Concat([]string{v.Cell}, v.Copies, v.Witnesses, v.Handover.FormerWitnesses, v.Handover.FormerCopies)
	for cell, r := range s.copies.reported[v.ID] {
		if r.Image != nil {
			cells = append(cells, cell)
		}
	}
	slices.Sort(cells)
	return slices.DeleteFunc(slices.Compact(cells), func(cell string) bool { return cell == "" || cell == app.UnknownCell })
}

// desiredVolumesOf returns what a cell has to know about volumes with snapshots, or with "" what all have to. The caller holds s.mu.
func (s *Scheduler) desiredVolumesOf(only string) map[string]desiredVolumes {
	all := map[string]desiredVolumes{}
	var states map[string]placement.VolumeCell
	leaving := map[string]bool{} // by group
	for _, d := range s.volumeDrains() {
		leaving[d.ID] = d.Err == nil
	}
	for id, g := range s.groups() {
		v := s.volumes[id]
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
				if d.Discard = s.observedGroup(g, states).MayDiscard(s.observedVolume(v), cell); d.Discard {
					d.Inherited = s.observedVolume(v).InheritedSnapshots()
				}
			}
			d.Stays = cell == v.Cell && s.drains[cell].Draining && s.reports[cell].Volumes != nil && !leaving[d.Group]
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

// cellForRules returns a cell with all that placement rules look at. The caller holds s.mu.
func (s *Scheduler) cellForRules(id string) app.Cell {
	c := s.knownCells[id]
	c.HostResources = s.reports[id].HostResources
	return c
}

// desiredVolume returns a volume for one of its cells, or false if that cell should leave it as it is. The caller holds s.mu.
func (s *Scheduler) desiredVolume(v app.StoredVolume, cell string) (app.DesiredVolume, bool) {
	d := app.DesiredVolume{
		ID: v.ID, VolumeKey: v.VolumeKey, VolumeAssignment: v.VolumeAssignment, Primary: v.Cell, Policy: s.groupPolicy(v),
		Group: s.groups()[v.ID].ids[0],
	}
	switch {
	case s.observedVolume(v).IsRival(cell), v.Cell == app.UnknownCell && s.reports[cell].Volumes == nil:
		return d, false // it may turn out to be the primary
	case d.Policy.Snapshots || v.DropSnapshots:
	case cell == v.Cell:
		return d, false // the zero policy would delete snapshots that it hasn't reported yet
	default:
		d.Policy = app.ResolveVolumeSettings(app.VolumeSettings{Snapshots: new(true)})
	}
	return d, true
}

// updateCopies stores the next step for the copies, witnesses and failovers of all volumes, and tells the cells. The caller holds
// s.writeMu.
func (s *Scheduler) updateCopies() error {
	s.mu.Lock()
	groups := s.managedGroups()
	var steps []volumeStep
	if len(groups) > 0 {
		cells := s.volumeCellStates()
		for _, g := range groups {
			observed := s.observedGroup(g, cells)
			next, failover := observed.Next()
			if step := s.newVolumeStep(observed, next, failover); !step.change.Empty() {
				steps = append(steps, step)
			}
		}
	}
	s.mu.Unlock()
	if err := s.writeSteps(steps); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var desired map[string]desiredVolumes
	if len(groups) > 0 {
		desired = s.desiredVolumesOf("")
	}
	for _, cell := range slices.Concat(slices.Collect(maps.Keys(desired)), slices.Collect(maps.Keys(s.copies.desired))) {
		if !reflect.DeepEqual(desired[cell], s.copies.desired[cell]) {
			s.notifyCell(cell)
		}
	}
	s.copies.desired = desired
	s.planner.SetVolumeNotes(s.volumeNotes())
	return nil
}

// A volumeStep is a change to one group, which must be committed as a whole.
type volumeStep struct {
	change app.StoreChange
	events []app.Event
}

// writeSteps writes steps in as few commits as possible, and emits their events. The caller holds s.writeMu.
func (s *Scheduler) writeSteps(steps []volumeStep) error {
	return inBatches(func(limit int) (bool, error) {
		var all volumeStep
		rest := steps
		for _, step := range take(&rest, &limit) {
			all.change.PutVolumes = append(all.change.PutVolumes, step.change.PutVolumes...)
			all.change.DeletePlacements = append(all.change.DeletePlacements, step.change.DeletePlacements...)
			all.events = append(all.events, step.events...)
		}
		if err := s.write(all.change); err != nil || all.change.Empty() {
			return false, err
		}
		steps = rest
		s.mu.Lock()
		s.dropUnsupervised(s.isSuperseded)
		s.mu.Unlock()
		for _, e := range all.events {
			s.cfg.Log.Info(e.Kind, "app", e.App, "cell", e.Cell, "reason", e.Message)
			s.cfg.EmitEvent(e)
		}
		s.planRequested.Notify()
		return len(steps) > 0, nil
	})
}

// newVolumeStep returns the step that turns the volumes of g into next. failover is the one that this completes, or nil. The caller
// holds s.mu.
func (s *Scheduler) newVolumeStep(g placement.VolumeGroup, next []app.StoredVolume, failover *app.VolumeFailover) (step volumeStep) {
	for i, was := range g.Volumes {
		v := next[i]
		event := func(kind, format string, args ...any) {
			step.events = append(step.events, s.ownersEvent(kind, v, format, args...))
		}
		switch {
		case failover != nil: // package alertrules reads the volume and the cell from the message
			event(app.EventVolumeFailedOver, "volume %s failed over from cell %s to its copy on cell %s, so %s; if cell %[2]s comes back, "+
				"that is kept as a stranded snapshot", v.VolumeKey, was.Cell, v.Cell, failover.LossText())
		case v.Fence != 0 && was.Fence == 0:
			event(app.EventVolumeFenced, "volume %s is about to fail over, because cell %s is lost", v.VolumeKey, v.Cell)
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
					"'ltc volumes rollback %[2]s %[3]s --as NEW' opens it", left.Cell, v.VolumeKey, left.Name)
			}
		}
		if n := len(v.Handover.Announced); n >= maxAnnounced {
			v.Handover.Announced = slices.DeleteFunc(slices.Clone(v.Handover.Announced), func(name string) bool {
				return !slices.ContainsFunc(s.strandedSnapshots(v.ID), func(o app.StrandedSnapshot) bool { return o.Name == name })
			})
		}
		if !reflect.DeepEqual(v, was.StoredVolume) {
			s.putVolume(&step.change, v)
		}
	}
	return step
}

// maxAnnounced bounds app.VolumeHandover.Announced. When it's full, snapshots that no cell reports are dropped from it.
const maxAnnounced = 100

// ownersEvent returns an event about a volume that the users of its project can see. The caller holds s.mu.
func (s *Scheduler) ownersEvent(kind string, v app.StoredVolume, format string, args ...any) app.Event {
	e := volumeEvent(kind, v.VolumeKey, v.Cell, format, args...)
	if g := s.groups()[v.ID]; g != nil && v.IsShared() {
		for _, u := range g.users {
			if app.ProjectOf(u.spec.Name) == v.Project && (e.App == "" || u.spec.Name < e.App) {
				e.App, e.Index = u.spec.Name, app.NoIndex
			}
		}
	}
	return e
}

// strandedSnapshots returns the stranded snapshots of a volume on all cells, the oldest first. The caller holds s.mu.
func (s *Scheduler) strandedSnapshots(id string) (all []app.StrandedSnapshot) {
	for cell, r := range s.copies.reported[id] {
		for _, snapshot := range stranded(r.Image) {
			all = append(all, app.StrandedSnapshot{Snapshot: snapshot, Cell: cell})
		}
	}
	slices.SortFunc(all, func(a, b app.StrandedSnapshot) int {
		return cmp.Or(a.At.Compare(b.At), strings.Compare(a.Cell, b.Cell))
	})
	return all
}

// putVolume adds v to c. If it has left its cell, that also deletes the placements there that use it, so that no route or name
// points to them again, and the next plan replaces them whatever their restart policy is. The caller holds s.mu.
func (s *Scheduler) putVolume(c *app.StoreChange, v app.StoredVolume) {
	c.PutVolumes = append(c.PutVolumes, v)
	if was := s.volumes[v.ID]; was.Cell != v.Cell {
		for p := range s.placementsOn(was.Cell) {
			// A replacement of one that has ended, or of a one-off, would run its command again.
			if p.Ended == nil && !s.apps[p.App].Origin.OneOff && s.usesVolume(p, was) && !slices.Contains(c.DeletePlacements, p.ID) {
				c.DeletePlacements = append(c.DeletePlacements, p.ID)
			}
		}
	}
}

// hasSnapshots reports whether a cell can have volumes with snapshots.
func (s *Scheduler) hasSnapshots(cell string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reports[cell].Snapshots
}

// needsSnapshots reports whether any new volume of an instance would get snapshots.
func (s *Scheduler) needsSnapshots(spec *app.App, index int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(spec.NamedVolumes(), func(m app.Volume) bool {
		v := app.StoredVolume{VolumeKey: m.Key(spec.Name, index)}
		v.AppSettings = spec.SettingsFor(v)
		return s.volumePolicy(v).Snapshots
	})
}

// volumeNotes returns what the planner has to know about volumes with snapshots. The caller holds s.mu.
func (s *Scheduler) volumeNotes() map[app.VolumeKey]placement.VolumeNote {
	notes := map[app.VolumeKey]placement.VolumeNote{}
	for id := range s.groups() {
		if v := s.volumes[id]; len(v.Copies)+len(v.Handover.FormerCopies) > 0 || len(s.copies.reported[id]) > 1 || v.Cell == app.UnknownCell {
			notes[v.VolumeKey] = placement.VolumeNote{Copied: s.isManaged(v), FailingOver: v.Fence != 0}
		}
	}
	for _, d := range s.volumeDrains() {
		for _, id := range s.groups()[d.ID].ids {
			note := notes[s.volumes[id].VolumeKey]
			note.Leaving, note.Stuck = d.Err == nil, ""
			if d.Err != nil {
				note.Stuck = d.Err.Error()
			}
			notes[s.volumes[id].VolumeKey] = note
		}
	}
	return notes
}
