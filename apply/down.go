package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply/manifest"
)

// DownOptions configure Engine.Down.
type DownOptions struct {
	Services []string // empty: all of the active profiles
	Orphans  bool     // also services that are in no file, and one-off containers
	Volumes  bool     // also the services' anonymous volumes, and their named volumes declared in the files
	Preview  bool     // only report the planned removals

	Timeout *app.Duration // in place of stop_grace_period
}

// Down implements 'compose down', which stops and removes services in reverse dependency order. Down never deletes an
// external volume, the copy of a directory, or a volume that another app or task has.
func (e *Engine) Down(ctx context.Context, p ComposeProject, o DownOptions) error {
	if err := e.CheckComposeTarget(ctx, p); err != nil {
		return err
	}

	apps, tasks, err := e.Services(ctx, p, nil, true)
	if err != nil {
		return err
	}

	services, orphans := p.planDown(apps, o)
	tasks = slices.DeleteFunc(tasks, func(t app.Task) bool { // one-shot services of earlier versions
		return !p.takesDown(t.Name, o.Services) && !(o.Orphans && !p.Has(t.Name) && !p.disables(t.Name))
	})
	if o.Preview {
		return e.previewDown(ctx, p, o, slices.Concat(services, orphans))
	}

	for _, t := range tasks {
		if err := ignoreNotFound(e.Brain.DeleteTask(ctx, t.Name)); err != nil {
			return fmt.Errorf("remove %s: %w", t.Name, err)
		}
	}

	if err := e.removeWithDrains(ctx, services, o.Timeout, o.Volumes); err != nil {
		return err
	}
	if err := e.removeWithDrains(ctx, orphans, o.Timeout, false); err != nil || !o.Volumes {
		return err
	}
	return e.removeVolumes(ctx, p, o, nil)
}

func (e *Engine) previewDown(ctx context.Context, p ComposeProject, o DownOptions, gone []app.Status) (err error) {
	var names []string
	for _, s := range gone {
		names = append(names, s.App.Name)
		e.reportContainers(s.App, "Removed")
	}

	if o.Volumes {
		err = e.removeVolumes(ctx, p, o, names)
	}
	e.Progress.Info("Dry run: nothing was changed.")
	return err
}

// takesDown reports whether 'down' with these services, or with none, names an app or task.
func (p ComposeProject) takesDown(name string, services []string) bool {
	named := slices.ContainsFunc(services, func(service string) bool { return p.AppName(service) == name })
	return p.Has(name) && (named || len(services) == 0)
}

// planDown returns which of a project's apps Down removes as its services, and which as orphans.
func (p ComposeProject) planDown(apps []app.Status, o DownOptions) (services, orphans []app.Status) {
	considered := p.withDependencies(o.Services)
	goes := map[string]bool{}
	var add func(a *app.App)
	add = func(a *app.App) {
		goes[a.Name] = true
		for _, other := range apps { // as in Docker Compose, dependent services go as well, if loaded from the files
			if name := other.App.Name; !goes[name] && (p.Files == nil || considered[name]) && dependsOn(&other.App, a) {
				add(&other.App)
			}
		}
	}

	for _, s := range apps {
		if p.takesDown(s.App.Name, o.Services) {
			add(&s.App)
		}
	}

	for _, s := range apps {
		switch a := &s.App; {
		case !p.isOwn(a):
		case a.Origin.OneOff && o.Orphans && p.takesDown(p.AppName(a.Origin.Service), o.Services):
			services = append(services, s)
		case !a.Origin.OneOff && goes[a.Name]:
			services = append(services, s)
		case o.Orphans && (a.Origin.OneOff || !p.Has(a.Name)) && p.wouldOrphan(s):
			orphans = append(orphans, s)
		}
	}

	return services, orphans
}

// isOwn reports whether an app of the project comes from Compose files of its name, and not from an app file. The default project
// can have the services of several Compose projects.
func (p ComposeProject) isOwn(a *app.App) bool {
	if p.Files == nil {
		return a.AppliedFrom != "" || a.Compose
	}
	return (a.ApplySet == p.Files.Name && (a.AppliedFrom != "" || a.Compose || p.Has(a.Name))) || strings.HasSuffix(a.AppliedFrom, ":"+p.Dir)
}

// withDependencies returns the apps of the named services and their dependencies, or of all services in the files.
func (p ComposeProject) withDependencies(services []string) map[string]bool {
	apps := map[string]bool{}
	if p.Files == nil {
		return apps
	}

	for _, s := range slices.Backward(p.Files.Specs) {
		apps[s.App.Name] = apps[s.App.Name] || p.takesDown(s.App.Name, services)
		if apps[s.App.Name] {
			for _, d := range s.DependsOn {
				apps[d.App] = true
			}
		}
	}
	return apps
}

// removeWithDrains is RemoveServices, and then removes the log drains that only they had.
func (e *Engine) removeWithDrains(ctx context.Context, services []app.Status, timeout *app.Duration, anonymous bool) error {
	if len(services) == 0 {
		return nil
	}
	if err := e.RemoveServices(ctx, services, timeout, anonymous); err != nil {
		return err
	}

	var gone Files
	for _, s := range services {
		gone.set = s.App.ApplySet
		gone.specs = append(gone.specs, manifest.Spec{App: s.App})
	}

	_, err := e.putLogDrains(ctx, &gone, false) // with no drains in the files, this removes the existing drains
	return err
}

// removeVolumes deletes the named volumes that 'down --volumes' asks for, and says which it keeps. The apps in gone don't count
// as their users.
func (e *Engine) removeVolumes(ctx context.Context, p ComposeProject, o DownOptions, gone []string) error {
	state, err := e.readState(ctx, &Files{})
	if err != nil {
		return err
	}

	p = p.withVolumesOf(state.project(p.Name))
	all := state.volumesFor(p.Name)
	var errs []error
	for _, v := range all {
		v.Apps = slices.DeleteFunc(v.Apps, func(name string) bool { return slices.Contains(gone, name) })
		switch remove, why := p.judgeVolume(v, all, o.Services); {
		case why != "":
			e.Progress.Info(" Volume %s is kept, because %s; '%s volume remove %[1]s' deletes it", v.VolumeKey, why, e.program())
		case !remove:
		case len(v.Apps) > 0:
			e.Progress.Info(" Volume %s is kept, because it is still in use by %s", v.VolumeKey, v.Apps[0])
		default:
			if !o.Preview {
				if err := ignoreNotFound(e.Brain.RemoveVolume(ctx, v.ID)); err != nil {
					errs = append(errs, fmt.Errorf("remove the volume %s: %w", v.VolumeKey, err))
					continue
				}
			}
			e.Progress.Info(" Volume %s Removed", v.VolumeKey)
		}
	}

	return errors.Join(errs...)
}

// judgeVolume reports whether 'down --volumes' deletes a volume that nothing uses. If a volume is kept against the
// user's likely expectation, why gives the reason. all are the cluster's volumes.
func (p ComposeProject) judgeVolume(v app.VolumeStatus, all []app.VolumeStatus, services []string) (remove bool, why string) {
	if v.Removing || v.State == app.VolumeSpare || v.IsAnonymous() {
		return false, ""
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

	considered := p.withDependencies(services)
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

func ignoreNotFound(err error) error {
	if errors.Is(err, app.ErrNotFound) {
		return nil
	}
	return err
}
