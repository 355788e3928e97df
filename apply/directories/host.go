package directories

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/compose"
	"lattice/apply/source"
)

// HostConversions returns the host paths that are volumes for an app of the files, once the deployment has moved its data.
func (l Layout) HostConversions(a *app.App, state apply.State) app.Conversions {
	var volumes []app.StoredVolume
	for _, v := range state.Volumes {
		volumes = append(volumes, v.StoredVolume)
	}
	for _, c := range l.Conversions {
		volumes = append(volumes, app.StoredVolume{VolumeKey: c.key(), ComposeName: c.To.ComposeName, Directory: true})
	}
	return slices.DeleteFunc(app.ConversionsFor(a, slices.Values(volumes)), func(c app.Conversion) bool { return !c.IsOfHost() })
}

// placeHostPaths plans the conversions of host paths that the mode asks for, and gives the apps the volumes of all converted paths.
func (b *binder) placeHostPaths() error {
	for _, m := range b.hostMounts() {
		var err error
		converted := b.layout.HostConversions(m.app, b.state)
		i := slices.IndexFunc(converted, func(c app.Conversion) bool { return app.IsWithin(m.Path, c.Name) })
		switch mode := b.Source.Directories; {
		case i >= 0 && mode == source.MountDirectories:
			b.blockHostMount(converted[i])
		case i >= 0:
			b.note("the services see the volume %s in place of %s", converted[i].Volume, converted[i].Name)
		case mode == source.VolumeDirectories && m.Writable() && m.app.Compose:
			err = b.planHostConversion(m)
		}
		if err != nil {
			return err
		}
	}

	for i := range b.Specs {
		a := &b.Specs[i].App
		a.Volumes = b.layout.HostConversions(a, b.state).Apply(app.ProjectOf(a.Name), a.Volumes)
	}
	return nil
}

// A hostMount is a host path that an app of the files mounts.
type hostMount struct {
	app.Data
	app *app.App
}

// hostMounts returns the host paths in the files. Parent directories come before their subdirectories.
func (b *binder) hostMounts() (all []hostMount) {
	byPath := map[string][]hostMount{}
	for i := range b.Specs {
		a := &b.Specs[i].App
		for _, d := range a.Data(0) {
			if d.Kind == app.DataHostPath && !d.Mount.IsGranted() {
				byPath[d.Path] = append(byPath[d.Path], hostMount{d, a})
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(byPath)) {
		all = append(all, byPath[name]...)
	}
	return all
}

// planHostConversion adds a Conversion for a host path, or says why the path stays mounted.
func (b *binder) planHostConversion(m hostMount) error {
	if b.keepsMounted(m.Path) {
		return nil
	}
	cell, obstacle := b.locate(m)
	if obstacle != "" {
		b.remind("%s stays mounted, because %s", m.Path, obstacle)
		return nil
	}

	sum := sha256.Sum256([]byte(m.Path))
	c := Conversion{
		Name:       m.Path,
		Cell:       cell,
		Project:    app.ProjectOf(m.app.Name),
		Privileged: b.hasPrivilegedWriter(m),
		From:       app.Volume{Source: m.Path, ReadOnly: true},
		To: app.Volume{
			Source:      fmt.Sprintf("host_%.40s-%x", compose.DirVolumeName("/", m.Path), sum[:4]),
			ComposeName: app.Conversion{Name: m.Path, Cell: cell}.ComposeName(),
		},
	}
	if v := apply.FindVolume(b.state.Volumes, c.key()); v.ID != "" && !isUnfinished(v, c.To.ComposeName) {
		return apply.Fail(apply.BadInput, fmt.Errorf("can't turn %s into a volume, because %s already exists: "+
			"if you no longer need it, run 'ltc volume remove %[2]s'", m.Path, v.VolumeKey))
	}

	_, err := b.offerConversion(c)
	return err
}

// locate returns the cell that has the data of a host path, or else why the path can't become a volume.
func (b *binder) locate(m hostMount) (cell, obstacle string) {
	if app.IsSystemPath(m.Path) {
		return "", "it belongs to the machine"
	}
	for _, o := range b.hostMounts() {
		switch {
		case o.Path == "/" || !o.Overlaps(m.Data):
		case o.app.Global:
			return "", o.app.Name + " has its own on every cell"
		case !app.IsWithin(o.Path, m.Path):
			return "", "it is in " + o.Path + ", which stays mounted"
		}
	}
	for _, c := range b.layout.HostConversions(m.app, b.state) {
		if app.IsWithin(c.Name, m.Path) {
			return "", c.Name + " in it is already a volume"
		}
	}

	for _, st := range b.state.Apps {
		if !mountsPath(st.App, m.Path) {
			continue
		}
		if app.ProjectOf(st.App.Name) != app.ProjectOf(m.app.Name) {
			return "", st.App.Name + " of another project mounts it, too"
		}

		for _, h := range st.HostPaths {
			switch {
			case !app.PathsOverlap(h.Path, m.Path):
			case h.Shared:
				return "", "it is on storage that the cells share"
			case cell != "" && cell != h.Cell:
				return "", fmt.Sprintf("both cell %s and cell %s have data there", cell, h.Cell)
			default:
				cell = h.Cell
			}
		}
	}
	if cell == "" {
		return "", notMountedYet
	}
	return cell, ""
}

const notMountedYet = "no service has it yet: run this command again once the services have started"

// mountsPath reports whether a mounts all or part of a host path, other than by mounting the whole machine.
func mountsPath(a app.App, name string) bool {
	return slices.ContainsFunc(a.Volumes, func(v app.Volume) bool {
		return v.IsHostPath() && v.Source != "/" && app.PathsOverlap(v.Source, name)
	})
}

// hasPrivilegedWriter reports whether a service writes to a host path as the machine's root.
func (b *binder) hasPrivilegedWriter(m hostMount) bool {
	return slices.ContainsFunc(b.hostMounts(), func(o hostMount) bool { return o.app.Privileged && o.Writable() && o.Overlaps(m.Data) })
}
