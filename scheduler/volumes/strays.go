package volumes

import (
	"slices"
	"time"

	"lattice/app"
	"lattice/app/wire"
)

// A restore of a volume, and a move of a plain one, give its name to a volume with a new ID. A brain that was restored from an
// earlier backup learns of that from the cells, and from the volumes that their strays mount.

// HasLeft reports whether a volume of a stray has begun a later epoch on another cell, so that the stray can never run again.
func (s *State) HasLeft(cell string, stray wire.Assignment) bool {
	return slices.ContainsFunc(stray.Volumes, func(mounted app.AssignedVolume) bool {
		v, known := s.records[mounted.ID]
		return known && v.Cell != cell && v.Epoch > mounted.Epoch && s.observedVolume(v).HasBegun()
	})
}

// Adopt adds to step what makes the volumes that a stray mounts its app's. Volumes that have their names now are set aside. The
// error is app.ErrConflict if the stray doesn't have the current data; step is then unchanged.
func (s *State) Adopt(step *Step, cell string, stray wire.Assignment) error {
	next := *step
	for _, m := range stray.App.NamedVolumes() {
		key := m.Key(stray.App.Name, stray.Index)
		current, exists := s.withKey(key, next.Change)
		id := current.ID // if the stray doesn't name its volumes
		if i := slices.IndexFunc(stray.Volumes, func(v app.AssignedVolume) bool { return v.Name == m.Source }); i >= 0 {
			id = stray.Volumes[i].ID
		}

		found := s.reported[id][cell]
		isCurrent := exists && id == current.ID && current.Cell == cell
		if v := current.MountedAs(m); isCurrent && (v.ComposeName != current.ComposeName || v.Directory != current.Directory) {
			next.Change.PutVolumes = append(next.Change.PutVolumes, v) // the record was made from the cell's report
		}
		if isCurrent || (!exists && found == nil) {
			continue
		}

		own, known := s.records[id]
		isElsewhere := known && (own.Cell != cell || own.Removing)
		if !isLive(found) || isElsewhere || (exists && !s.mayBeOutdated(current)) {
			return app.WithRemedies(app.Conflict("it doesn't have the current data of volume %s", key),
				app.NewRemedy("stops it, and deletes no volume", "cluster", "adopt", "--discard", stray.App.Name))
		}
		if user := s.runningUser(current); user != "" {
			return app.Conflict("%s runs on another volume %s: to continue with the stray's data, run 'ltc stop %[1]s' and adopt again", user, key)
		}

		current.VolumeKey = key
		s.succeed(&next, current.MountedAs(m), cell, *found)
	}

	*step = next
	return nil
}

// withKey returns the volume that has a key after c.
func (s *State) withKey(key app.VolumeKey, c app.StoreChange) (found app.StoredVolume, ok bool) {
	for _, v := range afterChange(s.records, c.PutVolumes, c.DeleteVolumes) {
		if !v.Removing && v.Is(key) && found.VolumeKey != key {
			found = v
		}
	}
	return found, found.ID != ""
}

// mayBeOutdated reports whether v is a stored record that comes from a backup, or from a cell.
func (s *State) mayBeOutdated(v app.StoredVolume) bool {
	_, stored := s.records[v.ID]
	return stored && v.Handover.Store != s.cluster.StoreID()
}

func isLive(r *app.ReportedVolume) bool {
	return r != nil && !r.Disputed && (r.Image == nil || r.Image.Live)
}

// runningUser returns an app that has a container on v, or "".
func (s *State) runningUser(v app.StoredVolume) string {
	for _, p := range s.cluster.PlacementsUsing(v) {
		if slices.ContainsFunc(s.view().Reports[v.Cell].Instances, func(in app.Instance) bool { return in.ID == p.ID && in.Started() }) {
			return p.App
		}
	}
	return ""
}

// succeed adds to step that a volume on a cell gets the name and the settings of old, which need not be stored. No data is deleted.
func (s *State) succeed(step *Step, old app.StoredVolume, cell string, found app.ReportedVolume) {
	next, known := s.records[found.ID]
	if !known {
		next = asNewVolume(old)
		next.ID = found.ID
		next.Cell = cell
		if found.Image != nil {
			next.Epoch = found.Image.Epoch
		}
	} else if old.ID != "" { // a restore was undone
		next = next.InPlaceOf(old)
	} else if old.IsShared() && !next.IsShared() {
		next.Before = next.VolumeKey
	}
	next.VolumeKey = old.VolumeKey
	next.Replaced = nil
	next.Deleted = nil

	c := &step.Change
	c.PutVolumes = append(c.PutVolumes, next)
	if old.ID == "" {
		return
	}

	if s.view().Reports[old.Cell].Volumes != nil && len(s.reported[old.ID]) == 0 {
		c.DeleteVolumes = append(c.DeleteVolumes, old.ID) // if it turns up again, it's a spare
	} else {
		c.PutVolumes = append(c.PutVolumes, old.SetAside(time.Now()))
	}
	for _, p := range s.cluster.PlacementsUsing(old) {
		a := s.view().Apps[p.App]
		switchesInPlace := a.Compose && cell == old.Cell
		if p.Ended == nil && !a.Origin.OneOff && !switchesInPlace && !slices.Contains(c.DeletePlacements, p.ID) {
			c.DeletePlacements = append(c.DeletePlacements, p.ID)
		}
	}
	step.Events = append(step.Events, s.ownersEvent(app.EventVolumeMoved, next,
		"volume %s now uses the data on cell %s: it was moved or replaced, which the brain's records didn't say", next.VolumeKey, cell))
}

// A spare is a volume that a cell has, and the store doesn't know.
type spare struct {
	app.ReportedVolume
	cell string
}

// followSuccessors returns the steps for outdated records whose volumes have given up their names. The successor must be the
// only candidate, and be on the same cell or in use. Any other spare may be a leftover of an earlier time.
func (s *State) followSuccessors() (steps []Step) {
	spares := map[app.VolumeKey][]spare{}
	for id, on := range s.reported {
		_, known := s.records[id]
		_, isReceived := s.reserved[id]
		for cell, r := range on {
			if !known && !isReceived && isLive(r) {
				spares[r.VolumeKey] = append(spares[r.VolumeKey], spare{*r, cell})
			}
		}
	}

	for _, v := range s.records {
		if len(spares[v.VolumeKey]) != 1 || v.Removing || s.held[v.ID] != "" || !s.mayBeOutdated(v) {
			continue
		}

		next := spares[v.VolumeKey][0]
		own := s.reported[v.ID][v.Cell]
		isSetAside := own != nil && !v.Is(own.VolumeKey)
		isGone := len(s.reported[v.ID]) == 0 && s.view().Reports[v.Cell].Volumes != nil
		if (isSetAside || isGone) && (next.cell == v.Cell || s.isMountedByStray(next)) {
			var step Step
			s.succeed(&step, v, next.cell, next.ReportedVolume)
			steps = append(steps, step)
		}
	}
	return steps
}

func (s *State) isMountedByStray(v spare) bool {
	return slices.ContainsFunc(s.view().Reports[v.cell].Strays, func(as wire.Assignment) bool {
		return slices.ContainsFunc(as.Volumes, func(mounted app.AssignedVolume) bool { return mounted.ID == v.ID })
	})
}
