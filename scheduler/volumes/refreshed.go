package volumes

import (
	"time"

	"lattice/app"
)

// afterRefresh is afterDeletion for a volume that the refresh of its fork replaces. That has removed the volumes which weren't scrubbed.
func (s *State) afterRefresh(v app.StoredVolume, databases Databases, now time.Time) app.StoredVolume {
	p := s.projectOf(v.Owner())
	isOfUser := p.Fork.Purpose == app.ForkManual && p.Fork.State == app.ForkRefreshing
	hasData := s.volumeState(v, false) != app.VolumeLost && (v.Provisioned || s.reportOf(v).ID != "")
	if !isOfUser || !hasData {
		v.Removing = true
		return v
	}

	d := app.Deletion{StoreID: s.cluster.StoreID(), Editors: s.editorsOf(p), ForkOf: p.Fork.Parent, DeveloperID: p.Fork.DeveloperID}
	if databases != nil {
		d.Database = databases.DescribeVolume(v.VolumeKey)
		d.WasKept = databases.VolumeRole(v.VolumeKey) == app.VolumeRoleKept
	}
	return v.SoftDeleted(d, now)
}
