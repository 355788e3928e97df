package placement

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// A cell that is alive gives up the volumes that it can't write. From a broken disk they fail over at once. From a disk that
// can still be read they are moved, which loses nothing, and they only fail over if that doesn't work.

// rescueTime is how long moves of an unwritable group are tried before a failover.
const rescueTime = 20 * time.Second

// IsUnwritable reports whether the primary says that writes to any of the volumes have failed.
func (g VolumeGroup) IsUnwritable() bool {
	return slices.ContainsFunc(g.Volumes, func(v Volume) bool { return v.On[v.Cell] != nil && v.On[v.Cell].Unwritable })
}

// NeedsRescue reports whether the group should be moved because its primary can't write it.
func (g VolumeGroup) NeedsRescue() bool {
	return g.AutoFailover && g.IsUnwritable() && g.Cells[g.Primary()].isUp() && !g.isFenced()
}

func (g VolumeGroup) isFenced() bool { return !g.every(func(v Volume) bool { return v.Fence == 0 }) }

// WriteProblem returns why the primary can't write the group although it's alive, as a clause, or "". A full disk only counts
// once a write to the group has failed, or the cell can't even list its volumes.
func (g VolumeGroup) WriteProblem() string {
	c := g.Cells[g.Primary()]
	switch {
	case c.State != app.CellAlive:
		return ""
	case c.DiskFault.Kind == app.DiskOutOfSpace && c.isUp() && !g.IsUnwritable():
		return ""
	case c.DiskFault.Kind == "" && g.IsUnwritable():
		return fmt.Sprintf("cell %s can't write to its image", c.ID)
	}
	return c.DiskFault.Text(c.ID)
}

// writesEndedAt returns since when the primary's disk has kept the group from changing, by the brain's clock, or zero.
func (g VolumeGroup) writesEndedAt() (last time.Time) {
	c := g.Cells[g.Primary()]
	if c.DiskFault.IsBroken() {
		return c.BrainTime(c.DiskFault.LastWrite())
	}

	for _, v := range g.existing() {
		r := v.On[v.Cell]
		if r == nil || r.WritesEndedAt.IsZero() {
			return time.Time{}
		}
		if r.WritesEndedAt.After(last) {
			last = r.WritesEndedAt
		}
	}
	return c.BrainTime(last)
}

// checkGivenUp returns nil if a primary that is alive should lose the group in an automatic failover, or else the reason.
func (g VolumeGroup) checkGivenUp() error {
	c := g.Cells[g.Primary()]
	ended := g.writesEndedAt()
	moveHasFailed := !ended.IsZero() && g.MoveEndedAt.Sub(ended) >= rescueTime

	switch {
	case c.DiskFault.IsBroken():
		return nil
	case c.DiskFault.Kind == app.DiskStalled:
		return fmt.Errorf("the disk of cell %s may only be slow", c.ID)
	case !g.IsUnwritable():
		return fmt.Errorf("cell %s is up", c.ID)
	case !moveHasFailed, g.MoveTo != "" && !g.isFenced():
		return fmt.Errorf("a move off cell %s may still work, and loses nothing", c.ID)
	case g.HasOtherTenants:
		return fmt.Errorf("users of other projects can fill the disk of cell %s, and that must not cause it to lose writes", c.ID)
	}
	return nil
}
