package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// A volumeGroup is volumes of one cell that instances use together, directly or through others. It's never changed.
type volumeGroup struct {
	ids   []string // sorted; the first is the ID of the group
	users []groupUser

	copies       int // the highest wish of any member
	autoFailover bool
}

// A groupUser is an instance index of an app, or the task of a schedule.
type groupUser struct {
	spec  *app.App
	index int
}

// groups returns the group of each volume that isn't being removed, by ID. The caller holds s.mu.
func (s *Scheduler) groups() map[string]*volumeGroup {
	if s.copies.groups != nil || len(s.volumes) == 0 {
		return s.copies.groups
	}
	groups, byKey, indices := map[string]*volumeGroup{}, map[app.VolumeKey]string{}, map[string][]int{}
	for id, v := range s.volumes {
		if v.Removing {
			continue
		}
		p := s.volumePolicy(v)
		groups[id] = &volumeGroup{ids: []string{id}, copies: p.Copies, autoFailover: p.AutoFailover}
		byKey[v.VolumeKey], byKey[v.Before] = id, cmp.Or(byKey[v.Before], id)
		indices[v.App] = append(indices[v.App], v.Index)
	}
	type network struct { // instances that share one have to be on one cell, too
		cell string
		instanceKey
	}
	firstVolume := map[network]string{}
	for _, a := range s.specsWithVolumes() {
		for _, index := range slices.Compact(slices.Sorted(slices.Values(append(indices[a.Name], 0)))) {
			for _, m := range a.NamedVolumes() {
				id := byKey[m.Key(a.Name, index)]
				if id == "" {
					continue
				}
				n := network{s.volumes[id].Cell, instanceKey{cmp.Or(a.NetworkOf, a.Name), index}}
				firstVolume[n] = cmp.Or(firstVolume[n], id)
				g := mergeGroups(groups, firstVolume[n], id)
				if user := (groupUser{a, index}); !slices.Contains(g.users, user) {
					g.users = append(g.users, user)
				}
			}
		}
	}
	s.copies.groups = groups
	return groups
}

// regroup must be called when anything has changed that groups depend on. The caller holds s.mu.
func (s *Scheduler) regroup() {
	if s.copies.groups = nil; len(s.volumes) > 0 {
		s.planRequested.Notify()
	}
}

// mergeGroups puts two volumes into one group, and returns it.
func mergeGroups(groups map[string]*volumeGroup, a, b string) *volumeGroup {
	g, other := groups[a], groups[b]
	if g != other {
		g.ids, g.users = append(g.ids, other.ids...), append(g.users, other.users...)
		g.copies, g.autoFailover = max(g.copies, other.copies), g.autoFailover || other.autoFailover
		slices.Sort(g.ids)
		for _, id := range other.ids {
			groups[id] = g
		}
	}
	return g
}

// specsWithVolumes returns the apps and schedules that have named volumes. Single tasks are left out, so that none makes groups
// come and go. The caller holds s.mu.
func (s *Scheduler) specsWithVolumes() (all []*app.App) {
	add := func(a app.App) {
		if len(a.NamedVolumes()) > 0 {
			all = append(all, new(a))
		}
	}
	for _, a := range s.apps {
		add(a)
	}
	for _, sch := range s.tasks.schedules {
		add(sch.Task.App)
	}
	return all
}

// usesHostNetwork reports whether any user is out of the reach of a lease.
func (g *volumeGroup) usesHostNetwork() bool {
	return slices.ContainsFunc(g.users, func(u groupUser) bool { return u.spec.HostNetwork })
}

// groupPolicy returns the policy that is in effect for a volume: its own, with the copies and the failover of its group. The caller
// holds s.mu.
func (s *Scheduler) groupPolicy(v app.StoredVolume) app.VolumePolicy {
	p := s.volumePolicy(v)
	if g := s.groups()[v.ID]; g != nil && g.copies > 0 {
		p.Snapshots, p.KeepSnapshots = true, cmp.Or(p.KeepSnapshots, app.DefaultKeepSnapshots)
		p.Copies, p.AutoFailover = g.copies, g.autoFailover
	}
	return p
}

// VolumeGroup returns the volumes that are used together with one, including it, sorted by ID. They are on one cell. It returns nil
// if there is no such volume.
func (s *Scheduler) VolumeGroup(id string) (all []app.StoredVolume) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups()[id]; g != nil {
		for _, id := range g.ids {
			all = append(all, s.volumes[id])
		}
	}
	return all
}

// managedGroups returns the groups that have or need images, or that other cells know of, sorted by ID. The caller holds s.mu.
func (s *Scheduler) managedGroups() (all []*volumeGroup) {
	for id, g := range s.groups() {
		if id == g.ids[0] && slices.ContainsFunc(g.ids, func(id string) bool { return s.isManaged(s.volumes[id]) }) {
			all = append(all, g)
		}
	}
	slices.SortFunc(all, func(a, b *volumeGroup) int { return strings.Compare(a.ids[0], b.ids[0]) })
	return all
}

// isManaged reports whether a volume is more than a plain directory on one cell. The caller holds s.mu.
func (s *Scheduler) isManaged(v app.StoredVolume) bool {
	for _, r := range s.copies.reported[v.ID] {
		if r.Image != nil {
			return true
		}
	}
	return v.DropSnapshots || v.Epoch > 0 || len(v.Copies)+len(v.Witnesses)+len(v.Handover.FormerCopies) > 0 || s.volumePolicy(v).Snapshots
}

// observedVolume returns v with the reports about it. The result is only valid while the caller holds s.mu.
func (s *Scheduler) observedVolume(v app.StoredVolume) placement.Volume {
	return placement.Volume{StoredVolume: v, On: s.copies.reported[v.ID]}
}

// observedGroup returns the input of the decisions about a group. cells is the result of volumeCellStates. The result is only
// valid while the caller holds s.mu.
func (s *Scheduler) observedGroup(g *volumeGroup, cells map[string]placement.VolumeCell) placement.VolumeGroup {
	observed := placement.VolumeGroup{
		Cells: cells, Now: time.Now(), Copies: g.copies, AutoFailover: g.autoFailover && !g.usesHostNetwork(),
		CanRun: func(c app.Cell) bool {
			return !slices.ContainsFunc(g.users, func(u groupUser) bool { return !s.canRun(u, c) })
		},
		Fits: func(cell string) bool { return s.fits(g, cell) },
	}
	for _, id := range g.ids {
		observed.Volumes = append(observed.Volumes, s.observedVolume(s.volumes[id]))
		observed.MoveTo = cmp.Or(observed.MoveTo, s.copies.moves[id])
		observed.Requested = observed.Requested || s.copies.failovers[id]
	}
	return observed
}

// volumeCellStates returns all cells with their reports. The caller holds s.mu.
func (s *Scheduler) volumeCellStates() map[string]placement.VolumeCell {
	cells := make(map[string]placement.VolumeCell, len(s.knownCells))
	for _, c := range s.completeCells(slices.Collect(maps.Values(s.knownCells))) {
		heard := s.copies.reportedAt[c.ID]
		cells[c.ID] = placement.VolumeCell{
			Cell: c, Report: s.reports[c.ID], ReportedAt: heard,
			Gone: c.State == app.CellDead && time.Since(cmp.Or(heard, s.started)) >= 2*s.cfg.RestartGrace,
		}
	}
	return cells
}

// canRun reports whether the rules of an instance allow a cell, whatever room it has. The caller holds s.mu.
func (s *Scheduler) canRun(u groupUser, c app.Cell) bool {
	if u.spec.Global || u.spec.UnmetConstraint(c) != "" {
		return false
	}
	if _, lacks := s.missingPath(u.spec, u.index, c); lacks {
		return false
	}
	for _, other := range u.spec.PlacementRules.Avoid {
		for p := range s.placementsOf(other) {
			if p.Cell == c.ID && p.NeedsCell() {
				return false
			}
		}
	}
	if u.spec.OnlyOnePerCell() {
		for p := range s.placementsOf(u.spec.Name) {
			if p.Cell == c.ID && p.Index != u.index {
				return false
			}
		}
	}
	return true
}

// fits reports whether a cell has the memory and CPU for the instances that use a group now. The caller holds s.mu.
func (s *Scheduler) fits(g *volumeGroup, cell string) bool {
	var need app.Resources
	for p := range s.placementsOn(s.volumes[g.ids[0]].Cell) {
		if p.Ended == nil && slices.ContainsFunc(g.ids, func(id string) bool { return s.usesVolume(p, s.volumes[id]) }) {
			spec := s.specOf(p)
			need.Add(spec.Resources(), 1)
		}
	}
	return s.hasRoomToRun(cell, need)
}

// usesVolume reports whether the instance of a placement mounts v. The caller holds s.mu.
func (s *Scheduler) usesVolume(p app.Placement, v app.StoredVolume) bool {
	spec := s.specOf(p)
	return slices.ContainsFunc(spec.NamedVolumes(), func(m app.Volume) bool { return v.Is(m.Key(p.App, p.Index)) })
}

// images returns the images that the users of a group need to start.
func (g *volumeGroup) images() (all []string) {
	for _, u := range g.users {
		if u.spec.Origin.OneOff {
			continue
		}
		all = append(all, u.spec.PinnedImage())
		for _, digest := range u.spec.FileDigests() {
			all = append(all, app.FilesImage(digest))
		}
	}
	return all
}
