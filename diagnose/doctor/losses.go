package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"lattice/app"
	"lattice/app/human"
)

// RecentBackup is the age up to which a backup counts as protection. The value leaves a nightly backup some time to
// finish.
const RecentBackup = 36 * time.Hour

// Losses returns a finding for each machine, with the consequences of losing that machine now. A loss is a note and not
// a warning, because a single machine without copies is a valid choice.
func Losses(in ClusterInput) (fs []app.Finding) {
	in = in.withoutForks()
	var machines []string
	for _, c := range in.Cells {
		if c.State != app.CellDead {
			machines = append(machines, c.ID)
		}
	}

	for _, b := range in.Brains {
		if b.Healthy {
			machines = append(machines, b.Name)
		}
	}

	slices.Sort(machines)
	for _, name := range slices.Compact(machines) {
		loss := in.lossOf(name)
		f := ok("loss of "+name, "apps that would stop: %s; data without a copy or a recent backup: %s",
			cmp.Or(strings.Join(slices.Concat(loss.Stops, loss.NeedsFailover), ", "), "none"), cmp.Or(strings.Join(loss.Data, ", "), "none"))
		f.Loss = &loss
		isHarmless := len(loss.Stops)+len(loss.NeedsFailover)+len(loss.Data) == 0 && !loss.Backups
		fs = append(fs, okIf(isHarmless, f))
	}
	return fs
}

func (in ClusterInput) lossOf(machine string) app.MachineLoss {
	loss := app.MachineLoss{Machine: machine}
	loss.Brain = in.needsBrainOn(machine)
	loss.Backups = in.BackupsOn == machine && (len(in.DirectoryBackups) > 0 ||
		slices.ContainsFunc(in.Volumes, func(v app.VolumeStatus) bool { return !v.LastBackup.IsZero() }))

	others := slices.DeleteFunc(slices.Clone(in.Cells), func(c app.Cell) bool {
		return c.ID == machine || c.State != app.CellAlive || c.Draining || loss.Brain
	})
	for _, st := range in.Apps {
		here, elsewhere := splitInstances(st, machine)
		for _, index := range here {
			name, list := st.App.Name, in.fateOf(&loss, &st, index, others)
			if elsewhere && list == &loss.Restarts { // the others go on serving
				continue
			}
			if elsewhere {
				name = fmt.Sprintf("%s/%d", name, index)
			}
			if !slices.Contains(*list, name) {
				*list = append(*list, name)
			}
		}

		for _, d := range st.App.WrittenData(0) {
			isHere := d.Kind == app.DataHostPath && slices.Contains(machinesWithPath(st, d.Path), machine)
			if isHere && !in.cell(machine).HostResources.IsShared(d.Path) {
				in.addData(&loss, d.Path, in.directoryBackup(st, machine, d.Path))
			}
		}
	}

	for _, v := range in.Volumes {
		if v.Cell == machine && holdsCurrentData(v) && len(in.usableCopies(v, RecentBackup)) == 0 {
			in.addData(&loss, v.VolumeKey.String(), v.LastBackup)
		}
		if slices.ContainsFunc(v.Stranded, func(s app.StrandedSnapshot) bool { return s.Cell == machine }) {
			loss.Data = append(loss.Data, "the stranded data of "+v.VolumeKey.String())
		}
	}
	return loss
}

// occupiesCell reports whether an instance is on a cell, and is meant to run there.
func occupiesCell(in app.Instance) bool {
	return !in.Stopping && !in.Stray && in.State != app.Completed && in.State != app.Unclaimed
}

// splitInstances returns the indices of an app that run on a machine, and whether any runs on another.
func splitInstances(st app.Status, machine string) (here []int, elsewhere bool) {
	for _, in := range st.Instances {
		switch {
		case !occupiesCell(in):
		case in.Cell == machine:
			here = append(here, in.Index)
		default:
			elsewhere = true
		}
	}
	return here, elsewhere
}

// fateOf returns the list in loss that an instance belongs in. An instance that can start on another cell takes up room
// in others.
func (in ClusterInput) fateOf(loss *app.MachineLoss, st *app.Status, index int, others []app.Cell) *[]string {
	a := &st.App
	affinity := app.HostPaths(st.HostPaths).Affinity(a, index, in.cell, func(string) bool { return true })
	i := slices.IndexFunc(others, func(c app.Cell) bool {
		_, lacksData := affinity.Missing(c)
		return !lacksData && !a.Global && a.UnmetConstraint(c) == "" && a.UnmetHostResource(c.HostResources) == "" && !a.HasGrants() &&
			c.Capacity.MemoryMB-c.Used.MemoryMB >= a.MemoryMB &&
			!slices.ContainsFunc(in.volumesOf(a, index), func(v app.VolumeStatus) bool {
				return !slices.Contains(in.usableCopies(v, RecentBackup), c.ID)
			})
	})
	if i < 0 {
		return &loss.Stops
	}

	others[i].Used.MemoryMB += a.MemoryMB
	if slices.ContainsFunc(in.volumesOf(a, index), func(v app.VolumeStatus) bool {
		witnessIsAway := slices.ContainsFunc(v.Witnesses, func(id string) bool { return !in.isAlive(id) })
		return !v.Policy.AutoFailover || !v.Handover.Leased || witnessIsAway || len(in.usableCopies(v, app.MaxFailoverLag)) == 0
	}) {
		return &loss.NeedsFailover
	}
	return &loss.Restarts
}

// volumesOf returns the named volumes of an instance that exist.
func (in ClusterInput) volumesOf(a *app.App, index int) (all []app.VolumeStatus) {
	for _, m := range a.NamedVolumes() {
		for _, v := range in.Volumes {
			if v.Is(m.Key(a.Name, index)) && v.State != app.VolumeSpare && v.State != app.VolumeRemoving {
				all = append(all, v)
			}
		}
	}
	return all
}

// usableCopies returns the living cells whose copy of v has at most a certain age.
func (in ClusterInput) usableCopies(v app.VolumeStatus, age time.Duration) (cells []string) {
	for _, c := range v.CompleteCopies() {
		if in.isAlive(c.Cell) && in.Now.Sub(c.CurrentAt) <= age {
			cells = append(cells, c.Cell)
		}
	}
	return cells
}

// cell returns a cell by its ID, or the zero value.
func (in ClusterInput) cell(id string) app.Cell {
	if i := slices.IndexFunc(in.Cells, func(c app.Cell) bool { return c.ID == id }); i >= 0 {
		return in.Cells[i]
	}
	return app.Cell{}
}

func (in ClusterInput) isAlive(cell string) bool { return in.cell(cell).State == app.CellAlive }

// addData adds data without a copy to loss, unless it has a recent backup on another machine.
func (in ClusterInput) addData(loss *app.MachineLoss, name string, backup time.Time) {
	switch age := in.Now.Sub(backup); {
	case backup.IsZero():
	case in.BackupsOn == loss.Machine:
		name += " (backed up to this machine)"
	case age > RecentBackup:
		name += " (backed up " + human.Age(age) + " ago)"
	default:
		return
	}

	if !slices.Contains(loss.Data, name) {
		loss.Data = append(loss.Data, name)
	}
}
