package fork

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"lattice/app"
)

// A fork mounts nothing but its own volumes. Even a read-only directory could hold the socket of the parent's database.

// PlanData returns the data that the fork p gets from its parent's apps. The volumes in it may not exist yet. skip is
// app.ForkSettings.Skip.
func PlanData(p app.Project, apps []app.App, skip []string) (all []app.ForkedData) {
	var found []app.ForkedData
	for _, a := range apps {
		for index := range max(a.Instances, 1) {
			for _, d := range a.Data(index) {
				if d.Kind == app.DataVolume {
					d.Path = "/"
				}
				if !belongsToMachine(d) && !isSkipped(d, skip) {
					d.Mount.Files = "" // viewers may not see it
					found = append(found, app.ForkedData{From: d, App: a.Name, To: volumeFor(p, d), File: d.Mount.Grant.File})
				}
			}
		}
	}

	slices.SortStableFunc(found, func(a, b app.ForkedData) int { return len(a.From.Path) - len(b.From.Path) })
	for _, d := range found {
		if !slices.ContainsFunc(all, func(outer app.ForkedData) bool { return outer.From.Overlaps(d.From) }) {
			all = append(all, d)
		}
	}
	return all
}

// belongsToMachine reports whether d is a part of the operating system, of which a copy would be useless.
func belongsToMachine(d app.Data) bool {
	isIn := func(dir string) bool { return app.IsWithin(d.Path, dir) }
	isSystem := d.Path == "/" || slices.ContainsFunc([]string{"/dev", "/run", "/var/run"}, isIn)

	d.Mount.ReadOnly = false
	return d.Kind == app.DataHostPath && !d.Mount.IsGranted() && (isSystem || !d.Writable())
}

func isSkipped(d app.Data, skip []string) bool {
	names := []string{d.Mount.Source, d.Mount.ComposeName, d.Mount.CopyOf, nameInProject(d)}
	if d.Kind == app.DataVolume {
		names = append(names, d.Volume.Name, d.Volume.String())
	}
	return slices.ContainsFunc(skip, func(name string) bool { return slices.Contains(names, name) })
}

// UnusedCopies returns the volumes that forks skip without being told: those of databases that were restored beside their originals, unless
// an app is bound to them or they have a scrub command. They have the data that the original's command is meant to hide.
func UnusedCopies(apps []app.App, scrub []app.AppCommand, isCopy func(name string) bool) (skip []string) {
	for _, a := range apps {
		short, _ := app.SplitName(a.Name)
		isBound := slices.ContainsFunc(apps, func(client app.App) bool { return slices.Contains(client.BoundServices(), a.Name) })
		isScrubbed := slices.ContainsFunc(scrub, func(c app.AppCommand) bool { return c.App == short })
		if !a.IsDatabase() || !isCopy(a.Name) || isBound || isScrubbed {
			continue
		}

		for _, d := range a.Data(0) {
			if d.Kind == app.DataVolume && !d.Volume.IsShared() {
				skip = append(skip, d.Volume.String())
			}
		}
	}
	return skip
}

// CheckSkipNames returns an ErrInvalid if an element of skip matches nothing, as after a rename. A fork would get that data in silence.
func CheckSkipNames(parent string, apps []app.App, skip []string) error {
	var mounted []app.Data
	for _, a := range apps {
		for index := range max(a.Instances, 1) {
			mounted = append(mounted, a.Data(index)...)
		}
	}

	for _, name := range skip {
		if !slices.ContainsFunc(mounted, func(d app.Data) bool { return isSkipped(d, []string{name}) }) {
			return app.Invalid("no app of %s mounts %.200q, which its forks should skip: name a volume or a source path, or none, with "+
				"'ltc fork settings %[1]s --skip DATA'", parent, name)
		}
	}
	return nil
}

// CheckSkipped returns an ErrInvalid if the fork p would get a directory that it should skip, as a part of another one.
func CheckSkipped(p app.Project, apps []app.App, skip []string) error {
	for _, a := range apps {
		for _, d := range a.Data(0) {
			i := slices.IndexFunc(p.Fork.Data, func(o app.ForkedData) bool { return o.From.Overlaps(d) && app.IsWithin(d.Path, o.From.Path) })
			if i >= 0 && d.Kind != app.DataVolume && isSkipped(d, skip) && p.Fork.Source.HasData() {
				return app.Invalid("forks can't skip %s, because it is in %s, which they copy: skip that as well, or scrub the data",
					d, p.Fork.Data[i].From)
			}
		}
	}
	return nil
}

// CheckRefresh returns an ErrConflict if the fork p would keep its old copy of a directory, because the parent has moved that
// data, such as into a volume. p has the planned data, earlier is the data that it has so far, apps are its own, and parent
// are its parent's.
func CheckRefresh(p app.Project, earlier []app.ForkedData, apps, parent []app.App) error {
	// The deploy that brings these apps back to the fork mounts the old copy again.
	absent := slices.DeleteFunc(slices.Clone(parent), func(a app.App) bool {
		return slices.ContainsFunc(apps, func(own app.App) bool { return own.Name == Rename(p, a.Name) })
	})

	for _, old := range earlier {
		name := directoryName(old.From)
		isReplaced := slices.ContainsFunc(p.Fork.Data, func(d app.ForkedData) bool { return d.To == old.To })
		missesSuccessor := name != "" && slices.ContainsFunc(p.Fork.Data, func(d app.ForkedData) bool {
			usesOld := writesTo(apps, old.To) || isWrittenBy(absent, d.From)
			return directoryName(d.From) == name && usesOld && !writesTo(apps, d.To)
		})
		if !isReplaced && missesSuccessor {
			return app.Conflict("the fork %s can't be refreshed, because %s has moved the data of %s since: create a fork under another "+
				"name with 'ltc fork add %[2]s NAME'", p.Name, p.Fork.Parent, name)
		}
	}
	return nil
}

// directoryName returns the directory that d is or was made from, such as ./data or /srv/db, or "" if there is none.
func directoryName(d app.Data) string {
	if d.Kind == app.DataHostPath {
		return cmp.Or(nameInProject(d), d.Path)
	}
	return d.Mount.CopyOf
}

// writesTo reports whether one of the apps can write to a shared volume.
func writesTo(apps []app.App, key app.VolumeKey) bool {
	return slices.ContainsFunc(apps, func(a app.App) bool {
		return slices.ContainsFunc(a.WrittenData(0), func(d app.Data) bool { return d.Volume == key })
	})
}

// isWrittenBy reports whether one of the apps can write to any part of d.
func isWrittenBy(apps []app.App, d app.Data) bool {
	return slices.ContainsFunc(apps, func(a app.App) bool { return slices.ContainsFunc(a.WrittenData(0), d.Overlaps) })
}

// EmptyDirectoryNotes warns of the directories of a Compose project that are empty in the fork p, although they may have code.
func EmptyDirectoryNotes(p app.Project, parent []app.App) (notes []string) {
	for _, d := range p.Fork.Data {
		name := nameInProject(d.From)
		if app.IsConversionName(d.From.Mount.ComposeName) {
			name = d.From.Mount.CopyOf
		}

		if p.Fork.Source.NoData && name != "" && isWrittenBy(parent, d.From) && !d.File {
			notes = append(notes, name+" is empty, because services can write to it: if it has their code, mount that with :ro, or fork with data")
		}
	}
	return notes
}

// nameInProject returns a name such as ./data if d is in the directory of a Compose project, and otherwise "".
func nameInProject(d app.Data) string {
	if !d.Mount.IsGranted() {
		return ""
	}
	return "." + strings.TrimPrefix(d.Path, strings.TrimSuffix(d.Mount.Grant.Dir, "/"))
}

// IsCopyOfMount reports whether v is a fork's copy of a Compose project's directory that its parent mounts.
func IsCopyOfMount(v app.Volume) bool { return v.NoCopy && v.CopyOf != "" && v.ComposeName == "" }

// VolumeOfPath returns the volume that the fork p has if its parent mounts a host path, and no directory around it.
func VolumeOfPath(p app.Project, name string) app.VolumeKey {
	return volumeFor(p, app.Data{Kind: app.DataHostPath, Path: name})
}

// ExternalVolume returns the mount that the fork p has in place of v, which a Compose file declares as external, or gives a name.
// The result depends on no other project. current are the app's mounts so far.
func ExternalVolume(p app.Project, v app.Volume, name string, current []app.Volume) app.Volume {
	names := []string{v.Source, name, strings.Replace(v.Source, p.Name, p.Fork.Parent, 1)} // it may have ${COMPOSE_PROJECT_NAME}
	var sources []string
	for _, name := range names {
		sources = append(sources, name, strings.TrimPrefix(name, p.Fork.Parent+"_"))
		sources = append(sources, volumeFor(p, app.Volume{Source: name, Shared: true}.Data("", 0)).Name) // of the default project
	}

	known := slices.DeleteFunc(slices.Clone(current), func(o app.Volume) bool { return o.Path != v.Path || !o.Shared })
	for _, d := range p.Fork.Data {
		if key := d.From.Volume; key.IsShared() {
			known = append(known, app.Volume{Source: d.To.Name, ComposeName: d.From.Mount.ComposeName})
			if key.Name == v.Source || key.Project+"_"+key.Name == name {
				sources = append(sources, d.To.Name)
			}
		}
	}

	for _, source := range sources {
		if i := slices.IndexFunc(known, func(o app.Volume) bool { return o.Source == source }); i >= 0 {
			v.Source = source
			v.ComposeName = known[i].ComposeName
			break
		}
	}
	return v
}

// volumeFor returns the volume that the fork p has in place of d.
func volumeFor(p app.Project, d app.Data) app.VolumeKey {
	key := d.Volume
	switch {
	case d.Kind != app.DataVolume:
		key.Name = Label(path.Base(d.Path), "-"+digest(d.String()))
	case !key.IsShared():
		key.App = Rename(p, key.App)
		return key
	case key.Project != p.Name && key.Project != p.Fork.Parent:
		key.Name = Label(key.Name, "-"+digest(key.String()))
	}

	key.Project = p.Name
	return key
}

func (c *confinement) mounts() {
	var volumes []app.Volume
	for _, v := range c.app.Volumes {
		if v.Source == app.NoVolume {
			volumes = append(volumes, v)
			continue
		}

		switch d := v.Data(c.app.Name, 0); {
		case belongsToMachine(d):
			c.leaveOut("the mount %s", d)
			continue
		case d.Kind != app.DataVolume:
			c.leaveOutOriginal(d)
			v = c.copyOf(d)
		case v.Shared && d.Volume.Project != c.project.Name:
			c.leaveOutOriginal(d)
			v.Source = volumeFor(c.project, d).Name
		}

		if v.ComposeName != "" && !app.IsConversionName(v.ComposeName) { // other projects find volumes by this name
			v.ComposeName = ownName(c.project, v.ComposeName)
		}
		volumes = append(volumes, v)
	}

	if c.app.HasGrants() { // the directory has tied the app to its cell
		c.app.PlacementRules.Cell = ""
	}
	c.app.Volumes = volumes
	c.keepSizeLimits()
}

func (c *confinement) leaveOutOriginal(d app.Data) {
	name, _ := app.SplitName(c.app.Name)
	c.leftOut = append(c.leftOut, name+"'s access to "+d.String()+" itself (a fork has its own volume instead)")
}

// copyOf returns the mount of the fork's copy of a directory or file. Without a copy, the volume starts empty.
func (c *confinement) copyOf(d app.Data) app.Volume {
	v := app.Volume{Source: volumeFor(c.project, d).Name, Path: d.Mount.Path, ReadOnly: d.Mount.ReadOnly, Shared: true, NoCopy: true}
	v.CopyOf = nameInProject(d)
	for _, outer := range c.project.Fork.Data {
		if !outer.From.Overlaps(d) || !app.IsWithin(d.Path, outer.From.Path) {
			continue
		}

		v.Source = outer.To.Name
		v.CopyOf = nameInProject(outer.From)
		v.Subpath = strings.TrimPrefix(strings.TrimPrefix(d.Path, outer.From.Path), "/")
		if outer.File {
			v.Subpath = path.Join(app.SingleFileDir, path.Base(d.Path))
		}
	}
	return v
}

// keepSizeLimits drops the app's other volume settings, and those of volumes that it no longer names.
func (c *confinement) keepSizeLimits() {
	limits := map[string]app.VolumeSettings{}
	for source, s := range c.app.VolumeSettings {
		if strings.Contains(source, ".") {
			source = volumeFor(c.project, app.Volume{Source: source, Shared: true}.Data(c.app.Name, 0)).Name
		}
		if *cmp.Or(s.SizeMB, new(0)) > 0 {
			limits[source] = app.VolumeSettings{SizeMB: s.SizeMB}
		}
	}

	c.app.VolumeSettings = nil
	if len(limits) > 0 {
		c.app.VolumeSettings = limits
	}
}
