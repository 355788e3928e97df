package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"lattice/api"
	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
	"lattice/apply/manifest"
)

// mergeSettings returns the app of spec with the settings that were made by hand in have, the current app, if any.
func (d *Deployment) mergeSettings(spec manifest.Spec, have app.App, project app.Project) app.App {
	source := merge.Source{App: spec.App, Stated: spec.Stated}
	if spec.ImpliedRestart {
		source.Implied = append(source.Implied, "Restart")
	}
	if limit := project.DefaultLimitMB(); spec.App.MemoryMB == 0 && limit != 0 {
		source.App.MemoryMB = limit // as the brain would, so that it isn't a change
		source.Implied = append(source.Implied, "MemoryMB")
		if record := have.LastDeclared(); record.MemoryMB == 0 && have.MemoryMB != 0 { // a new quota isn't a change of the file
			record.MemoryMB = limit
			have.Declared = &record
		}
	}

	a := source.App
	if have.Name == "" || d.options.Reset {
		a.Declared = app.Declare(a)
	} else {
		a = merge.Deploy(source, have)
	}

	a.SleepInFile = have.SleepInFile
	if o := d.files.source.Override; o != nil && o.Service == a.ServiceName() { // the service itself needs its ports
		a.PortRoutes = spec.App.PortRoutes
	}
	return a
}

// withRouteOptions returns a with options on all its routes, unless a route has its own value. options may be nil.
func withRouteOptions(a, have app.App, options *app.RouteOptions) app.App {
	if options == nil {
		return a
	}

	a.Routes = writtenOutRoutes(a, have)
	for i, r := range a.Routes {
		a.Routes[i].Options = merge.Options(options, r.Options)
	}
	return a.WithDefaults()
}

// writtenOutRoutes returns a copy of the routes of a, or its default routes. have is the current app, or zero.
func writtenOutRoutes(a, have app.App) []app.Route {
	if !a.HasDefaultRoutes() {
		return slices.Clone(a.Routes)
	}
	a.HostLabel = have.HostLabel
	return (&app.Status{App: a}).DefaultRoutes()
}

// checkMerged returns an error if the app that a file describes and the current app are both valid, but their merge isn't.
func checkMerged(described, have, merged app.App) error {
	err := merged.Validate()
	if err == nil || described.Validate() != nil || have.Validate() != nil {
		return nil
	}
	return fmt.Errorf("%s: the file conflicts with settings that were made by hand, which 'ltc status %[1]s' lists: %w", merged.Name, err)
}

// compareWithHand sets s.ByHand and s.Overridden. have is the current app.
func (d *Deployment) compareWithHand(s *Step, have app.App) {
	after := s.Want.Inherit(have)
	after.AppStatus = have.AppStatus
	s.ByHand = appdiff.ByHand(after)

	base := have.AsDeclared()
	if d.files.source.AsCompose { // as in Docker, --scale only lasts until the next 'up'
		base.Instances = have.Instances
	}
	s.Overridden = merge.Overridden(base, have, s.Want)
}

// overrideWarning tells the user that changes undo what somebody has set by hand.
func overrideWarning(name string, changes []app.Change) string {
	return fmt.Sprintf("%s: this deploy overrides what was set by hand (%s); to keep a setting, put it into the source",
		name, changesText(changes))
}

func changesText(changes []app.Change) string {
	var texts []string
	for _, c := range changes {
		texts = append(texts, fmt.Sprintf("%s: %s → %s", c.What, c.From, c.To))
	}
	return strings.Join(texts, "; ")
}

// warnOfSettings reports where a deployment overrides a person, and where clients can get around a password.
func (e *Engine) warnOfSettings(d *Deployment) {
	for _, s := range d.Steps {
		if len(s.Overridden) > 0 && d.replacesContainers(s) && !d.options.Reset {
			e.Progress.Warn("%s", overrideWarning(s.App, s.Overridden))
		}
		if d.options.DepsOnly {
			continue
		}
		for _, warning := range slices.Concat(s.warnings, s.Want.BypassWarnings()) {
			e.Progress.Warn("%s", warning)
		}
	}
}

// checkNewMounts refuses to give a user's directories to a container that an editor may have prepared, for example with
// another command. Once an app has such a mount, the brain keeps editors from changing it.
func (e *Engine) checkNewMounts(ctx context.Context, d *Deployment, state State) error {
	for _, s := range d.Steps {
		project := app.ProjectOf(s.App)
		if d.options.Preview || !s.mountsIntoChangedApp() || state.allowsDirectories(project) {
			continue
		}

		users, err := e.Brain.Users(ctx)
		if err != nil && !errors.Is(err, app.ErrForbidden) { // the brain checks the mounts of those who aren't admins
			return fmt.Errorf("list the users: %w", err)
		}
		if api.HasEditors(users, project) {
			return &Failure{
				Kind: BadInput,
				Err:  fmt.Errorf("%s would mount your directories, and has settings that an editor may have made", s.App),
				Hint: fmt.Sprintf("'%s project diff' lists them: put those that you want into the file, and add --reset to drop the others",
					e.program()),
			}
		}
	}
	return nil
}

// mountsIntoChangedApp reports whether s gives an app its first directory, and keeps settings that can choose its code.
func (s Step) mountsIntoChangedApp() bool {
	if s.Action != Update || !s.Want.HasGrants() || s.have.App.HasGrants() {
		return false
	}
	return len(s.ByHand) > 0 && merge.MayRunOtherCode(s.Want, s.Want.AsDeclared().Spec)
}

func (s State) allowsDirectories(project string) bool {
	return slices.ContainsFunc(s.Projects, func(p app.Project) bool {
		return p.Name == project && slices.Contains(p.Allowed, app.PermissionFolders)
	})
}

// rebase adds to s.Want what was changed by hand since the step was planned, for example during a build.
func (e *Engine) rebase(s *Step, now app.App) {
	if s.seen == nil || len(appdiff.Diff(*s.seen, now)) == 0 {
		return
	}

	planned := s.Want.Inherit(*s.seen)
	s.Want = merge.Rebase(*s.seen, planned, now)

	if planned.HasGrants() && !now.HasGrants() { // see checkNewMounts
		access := s.Want.Access
		s.Want.Spec = planned.Spec
		s.Want.Access = access
	}

	// The plan's checks of data and downgrades no longer hold after these changes, so the brain has to report a conflict.
	redeployed := s.seen.Declared != nil && !merge.Equal(s.seen.Declared, now.Declared)
	replacesImage := now.Image != s.seen.Image && now.Image != s.Want.Image
	replacesMounts := !merge.Equal(now.Volumes, s.seen.Volumes) && !merge.Equal(now.Volumes, s.Want.Volumes)
	if redeployed || replacesImage || replacesMounts {
		s.Want.Revision = planned.Revision
	} else if overridden := merge.Overridden(*s.seen, now, s.Want); len(overridden) > 0 {
		e.Progress.Warn("%s", overrideWarning(s.App, overridden))
	}
}

// recordSources updates app.App.Declared of the apps that need no other update, as when a file takes over a setting.
func (c *convergence) recordSources(ctx context.Context, d *Deployment) error {
	for _, s := range d.Steps {
		isUnsent := (s.Action == Keep || s.secretOnly) && !c.leaves(&s)
		if !isUnsent || s.seen == nil || merge.Equal(s.seen.Declared, s.Want.Declared) {
			continue
		}

		now, err := c.Brain.App(ctx, s.App)
		if err == nil {
			now.App.Declared = s.Want.Declared
			_, err = c.Brain.UpdateApp(ctx, now.App, app.RolloutOptions{}, false)
		}
		if errors.Is(err, app.ErrInvalid) { // a restored brain lacks the files of the apps that it has adopted
			if err = c.Upload(ctx, &d.files.uploads, now.App); err == nil {
				_, err = c.Brain.UpdateApp(ctx, now.App, app.RolloutOptions{}, false)
			}
		}
		if err == nil {
			s.seen.Declared = s.Want.Declared
		} else if !errors.Is(err, app.ErrForbidden) { // an unchanged app needs no permissions
			return fmt.Errorf("record the source of %s: %w", s.App, err)
		}
	}
	return nil
}

// changeAsSource applies a change of the engine's own to an app and to its record, so that it doesn't count as made by hand.
func changeAsSource(a *app.App, change func(*app.Scale, *app.Routing)) {
	change(&a.Scale, &a.Routing)
	if a.Declared != nil {
		a.Declared = new(*a.Declared)
		change(&a.Declared.Scale, &a.Declared.Routing)
	}
}
