package source

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"lattice/app"
	"lattice/app/fork"
	"lattice/apply"
	"lattice/apply/compose"
)

// An externalMount is where a Compose service mounts an external or explicitly named volume. The name is resolved
// against the existing volumes.
type externalMount struct {
	app, path    string
	source, name string // in the project, and in Docker
}

func externalMounts(p compose.Project) (all []externalMount) {
	for _, s := range p.Specs {
		for _, v := range s.App.Volumes {
			if name, external := p.ExternalVolumes[v.Source]; v.Shared && external {
				all = append(all, externalMount{s.App.Name, v.Path, v.Source, name})
			}
		}
	}
	return all
}

// UseExternalVolumes resolves the external volumes that a mounts. Volumes that belong to no Compose project are in the
// default project, and are visible to all projects but forks. have is the app so far.
func UseExternalVolumes(a *app.App, have app.App, mounts []externalMount, state apply.State) (notes []string) {
	project := app.ProjectOf(a.Name)
	for _, m := range mounts {
		i := slices.IndexFunc(a.Volumes, func(v app.Volume) bool { return v.Path == path.Clean(m.path) })
		if m.app != a.Name || i < 0 {
			continue
		}

		if p := state.Project(project); p.Fork != nil {
			a.Volumes[i] = fork.ExternalVolume(p, a.Volumes[i], m.name, have.Volumes)
			continue
		}

		source, exists := externalVolume(m.candidates(have, state), m.source, m.name, project)
		if !exists && a.Volumes[i].ComposeName != "" {
			continue // the project creates it
		}
		if source != m.source {
			a.Volumes[i].Source = source
			a.Volumes[i].ComposeName = ""
		}
		if !exists && !isVisible(a.Volumes[i].Key(a.Name, 0), state) {
			notes = append(notes, fmt.Sprintf("the external volume %s is in none of the projects that this deploy has access to", m.name))
		}
	}

	return notes
}

// candidates returns the volumes among which to look for m. An app keeps the one that it has, even if another has got the same name since.
func (m externalMount) candidates(have app.App, state apply.State) []app.VolumeStatus {
	all := state.VolumesFor(app.ProjectOf(m.app))
	isMounted := func(v app.VolumeStatus) bool {
		return slices.ContainsFunc(have.NamedVolumes(), func(o app.Volume) bool { return v.Is(o.Key(have.Name, 0)) })
	}
	if !slices.ContainsFunc(volumesCalled(all, m.name), isMounted) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(v app.VolumeStatus) bool { return isCalled(v, m.name) && !isMounted(v) })
}

// CheckExternalVolumes returns an error if a name in the files could mean several volumes for a: shop_admin_data is both admin_data of the
// project shop and data of shop_admin. have is the app so far.
func (f *Files) CheckExternalVolumes(a, have app.App, state apply.State) error {
	project := app.ProjectOf(a.Name)
	for _, m := range f.External {
		if m.app != a.Name || state.Project(project).Fork != nil {
			continue
		}

		all := m.candidates(have, state)
		if found := volumesCalled(all, m.name); len(found) > 1 && !hasVolume(all, project, m.source) {
			return fmt.Errorf("%s mounts the volume %s, which could be %s or %s: remove one of them, or copy the one that you mean with "+
				"'ltc volume backup VOLUME' and 'ltc volume restore BACKUP --as %s.%s'",
				a.Name, m.name, found[0].VolumeKey, found[1].VolumeKey, m.source, project)
		}
	}
	return nil
}

func isVisible(key app.VolumeKey, state apply.State) bool {
	return len(state.UserProjects) == 0 || slices.Contains(state.UserProjects, key.Project)
}

// MissingVolumes returns Docker's names for the external volumes that a, a result of UseExternalVolumes, would have to create. have is
// the app so far. Forks have volumes of their own instead, and 'compose run --volume' creates the one that it names, as in Docker.
func (f *Files) MissingVolumes(a, have app.App, state apply.State) (names []string) {
	if state.Project(app.ProjectOf(a.Name)).Fork != nil {
		return nil
	}

	for _, m := range f.External {
		i := apply.VolumeAt(a, path.Clean(m.path))
		if m.app != a.Name || i < 0 || !a.Volumes[i].Shared || a.Volumes[i].ComposeName != "" {
			continue
		}

		key := a.Volumes[i].Key(a.Name, 0)
		isMounted := slices.ContainsFunc(have.NamedVolumes(), func(v app.Volume) bool { return v.Key(a.Name, 0) == key })
		isFromFlag := f.Source.Override != nil &&
			slices.ContainsFunc(f.Source.Override.Volumes, func(text string) bool { return strings.HasPrefix(text, m.name+":") })
		if apply.FindVolume(state.Volumes, key).ID == "" && isVisible(key, state) && !isMounted && !isFromFlag {
			names = append(names, m.name)
		}
	}
	return names
}

// externalVolume returns the source, for apps in a project, of the volume that Docker calls name, and whether the
// volume exists. The project's own volume, called source, takes precedence. Because many projects have a volume called
// data, another project's volume only matches if name includes that project, or was set explicitly in that project's
// file.
func externalVolume(all []app.VolumeStatus, source, name, project string) (of string, exists bool) {
	if hasVolume(all, project, source) {
		return source, true
	}
	if found := volumesCalled(all, name); len(found) == 1 {
		return found[0].Name + "." + found[0].Project, true
	}

	if project == app.DefaultProject {
		return source, false
	}
	return source + "." + app.DefaultProject, hasVolume(all, app.DefaultProject, source)
}

func hasVolume(all []app.VolumeStatus, project, name string) bool {
	return slices.ContainsFunc(all, func(v app.VolumeStatus) bool { return !v.Removing && v.Project == project && v.Name == name })
}

// volumesCalled returns the volumes that have a name of Docker's, each of them once.
func volumesCalled(all []app.VolumeStatus, name string) (found []app.VolumeStatus) {
	for _, v := range all {
		isKnown := slices.ContainsFunc(found, func(o app.VolumeStatus) bool { return o.VolumeKey == v.VolumeKey })
		if !v.Removing && isCalled(v, name) && !isKnown {
			found = append(found, v)
		}
	}
	return found
}

// isCalled reports whether every project knows a volume by a name of Docker's.
func isCalled(v app.VolumeStatus, name string) bool {
	return v.IsShared() && (v.Project+"_"+v.Name == name || (v.ComposeName == name && !v.Restricted))
}
