package placement

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"lattice/app"
)

// witnessCount is how many cells grant leases for a volume. One is enough to go on, and a failover needs both.
const witnessCount = 2

// CurrentAt returns the time up to which a cell's copy has all data of the group, by the brain's clock. The zero time
// means that the copy is incomplete.
func (g VolumeGroup) CurrentAt(cell string) (oldest time.Time) {
	for _, v := range g.existing() {
		image := v.ImageOn(cell)
		if image == nil || image.Live || image.CurrentAt.IsZero() {
			return time.Time{}
		}
		if oldest.IsZero() || image.CurrentAt.Before(oldest) {
			oldest = image.CurrentAt
		}
	}
	return g.Cells[cell].BrainTime(oldest)
}

// existing returns the volumes that any cell has created.
func (g VolumeGroup) existing() []Volume {
	return slices.DeleteFunc(slices.Clone(g.Volumes), func(v Volume) bool { return !v.Provisioned && len(v.On) == 0 })
}

// isCurrent reports whether the group could fail over to a cell now, and lose little.
func (g VolumeGroup) isCurrent(cell string) bool {
	set := g.newestSet(cell)
	return g.Cells[cell].isUp() && set.ofEpoch && g.Now.Sub(g.CurrentAt(cell)) <= app.MaxFailoverLag
}

// hasData reports whether a cell reports a snapshot of any of the volumes.
func (g VolumeGroup) hasData(cell string) bool {
	return !g.every(func(v Volume) bool { return v.ImageOn(cell) == nil || len(v.ImageOn(cell).Snapshots) == 0 })
}

func (g VolumeGroup) hasRival(cell string) bool {
	return slices.ContainsFunc(g.Volumes, func(v Volume) bool { return v.IsRival(cell) })
}

// canRun reports whether the users of the group may run on a cell. Without a report that isn't known, so they may.
func (g VolumeGroup) canRun(c VolumeCell) bool {
	return g.CanRun == nil || !c.isUp() || g.CanRun(c.Cell)
}

func (g VolumeGroup) fits(cell string) bool { return g.Fits == nil || g.Fits(cell) }

// hasRoom reports whether a cell has a copy already, or room for one.
func (g VolumeGroup) hasRoom(c VolumeCell) bool {
	var need int64
	for _, v := range g.Volumes {
		if r := v.On[v.Cell]; r != nil && v.On[c.ID] == nil {
			need += r.Bytes
		}
	}
	host := c.Report.HostStatus
	return host == nil || need == 0 || need>>20 < int64(host.DiskFreeMB-host.DiskTotalMB/20)
}

// scatter orders cells differently for each group, so that copies spread over them without being counted.
func (g VolumeGroup) scatter(a, b string) int {
	weight := func(cell string) uint64 {
		h := fnv.New64a()
		h.Write([]byte(cell + "/" + g.Volumes[0].ID))
		return h.Sum64()
	}
	return cmp.Or(cmp.Compare(weight(a), weight(b)), cmp.Compare(a, b))
}

// A copyCandidate is a cell with the facts that count in choosing copies.
type copyCandidate struct {
	VolumeCell
	runs, listed, current, hasData, hasRoom bool
}

// copyCandidates returns the cells that can have a copy, or that have one and may be back soon.
func (g VolumeGroup) copyCandidates() (all []copyCandidate) {
	listed := g.listed(copiesOf)
	for id, c := range g.Cells {
		has := slices.Contains(listed, id)
		if id != g.Primary() && !c.Draining && !g.hasRival(id) && (c.CanKeepCopies() || (has && !c.isUp() && !c.Gone)) {
			all = append(all, copyCandidate{c, g.canRun(c), has, has && g.isCurrent(id), g.hasData(id), g.hasRoom(c)})
		}
	}
	return all
}

// best returns the index of the best candidate. zones are the zones that have the data already.
func (g VolumeGroup) best(all []copyCandidate, zones []string) int {
	order := g.listed(copiesOf)
	best := slices.MinFunc(all, func(a, b copyCandidate) int {
		if c := cmp.Or(preferring(a.runs, b.runs), preferring(a.listed, b.listed), preferring(a.current, b.current)); c != 0 {
			return c
		}
		if a.listed { // the older copy, so that a first copy isn't begun again and again
			return cmp.Compare(slices.Index(order, a.ID), slices.Index(order, b.ID))
		}
		return cmp.Or(preferring(a.hasRoom, b.hasRoom), preferring(a.hasData, b.hasData),
			preferring(!slices.Contains(zones, a.Zone), !slices.Contains(zones, b.Zone)), g.scatter(a.ID, b.ID))
	})
	return slices.IndexFunc(all, func(c copyCandidate) bool { return c.ID == best.ID })
}

// chooseCopies returns the cells that should have a copy. The choice only changes for a reason: a cell is gone, is
// draining, or can't run the instances while another cell can. A copy that is replaced stays until all others are
// current.
func (g VolumeGroup) chooseCopies() (chosen []string) {
	listed := g.listed(copiesOf)
	primary := g.Cells[g.Primary()]
	if g.Copies > 0 && primary.Report.Snapshots {
		candidates := g.copyCandidates()
		zones := []string{primary.Zone}
		for len(chosen) < g.Copies && len(candidates) > 0 {
			i := g.best(candidates, zones)
			chosen = append(chosen, candidates[i].ID)
			zones = append(zones, candidates[i].Zone)
			candidates = slices.Delete(candidates, i, i+1)
		}
	}
	if len(chosen) < g.Copies || slices.ContainsFunc(chosen, func(cell string) bool { return !g.isCurrent(cell) }) {
		for _, cell := range listed {
			if g.hasData(cell) || !g.Cells[cell].isUp() {
				chosen = Union(chosen, []string{cell})
			}
		}
	}

	chosen = Union(chosen, without([]string{g.MoveTo}, "", g.Primary()))
	return Union(without(listed, without(listed, chosen...)...), chosen) // existing copies first
}

// withCopies returns next, which is v, with other copies. Former copies are remembered until their cells have deleted
// the data.
func (g VolumeGroup) withCopies(next app.StoredVolume, v Volume, copies []string) app.StoredVolume {
	former := slices.DeleteFunc(slices.Clone(v.Handover.FormerCopies), func(cell string) bool {
		return g.Cells[cell].isUp() && v.On[cell] == nil
	})

	// After the store was lost, there are copies that nobody has asked for. They stay until there are others.
	if g.Copies > 0 && len(copies) >= g.Copies && !slices.ContainsFunc(copies, func(cell string) bool { return !g.isCurrent(cell) }) {
		former = Union(former, without(v.holders(), v.Cell))
	}
	next.Copies = copies
	next.Handover.FormerCopies = without(Union(former, v.Copies), copies...)
	return next
}

// MayDiscard reports whether a cell should delete its copy of v, a volume of the group.
func (g VolumeGroup) MayDiscard(v Volume, cell string) bool {
	return slices.Contains(v.Handover.FormerCopies, cell) && cell != g.MoveTo && v.Fence == 0 && v.HasBegun() && g.isSettled() &&
		(g.Copies == 0 || slices.ContainsFunc(v.Copies, g.isCurrent))
}

// InheritedSnapshots returns app.DesiredVolume.Inherited.
func (v Volume) InheritedSnapshots() (names []string) {
	for _, s := range cmp.Or(v.ImageOn(v.Cell), &app.VolumeImage{}).Snapshots {
		if s.Kind.IsPermanent() && s.Epoch < v.Epoch {
			names = append(names, s.Name)
		}
	}
	return names
}

// chooseWitnesses returns the cells that should grant leases: witnessCount cells, or nil. The copies come first,
// because these cells have to answer in a failover anyway. A dead witness is only dropped if there is a replacement.
func (g VolumeGroup) chooseWitnesses(copies []string) []string {
	if !g.AutoFailover || len(copies) == 0 {
		return nil
	}

	listed := g.listed(witnessesOf)
	var all []VolumeCell
	for id, c := range g.Cells {
		if id != g.Primary() && !g.hasRival(id) && (c.CanKeepCopies() || slices.Contains(listed, id)) {
			all = append(all, c)
		}
	}
	if len(all) < witnessCount {
		return nil
	}

	works := func(c VolumeCell) bool { return c.CanKeepCopies() || (!c.isUp() && !c.isDead()) }
	slices.SortFunc(all, func(a, b VolumeCell) int {
		return cmp.Or(preferring(works(a), works(b)), preferring(!a.Draining, !b.Draining),
			preferring(slices.Contains(copies, a.ID), slices.Contains(copies, b.ID)),
			preferring(slices.Contains(listed, a.ID), slices.Contains(listed, b.ID)), g.scatter(a.ID, b.ID))
	})

	var chosen []string
	for _, c := range all[:witnessCount] {
		chosen = append(chosen, c.ID)
	}

	slices.Sort(chosen)
	return chosen
}

// withWitnesses returns v with these witnesses, and with the primary's confirmations.
func (g VolumeGroup) withWitnesses(v app.StoredVolume, witnesses []string) app.StoredVolume {
	h := &v.Handover
	if len(v.Witnesses) > 0 && slices.ContainsFunc(g.Cells[v.Cell].Report.Leases, func(l app.VolumeLease) bool {
		return l.ID == v.ID && l.Epoch == v.Epoch && l.WitnessVersion == v.WitnessVersion
	}) {
		h.Leased = true
		h.FormerWitnesses = nil
	}
	if slices.Equal(v.Witnesses, witnesses) {
		return v
	}

	h.FormerWitnesses = without(Union(h.FormerWitnesses, v.Witnesses), witnesses...)
	if len(witnesses) == 0 {
		h.Leased = false
		h.FormerWitnesses = nil
	}

	v.Witnesses = witnesses
	v.WitnessVersion = freshID(v.WitnessVersion, g.Now)
	return v
}

// CheckTarget returns why the group's images can't be moved to a cell, or nil.
func (g VolumeGroup) CheckTarget(cell string) error {
	switch c := g.Cells[cell]; {
	case !c.isUp():
		return fmt.Errorf("cell %s doesn't answer", cell)
	case !c.Report.Snapshots:
		return fmt.Errorf("cell %s can't have volumes with snapshots: %s", cell, c.Report.NoSnapshots)
	case !c.CanKeepCopies():
		return fmt.Errorf("cell %s takes no connections from other cells, because it runs with --layers off", cell)
	case g.hasRival(cell):
		return fmt.Errorf("cell %s has another version of the volume", cell)
	case c.Draining:
		return fmt.Errorf("cell %s is draining", cell)
	case !g.canRun(c):
		return fmt.Errorf("the instances that use it can't run on cell %s", cell)
	}

	return nil
}

// MoveTarget returns the cell to which a drain should move the group, preferring a cell with a copy.
func (g VolumeGroup) MoveTarget() (string, error) {
	all := slices.DeleteFunc(g.copyCandidates(), func(c copyCandidate) bool {
		return g.CheckTarget(c.ID) != nil || !c.hasRoom || !g.fits(c.ID)
	})
	if len(all) == 0 {
		return "", errors.New("no other cell supports snapshots, has room for the volume, and can run its instances")
	}
	return all[g.best(all, nil)].ID, nil
}
