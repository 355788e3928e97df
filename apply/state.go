package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"lattice/api"
	"lattice/app"
)

// FindVolume returns the volume that has a key, or the zero value.
func FindVolume(volumes []app.VolumeStatus, key app.VolumeKey) app.VolumeStatus {
	for _, v := range volumes {
		if v.Is(key) && !v.Removing && v.State != app.VolumeSpare {
			return v
		}
	}
	return app.VolumeStatus{}
}

// VolumeAt returns the index of the volume that a mounts at a path, or -1.
func VolumeAt(a app.App, at string) int {
	return slices.IndexFunc(a.Volumes, func(v app.Volume) bool { return v.Path == at })
}

// ConfigFileAt returns the index of the config file that a has at a path, or -1.
func ConfigFileAt(a app.App, at string) int {
	return slices.IndexFunc(a.ConfigFiles, func(f app.ConfigFile) bool { return f.Path == at })
}

// Cells returns the cells of the cluster.
func (e *Env) Cells(ctx context.Context) (cells []app.Cell, err error) {
	all, err := e.Brain.Cells(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the cells: %w", err)
	}
	for _, c := range all {
		cells = append(cells, c.Cell)
	}
	return cells, nil
}

// AllowsDirectories reports whether the editors of a project may reach mounted directories.
func (s State) AllowsDirectories(project string) bool {
	return slices.ContainsFunc(s.Projects, func(p app.Project) bool {
		return p.Name == project && slices.Contains(p.Allowed, app.PermissionFolders)
	})
}

// VolumesFor returns the volumes that a project can find by name. A fork only finds its own, and nobody else finds those.
func (s State) VolumesFor(project string) []app.VolumeStatus {
	isFork := s.Project(project).Fork != nil
	return slices.DeleteFunc(slices.Clone(s.Volumes), func(v app.VolumeStatus) bool {
		owner := app.ProjectOf(v.Owner())
		return owner != project && (isFork || s.Project(owner).Fork != nil)
	})
}

// State is the cluster state that Plan works from.
type State struct {
	Apps     []app.Status
	Projects []app.Project
	Volumes  []app.VolumeStatus
	Cells    []app.Cell // only needed if an app asks for a platform

	RouterPorts   []int          // the ports of the brain's router, which apps can share
	ReservedPorts map[int]string // the brain's other ports, with the purpose of each

	NeedsPermissions bool     // the user is no admin; only set if that matters for ports
	UserProjects     []string // the projects that the user is limited to, if any; only set if there are external volumes

	Images map[api.TagName]app.ImageTag // the tags for the names in the files; apps without a tag keep their last build

	ChangedSecrets map[string][]string // the secrets whose content differs from the files, with the apps using each
}

// Project returns the named project, with default settings if it doesn't exist yet.
func (s State) Project(name string) app.Project {
	if i := slices.IndexFunc(s.Projects, func(p app.Project) bool { return p.Name == name }); i >= 0 {
		return s.Projects[i]
	}
	return app.Project{Name: name}
}

// LiveApps returns apps by name.
func LiveApps(apps []app.Status) map[string]app.App {
	live := map[string]app.App{}
	for _, s := range apps {
		if s.App.Image != "" { // else it was removed and is still stopping
			live[s.App.Name] = s.App.WithDefaults()
		}
	}
	return live
}

// ReadState returns a State with the apps, projects and volumes of the cluster.
func (e *Env) ReadState(ctx context.Context) (s State, err error) {
	if s.Apps, err = e.Brain.Apps(ctx); err != nil {
		return s, fmt.Errorf("list the apps: %w", err)
	}
	if s.Projects, err = e.Brain.Projects(ctx); err != nil {
		return s, fmt.Errorf("list the projects: %w", err)
	}
	if s.Volumes, err = e.Brain.Volumes(ctx); err != nil {
		return s, fmt.Errorf("list the volumes: %w", err)
	}
	return s, nil
}

// Rehearses reports whether new versions in a project run on a fork first. A first deploy is never rehearsed.
func (e *Env) Rehearses(project string, state State) bool {
	p := state.Project(project)
	isDeployed := slices.ContainsFunc(state.Apps, func(s app.Status) bool {
		return app.ProjectOf(s.App.Name) == project && s.App.Image != "" && !s.App.IsDatabase()
	})
	return *cmp.Or(e.Rehearse, &p.Forks.Rehearse) && p.Fork == nil && isDeployed
}
