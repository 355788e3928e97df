package volumes

import (
	"cmp"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/fork"
)

// A volume that a user deletes is set aside for app.KeepDeletedFor. This file decides which ones are, and hides them meanwhile.
// give_way.go ends that time.

// WithDeleted is List, and also has the deleted volumes whose data is kept. See app.StoredVolume.IsHiddenFrom.
func (vc *Controller) WithDeleted() []app.VolumeStatus { return vc.list("") }

// afterDeletion returns the record of a volume that a user deletes. databases may be nil.
func (s *State) afterDeletion(v app.StoredVolume, databases Databases, now time.Time) app.StoredVolume {
	// A fork that is being filled may have data that isn't scrubbed yet.
	f := s.projectOf(v.Owner()).Fork
	wasReadable := f == nil || f.IsOpen() || f.State == app.ForkRemoving
	return s.afterRemoval(v, wasReadable, databases, now)
}

// afterRemoval returns the record of a volume that is deleted or replaced. Its data is only kept if its users could read it.
func (s *State) afterRemoval(v app.StoredVolume, wasReadable bool, databases Databases, now time.Time) app.StoredVolume {
	if !wasReadable || !s.isWorthKeeping(v) {
		v.Removing = true
		return v
	}

	p := s.projectOf(v.Owner())
	d := app.Deletion{StoreID: s.cluster.StoreID(), Editors: s.editorsOf(p)}
	if p.Fork != nil {
		d.ForkOf = p.Fork.Parent
	}
	if databases != nil {
		d.Database = databases.DescribeVolume(v.VolumeKey)
		d.WasKept = databases.VolumeRole(v.VolumeKey) == app.VolumeRoleKept
	}
	return v.SoftDeleted(d, now)
}

// isWorthKeeping reports whether a volume may have data of a user. Spares are leftovers, and Lattice makes previews, rehearsals and
// drills itself.
func (s *State) isWorthKeeping(v app.StoredVolume) bool {
	_, isStored := s.records[v.ID]
	if !isStored || v.Removing || s.volumeState(v, false) == app.VolumeLost {
		return false
	}
	if isUnused := !v.Provisioned && s.reportOf(v).ID == "" && !s.cellUnavailable(v.Cell); isUnused {
		return false
	}

	f := s.projectOf(v.Owner()).Fork
	return f == nil || f.Purpose == app.ForkManual
}

// editorsOf returns app.Deletion.Editors for the volumes of a project.
func (s *State) editorsOf(p app.Project) (ids []string) {
	for _, who := range s.cluster.Accounts() {
		mayEnter := p.Fork == nil || fork.CheckAccess(who, s.project(p.Fork.Parent), p.Fork.Data) == nil
		if who.CheckEdit(p.Name) == nil && mayEnter {
			ids = append(ids, who.EditorID())
		}
	}
	slices.Sort(ids)
	return ids
}

// CheckMounts returns an app.ErrConflict if an app, a task or a schedule in c would get a deleted volume by the name under which that is
// kept.
func (s *State) CheckMounts(c app.StoreChange) error {
	specs := slices.Clone(c.PutApps)
	for _, t := range c.PutTasks {
		t.App.Name = t.Name
		specs = append(specs, t.App)
	}
	for _, x := range c.PutSchedules {
		x.Task.App.Name = x.Name
		specs = append(specs, x.Task.App)
	}

	for _, a := range specs {
		for _, m := range a.NamedVolumes() {
			for _, v := range s.records {
				// A shared volume also takes over the app's own volume of the same name.
				isOwn := v.App == a.Name && v.Name == m.Key(a.Name, 0).Name
				if v.IsDeleted() && (isOwn || v.VolumeKey == m.Key(a.Name, v.Index)) {
					return app.WithRemedies(app.Conflict("%s can't mount %s, which is deleted data", a.Name, v.VolumeKey),
						app.NewRemedy("shows the way back to it", "volume", "kept"))
				}
			}
		}
	}
	return nil
}

// BringsBack reports whether c ends the deletion of a volume.
func (s *State) BringsBack(c app.StoreChange) bool {
	return slices.ContainsFunc(c.PutVolumes, func(v app.StoredVolume) bool { return v.Deleted == nil && s.records[v.ID].IsDeleted() })
}

// isExpendable reports whether v is a deleted volume that Lattice may delete for good. A record from a backup of the brain doesn't
// know whether the volume has been brought back since, until isStillDeleted has confirmed it.
func (s *State) isExpendable(v app.StoredVolume) bool {
	return v.IsDeleted() && v.Deleted.StoreID == s.cluster.StoreID()
}

// isStillDeleted reports whether the cell of a deleted volume has it under the name that it got at that deletion. A volume that is brought
// back loses this name on its cell.
func (s *State) isStillDeleted(v app.StoredVolume) bool {
	r := s.reported[v.ID][v.Cell]
	return isLive(r) && r.VolumeKey == v.VolumeKey
}

// Expendable returns the deleted volumes that a cell may delete for good when its disk is short of room, sorted by ID. Those that are
// being brought back are left out.
func (s *State) Expendable(cell string) (all []app.ExpendableVolume) {
	for _, v := range s.records {
		if v.Cell == cell && s.isExpendable(v) && s.held[v.ID] == "" {
			all = append(all, app.ExpendableVolume{ID: v.ID, Key: v.VolumeKey, Project: chargedTo(v), DeletedAt: v.Replaced.At})
		}
	}
	slices.SortFunc(all, func(a, b app.ExpendableVolume) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// chargedTo returns the project whose room a deleted volume takes.
func chargedTo(v app.StoredVolume) string { return cmp.Or(v.Deleted.ForkOf, app.ProjectOf(v.Owner())) }
