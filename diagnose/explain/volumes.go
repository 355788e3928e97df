package explain

import (
	"slices"

	"lattice/app"
)

// volumes returns the named volumes of the instance that exist.
func (ac appContext) volumes() []app.VolumeStatus {
	var all []app.VolumeStatus
	for _, mount := range ac.status.App.NamedVolumes() {
		key := mount.Key(ac.status.App.Name, ac.instance.Index)
		if i := slices.IndexFunc(ac.Volumes, func(v app.VolumeStatus) bool { return v.Is(key) && v.State != app.VolumeSpare }); i >= 0 {
			all = append(all, ac.Volumes[i])
		}
	}
	return all
}

// volumeProblem names a volume of the app that has a problem, and the problem, or returns "".
func (ac appContext) volumeProblem() string {
	for _, v := range ac.Volumes {
		if v.Problem != "" && slices.Contains(v.Apps, ac.status.App.Name) {
			return "volume " + v.VolumeKey.String() + ": " + v.Problem
		}
	}
	return ""
}

// suggestVolumes returns suggestions for an instance that can't run on the cell with its volumes.
func (ac appContext) suggestVolumes() []Suggestion {
	var next []Suggestion
	add := func(s Suggestion) {
		if !slices.Contains(next, s) {
			next = append(next, s)
		}
	}

	volumes := ac.volumes()
	to, hasTarget := ac.cellForVolumes(volumes)
	canFailOver := false
	for _, v := range volumes {
		c, _ := ac.cell(v.Cell)
		if c.State != app.CellAlive { // only the cell itself can send the volume elsewhere
			if len(v.CompleteCopies()) > 0 && !canFailOver { // one command takes all volumes along
				canFailOver = true
				add(Suggestion{ac.command("volume failover %s", v.VolumeKey), "starts it on the newest copy, after saying how much is lost"})
			}
			add(Suggestion{ac.command("explain %s", v.Cell), "explains what happened to the cell, and how to bring it back"})
			add(Suggestion{ac.command("volume backups"), "lists the backups that you can restore on another cell, if this one is lost for good"})
			continue
		}

		if c.Draining {
			add(Suggestion{ac.command("cell undrain %s", c.ID), "allows instances on this cell again"})
		}
		if hasTarget && v.Cell != to {
			add(Suggestion{ac.command("volume move %s --to %s", v.VolumeKey, to), "moves the volume to a cell that has room"})
		}
	}

	return append(next, Suggestion{ac.command("volumes"), "shows where the volumes are"})
}

// cellForVolumes returns the cell with the most free memory, if the instance fits there. If the volumes are on
// different cells, only these cells are considered, so that fewer volumes have to move.
func (ac appContext) cellForVolumes(volumes []app.VolumeStatus) (id string, ok bool) {
	scattered := slices.ContainsFunc(volumes, func(v app.VolumeStatus) bool { return v.Cell != volumes[0].Cell })
	most := ac.status.App.MemoryMB - 1
	for _, c := range ac.Cells {
		hasVolume := slices.ContainsFunc(volumes, func(v app.VolumeStatus) bool { return v.Cell == c.ID })
		if free := c.Capacity.MemoryMB - c.Used.MemoryMB; c.State == app.CellAlive && !c.Draining && hasVolume == scattered && free > most {
			id = c.ID
			most = free
		}
	}
	return id, id != ""
}
