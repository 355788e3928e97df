package cellreport

import (
	"slices"

	"lattice/app"
	"lattice/app/wire"
)

// A Volume is the brain's view of a stored volume.
type Volume struct {
	app.StoredVolume
	HasSnapshots bool // according to the volume's settings

	// InDoubt means that cells may know more than the record. Either the record comes from a backup or from the cells'
	// own reports, or the primary is unknown or denies having the volume.
	InDoubt bool
}

// maxEpochLead is how many epochs a record can have missed. It keeps epochs from overflowing.
const maxEpochLead = 1 << 20

// checkVolumes marks claims to the current data of another cell's volume as disputed. They aren't left out, so that the brain
// gives the cell no orders about that data, which may be real.
func (o *Objections) checkVolumes(r *wire.CellReport, given Given) []app.ReportedVolume {
	if r.Volumes == nil { // unknown, as opposed to none
		return nil
	}

	kept := make([]app.ReportedVolume, 0, len(r.Volumes))
	for _, v := range r.Volumes {
		if !v.IsValid() || !app.IsVolumeID(v.ID) {
			o.add("volume %.80q has an invalid name or ID", v.VolumeKey.String())
			continue
		}

		stored, known := given.Volume(v.ID)
		isTooNew := v.Image != nil && v.Image.Epoch > stored.Epoch+maxEpochLead
		if isTooNew || (known && stored.isClaimedBy(v) && !stored.trusts(r.Cell)) {
			o.add("it has a version of volume %s that it was never given, which is neither used nor deleted", v.VolumeKey)
			v = app.ReportedVolume{ID: v.ID, VolumeKey: v.VolumeKey, Disputed: true}
		}
		kept = append(kept, v)
	}

	return kept
}

// isClaimedBy reports whether a report could make the brain give up the volume's primary. Admins may move a plain directory by hand,
// and no other cell is told its ID.
func (v Volume) isClaimedBy(r app.ReportedVolume) bool {
	if r.Image == nil {
		return v.HasSnapshots
	}
	return r.Image.Epoch > v.Epoch || (r.Image.Live && r.Image.Epoch == v.Epoch)
}

// trusts reports whether a cell may know more about the volume than the brain. The volume's current cells always may,
// because a brain can't tell that its whole disk was put back to a time before a failover.
func (v Volume) trusts(cell string) bool {
	return v.InDoubt || cell == v.Cell || slices.Contains(v.Copies, cell) || slices.Contains(v.Witnesses, cell)
}

// MaxFoundVolumes is the number of a cell's stored volumes at which the brain stops recording volumes known only from
// the cell's reports.
const MaxFoundVolumes = 5000

// VolumeCounts are the numbers of stored volumes by their cell, which can be app.UnknownCell.
type VolumeCounts map[string]int

// CountVolumes counts the volumes of each cell.
func CountVolumes(all map[string]app.StoredVolume) VolumeCounts {
	counts := VolumeCounts{}
	for _, v := range all {
		counts[v.Cell]++
	}
	return counts
}

// HasRoom reports whether the brain may record an unknown volume that a cell reports. The record of a copy names no
// cell, so such records from all cells count towards the limit for a new copy.
func (c VolumeCounts) HasRoom(cell string, v app.ReportedVolume) bool {
	if v.Image != nil && !v.Image.Live {
		return c[cell]+c[app.UnknownCell] < MaxFoundVolumes
	}
	return c[cell] < MaxFoundVolumes
}
