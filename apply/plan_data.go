package apply

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"lattice/app"
)

// localData holds the findings and arrangements of placeBinds on this machine, for checkData.
type localData struct {
	cell        string // on this machine; empty: none
	directories []*directory

	empty   map[string]bool // by path without links: the directories of the files and the records that have no data here
	carried []app.Data      // the data that a copySwitch or a directoryTurn moves to a new place
}

// A dataLoss is data that services would no longer see, although the files don't remove its mount.
type dataLoss struct {
	name    string // for Source.LeaveData
	problem string
	remedy  string // how to keep the data, as a clause
}

// checkData compares every deployment with the existing data. The result is a Failure if a service would get nothing,
// or an older copy, in place of its data. Otherwise checkData sets d.Unused.
func (d *Deployment) checkData(state State) error {
	var losses []dataLoss
	for _, dir := range d.files.local.directories {
		losses = append(losses, d.lostMounts(dir, state)...)
	}
	for _, s := range d.Steps {
		if d.replacesContainers(s) {
			losses = append(losses, d.replacedData(s, state)...)
		}
	}

	var refused []dataLoss
	for _, l := range losses {
		if !d.files.leaves(l.name) && !slices.ContainsFunc(refused, func(o dataLoss) bool { return o.name == l.name }) {
			refused = append(refused, l)
		}
	}
	if len(refused) > 0 {
		return d.refusal(refused)
	}

	d.Unused = d.unusedData(state)
	return nil
}

// leaves reports whether the user has allowed services to go on without the data that has a name.
func (f *Files) leaves(name string) bool {
	return slices.ContainsFunc(f.source.LeaveData, func(given string) bool { return path.Clean(given) == path.Clean(name) })
}

// replacesContainers reports whether the containers of a step's app will have the mounts of s.Want, and may not have had them.
func (d *Deployment) replacesContainers(s Step) bool {
	leftAlone := (d.options.DepsOnly && s.named) || (d.options.NoRecreate && s.Action == Update)
	return (s.Action == Create || s.Action == Update) && !leftAlone
}

func (d *Deployment) refusal(losses []dataLoss) error {
	var lines, flags []string
	for _, l := range losses {
		lines = append(lines, l.problem, "to keep the data, "+l.remedy)
		flags = append(flags, "--leave-data "+shellWord(l.name))
	}

	how := "add " + strings.Join(flags, " ")
	switch {
	case d.files.source.again != nil:
		how = "add --no-deploy, then deploy the files with ltc, and " + how
	case d.files.source.Repository == "":
	case d.files.Compose.Files == nil:
		how = "deploy the files once with 'ltc apply', and " + how
	default:
		how = fmt.Sprintf("run '%s up -d --directories copy %s' in a checkout", composeCommand(d.files.Compose.Name), strings.Join(flags, " "))
	}
	return &Failure{
		Kind:    BadInput,
		Err:     fmt.Errorf("nothing was changed, because %s", lines[0]),
		Details: lines[1:],
		Hint:    "if that data isn't needed, as with source code or a cache, " + how + "; nothing is deleted",
	}
}

func composeCommand(project string) string { return "ltc compose --project " + project }

// shellWord returns text as one argument of a command.
func shellWord(text string) string {
	if strings.ContainsAny(text, " ~'\"$&;()<>|*?[#`\\") {
		return `"` + strings.NewReplacer(`"`, `\"`, `$`, `\$`, "`", "\\`", `\`, `\\`).Replace(text) + `"`
	}
	return text
}

// isSafe reports whether there is no data on a cell to lose, or the deployment takes it along.
func (l localData) isSafe(data app.Data, cell string) bool {
	isGone := data.Kind == app.DataHostPath && cell == l.cell && l.empty[data.Path]
	return isGone || slices.ContainsFunc(l.carried, func(o app.Data) bool { return o.Overlaps(data) && app.IsWithin(data.Path, o.Path) })
}

// lostMounts returns the data that services have written to dir while it was mounted, if dir is now copied, or mounted from another place.
func (d *Deployment) lostMounts(dir *directory, state State) (losses []dataLoss) {
	deployed := slices.ContainsFunc(dir.uses, func(u bindUse) bool {
		return slices.ContainsFunc(d.Steps, func(s Step) bool { return s.App == u.app.Name && s.Action != Keep })
	})
	if !deployed || !dir.hasData {
		return nil
	}

	local := d.files.local
	for _, r := range d.files.directoryRecords(dir.project, state) {
		if !r.IsMounted() || !dir.standsFor(r, local.directories) || local.isSafe(r.Mount().Data("", 0), r.Cell) {
			continue
		}

		command := composeCommand(dir.project)
		loss := dataLoss{
			name:    r.Name,
			problem: fmt.Sprintf("the data of %s is in %s on cell %s, and the services would get a copy without it", r.Name, r.HostPath(), r.Cell),
			remedy:  fmt.Sprintf("first move it into a volume: run '%s up -d --directories copy' in %s on that machine", command, r.Dir),
		}
		sameCheckout := r.Cell == cmp.Or(dir.cell, local.cell) && r.Dir == dir.checkout
		switch {
		case dir.cell != "" && sameCheckout:
			continue
		case dir.cell != "":
			loss.problem = fmt.Sprintf("the data of %s is in %s on cell %s, and the services would get %s on cell %s instead",
				r.Name, r.HostPath(), r.Cell, path.Join(dir.checkout, r.Name), dir.cell)
			loss.remedy = fmt.Sprintf("run this command in %s on that machine, or stop the services and move the data here", r.Dir)
		case r.File && sameCheckout && dir.stored.ID == "" && !isBeingWritten(r, state):
			continue // the copy is made from that very file
		case r.File:
			loss.remedy = fmt.Sprintf("first move it into a volume: run '%s stop' and '%[1]s up -d --directories copy' in %s on that machine",
				command, r.Dir)
		}

		if dir.cell == "" && dir.stored.ID != "" {
			loss.remedy += fmt.Sprintf("; before that, 'ltc volume remove %s' must delete an older copy", dir.stored.VolumeKey)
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
	hasOwnData := d.stored.ID != "" || d.turned
	return !hasOwnData && (recorded.contains(d) || (d.contains(recorded) && !named))
}

// isBeingWritten reports whether a container that may be running can write to the data that r records.
func isBeingWritten(r app.DirectoryUse, state State) bool {
	return slices.ContainsFunc(state.Apps, func(s app.Status) bool {
		running := !s.App.Stopped || slices.ContainsFunc(s.Instances, app.Instance.Started)
		return running && slices.ContainsFunc(s.App.WrittenData(0), r.Mount().Data("", 0).Overlaps)
	})
}

// formerData is the data that a service previously mounted at a path.
type formerData struct {
	app.Data
	owner     app.App // zero if the service has been removed
	cell      string  // of a host path; empty: unknown
	directory string  // the project's directory that was mounted or copied, if any and if known
}

// dataBefore returns the data that the app of a step has been writing to, whether currently, before being removed, or
// under another name.
func (d *Deployment) dataBefore(s Step, state State) (all []formerData) {
	add := func(a app.App) {
		for _, data := range a.WrittenData(0) {
			if a.Name != s.App && data.Volume.App == "" { // it doesn't depend on the service's name
				continue
			}

			former := formerData{Data: data, owner: a, cell: a.PlacementRules.Cell}
			for _, u := range a.DirectoryUses() {
				if u.Path == data.Mount.Path {
					former.directory = u.Name
				}
			}
			all = append(all, former)
		}
	}

	if s.Action == Update {
		add(s.have.App)
		return all
	}

	for _, r := range d.files.directoryRecords(app.ProjectOf(s.App), state) {
		if r.App == s.App {
			all = append(all, formerData{Data: r.Mount().Data(s.App, 0), cell: r.Cell, directory: r.Name})
		}
	}
	for _, other := range state.Apps {
		if d.files.isOrphan(other) && !other.App.Origin.OneOff && looksRenamed(other.App, s.Want) {
			add(other.App)
		}
	}
	return all
}

// looksRenamed reports whether the new app a may be a new name for old, which the files no longer have. Built images
// are named after their services, so a volume of the same name and path counts as much as the same image.
func looksRenamed(old, a app.App) bool {
	sameVolume := slices.ContainsFunc(old.Volumes, func(v app.Volume) bool {
		i := volumeAt(a, v.Path)
		return v.IsNamed() && i >= 0 && a.Volumes[i].Source == v.Source && !v.Shared
	})
	return app.ProjectOf(old.Name) == app.ProjectOf(a.Name) && (sameVolume || repositoryOf(old) == repositoryOf(a))
}

// repositoryOf returns the image of an app without its tag and digest.
func repositoryOf(a app.App) string {
	image, _, _ := strings.Cut(cmp.Or(a.Origin.Image, a.Image), "@")
	dir, name := path.Split(image)
	return dir + untagged(name)
}

// dataAfter returns the data of the app of a step. Until the brain has looked at its image, that declares the volumes of former.
func dataAfter(s Step, former app.App, index int) []app.Data {
	if s.Want.ImageVolumes == nil {
		s.Want.ImageVolumes = former.ImageVolumes
	}
	return s.Want.Data(index)
}

// replacedData returns the data in whose place the app of a step would find something that is new.
func (d *Deployment) replacedData(s Step, state State) (losses []dataLoss) {
	for _, old := range d.dataBefore(s, state) {
		after := dataAfter(s, old.owner, 0)
		i := slices.IndexFunc(after, func(o app.Data) bool { return o.Mount.Path == old.Mount.Path })
		if i < 0 || !d.isLeft(old, after, state) || !d.lacksData(s, old, after[i], state) {
			continue
		}

		loss := dataLoss{
			name:    cmp.Or(old.directory, old.String()),
			problem: fmt.Sprintf("%s would have %s at %s, without the data in %s", s.App, after[i], old.Mount.Path, old),
			remedy:  "mount it there as before",
		}
		if old.owner.Name != "" && old.owner.Name != s.App {
			loss.remedy = "give the service its former name, " + old.owner.ServiceName()
		}
		if old.Kind == app.DataVolume {
			loss.name = old.Volume.String()
		}
		if old.Kind == app.DataVolume && after[i].Kind == app.DataVolume && after[i].Path == old.Path {
			loss.remedy += fmt.Sprintf(", or stop the service and copy the volume with 'ltc volume backup %s' and "+
				"'ltc volume restore BACKUP --as %s'", old.Volume, after[i].Volume)
		}
		losses = append(losses, loss)
	}

	return losses
}

// isLeft reports whether old exists, and is in none of the mounts of after.
func (d *Deployment) isLeft(old formerData, after []app.Data, state State) bool {
	if d.files.local.isSafe(old.Data, old.cell) {
		return false
	}
	if old.Kind != app.DataVolume {
		return !slices.ContainsFunc(after, old.Overlaps)
	}

	stored := findVolume(state.Volumes, old.Volume)
	renewed := d.options.RenewVolumes && old.Volume.IsAnonymous()
	return stored.ID != "" && !renewed && !slices.ContainsFunc(after, func(o app.Data) bool {
		isNew := findVolume(state.Volumes, o.Volume).ID == ""
		becomesShared := isNew && o.Volume.IsShared() && o.Volume.Name == old.Volume.Name && d.files.describes(old.Volume.App)
		return o.Kind == app.DataVolume && (stored.Is(o.Volume) || becomesShared)
	})
}

// lacksData reports whether next, which takes the place of old, can't be expected to have the service's data. The user is trusted to have
// put it into a volume that exists, into another directory that has files, and into other paths of machines and servers.
func (d *Deployment) lacksData(s Step, old formerData, next app.Data, state State) bool {
	if next.Kind == app.DataVolume && findVolume(state.Volumes, next.Volume).ID != "" {
		return false
	}

	for _, dir := range d.files.local.directories {
		if !slices.ContainsFunc(dir.uses, func(u bindUse) bool { return u.app.Name == s.App && u.Path == next.Mount.Path }) {
			continue
		}
		if old.Kind == app.DataHostPath && old.directory == dir.name {
			return false // lostMounts decides
		}
		return old.Kind == app.DataVolume || dir.cell == "" || d.files.local.empty[next.Path]
	}
	return old.Kind != next.Kind || next.Kind == app.DataVolume
}

// unusedData returns the volumes and paths that apps write to now, and that nothing has after the deployment.
func (d *Deployment) unusedData(state State) (unused []app.Data) {
	var before []formerData
	var after []app.Data
	changed := map[string]bool{}
	for _, s := range d.Steps {
		if s.Action != Remove && !d.replacesContainers(s) {
			continue
		}

		changed[s.App] = true
		for i := range max(1, s.have.App.Instances) {
			for _, data := range s.have.App.WrittenData(i) {
				before = append(before, formerData{Data: data, cell: s.have.App.PlacementRules.Cell})
			}
			if s.isApp() {
				after = append(after, dataAfter(s, s.have.App, i)...)
			}
		}

		if s.Action == Create {
			before = slices.Concat(before, d.dataBefore(s, state), d.forgottenVolumes(state))
		}
	}

	for _, s := range state.Apps {
		if !changed[s.App.Name] {
			after = append(after, s.App.Data(0)...)
		}
	}

	for _, old := range before {
		if old.Kind == app.DataVolume {
			old.Path = "/"
		}
		if d.isLeft(old, after, state) && !slices.ContainsFunc(unused, old.Overlaps) {
			unused = append(unused, old.Data)
		}
	}
	return unused
}

// forgottenVolumes returns the named volumes of a Compose project that is down, if the deployment brings up all of its services.
func (d *Deployment) forgottenVolumes(state State) (all []formerData) {
	p := d.files.Compose
	exists := func(s Step) bool { return s.Action != Create }
	if p.Files == nil || len(p.Files.Disabled) > 0 || len(d.options.Services) > 0 || slices.ContainsFunc(d.Steps, exists) {
		return nil
	}

	for _, v := range state.Volumes {
		if v.Project == p.Name && v.ComposeName != "" && !isTurned(v) && len(v.Apps) == 0 {
			all = append(all, formerData{Data: app.Data{Kind: app.DataVolume, Volume: v.VolumeKey}})
		}
	}
	return all
}
