package source

import (
	"slices"

	"lattice/app"
	"lattice/apply/compose"
)

// TakesDown reports whether 'down' with these services, or with none, names an app or task.
func (p ComposeProject) TakesDown(name string, services []string) bool {
	named := slices.ContainsFunc(services, func(service string) bool { return p.AppName(service) == name })
	return p.Has(name) && (named || len(services) == 0)
}

// WithDependencies returns the apps of the named services and their dependencies, or of all services in the files.
func (p ComposeProject) WithDependencies(services []string) map[string]bool {
	apps := map[string]bool{}
	if p.Files == nil {
		return apps
	}

	for _, s := range slices.Backward(p.Files.Specs) {
		apps[s.App.Name] = apps[s.App.Name] || p.TakesDown(s.App.Name, services)
		if apps[s.App.Name] {
			for _, d := range s.DependsOn {
				apps[d.App] = true
			}
		}
	}
	return apps
}

// JudgeVolume reports whether 'down --volumes' deletes a volume that nothing uses. If a volume is kept against the
// user's likely expectation, why gives the reason. all are the cluster's volumes.
func (p ComposeProject) JudgeVolume(v app.VolumeStatus, all []app.VolumeStatus, services []string) (remove bool, why string) {
	if v.Removing || v.State == app.VolumeSpare {
		return false, ""
	}
	if v.IsAnonymous() { // unless it's detached, and so has another name, the service's next container would get it
		return p.Files != nil && len(v.Apps) == 0 && p.TakesDown(v.App, services), ""
	}
	if v.IsSetAside() && app.ProjectOf(v.Owner()) == p.Name {
		return false, "it holds what a restore has replaced"
	}
	if v.HasRestoredData() && app.ProjectOf(v.Owner()) == p.Name {
		return false, "it holds restored data that its directory doesn't have"
	}

	const isCopy = "it holds the only copy of what was written to a directory"
	if p.Files == nil {
		switch {
		case app.ProjectOf(v.Owner()) != p.Name:
			return false, ""
		case v.Directory:
			return false, isCopy
		case v.ComposeName == "" && v.IsShared() && len(v.Apps) == 0:
			return false, "no Compose file is known to have declared it"
		}
		return v.ComposeName != "", ""
	}

	considered := p.WithDependencies(services)
	for _, s := range p.Files.Specs {
		for _, m := range s.App.Volumes {
			if name, global := p.Files.ExternalVolumes[m.Source]; global && m.Shared && m.ComposeName != "" {
				if source, exists := externalVolume(all, m.Source, name, p.Name); exists {
					m.Source = source
				}
			}

			switch {
			case !considered[s.App.Name] || !m.IsNamed() || !v.Is(m.Key(s.App.Name, v.Index)):
			case m.Folder != "", m.ComposeName != "" && v.Directory:
				return false, isCopy
			case m.ComposeName == "": // external
			case v.ComposeName == m.ComposeName, v.ComposeName == "" && v.Project != app.DefaultProject:
				remove = true
			case v.ComposeName == "":
				why = "no Compose file is known to have declared it"
			default:
				why = "it was declared as " + v.ComposeName
			}
		}
	}
	if remove {
		return true, ""
	}
	if v.Directory && v.Project == p.Name && len(services) == 0 { // the files don't say what every copy is called
		return false, isCopy
	}
	return false, why
}

// Chooses reports whether a command for the given services applies to a, which is a service or a one-off container. An
// empty list selects all services of p.
func (p ComposeProject) Chooses(services []string, a *app.App) bool {
	name := p.AppName(a.ServiceName())
	if len(services) == 0 {
		return p.Has(name)
	}
	return slices.ContainsFunc(services, func(service string) bool { return p.AppName(service) == name })
}

// WouldOrphan reports whether an app that the active profiles lack is an orphan. A service of another profile is not, nor is
// a one-off container until it has exited.
func (p ComposeProject) WouldOrphan(s app.Status) bool {
	if s.App.Origin.OneOff {
		return !slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.State != app.Completed })
	}
	return !p.Disables(s.App.Name)
}

// Disables reports whether the files have an app in a profile that isn't active.
func (p ComposeProject) Disables(name string) bool {
	return p.Files != nil && slices.ContainsFunc(p.Files.Disabled, func(service string) bool { return p.AppName(service) == name })
}

// IsSet reports whether a variable such as COMPOSE_REMOVE_ORPHANS is turned on for the project's files.
func (p ComposeProject) IsSet(name string) bool {
	return p.Files != nil && compose.IsTrue(p.Files.Env[name])
}
