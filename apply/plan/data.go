package plan

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/directories"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// checkData compares every deployment with the existing data. The result is a Failure if a service would get nothing,
// or an older copy, in place of its data. Otherwise checkData sets d.Unused.
func (d *Deployment) checkData(state apply.State) error {
	isDeployed := func(name string) bool {
		return slices.ContainsFunc(d.Steps, func(s Step) bool { return s.App == name && s.Action != Keep })
	}
	losses := d.Layout.LostData(d.Files, state, isDeployed)
	for _, s := range d.Steps {
		if d.ReplacesContainers(s) {
			losses = slices.Concat(losses, d.replacedData(s, state), d.missingVolumes(s, state))
		}
	}

	if err := d.refuseUnlessLeft(losses); err != nil {
		return err
	}
	if err := d.checkContainerFiles(state); err != nil {
		return err
	}
	d.Unused = d.unusedData(state)
	return nil
}

// CheckEdit applies the rule of deploys to a change by hand: the result is a Failure if after would get something new in place of the
// data of before, and leave doesn't name that data. volumes are those of the cluster.
func CheckEdit(before app.Status, after app.App, volumes []app.VolumeStatus, leave []string) error {
	d := &Deployment{Files: &source.Files{Specs: []manifest.Spec{{App: after}}}}
	d.Files.Source.LeaveData = slices.Clone(leave)

	// Uploading the files of a host path is the way to turn it into a volume.
	for _, v := range before.App.Volumes {
		if i := apply.VolumeAt(after, v.Path); v.IsHostPath() && i >= 0 && after.Volumes[i].Files != "" {
			d.Files.Source.LeaveData = append(d.Files.Source.LeaveData, v.Source)
		}
	}

	s := Step{App: after.Name, Action: Update, Have: before, Want: after}
	return d.refuseUnlessLeft(d.replacedData(s, apply.State{Volumes: volumes}))
}

// missingVolumes returns the external volumes that the app of a step would create. As in Docker, such a volume has to exist.
func (d *Deployment) missingVolumes(s Step, state apply.State) (losses []directories.DataLoss) {
	for _, name := range d.Files.MissingVolumes(s.Want, s.Have.App, state) {
		losses = append(losses, directories.DataLoss{
			Name:    name,
			Problem: fmt.Sprintf("the external volume %s doesn't exist, so %s would start with an empty one", name, s.App),
			Remedy:  fmt.Sprintf("check the volume's name, or copy it from Docker with 'ltc volume import %s'", apply.ShellWord(name)),
		})
	}
	return losses
}

// refuseUnlessLeft returns a Failure for the losses that the user hasn't accepted, if any.
func (d *Deployment) refuseUnlessLeft(losses []directories.DataLoss) error {
	var refused []directories.DataLoss
	for _, l := range losses {
		if !d.Files.Leaves(l.Name) && !slices.ContainsFunc(refused, func(o directories.DataLoss) bool { return o.Name == l.Name }) {
			refused = append(refused, l)
		}
	}
	if len(refused) > 0 {
		return d.refusal(refused)
	}
	return nil
}

// ReplacesContainers reports whether the containers of a step's app will have the mounts of s.Want, and may not have had them.
func (d *Deployment) ReplacesContainers(s Step) bool {
	return (s.Action == Create || s.Action == Update) && !d.leavesAlone(s)
}

// leavesAlone reports whether the options keep a step from touching the containers of its app.
func (d *Deployment) leavesAlone(s Step) bool {
	return (d.Options.DepsOnly && s.Named) || (d.Options.NoRecreate && s.Action == Update)
}

func (d *Deployment) refusal(losses []directories.DataLoss) error {
	var lines, names []string
	for _, l := range losses {
		lines = append(lines, l.Problem, "to keep the data, "+l.Remedy)
		names = append(names, l.Name)
	}

	return &apply.Failure{
		Kind:    apply.BadInput,
		Err:     fmt.Errorf("nothing was changed, because %s", lines[0]),
		Details: lines[1:],
		Hint:    "if that data isn't needed, as with source code or a cache, " + d.howToLeave(names) + "; nothing is deleted",
	}
}

// howToLeave says, as a clause, how to pass these names for source.Source.LeaveData.
func (d *Deployment) howToLeave(names []string) string {
	var flags []string
	for _, name := range names {
		flags = append(flags, "--leave-data "+apply.ShellWord(name))
	}

	src := d.Files.Source
	options := strings.Join(flags, " ")
	switch {
	case d.Files.IsStored():
		return "add --no-deploy, then deploy the files with ltc, and add " + options
	case src.DeployCommand == "":
		return "add " + options
	}

	how := fmt.Sprintf("run '%s %s' at the top of a checkout", src.DeployCommand, options)
	if app.ReleaseTrigger(src.Host) == app.TriggerGit { // a commit that has failed isn't tried again by itself
		how += fmt.Sprintf(", and then 'ltc repository sync %s --force'", src.Project)
	}
	return how
}

// formerData is the data that a service previously mounted at a path.
type formerData struct {
	app.Data
	owner     app.App // zero or incomplete if the service has been removed
	cell      string  // of a host path; empty: unknown
	directory string  // the project's directory that was mounted or copied, if any and if known
}

// dataBefore returns the data that the app of a step has been writing to, whether currently, before being removed, or
// under another name.
func (d *Deployment) dataBefore(s Step, state apply.State) (all []formerData) {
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
		add(s.Have.App)
		return all
	}

	for _, r := range d.Files.DirectoryRecords(app.ProjectOf(s.App), state) {
		if r.App == s.App {
			all = append(all, formerData{Data: r.Mount().Data(s.App, 0), cell: r.Cell, directory: r.Name})
		}
	}
	if removed := state.Project(app.ProjectOf(s.App)).RemovedApp(s.App); d.Files.Owns(removed.Name, removed.ApplySet) {
		for _, v := range removed.Volumes {
			all = append(all, formerData{Data: v.Data(s.App, 0), owner: removed})
		}
	}
	for _, other := range state.Apps {
		if d.Files.IsOrphan(other) && !other.App.Origin.OneOff && (looksRenamed(other.App, s.Want) || d.replacesBuild(other.App, s)) {
			add(other.App)
		}
	}
	return all
}

// looksRenamed reports whether the new app a may be a new name for old, which the files no longer have. Built images
// are named after their services, so a volume of the same name and path counts as much as the same image.
func looksRenamed(old, a app.App) bool {
	sameVolume := slices.ContainsFunc(old.Volumes, func(v app.Volume) bool {
		i := apply.VolumeAt(a, v.Path)
		return v.IsNamed() && i >= 0 && a.Volumes[i].Source == v.Source && !v.Shared
	})
	return app.ProjectOf(old.Name) == app.ProjectOf(a.Name) && (sameVolume || repositoryOf(old) == repositoryOf(a))
}

// replacesBuild reports whether a built service is removed while a step creates another. Their images have different names, and often
// different code, so nothing else shows a new name for a service whose volumes only its image declares.
func (d *Deployment) replacesBuild(old app.App, s Step) bool {
	isBuilt := slices.ContainsFunc(d.Files.Specs, func(spec manifest.Spec) bool { return spec.App.Name == s.App && spec.Build != nil })
	wasBuilt := apply.IsClusterImage(old.Image) && strings.Contains(old.Image, "@") // maybe for another service with the same build
	return d.Options.Prune && isBuilt && wasBuilt && app.ProjectOf(old.Name) == app.ProjectOf(s.App)
}

// repositoryOf returns the image of an app without its tag and digest.
func repositoryOf(a app.App) string {
	image, _, _ := strings.Cut(cmp.Or(a.Origin.Image, a.Image), "@")
	dir, name := path.Split(image)
	return dir + apply.Untagged(name)
}

// dataAfter returns the data of the app of a step. Until the brain has looked at its image, that declares the volumes of former.
func dataAfter(s Step, former app.App, index int) []app.Data {
	if s.Want.ImageVolumes == nil {
		s.Want.ImageVolumes = former.ImageVolumes
	}
	return s.Want.Data(index)
}

// replacedData returns the data in whose place the app of a step would find something that is new.
func (d *Deployment) replacedData(s Step, state apply.State) (losses []directories.DataLoss) {
	for _, old := range d.dataBefore(s, state) {
		after := dataAfter(s, old.owner, 0)
		i := slices.IndexFunc(after, func(o app.Data) bool { return o.Mount.Path == old.Mount.Path })
		if i < 0 || !d.isLeft(old, after, state) || !d.lacksData(s, old, after[i], state) {
			continue
		}

		loss := directories.DataLoss{
			Name:    cmp.Or(old.directory, old.String()),
			Problem: fmt.Sprintf("%s would have %s at %s, without the data in %s", s.App, after[i], old.Mount.Path, old),
			Remedy:  "mount it there as before",
		}
		if old.owner.Name != "" && old.owner.Name != s.App {
			loss.Remedy = "give the service its former name, " + old.owner.ServiceName()
		}
		if old.Kind == app.DataVolume {
			loss.Name = old.Volume.String()
		}
		if old.Kind == app.DataVolume && after[i].Kind == app.DataVolume && after[i].Path == old.Path {
			loss.Remedy += fmt.Sprintf(", or stop the service and copy the volume with 'ltc volume backup %s' and "+
				"'ltc volume restore BACKUP --as %s'", old.Volume, after[i].Volume)
		}
		losses = append(losses, loss)
	}

	return losses
}

// isLeft reports whether old exists, and is in none of the mounts of after.
func (d *Deployment) isLeft(old formerData, after []app.Data, state apply.State) bool {
	if d.Layout.IsSafe(old.Data, old.cell) {
		return false
	}
	if old.Kind != app.DataVolume {
		return !slices.ContainsFunc(after, old.Overlaps)
	}

	stored := apply.FindVolume(state.Volumes, old.Volume)
	renewed := d.Options.RenewVolumes && old.Volume.IsAnonymous()
	return stored.ID != "" && !renewed && !slices.ContainsFunc(after, func(o app.Data) bool {
		isNew := apply.FindVolume(state.Volumes, o.Volume).ID == ""
		becomesShared := isNew && o.Volume.IsShared() && o.Volume.Name == old.Volume.Name && d.Files.Describes(old.Volume.App)
		return o.Kind == app.DataVolume && (stored.Is(o.Volume) || becomesShared)
	})
}

// lacksData reports whether next, which takes the place of old, can't be expected to have the service's data. The user is trusted to have
// put it into a volume that exists, into another directory that has files, and into other paths of machines and servers.
func (d *Deployment) lacksData(s Step, old formerData, next app.Data, state apply.State) bool {
	if next.Kind == app.DataVolume && apply.FindVolume(state.Volumes, next.Volume).ID != "" {
		return false
	}

	if name, hasFiles := d.Layout.DirectoryAt(s.App, next); name != "" {
		if old.Kind == app.DataHostPath && old.directory == name {
			return false // the layout decides
		}
		return old.Kind == app.DataVolume || !hasFiles
	}
	return old.Kind != next.Kind || next.Kind == app.DataVolume
}

// unusedData returns the volumes and paths that apps write to now, and that nothing has after the deployment.
func (d *Deployment) unusedData(state apply.State) (unused []app.Data) {
	var before []formerData
	var after []app.Data
	changed := map[string]bool{}
	for _, s := range d.Steps {
		if s.Action != Remove && !d.ReplacesContainers(s) {
			continue
		}

		changed[s.App] = true
		for i := range max(1, s.Have.App.Instances) {
			for _, data := range s.Have.App.WrittenData(i) {
				before = append(before, formerData{Data: data, cell: s.Have.App.PlacementRules.Cell})
			}
			if s.IsApp() {
				after = append(after, dataAfter(s, s.Have.App, i)...)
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

// OrphanedVolumes returns the anonymous volumes of services that come back without them, the newest for each path. Users of the compose
// commands expect that from Docker, and get none.
func (d *Deployment) OrphanedVolumes(state apply.State) []app.StoredVolume {
	comesBack := map[string]bool{}
	for _, s := range d.Steps {
		comesBack[s.App] = s.Action == Create && !d.Files.Source.AsCompose
	}

	newest := map[app.VolumeKey]app.StoredVolume{}
	for _, v := range state.Volumes {
		place := v.FormerPlace()
		if !v.IsDetached() || place == nil || !comesBack[place.Volume.App] || apply.FindVolume(state.Volumes, place.Volume).ID != "" {
			continue
		}
		if !v.CreatedAt.Before(newest[place.Volume].CreatedAt) {
			newest[place.Volume] = v.StoredVolume
		}
	}
	return slices.SortedFunc(maps.Values(newest), func(a, b app.StoredVolume) int { return a.Compare(b.VolumeKey) })
}

// forgottenVolumes returns the named volumes of a Compose project that is down, if the deployment brings up all of its services.
func (d *Deployment) forgottenVolumes(state apply.State) (all []formerData) {
	p := d.Files.Compose
	exists := func(s Step) bool { return s.Action != Create }
	if p.Files == nil || len(p.Files.Disabled) > 0 || len(d.Options.Services) > 0 || slices.ContainsFunc(d.Steps, exists) {
		return nil
	}

	for _, v := range state.Volumes {
		if v.Project == p.Name && v.ComposeName != "" && !directories.IsConverted(v) && len(v.Apps) == 0 {
			all = append(all, formerData{Data: app.Data{Kind: app.DataVolume, Volume: v.VolumeKey}})
		}
	}
	return all
}

// CheckConversions calls checkConversion for each directory that d converts.
func (d *Deployment) CheckConversions() error {
	for _, c := range d.Layout.Conversions {
		if err := checkConversion(d, c.Users, c.From.Source); err != nil {
			return err
		}
	}
	return nil
}

// checkConversion returns an error unless d gives new containers to all users of a directory or its copy.
func checkConversion(d *Deployment, users []string, what string) error {
	if d.Options.NoRecreate || d.Options.DepsOnly {
		return apply.Fail(apply.BadInput,
			fmt.Errorf("services need new containers to switch their directories: run 'ltc compose up -d --directories %s'",
				d.Files.Source.Directories))
	}

	for _, name := range users {
		if !slices.ContainsFunc(d.Steps, func(s Step) bool { return s.App == name }) {
			return &apply.Failure{
				Kind: apply.BadInput,
				Err:  fmt.Errorf("%s uses %s, too", name, what),
				Hint: "switch all services together, with their profiles and files, or remove it first",
			}
		}
	}
	return nil
}
