package placement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// A failover has two steps, and each is stored before any cell is told. The first is a fence: other cells stop taking
// the primary's snapshots and granting leases, and report when the last lease has ended. The second is the new epoch,
// on the newest copy. Between the steps, the failover can be cancelled at any time, by dropping the fence.

// A snapshotSet is a snapshot that one cell has of all volumes of a group.
type snapshotSet struct {
	app.Snapshot      // zero: there is none
	ofEpoch      bool // the volumes have had this content in their current epochs; otherwise a rollback may have undone it
}

func compareSets(a, b snapshotSet) int {
	return cmp.Or(preferring(a.Name != "", b.Name != ""), preferring(a.ofEpoch, b.ofEpoch), cmp.Compare(b.Epoch, a.Epoch), b.At.Compare(a.At))
}

// newestSet returns the newest snapshot that a cell has of all volumes.
func (g VolumeGroup) newestSet(cell string) (newest snapshotSet) {
	volumes := g.existing()
	if len(volumes) == 0 || volumes[0].ImageOn(cell) == nil {
		return newest
	}

	for _, first := range volumes[0].ImageOn(cell).Snapshots {
		set := snapshotSet{first, true}
		whole := true
		for _, v := range volumes {
			switch s := findSnapshot(v.ImageOn(cell), first.Name); {
			case s != nil && s.Name == v.Base:
			case s == nil || s.Kind == app.SnapshotStranded || s.Kind == app.SnapshotReplaced:
				whole = false
			case s.Kind == app.SnapshotFork: // a fork that has failed may have taken them at different moments
				whole = false
			case s.Epoch != v.Epoch:
				set.ofEpoch = false
			}
		}

		if whole && compareSets(set, newest) <= 0 {
			newest = set
		}
	}

	return newest
}

// hasPrimary reports whether the primary is alive and, as far as is known, has the volumes.
func (g VolumeGroup) hasPrimary() bool {
	c := g.Cells[g.Primary()]
	return c.State == app.CellAlive && (!c.isUp() || g.every(func(v Volume) bool { return v.IsOnPrimary() || !v.Provisioned }))
}

// PlanFailover plans an immediate failover to a cell. If to is empty, the target is the cell with the newest copy among
// the cells that can run the instances. The error says why no failover is possible.
func (g VolumeGroup) PlanFailover(to string) (app.VolumeFailover, error) {
	return g.planFailover(to, g.listed(Volume.holders))
}

// planFailover is PlanFailover limited to candidates, and may modify that slice.
func (g VolumeGroup) planFailover(to string, candidates []string) (app.VolumeFailover, error) {
	f := app.VolumeFailover{From: g.Primary(), Cause: g.WriteProblem()}
	if g.hasPrimary() && f.Cause == "" {
		return f, fmt.Errorf("its cell %s is up: 'ltc volume move %s --to CELL' moves it without losing data", f.From, g.Volumes[0].VolumeKey)
	}

	cells := slices.DeleteFunc(candidates, func(cell string) bool {
		return cell == f.From || (to != "" && cell != to) || !g.Cells[cell].isUp() || g.hasRival(cell) || g.newestSet(cell).Name == ""
	})
	if len(cells) == 0 {
		return f, g.whyNoCopy(to)
	}

	f.To = g.failoverTarget(cells)
	set := g.newestSet(f.To)
	f.Snapshot = set.Name
	f.CurrentAt = g.failoverTime(f.To)

	if f.Cause != "" {
		f.LostAt = g.writesEndedAt()
		f.Stops = !f.LostAt.IsZero()
	} else if at, _ := g.leaseEnd(); !at.IsZero() {
		f.LostAt = at
		f.Stops = true
		// The cell may have worked until the next report was due.
	} else if at = g.Cells[f.From].ReportedAt; !at.IsZero() && !g.Cells[f.From].isUp() {
		f.LostAt = at.Add(min(wire.ReportInterval(len(g.Cells)), g.Now.Sub(at)))
	}

	for _, v := range g.Volumes {
		f.Volumes = append(f.Volumes, v.VolumeKey)
	}
	if !set.ofEpoch {
		f.Warnings = append(f.Warnings, "The copy is from before the last rollback, move or failover.")
	}
	if !g.isUsable(f.To) {
		f.Warnings = append(f.Warnings,
			fmt.Sprintf("The instances can't run on cell %s: it's draining, their rules exclude it, or it lacks their host paths.", f.To))
	} else if !g.fits(f.To) {
		f.Warnings = append(f.Warnings, fmt.Sprintf("Cell %s lacks the memory, CPU or disk for the instances, "+
			"so they will wait until it has room, or until the volume has moved on to a cell that does.", f.To))
	}
	if f.Cause != "" && !g.Cells[f.From].DiskFault.IsBroken() {
		f.Warnings = append(f.Warnings, fmt.Sprintf("Cell %s may still be able to hand the data over: "+
			"'ltc volume move %s --to %s' would lose nothing.", f.From, g.Volumes[0].VolumeKey, f.To))
	}
	if g.checkLease() != nil && !g.Cells[f.From].isUp() {
		f.Warnings = append(f.Warnings, fmt.Sprintf("If the machine of cell %s still runs, nothing stops its instances until it's back. "+
			"They get no requests from the rest of the cluster, but turn it off if you can.", f.From))
	}
	return f, nil
}

// isUsable reports whether the instances may start on a cell, whatever room it has.
func (g VolumeGroup) isUsable(cell string) bool {
	return !g.Cells[cell].Draining && g.canRun(g.Cells[cell])
}

// staysProtected reports whether the group keeps any automatic failover once it's on a cell.
func (g VolumeGroup) staysProtected(cell string) bool {
	return !g.AutoFailover || !g.Cells[cell].HasOnlyBrain
}

// failoverTarget returns the best of the cells with a complete copy. Room only decides between copies that are about equally new,
// because the group can move on afterwards without a loss.
func (g VolumeGroup) failoverTarget(cells []string) string {
	byRules := func(a, b string) int {
		return cmp.Or(preferring(g.isUsable(a), g.isUsable(b)), preferring(g.isRecent(a), g.isRecent(b)),
			preferring(g.newestSet(a).ofEpoch, g.newestSet(b).ofEpoch))
	}
	byAge := func(a, b string) int {
		return cmp.Or(compareSets(g.newestSet(a), g.newestSet(b)), preferring(g.staysProtected(a), g.staysProtected(b)), g.scatter(a, b))
	}
	newest := slices.MinFunc(cells, func(a, b string) int { return cmp.Or(byRules(a, b), byAge(a, b)) })

	startsAtOnce := func(cell string) bool {
		isClose := g.newestSet(cell).Name == g.newestSet(newest).Name || g.failoverTime(newest).Sub(g.failoverTime(cell)) <= 2*app.CopyInterval
		return isClose && g.fits(cell) && !g.Cells[cell].isFull()
	}
	return slices.MinFunc(cells, func(a, b string) int {
		return cmp.Or(byRules(a, b), preferring(startsAtOnce(a), startsAtOnce(b)), byAge(a, b))
	})
}

// CheckStandby returns why the instances couldn't go on at any of the group's copies if the primary were lost now. The result is nil
// if they could, if there are no copies, or if a copy merely has to catch up.
func (g VolumeGroup) CheckStandby() error {
	var reasons []string
	for _, cell := range g.listed(copiesOf) {
		switch {
		case !g.isUsable(cell):
			reasons = append(reasons, fmt.Sprintf("cell %s is draining or doesn't meet the app's placement rules", cell))
		case g.isStuck(cell):
			reasons = append(reasons, fmt.Sprintf("the copy on cell %s can't be updated (%s)", cell, g.copyProblem(cell)))
		case !g.fits(cell):
			reasons = append(reasons, fmt.Sprintf("cell %s lacks the memory, CPU or disk for the app", cell))
		default:
			return nil
		}
	}

	if len(reasons) == 0 {
		return nil
	}
	return errors.New(strings.Join(reasons, ", and "))
}

func (g VolumeGroup) whyNoCopy(to string) error {
	for _, v := range g.existing() {
		if len(g.Volumes) > 1 && len(without(v.holders(), v.Cell)) == 0 && len(without(g.listed(Volume.holders), v.Cell)) > 0 {
			return fmt.Errorf("volume %[1]s, which is used with it, has no copy: 'ltc volume remove %[1]s' abandons that one", v.VolumeKey)
		}
	}
	if to != "" {
		return fmt.Errorf("cell %s doesn't answer, or has no complete copy", to)
	}
	return errors.New("no cell that answers has a complete copy")
}

// leaseEnd reports whether all witnesses say that the primary's leases have ended, and when, by the brain's clock. The time is
// zero if it's unknown.
func (g VolumeGroup) leaseEnd() (at time.Time, ended bool) {
	known := true
	for _, v := range g.existing() {
		if !v.Handover.Leased {
			return time.Time{}, false
		}

		for _, id := range grantorsOf(v) {
			lapse, ok := g.Cells[id].lapseOf(v)
			if !ok {
				return time.Time{}, false
			}

			known = known && !lapse.At.IsZero()
			if lapse.At.After(at) {
				at = lapse.At
			}
		}
	}

	if !known {
		at = time.Time{}
	}
	return at, true
}

// checkLease returns nil if a fence is certain to stop the users of the group.
func (g VolumeGroup) checkLease() error {
	for _, v := range g.existing() {
		if !v.Handover.Leased {
			return fmt.Errorf("cell %s hadn't confirmed that it stops without a lease", v.Cell)
		}
	}

	for _, cell := range g.listed(grantorsOf) {
		if !g.Cells[cell].isUp() {
			return fmt.Errorf("cell %s, which grants its leases, doesn't answer either", cell)
		}
	}
	return nil
}

// AutomaticFailover returns the failover that should happen without a user, or an error that says why no failover is
// due.
func (g VolumeGroup) AutomaticFailover() (f app.VolumeFailover, err error) {
	primary := g.Cells[g.Primary()]
	switch {
	case !g.AutoFailover:
		return f, errors.New("that's turned off")
	case primary.State == app.CellAlive:
		if err := g.checkGivenUp(); err != nil {
			return f, err
		}
	}

	if err := g.checkLease(); err != nil {
		return f, err
	}

	_, ended := g.leaseEnd()
	if !ended && primary.State == app.CellSuspect { // the instances may work, and the fence would stop them
		return f, fmt.Errorf("cell %s still has its lease", primary.ID)
	}
	if f, err = g.planFailover("", g.listed(copiesOf)); err != nil { // any cell could claim to have a copy
		return f, err
	}

	switch {
	case !g.newestSet(f.To).ofEpoch:
		return f, fmt.Errorf("the copy on cell %s is from before the last rollback, move or failover", f.To)
	case !g.isUsable(f.To):
		return f, fmt.Errorf("the instances can't run on cell %s, which has the copy", f.To)
	case !g.isRecent(f.To):
		return f, fmt.Errorf("the copy on cell %s may be more than %v behind", f.To, app.MaxFailoverLag)
	}
	return f, nil
}

// Unfenced returns the cells that have yet to report the fence before a failover to a cell: the target, the witnesses
// and the other copies. Cells that don't answer are left out, except for the witnesses of an automatic failover.
func (g VolumeGroup) Unfenced(to string, automatic bool) (cells []string) {
	for _, v := range g.existing() {
		grantors := grantorsOf(v)
		for _, id := range Union(grantors, Union(v.Copies, []string{to})) {
			c := g.Cells[id]
			matters := id == to || (automatic && slices.Contains(grantors, id)) || (c.isUp() && c.Report.Snapshots && !v.IsRival(id))
			if matters && (v.Fence == 0 || !slices.Contains(c.Report.Fences, app.VolumeFence{ID: v.ID, Fence: v.Fence})) {
				cells = Union(cells, []string{id})
			}
		}
	}

	return cells
}

// FailOver returns the volumes of the group after the next step of f, which must have been planned from g, and whether
// that is the last step.
func (g VolumeGroup) FailOver(f app.VolumeFailover, automatic bool) (next []app.StoredVolume, done bool) {
	next = g.stored()
	done = len(g.Unfenced(f.To, automatic)) == 0
	for i, v := range g.Volumes {
		switch {
		case done && !v.Provisioned && len(v.On) == 0: // the volume will be created on the cell of the instances
			next[i] = WithPrimary(next[i], f.To, true, g.Now)
			next[i].Fence = 0
		case done:
			next[i] = v.WithEpoch(f.To, f.Snapshot, true, g.Now)
			next[i].Provisioned = true
			next[i].Handover.Unplaced = true
		case v.Fence == 0:
			next[i].Fence = freshID(v.Handover.LastFence, g.Now)
			next[i].Handover.LastFence = next[i].Fence
		}
	}

	return next, done
}
