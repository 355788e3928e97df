package control

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/inspect"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// DownOptions configure Down.
type DownOptions struct {
	Services []string // empty: all of the active profiles
	Orphans  bool     // also services that are in no file, and one-off containers
	Volumes  bool     // also the services' anonymous volumes, and their named volumes declared in the files
	Preview  bool     // only report the planned removals

	Timeout *app.Duration // in place of stop_grace_period
}

// Down implements 'compose down', which stops and removes services in reverse dependency order. Down never deletes an
// external volume, the copy of a directory, or a volume that another app or task has.
func Down(ctx context.Context, e *apply.Env, p source.ComposeProject, o DownOptions) error {
	if err := source.CheckComposeTarget(ctx, e, p); err != nil {
		return err
	}
	if o.Preview {
		return takeDown(ctx, e, p, o)
	}
	return asRemoval(ctx, e, p.Name, func(ctx context.Context) error { return takeDown(ctx, e, p, o) })
}

// asRemoval calls remove with the claim of a project's removal, which cancels its deploys and waits for other operations.
func asRemoval(ctx context.Context, e *apply.Env, project string, remove func(context.Context) error) error {
	claimed, end := context.WithCancelCause(ctx)
	defer end(nil)

	r := app.ReleaseReservation{Project: project, Key: rand.Text(), Kind: app.OperationRemoval}
	if err := e.Brain.ReserveRelease(claimed, r, end); err != nil {
		return fmt.Errorf("nothing was removed: %w", err)
	}

	err := remove(claimed)
	if err != nil && claimed.Err() != nil && ctx.Err() == nil {
		return apply.Fail(apply.Failed, fmt.Errorf("some services of %s may be left: %w", project, context.Cause(claimed)))
	}
	return err
}

func takeDown(ctx context.Context, e *apply.Env, p source.ComposeProject, o DownOptions) error {
	apps, err := inspect.Services(ctx, e, p, nil, true)
	if err != nil {
		return err
	}

	services, orphans := planDown(p, apps, o)
	if o.Preview {
		return previewDown(ctx, e, p, o, slices.Concat(services, orphans))
	}

	if err := RemoveWithDrains(ctx, e, services, o.Timeout, o.Volumes); err != nil {
		return err
	}
	if err := RemoveWithDrains(ctx, e, orphans, o.Timeout, false); err != nil || !o.Volumes {
		return err
	}
	return removeVolumes(ctx, e, p, o, nil)
}

func previewDown(ctx context.Context, e *apply.Env, p source.ComposeProject, o DownOptions, gone []app.Status) (err error) {
	var names []string
	for _, s := range gone {
		names = append(names, s.App.Name)
		e.ReportContainers(s.App, "Removed")
	}

	if o.Volumes {
		err = removeVolumes(ctx, e, p, o, names)
	}
	e.Progress.Info("Dry run: nothing was changed.")
	return err
}

// planDown returns which of a project's apps Down removes as its services, and which as orphans.
func planDown(p source.ComposeProject, apps []app.Status, o DownOptions) (services, orphans []app.Status) {
	considered := p.WithDependencies(o.Services)
	goes := map[string]bool{}
	var add func(a *app.App)
	add = func(a *app.App) {
		goes[a.Name] = true
		for _, other := range apps { // as in Docker Compose, dependent services go as well, if loaded from the files
			if name := other.App.Name; !goes[name] && (p.Files == nil || considered[name]) && DependsOn(&other.App, a) {
				add(&other.App)
			}
		}
	}

	for _, s := range apps {
		if p.TakesDown(s.App.Name, o.Services) {
			add(&s.App)
		}
	}

	for _, s := range apps {
		switch a := &s.App; {
		case !isOwn(p, a):
		case a.Origin.OneOff && o.Orphans && p.TakesDown(p.AppName(a.Origin.Service), o.Services):
			services = append(services, s)
		case !a.Origin.OneOff && goes[a.Name]:
			services = append(services, s)
		case o.Orphans && (a.Origin.OneOff || !p.Has(a.Name)) && p.WouldOrphan(s):
			orphans = append(orphans, s)
		}
	}

	return services, orphans
}

// isOwn reports whether an app of the project comes from Compose files of its name, and not from an app file. The default project
// can have the services of several Compose projects.
func isOwn(p source.ComposeProject, a *app.App) bool {
	if p.Files == nil {
		return a.IsFromCompose()
	}
	return (a.ApplySet == p.Files.Name && (a.IsFromCompose() || p.Has(a.Name))) || strings.HasSuffix(a.AppliedFrom, ":"+p.Dir)
}

// RemoveWithDrains is RemoveServices, and then removes the log drains that only they had.
func RemoveWithDrains(ctx context.Context, e *apply.Env, services []app.Status, timeout *app.Duration, anonymous bool) error {
	if len(services) == 0 {
		return nil
	}
	if err := RemoveServices(ctx, e, services, timeout, anonymous); err != nil {
		return err
	}

	var gone source.Files
	for _, s := range services {
		gone.Set = s.App.ApplySet
		gone.Specs = append(gone.Specs, manifest.Spec{App: s.App})
	}

	_, err := PutLogDrains(ctx, e, &gone, false) // with no drains in the files, this removes the existing drains
	return err
}

// removeVolumes deletes the named volumes that 'down --volumes' asks for, and says which it keeps. The apps in gone don't count
// as their users.
func removeVolumes(ctx context.Context, e *apply.Env, p source.ComposeProject, o DownOptions, gone []string) error {
	state, err := e.ReadState(ctx)
	if err != nil {
		return err
	}

	p = p.WithVolumesOf(state.Project(p.Name))
	all := state.VolumesFor(p.Name)
	var errs []error
	for _, v := range all {
		v.Apps = slices.DeleteFunc(v.Apps, func(name string) bool { return slices.Contains(gone, name) })
		switch remove, why := p.JudgeVolume(v, all, o.Services); {
		case why != "":
			e.Progress.Info(" Volume %s is kept, because %s; '%s volume remove %[1]s' deletes it", v.VolumeKey, why, e.ProgramName())
		case !remove:
		case len(v.Apps) > 0:
			e.Progress.Info(" Volume %s is kept, because it is still in use by %s", v.VolumeKey, v.Apps[0])
		default:
			if !o.Preview {
				if err := apply.IgnoreNotFound(e.Brain.RemoveVolume(ctx, v.ID)); err != nil {
					errs = append(errs, fmt.Errorf("remove the volume %s: %w", v.VolumeKey, err))
					continue
				}
			}
			e.Progress.Info(" Volume %s Removed", v.VolumeKey)
		}
	}

	return errors.Join(errs...)
}
