package placement

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"

	"lattice/app"
)

// witnessCount is how many cells grant leases for a volume. One is enough to go on, and a failover needs both.
const witnessCount = 2

// maxStuckCopies is the number of stuck copies at which no further cell is tried, because the fault is probably the primary's.
const maxStuckCopies = 3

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

// MissingBytes estimates how much more of a cell's disk a copy of the group takes until it's complete.
func (g VolumeGroup) MissingBytes(cell string) (bytes int64) {
	for _, v := range g.Volumes {
		has := cmp.Or(v.ImageOn(cell), &app.VolumeImage{})
		if r := v.On[v.Cell]; r != nil && len(has.Snapshots) == 0 {
			size := max(r.Bytes, cmp.Or(r.Image, &app.VolumeImage{}).ImageBytes)
			bytes += max(0, size-has.ImageBytes)
		}
	}
	return bytes
}

// pressureWithCopy returns how full a cell's disk would be with a complete copy.
func (g VolumeGroup) pressureWithCopy(c VolumeCell) diskPressure {
	if slices.Contains(g.listed(copiesOf), c.ID) {
		return pressureOf(c.Report.HostStatus, g.MissingBytes(c.ID))
	}
	return pressureOf(c.Report.HostStatus, g.MissingBytes(c.ID)+c.IncomingBytes)
}

// CopyProblem returns why the copy of v on a cell isn't being updated, according to that cell or the primary, or "".
func (v Volume) CopyProblem(cell string) string {
	none := &app.ReportedVolume{}
	return cmp.Or(cmp.Or(v.On[cell], none).Problem, cmp.Or(v.On[v.Cell], none).CopyProblems[cell])
}

func (g VolumeGroup) copyProblem(cell string) (problem string) {
	for _, v := range g.Volumes {
		problem = cmp.Or(problem, v.CopyProblem(cell))
	}
	return problem
}

// isStuck reports whether a cell is up, but its copy is behind because updates fail. Age alone doesn't count: every copy is old after
// an outage, and a replacement wouldn't be faster than a slow one.
func (g VolumeGroup) isStuck(cell string) bool {
	return g.Cells[cell].isUp() && g.copyProblem(cell) != "" && !g.isCurrent(cell) && g.WriteProblem() == ""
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
	runs, listed, current, stuck, hasData bool
	pressure                              diskPressure // with the copy
}

// works reports whether the cell is likely to keep a copy current.
func (c copyCandidate) works() bool { return !c.stuck && (c.current || c.pressure != diskFull) }

// copyCandidates returns the cells that can have a copy, or that have one and may be back soon.
func (g VolumeGroup) copyCandidates() (all []copyCandidate) {
	listed := g.listed(copiesOf)
	for id, c := range g.Cells {
		has := slices.Contains(listed, id)
		if id != g.Primary() && !c.Draining && !g.hasRival(id) && (c.CanKeepCopies() || (has && !c.isUp() && !c.Gone)) {
			all = append(all, copyCandidate{
				VolumeCell: c,
				runs:       g.canRun(c),
				listed:     has,
				current:    has && g.isCurrent(id),
				stuck:      has && g.isStuck(id),
				hasData:    g.hasData(id),
				pressure:   g.pressureWithCopy(c),
			})
		}
	}
	return all
}

// rank sorts candidates, the best first. zones are the zones that have the data already.
func (g VolumeGroup) rank(all []copyCandidate, zones []string) {
	order := g.listed(copiesOf)
	slices.SortFunc(all, func(a, b copyCandidate) int {
		c := cmp.Or(preferring(a.works(), b.works()), preferring(a.runs, b.runs),
			preferring(a.listed, b.listed), preferring(a.current, b.current))
		if c != 0 {
			return c
		}
		if a.listed { // the older copy, so that a first copy isn't begun again and again
			return cmp.Compare(slices.Index(order, a.ID), slices.Index(order, b.ID))
		}
		return cmp.Or(cmp.Compare(a.pressure, b.pressure), preferring(a.hasData, b.hasData),
			preferring(!slices.Contains(zones, a.Zone), !slices.Contains(zones, b.Zone)), g.scatter(a.ID, b.ID))
	})
}

// suitsExtraCopy reports whether a cell should have a copy that isn't required. It takes more room to get one than to keep it.
func (c copyCandidate) suitsExtraCopy() bool {
	if c.listed {
		return !c.stuck || c.pressure != diskFull
	}
	return c.runs && c.pressure == diskRoomy
}

// bestCopies returns the best cells for copies, which may be too few. If possible, the instances fit on the first.
func (g VolumeGroup) bestCopies() (chosen []string) {
	candidates := g.copyCandidates()
	stuck := 0
	for _, c := range candidates {
		stuck += toInt(c.stuck)
	}
	if stuck >= maxStuckCopies {
		candidates = slices.DeleteFunc(candidates, func(c copyCandidate) bool { return !c.listed })
	}

	zones := []string{g.Cells[g.Primary()].Zone}
	for len(chosen) < g.Copies+toInt(g.ExtraCopy) && len(candidates) > 0 {
		g.rank(candidates, zones)
		i := 0
		if len(chosen) == 0 {
			i = max(0, slices.IndexFunc(candidates, func(c copyCandidate) bool { return c.works() && c.runs && g.fits(c.ID) }))
		} else if len(chosen) == g.Copies {
			i = slices.IndexFunc(candidates, copyCandidate.suitsExtraCopy)
		}
		if i < 0 {
			break
		}

		chosen = append(chosen, candidates[i].ID)
		zones = append(zones, candidates[i].Zone)
		candidates = slices.Delete(candidates, i, i+1)
	}
	return chosen
}

// suitsAppBetter reports whether bestCopies would prefer a cell to one of best if that cell had no stuck copy.
func (g VolumeGroup) suitsAppBetter(cell string, best []string) bool {
	if len(best) == 0 || !g.isUsable(cell) {
		return false
	}
	return slices.ContainsFunc(best, func(other string) bool { return !g.isUsable(other) }) || (g.fits(cell) && !g.fits(best[0]))
}

// chooseCopies returns the cells that should have a copy. The choice only changes for a reason: a cell is gone or draining, or it
// can't update its copy or run the instances while another cell can. A copy that is replaced stays until all others are current.
func (g VolumeGroup) chooseCopies() (chosen []string) {
	listed := g.listed(copiesOf)
	if g.Copies > 0 && g.Cells[g.Primary()].Report.Snapshots {
		chosen = g.bestCopies()
	}

	unfinished := len(chosen) < g.Copies || slices.ContainsFunc(chosen, func(cell string) bool { return !g.isCurrent(cell) })
	best := chosen
	for _, cell := range listed {
		c := g.Cells[cell]
		mayHaveData := g.hasData(cell) || !c.isUp()
		// A stuck copy stays even if it's empty, or its cell would be chosen again. An extra copy that is away only needs the changes
		// when it's back.
		awaitsReplacement := unfinished && (mayHaveData || g.isStuck(cell))
		isExtra := g.ExtraCopy && len(chosen) == g.Copies && !c.isUp() && !c.Draining
		if awaitsReplacement || isExtra || (g.isStuck(cell) && g.suitsAppBetter(cell, best)) {
			chosen = Union(chosen, []string{cell})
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

	works := func(c VolumeCell) bool {
		return c.CanKeepCopies() || (!c.isUp() && !c.isDead() && !c.DiskFault.IsBroken())
	}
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
	case c.DiskFault.Kind != "":
		return errors.New(c.DiskFault.Text(cell))
	case !c.isUp():
		return fmt.Errorf("cell %s doesn't answer", cell)
	case !c.Report.Snapshots:
		return fmt.Errorf("cell %s can't have volumes with snapshots: %s", cell, c.Report.NoSnapshots)
	case !c.CanKeepCopies():
		return fmt.Errorf("cell %s accepts no connections from other cells, because it runs with --layers off", cell)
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
		return g.CheckTarget(c.ID) != nil || c.pressure == diskFull || !g.fits(c.ID)
	})
	if len(all) == 0 {
		return "", errors.New("no other cell supports snapshots, has room for the volume, and can run its instances")
	}
	g.rank(all, nil)
	isProtectedCopy := func(c copyCandidate) bool { return c.current && g.staysProtected(c.ID) }
	return all[max(0, slices.IndexFunc(all, isProtectedCopy))].ID, nil
}

// OnwardTarget returns the cell to which the group should move because its instances don't fit where it has failed over, or "".
func (g VolumeGroup) OnwardTarget() string {
	if !g.Unplaced || !g.isSettled() || g.fits(g.Primary()) {
		return ""
	}
	to, _ := g.MoveTarget() // without one, the instances say what they wait for
	return to
}
