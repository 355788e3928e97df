package volumes

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/fork"
	"lattice/scheduler/placement"
)

// A ForkItem is an element of app.Fork.Data, with where it comes from and where it goes.
type ForkItem struct {
	app.ForkedData
	fork.Use
	placement.ForkSource

	Original app.StoredVolume   // zero unless From is a volume that exists
	IsImage  bool               // Original has snapshots
	Settings app.VolumeSettings // for the new volume
	Err      error              // why the current data can't be read now

	Target string // the cell for the new volume; set by PlaceFork
}

// ForkItems returns an item for each element of p.Fork.Data. The Cell of data that doesn't exist yet is empty.
func (vc *Controller) ForkItems(p app.Project) (items []*ForkItem) {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	s := vc.state
	apps := s.appsIn(p.Fork.Parent)
	cells := s.volumeCellStates()
	for _, d := range p.Fork.Data {
		item := &ForkItem{ForkedData: d, Use: fork.UseOf(d, p.Fork.Source, apps, s.project(p.Fork.Parent).Forks.Skip)}
		item.Small = d.File || (item.Static && d.From.Kind == app.DataVolume)
		if d.From.Kind == app.DataVolume {
			s.locateVolume(p, item, cells)
		} else {
			s.locateDirectory(item, cells)
		}

		if item.Cell != "" && s.cellUnavailable(item.Cell) {
			item.Err = app.Conflict("%s is on cell %s, which doesn't answer: wait for it, or fork from a backup", d.From, item.Cell)
		}
		items = append(items, item)
	}
	return items
}

func (s *State) appsIn(project string) (all []app.App) {
	for name := range s.view().Apps {
		if app.ProjectOf(name) == project {
			all = append(all, s.view().Apps[name])
		}
	}
	slices.SortFunc(all, func(a, b app.App) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (s *State) locateVolume(p app.Project, item *ForkItem, cells map[string]placement.VolumeCell) {
	v, exists := s.withKey(item.From.Volume, app.StoreChange{})
	if !exists || (!v.Provisioned && s.reportOf(v).ID == "") {
		return
	}

	item.Original = v
	item.Cell = v.Cell
	item.Bytes = s.reportOf(v).Bytes
	item.IsImage = s.ImageOf(v) != nil
	item.Copies = s.observedGroup(s.groups()[v.ID], cells).CurrentCopies()

	inherited := p.VolumePolicy(app.StoredVolume{AppSettings: v.AppSettings}, s.clusterSettings, false)
	if mb := s.Policy(v).SizeMB; mb != inherited.SizeMB {
		item.Settings.SizeMB = &mb
	}
	if v.Fence != 0 || s.volumeState(v, true) == app.VolumeLost {
		item.Err = app.WithRemedies(app.Conflict("volume %s is unavailable", v.VolumeKey),
			app.NewRemedy("says why", "volumes"))
	}
}

// locateDirectory finds the cell on which the app's first instance reads a host path or an NFS directory.
func (s *State) locateDirectory(item *ForkItem, cells map[string]placement.VolumeCell) {
	a := s.view().Apps[item.App]
	item.Cell = a.PlacementRules.Cell
	if item.Cell != "" {
		return
	}

	lowest := app.MaxInstances + 1
	for _, id := range slices.Sorted(maps.Keys(cells)) {
		for _, in := range cells[id].Report.Instances {
			if in.App == a.Name && in.Index < lowest {
				item.Cell, lowest = id, in.Index
			}
		}
		if item.Cell == "" && cells[id].State == app.CellAlive && s.cluster.CanRun(&a, 0, cells[id].Cell) {
			item.Cell = id
		}
	}
	if item.Cell == "" {
		item.Err = app.WithRemedies(app.Conflict("no cell can read %s now", item.From),
			app.NewRemedy("says why", "explain", a.Name))
	}
}

// A forkGroup is the items that instances of a fork mount together, directly or through others.
type forkGroup struct {
	items []*ForkItem
	users []groupUser
}

func groupForkItems(items []*ForkItem, apps []app.App) (groups []forkGroup) {
	for _, item := range items {
		next := forkGroup{items: []*ForkItem{item}}
		for i, a := range apps {
			for index := range max(a.Instances, 1) {
				if slices.ContainsFunc(a.NamedVolumes(), func(m app.Volume) bool { return m.Key(a.Name, index) == item.To }) {
					next.users = append(next.users, groupUser{&apps[i], index})
				}
			}
		}

		groups = slices.DeleteFunc(groups, func(g forkGroup) bool {
			isJoined := g.relatesTo(next, needSameCell)
			if isJoined {
				next = forkGroup{append(g.items, next.items...), placement.Union(g.users, next.users)}
			}
			return isJoined
		})
		groups = append(groups, next)
	}
	return groups
}

func (g forkGroup) relatesTo(other forkGroup, related func(a, b groupUser) bool) bool {
	return slices.ContainsFunc(g.users, func(a groupUser) bool {
		return slices.ContainsFunc(other.users, func(b groupUser) bool { return related(a, b) || related(b, a) })
	})
}

func needSameCell(a, b groupUser) bool {
	return a.index == b.index && cmp.Or(a.spec.NetworkOf, a.spec.Name) == cmp.Or(b.spec.NetworkOf, b.spec.Name)
}

func needOtherCells(a, b groupUser) bool {
	return (a.spec == b.spec && a.spec.OnlyOnePerCell()) || slices.Contains(a.spec.PlacementRules.Avoid, b.spec.Name)
}

// PlaceFork sets the Target of each item. The error is app.ErrConflict if no cell suits one of them.
func (vc *Controller) PlaceFork(p app.Project, items []*ForkItem) error {
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	s := vc.state
	apps := s.appsIn(p.Fork.Parent)
	for i := range apps {
		apps[i], _ = fork.Derive(p, apps[i])
	}

	groups := groupForkItems(items, apps)
	cells := s.volumeCellStates()
	spokenFor := s.standbyNeeds()
	for i, g := range groups {
		var need app.Resources
		for _, u := range g.users {
			need.Add(u.spec.Resources(), 1)
		}
		withNeed := func(cell string) app.Resources {
			sum := spokenFor[cell]
			sum.Add(need, 1)
			return sum
		}

		choice := placement.ForkGroup{Cells: cells, Near: g.items[0].Original.Cell, CanRun: s.cellsForFork(p, g, groups[:i])}
		choice.Fits = func(cell string) bool { return s.cluster.HasRoom(cell, withNeed(cell)) }
		for _, item := range g.items {
			choice.Sources = append(choice.Sources, item.ForkSource)
		}
		target, err := choice.Target()
		if err != nil {
			return app.Conflict("the copy of %s has no place: %v; see 'ltc cell list'", g.items[0].From, err)
		}

		spokenFor[target] = withNeed(target)
		for _, item := range g.items {
			item.Target = target
		}
	}
	return nil
}

// standbyNeeds returns the resources that each cell needs if the volumes of which it has copies fail over.
func (s *State) standbyNeeds() map[string]app.Resources {
	needs := map[string]app.Resources{}
	for _, g := range s.managedGroups() {
		for _, cell := range s.records[g.ids[0]].Copies {
			sum := needs[cell]
			sum.Add(s.needsOn(g, cell), 1)
			needs[cell] = sum
		}
	}
	return needs
}

// cellsForFork returns placement.ForkGroup.CanRun. placed are the groups that have their targets.
func (s *State) cellsForFork(p app.Project, g forkGroup, placed []forkGroup) func(app.Cell) bool {
	// A refresh keeps the volumes that the fork has added, which its apps may mount together with these.
	var home string
	old, _ := s.withKey(g.items[0].To, app.StoreChange{})
	for _, v := range s.records {
		isKept := !v.Removing && v.Deleted == nil && app.ProjectOf(v.Owner()) == p.Name && !isReplacedInFork(p, v)
		if isKept && v.Cell == old.Cell && !s.cellUnavailable(v.Cell) {
			home = v.Cell
		}
	}

	return func(c app.Cell) bool {
		isRuledOut := slices.ContainsFunc(g.users, func(u groupUser) bool { return u.spec.UnmetConstraint(c) != "" })
		isTaken := slices.ContainsFunc(placed, func(o forkGroup) bool { return o.items[0].Target == c.ID && g.relatesTo(o, needOtherCells) })
		return !isRuledOut && !isTaken && (home == "" || home == c.ID)
	}
}
