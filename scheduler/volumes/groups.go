package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/scheduler/placement"
)

// A group is a set of volumes on the same cell that instances use together, directly or through others. Groups are
// immutable.
type group struct {
	ids   []string // sorted; the first is the ID of the group
	users []groupUser

	copies       int // the highest wish of any member
	extraCopy    bool
	autoFailover bool
}

// A groupUser is an instance index of an app, or the task of a schedule.
type groupUser struct {
	spec  *app.App
	index int
}

// groups returns the group of each volume that isn't being removed, by ID.
func (s *State) groups() map[string]*group {
	if s.cachedGroups != nil || len(s.records) == 0 {
		return s.cachedGroups
	}

	groups := map[string]*group{}
	byKey := map[app.VolumeKey]string{}
	indices := map[string][]int{}
	for id, v := range s.records {
		if v.Removing {
			continue
		}
		p := s.Policy(v)
		groups[id] = &group{ids: []string{id}, copies: p.Copies, extraCopy: p.ExtraCopy, autoFailover: p.AutoFailover}
		byKey[v.VolumeKey], byKey[v.Before] = id, cmp.Or(byKey[v.Before], id)
		indices[v.App] = append(indices[v.App], v.Index)
	}

	type network struct { // instances that share a network have to be on the same cell, too
		cell  string
		app   string
		index int
	}
	firstVolume := map[network]string{}
	for _, a := range s.specsWithVolumes() {
		for _, index := range slices.Compact(slices.Sorted(slices.Values(append(indices[a.Name], 0)))) {
			for _, m := range a.NamedVolumes() {
				id := byKey[m.Key(a.Name, index)]
				if id == "" {
					continue
				}

				n := network{s.records[id].Cell, cmp.Or(a.NetworkOf, a.Name), index}
				firstVolume[n] = cmp.Or(firstVolume[n], id)
				g := mergeGroups(groups, firstVolume[n], id)
				if user := (groupUser{a, index}); !slices.Contains(g.users, user) {
					g.users = append(g.users, user)
				}
			}
		}
	}

	s.cachedGroups = groups
	return groups
}

// regroup must be called when anything has changed that groups depend on.
func (s *State) regroup() {
	s.cachedGroups = nil
	if len(s.records) > 0 {
		s.cluster.RequestPlan()
	}
}

// mergeGroups merges the groups of two volumes, and returns the result.
func mergeGroups(groups map[string]*group, a, b string) *group {
	g, other := groups[a], groups[b]
	if g != other {
		g.ids = append(g.ids, other.ids...)
		g.users = append(g.users, other.users...)
		g.copies = max(g.copies, other.copies)
		g.extraCopy = (g.extraCopy || other.extraCopy) && g.copies < app.MaxVolumeCopies
		g.autoFailover = g.autoFailover || other.autoFailover
		slices.Sort(g.ids)
		for _, id := range other.ids {
			groups[id] = g
		}
	}

	return g
}

// specsWithVolumes returns the apps and schedules that have named volumes. Single tasks are left out, so that none makes groups
// come and go.
func (s *State) specsWithVolumes() (all []*app.App) {
	add := func(a app.App) {
		if len(a.NamedVolumes()) > 0 {
			all = append(all, new(a))
		}
	}

	for _, a := range s.view().Apps {
		add(a)
	}
	for _, sch := range s.view().Schedules {
		add(sch.Task.App)
	}
	return all
}

// usesHostNetwork reports whether any user is out of the reach of a lease.
func (g *group) usesHostNetwork() bool {
	return slices.ContainsFunc(g.users, func(u groupUser) bool { return u.spec.HostNetwork })
}

// groupPolicy returns the policy that is in effect for a volume: the volume's own policy, with the copies and the
// failover of the group.
func (s *State) groupPolicy(v app.StoredVolume) app.VolumePolicy {
	p := s.Policy(v)
	if g := s.groups()[v.ID]; g != nil && g.copies > 0 {
		p.Snapshots = true
		p.KeepSnapshots = cmp.Or(p.KeepSnapshots, app.DefaultKeepSnapshots)
		p.Copies = g.copies
		p.ExtraCopy = g.extraCopy
		p.AutoFailover = g.autoFailover
	}
	return p
}

// Group returns a volume and all others of the same group, sorted by ID. The volumes of a group are used together, and
// are on the same cell. Group returns nil if the ID is unknown.
func (vc *Controller) Group(id string) []app.StoredVolume {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()
	if g := vc.state.groups()[id]; g != nil {
		return vc.state.members(g)
	}
	return nil
}

// managedGroups returns the groups that have or need images, or that other cells know of, sorted by ID.
func (s *State) managedGroups() (all []*group) {
	for id, g := range s.groups() {
		if id == g.ids[0] && slices.ContainsFunc(g.ids, func(id string) bool { return s.isManaged(s.records[id]) }) {
			all = append(all, g)
		}
	}
	slices.SortFunc(all, func(a, b *group) int { return strings.Compare(a.ids[0], b.ids[0]) })
	return all
}

// isManaged reports whether a volume is more than a plain directory on one cell.
func (s *State) isManaged(v app.StoredVolume) bool {
	for _, r := range s.reported[v.ID] {
		if r.Image != nil {
			return true
		}
	}
	hasOtherCells := len(v.Copies)+len(v.Witnesses)+len(v.Handover.FormerCopies) > 0
	return v.DropSnapshots || v.Epoch > 0 || hasOtherCells || s.Policy(v) != app.VolumePolicy{}
}

// observedVolume returns v with the reports about it. The result is only valid while the caller holds Mu.
func (s *State) observedVolume(v app.StoredVolume) placement.Volume {
	return placement.Volume{StoredVolume: v, On: s.reported[v.ID]}
}

// observedGroup returns the input of the decisions about a group. cells is the result of volumeCellStates. The result is only
// valid while the caller holds Mu.
func (s *State) observedGroup(g *group, cells map[string]placement.VolumeCell) placement.VolumeGroup {
	observed := placement.VolumeGroup{
		Cells:        cells,
		Now:          time.Now(),
		Copies:       g.copies,
		ExtraCopy:    g.extraCopy,
		AutoFailover: g.autoFailover && !g.usesHostNetwork(),
		CanRun: func(c app.Cell) bool {
			return !slices.ContainsFunc(g.users, func(u groupUser) bool { return !s.cluster.CanRun(u.spec, u.index, c) })
		},
		Fits:     func(cell string) bool { return s.cluster.HasRoom(cell, s.needsOn(g, cell)) },
		Unplaced: s.isUnplaced(g),
	}

	for _, id := range g.ids {
		observed.Volumes = append(observed.Volumes, s.observedVolume(s.records[id]))
		observed.MoveTo = cmp.Or(observed.MoveTo, s.moves[id])
		observed.Requested = observed.Requested || s.failovers[id]

		isOther := func(project string) bool { return project != app.ProjectOf(s.records[id].Owner()) }
		observed.HasOtherTenants = observed.HasOtherTenants || slices.ContainsFunc(s.editedProjects, isOther)
		observed.MoveEndedAt = cmp.Or(observed.MoveEndedAt, s.moveEndedAt[id])
	}
	return observed
}

// needsOn returns what the users of a group need on a cell, apart from what they have there already.
func (s *State) needsOn(g *group, cell string) (need app.Resources) {
	members := s.members(g)
	counted := map[string]bool{}
	for _, u := range g.users {
		if counted[u.spec.Name] {
			continue
		}

		counted[u.spec.Name] = true
		placed, unplaced := s.cluster.Needs(members, u.spec.Name)
		need.Add(unplaced, 1)
		if cell != members[0].Cell {
			need.Add(placed, 1)
		}
	}
	return need
}

// isUnplaced reports whether a group has failed over, and some of its users have been waiting for a place ever since.
func (s *State) isUnplaced(g *group) bool {
	failedOver := slices.ContainsFunc(g.ids, func(id string) bool { return s.records[id].Handover.Unplaced })
	return failedOver && s.needsOn(g, s.records[g.ids[0]].Cell) != app.Resources{}
}

// volumeCellStates returns all cells with their reports.
func (s *State) volumeCellStates() map[string]placement.VolumeCell {
	cells := make(map[string]placement.VolumeCell, len(s.view().Cells))
	onlyBrain := s.cluster.OnlyBrain()
	for _, c := range s.cluster.Cells() {
		heard := s.view().ReportedAt[c.ID]
		cell := placement.VolumeCell{Cell: c, Report: s.view().Reports[c.ID], ReportedAt: heard, HasOnlyBrain: c.ID == onlyBrain}
		patience := 2 * s.view().RestartGrace
		if c.State == app.CellDead {
			cell.Gone = time.Since(cmp.Or(heard, s.view().TermStart)) >= patience
		} else if c.DiskFault.IsBroken() {
			cell.Gone = time.Since(cell.BrainTime(c.DiskFault.Since)) >= patience
		}
		cells[c.ID] = cell
	}
	return cells
}

// images returns the images that the users of a group need to start.
func (g *group) images() (all []string) {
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

// groupOf returns the group of a volume. The result is only valid while the caller holds Mu.
func (s *State) groupOf(id string) (placement.VolumeGroup, error) {
	g := s.groups()[id]
	if g == nil {
		return placement.VolumeGroup{}, fmt.Errorf("volume %q %w", id, app.ErrNotFound)
	}
	return s.observedGroup(g, s.volumeCellStates()), nil
}

// members returns the volumes of a group, sorted by ID.
func (s *State) members(g *group) (all []app.StoredVolume) {
	for _, id := range g.ids {
		all = append(all, s.records[id])
	}
	return all
}
