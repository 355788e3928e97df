package placement

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
)

// CurrentAt returns the time up to which a cell's copy has all data of the group, by the brain's clock. The zero time
// means that the copy is incomplete.
func (g VolumeGroup) CurrentAt(cell string) (oldest time.Time) {
	for _, v := range g.existing() {
		at := v.CurrentAt(g.Cells[cell])
		if at.IsZero() {
			return at
		}
		if oldest.IsZero() || at.Before(oldest) {
			oldest = at
		}
	}
	return oldest
}

// CurrentAt is VolumeGroup.CurrentAt for a single volume. A copy that has the epoch's base was current when the epoch began, however
// far a rollback went back.
func (v Volume) CurrentAt(c VolumeCell) time.Time {
	image := v.ImageOn(c.ID)
	if image == nil || image.Live || image.CurrentAt.IsZero() {
		return time.Time{}
	}

	at := c.BrainTime(image.CurrentAt)
	if findSnapshot(image, v.Base) != nil && at.Before(v.Handover.EpochAt) {
		return v.Handover.EpochAt
	}
	return at
}

// failoverTime returns the time up to which a failover to a cell keeps all writes.
func (g VolumeGroup) failoverTime(cell string) time.Time {
	set := g.newestSet(cell)
	if !set.ofEpoch {
		return set.At
	}
	return cmp.Or(g.CurrentAt(cell), set.At)
}

// lastWrite returns the latest time at which the primary may have accepted a write.
func (g VolumeGroup) lastWrite() time.Time {
	end, _ := g.leaseEnd()
	return cmp.Or(g.writesEndedAt(), end, g.Now)
}

// isRecent reports whether a cell's copy was at most app.MaxFailoverLag behind at the last possible write.
//
// Times alone don't show that after an outage, because a restarted witness has forgotten when its lease ended, and a restarted copy
// when it was last confirmed. It's also enough if the copy was in sync during the last lease from each witness.
func (g VolumeGroup) isRecent(cell string) bool {
	if !g.newestSet(cell).ofEpoch {
		return false
	}

	limit := g.failoverTime(cell).Add(app.MaxFailoverLag)
	if !g.lastWrite().After(limit) {
		return true
	}
	if _, ended := g.leaseEnd(); !ended {
		return false
	}

	for _, v := range g.existing() {
		for _, id := range grantorsOf(v) {
			lapse, _ := g.Cells[id].lapseOf(v)
			endedInTime := !lapse.At.IsZero() && !lapse.At.After(limit)
			if !endedInTime && !v.wasInSync(cell, lapse) {
				return false
			}
		}
	}
	return true
}

// lapseOf returns the end of the last lease that the cell has granted for v, by the brain's clock, or false if it hasn't ended.
func (c VolumeCell) lapseOf(v Volume) (app.VolumeLapse, bool) {
	for _, lapse := range c.Report.Lapses {
		if lapse.ID == v.ID {
			lapse.At = c.BrainTime(lapse.At)
			return lapse, true
		}
	}
	return app.VolumeLapse{}, false
}

// wasInSync reports whether the copy on a cell, which must exist, was in sync during a lease, and hasn't lost that state since.
func (v Volume) wasInSync(cell string, lapse app.VolumeLapse) bool {
	head := lapse.InSync[cell]
	return head != "" && slices.ContainsFunc(v.ImageOn(cell).Snapshots, func(s app.Snapshot) bool {
		return s.Kind == app.SnapshotTransient && s.Epoch == v.Epoch && s.Name >= head // names sort by time
	})
}
