package directories

import (
	"cmp"
	"fmt"
	"path"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/source"
)

// localData holds the findings and arrangements of Place on this machine, for checkData.
type localData struct {
	cell        string // on this machine; empty: none
	directories []*directory

	empty   map[string]bool // by path without links: the directories of the files and the records that have no data here
	carried []app.Data      // the data that a Conversion moves into a volume
}

// A DataLoss is data that services would no longer see, although the files don't remove its mount.
type DataLoss struct {
	Name    string // for source.Source.LeaveData
	Problem string
	Remedy  string // how to keep the data, as a clause
}

// IsSafe reports whether there is no data on a cell to lose, or the deployment takes it along.
func (l Layout) IsSafe(data app.Data, cell string) bool {
	isGone := data.Kind == app.DataHostPath && cell == l.local.cell && l.local.empty[data.Path]
	return isGone || slices.ContainsFunc(l.local.carried, func(o app.Data) bool { return o.Overlaps(data) && app.IsWithin(data.Path, o.Path) })
}

// LostData returns the data that the deployed apps have written to mounted directories, and would no longer get.
func (l Layout) LostData(f *source.Files, state apply.State, isDeployed func(name string) bool) (losses []DataLoss) {
	for _, dir := range l.local.directories {
		deployed := slices.ContainsFunc(dir.uses, func(u bindUse) bool { return isDeployed(u.app.Name) })
		if deployed && dir.hasData {
			losses = append(losses, l.lostMounts(f, dir, state)...)
		}
	}
	return losses
}

// lostMounts returns the data that services have written to dir while it was mounted, if dir is now copied, or mounted from another place.
func (l Layout) lostMounts(f *source.Files, dir *directory, state apply.State) (losses []DataLoss) {
	local := l.local
	for _, r := range f.DirectoryRecords(dir.project, state) {
		if !r.IsMounted() || !dir.standsFor(r, local.directories) || l.IsSafe(r.Mount().Data("", 0), r.Cell) {
			continue
		}

		command := apply.ComposeCommand(dir.project)
		loss := DataLoss{
			Name:    r.Name,
			Problem: fmt.Sprintf("the data of %s is in %s on cell %s, and the services would get a copy without it", r.Name, r.HostPath(), r.Cell),
			Remedy:  fmt.Sprintf("first move it into a volume: run '%s up -d --directories copy' in %s on that machine", command, r.Dir),
		}
		sameCheckout := r.Cell == cmp.Or(dir.cell, local.cell) && r.Dir == dir.checkout
		switch {
		case dir.cell != "" && sameCheckout:
			continue
		case dir.cell != "":
			loss.Problem = fmt.Sprintf("the data of %s is in %s on cell %s, and the services would get %s on cell %s instead",
				r.Name, r.HostPath(), r.Cell, path.Join(dir.checkout, r.Name), dir.cell)
			loss.Remedy = fmt.Sprintf("run this command in %s on that machine, or stop the services and move the data here", r.Dir)
		case r.File && sameCheckout && dir.stored.ID == "" && !isBeingWritten(r, state):
			continue // the copy is made from that very file
		case r.File:
			loss.Remedy = fmt.Sprintf("first move it into a volume: run '%s stop' and '%[1]s up -d --directories copy' in %s on that machine",
				command, r.Dir)
		}

		if dir.cell == "" && dir.stored.ID != "" {
			loss.Remedy += fmt.Sprintf("; before that, 'ltc volume remove %s' must delete an older copy", dir.stored.VolumeKey)
		}
		losses = append(losses, loss)
	}

	return losses
}

// standsFor reports whether services expect the data that r records, or a part of it, in d. all are the directories of the files.
func (d *directory) standsFor(r app.DirectoryUse, all []*directory) bool {
	if r.Name == d.name {
		return true
	}
	recorded := &directory{project: d.project, name: r.Name}
	named := slices.ContainsFunc(all, func(o *directory) bool { return o.project == d.project && o.name == r.Name && len(o.uses) > 0 })
	hasOwnData := d.stored.ID != "" || d.converted
	return !hasOwnData && (recorded.contains(d) || (d.contains(recorded) && !named))
}

// isBeingWritten reports whether a container that may be running can write to the data that r records.
func isBeingWritten(r app.DirectoryUse, state apply.State) bool {
	return slices.ContainsFunc(state.Apps, func(s app.Status) bool {
		running := !s.App.Stopped || slices.ContainsFunc(s.Instances, app.Instance.Started)
		return running && slices.ContainsFunc(s.App.WrittenData(0), r.Mount().Data("", 0).Overlaps)
	})
}

// DirectoryAt returns the name of the project's directory from which an app gets data, or "". hasFiles reports whether that directory
// is mounted and isn't empty.
func (l Layout) DirectoryAt(appName string, data app.Data) (name string, hasFiles bool) {
	for _, dir := range l.local.directories {
		if slices.ContainsFunc(dir.uses, func(u bindUse) bool { return u.app.Name == appName && u.Path == data.Mount.Path }) {
			return dir.name, dir.cell != "" && !l.local.empty[data.Path]
		}
	}
	return "", false
}
