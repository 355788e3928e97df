package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"lattice/app"
	"lattice/scheduler/placement"
)

// List returns the named volumes without the deleted ones, sorted by app, name and index.
func (vc *Controller) List() []app.VolumeStatus { return vc.ListOf("") }

// ListOf is List for the volumes of a project, or with "" of all projects.
func (vc *Controller) ListOf(project string) []app.VolumeStatus {
	return slices.DeleteFunc(vc.list(project), app.VolumeStatus.IsDeleted)
}

// list is ListOf with the deleted volumes.
func (vc *Controller) list(project string) []app.VolumeStatus {
	all := vc.statuses(func(key app.VolumeKey) bool { return project == "" || app.ProjectOf(key.Owner()) == project })
	databases := vc.databases.Load()
	for i, v := range all {
		if databases != nil && v.Replaced == nil {
			v.Role = (*databases).VolumeRole(v.VolumeKey)
		}
		all[i].Role = app.RoleOf(v, v.Role)
	}
	return all
}

// statuses is List without the roles.
func (vc *Controller) statuses(isWanted func(app.VolumeKey) bool) []app.VolumeStatus {
	edited := vc.cfg.EditedProjects()
	vc.cfg.Mu.Lock()
	defer vc.cfg.Mu.Unlock()

	told := map[string]map[string]app.ReportedVolume{} // by ID and cell
	for cell, r := range vc.state.view().Reports {
		for _, v := range r.Volumes {
			if v.Disputed || vc.state.isStaged(v) {
				continue
			}
			if told[v.ID] == nil {
				told[v.ID] = map[string]app.ReportedVolume{}
			}
			told[v.ID][cell] = v
		}
	}

	all := []app.VolumeStatus{}
	users := sync.OnceValue(vc.state.volumeUsers)
	for id, v := range vc.state.records {
		if !isWanted(v.VolumeKey) {
			delete(told[id], v.Cell)
			continue
		}

		// Viewers see what a cell has yet to delete.
		if v.Removing {
			v.Deleted = nil
		}

		apps := usersOf(v, users())
		st := app.VolumeStatus{
			StoredVolume:    v,
			Apps:            apps,
			State:           vc.state.volumeState(v, len(apps) > 0),
			Bytes:           told[id][v.Cell].Bytes,
			Conflicts:       told[id][v.Cell].Conflicts,
			CellUnavailable: vc.state.cellUnavailable(v.Cell),
			// A detached volume keeps the old directory.
			Dir: volumeDir(v.ID, cmp.Or(told[id][v.Cell].VolumeKey, v.VolumeKey), told[id][v.Cell].Image),
		}
		st.LastBackup = vc.state.lastBackups[v.VolumeKey.String()]
		st.Restricted = slices.Contains(edited, app.ProjectOf(v.Owner()))
		if told[id][v.Cell].Image != nil {
			st.Dir = "cell/volumes/" + id + ".image/mnt/live/data"
		} else if shared := told[id][v.Cell].SharedImage; shared != "" {
			st.Dir = "cell/volumes/" + shared + ".image/mnt/forks/" + id + "/data"
		}
		delete(told[id], v.Cell)
		all = append(all, st)
	}

	vc.state.describeCopies(all)
	for id, cells := range told {
		for cell, v := range cells {
			_, known := vc.state.records[id]
			isCopy := known && v.Image != nil
			if isCopy || !isWanted(v.VolumeKey) {
				continue
			}
			all = append(all, app.VolumeStatus{
				StoredVolume: app.StoredVolume{ID: id, VolumeKey: v.VolumeKey, Cell: cell, Provisioned: true},
				State:        app.VolumeSpare,
				Bytes:        v.Bytes,
				Dir:          volumeDir(id, v.VolumeKey, v.Image),
			})
		}
	}

	slices.SortFunc(all, func(a, b app.VolumeStatus) int {
		if c := a.Compare(b.VolumeKey); c != 0 {
			return c
		}
		return strings.Compare(a.Cell+a.ID, b.Cell+b.ID)
	})
	return all
}

// volumeDir returns where a cell has the files of a volume, or the image of a copy. image is nil for a plain directory.
func volumeDir(id string, k app.VolumeKey, image *app.VolumeImage) string {
	switch {
	case image == nil:
		return "cell/volumes/" + app.VolumeDir(id, k)
	case image.Live:
		return "cell/volumes/" + id + ".image/mnt/live/data"
	}
	return "cell/volumes/" + id + ".image"
}

// volumeState returns the state of a volume in the store. hasApp is whether an app or task has it.
func (s *State) volumeState(v app.StoredVolume, hasApp bool) app.VolumeState {
	_, heard := s.view().Reports[v.Cell]
	switch {
	case v.Removing:
		return app.VolumeRemoving
	case v.Provisioned && heard && !s.mayHaveVolume(v):
		return app.VolumeLost
	case s.volumeUser(v) != "":
		return app.VolumeInUse
	case hasApp, s.view().Apps[v.App].IsDatabase() && v.Replaced == nil: // a database can return to it
		return app.VolumeKept
	}

	return app.VolumeOrphan
}

// describeCopies adds what is known about snapshots and copies to the statuses of stored volumes.
func (s *State) describeCopies(all []app.VolumeStatus) {
	var cells map[string]placement.VolumeCell
	drains := map[string]Drain{}
	for _, d := range s.volumeDrains() {
		drains[d.ID] = d
	}

	for i := range all {
		st := &all[i]
		g := s.groups()[st.ID]
		if g == nil {
			continue
		}

		st.Policy = s.groupPolicy(st.StoredVolume)
		st.Group = g.ids[0]
		if r := s.reported[st.ID][st.Cell]; r != nil {
			st.Image = withoutHidden(r.Image)
			st.Problem = r.Problem
		}
		if fault := s.view().Reports[st.Cell].DiskFault; fault.IsBroken() {
			st.Problem = fault.Text(st.Cell)
		}
		if !st.Policy.Snapshots && !s.isManaged(st.StoredVolume) && drains[st.Group].ID == "" {
			continue
		}

		if cells == nil {
			cells = s.volumeCellStates()
		}
		v := s.observedVolume(st.StoredVolume)
		d := drains[st.Group]
		st.CopyStatus = s.copyStatus(v, cells)
		st.Stranded = s.strandedSnapshots(v.ID)
		st.Leaving = d.To != ""
		st.Problem = cmp.Or(diskAdvice(v, s.observedGroup(g, cells), d), st.Problem, s.volumeProblem(v, g, cells))
		if st.Problem == "" && d.Err != nil {
			st.Problem = fmt.Sprintf("it can't leave cell %s, which is draining: %v", d.From, d.Err)
		}
	}
}

func withoutHidden(image *app.VolumeImage) *app.VolumeImage {
	if image == nil {
		return nil
	}
	shown := *image
	shown.Snapshots = slices.DeleteFunc(slices.Clone(image.Snapshots), func(s app.Snapshot) bool { return s.Kind.IsHidden() })
	return &shown
}

// copyStatus returns the state of the copies of v, followed by any copies that no setting asks for.
func (s *State) copyStatus(v placement.Volume, cells map[string]placement.VolumeCell) (all []app.CopyStatus) {
	for _, cell := range v.Copies {
		lastKnown := cells[cell].BrainTime(s.currentAt[v.ID][cell])
		c := app.CopyStatus{Cell: cell, CurrentAt: cmp.Or(v.CurrentAt(cells[cell]), lastKnown), Problem: v.CopyProblem(cell)}
		if cells[cell].State != app.CellAlive {
			c.Problem = fmt.Sprintf("cell %s doesn't answer", cell)
		} else if cells[cell].DiskFault.IsBroken() {
			c.Problem = cells[cell].DiskFault.Text(cell)
		}
		all = append(all, c)
	}

	for _, cell := range slices.Sorted(maps.Keys(v.On)) {
		image := v.ImageOn(cell)
		if image != nil && !image.Live && cell != v.Cell && !slices.Contains(v.Copies, cell) && !slices.Contains(v.Handover.FormerCopies, cell) {
			all = append(all, app.CopyStatus{
				Cell:      cell,
				CurrentAt: cells[cell].BrainTime(image.CurrentAt),
				Problem:   fmt.Sprintf("no setting asks for it: 'ltc volume set %s --copies 1' keeps it up to date", v.VolumeKey),
			})
		}
	}
	return all
}

// volumeProblem returns why a volume isn't protected as its policy says, or "".
func (s *State) volumeProblem(v placement.Volume, g *group, cells map[string]placement.VolumeCell) string {
	for _, cell := range slices.Sorted(maps.Keys(v.On)) {
		if v.IsRival(cell) && v.ImageOn(cell) != nil {
			return fmt.Sprintf("cell %s has another version of it, in %s, which is kept as it is", cell,
				volumeDir(v.ID, v.VolumeKey, v.ImageOn(cell)))
		}
	}

	switch primary := cells[v.Cell]; {
	case v.Fence != 0:
		return "it's failing over"
	case primary.State == app.CellDead && len(v.Copies) > 0 && slices.ContainsFunc(g.users, s.needsItsMachine):
		return fmt.Sprintf("it's unavailable on cell %s, and a failover alone doesn't help, because a service that uses it "+
			"also mounts files from that machine", v.Cell)
	case primary.State == app.CellDead || s.volumeState(v.StoredVolume, true) == app.VolumeLost:
		return failoverAdvice(v, s.observedGroup(g, cells))
	case primary.State != app.CellAlive || primary.Report.Volumes == nil:
	case !primary.Report.Snapshots && s.groupPolicy(v.StoredVolume).Snapshots:
		return fmt.Sprintf("cell %s can't have volumes with snapshots: %s", v.Cell, primary.Report.NoSnapshots)
	case len(v.Copies) < g.copies && countCopyCells(cells, v.Cell) < g.copies:
		return fmt.Sprintf("it has %d of %d copies, because too few other cells can keep one: add a cell, or see 'ltc doctor'",
			len(v.Copies), g.copies)
	case g.autoFailover && g.usesHostNetwork():
		return "it can't fail over by itself, because an instance in the host's network can't be cut off"
	case g.autoFailover && slices.ContainsFunc(g.users, s.needsItsMachine):
		return "it can't fail over by itself, because a service that uses it mounts files from its machine: " +
			"for a Compose service, " + app.ConversionAdvice("ltc", app.ProjectOf(v.Owner()))
	case g.autoFailover && len(v.Witnesses) == 0 && countCopyCells(cells, v.Cell) < 2:
		if absent := firstAbsentCell(cells); absent != "" {
			return "it can't fail over by itself, because that needs three cells, and cell " + absent + " is down: bring it back, or add one"
		}
		return "it can't fail over by itself, because that needs three cells that support snapshots: add one. " +
			"If a machine only runs a brain, 'sudo lattice install up' there adds a cell, and 'ltc cell drain CELL' keeps apps off it"
	case g.autoFailover:
		return standbyProblem(s.observedGroup(g, cells))
	}

	return ""
}

// needsItsMachine reports whether an instance mounts files that only one machine has.
func (s *State) needsItsMachine(u groupUser) bool {
	return u.spec.HasGrants() || slices.ContainsFunc(s.view().HostPaths[app.ProjectOf(u.spec.Name)], func(h app.HostPath) bool {
		return !h.Shared && slices.Contains(u.spec.BoundPaths(), h.Path)
	})
}

// standbyProblem returns why automatic failover doesn't keep the users of a group running although it's set up, or "".
func standbyProblem(g placement.VolumeGroup) string {
	if to := g.OnwardTarget(); to != "" {
		return fmt.Sprintf("it has failed over to a cell without room for its app, and is moving on to cell %s", to)
	}
	if err := g.CheckStandby(); err != nil {
		return fmt.Sprintf("automatic failover can't protect it, because %v: fix that, or add a cell", err)
	}
	return ""
}

// countCopyCells returns how many cells other than primary can take a copy.
func countCopyCells(cells map[string]placement.VolumeCell, primary string) (n int) {
	for id, c := range cells {
		if id != primary && c.CanKeepCopies() && !c.Draining {
			n++
		}
	}
	return n
}

// firstAbsentCell returns the lowest ID of the cells that aren't alive, or "".
func firstAbsentCell(cells map[string]placement.VolumeCell) (first string) {
	for id, c := range cells {
		if c.State != app.CellAlive && (first == "" || id < first) {
			first = id
		}
	}
	return first
}

// diskAdvice says what becomes of a volume with copies that its cell can't write, or returns "" for any other volume.
func diskAdvice(v placement.Volume, g placement.VolumeGroup, d Drain) string {
	problem := g.WriteProblem()
	switch {
	case problem == "" || len(v.Copies) == 0:
		return ""
	case v.Fence != 0:
		return problem + ", so it's failing over"
	case d.Err != nil:
		return fmt.Sprintf("%s, and %v; %s", problem, d.Err, failoverAdvice(v, g))
	}
	return problem + "; " + failoverAdvice(v, g)
}

// failoverAdvice returns advice for a volume that the primary can't provide, or "" if there are no copies.
func failoverAdvice(v placement.Volume, g placement.VolumeGroup) string {
	if _, err := g.PlanFailover(""); err != nil && len(v.Copies) == 0 {
		return ""
	} else if err != nil {
		return fmt.Sprintf("it can't fail over: %v", err)
	}

	advice := fmt.Sprintf("'ltc volume failover %s' switches to a copy", v.VolumeKey)
	if _, err := g.AutomaticFailover(); g.AutoFailover && err != nil {
		return fmt.Sprintf("it doesn't fail over by itself, because %v: %s", err, advice)
	}
	return fmt.Sprintf("it's unavailable on cell %s: %s", v.Cell, advice)
}
