package plan

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
	"lattice/apply/compose"
	"lattice/apply/manifest"
	"lattice/apply/source"
)

// UpOptions are the options that only execute.Executor.Up looks at.
type UpOptions struct {
	Scale map[string]int // instance counts by service, overriding the files

	ForceRecreate bool // Options.Services get new containers, also if nothing has changed
	RecreateDeps  bool // the dependencies of Options.Services get new containers too
	RenewVolumes  bool // like ForceRecreate; and new containers get new anonymous volumes
	NoRecreate    bool // existing services are only scaled and started

	NoStart  bool // containers are only created
	DepsOnly bool // Options.Services are left alone: Up returns when their dependencies are ready

	Watch bool // the local files are watched afterwards; see package watch

	AwaitHealth bool          // return only when all services run and pass their health checks, if any
	WaitTimeout time.Duration // limits AwaitHealth and the wait for each dependency; 0: no limit
	StopTimeout *app.Duration // for containers that are stopped, in place of stop_grace_period
}

// selectServices completes the steps of Compose services, drops the steps that the options don't ask for, and finds the
// orphans.
func (d *Deployment) selectServices(apps []app.Status) error {
	o := d.Options
	wanted := map[string]bool{}
	for _, service := range o.Services {
		s := d.StepOf(service)
		if s == nil {
			return &compose.NoServiceError{Service: service}
		}
		s.Named = true
		wanted[s.App] = true
	}

	for _, s := range slices.Backward(d.Steps) {
		for _, before := range s.DependsOn {
			wanted[before.App] = wanted[before.App] || (wanted[s.App] && !o.NoDeps)
		}
	}

	isLeftOut := func(s Step) bool { return len(o.Services) > 0 && !wanted[s.App] }
	for _, s := range d.Steps {
		if (isLeftOut(s) || o.NoRecreate) && s.hasEditedSettings(!isLeftOut(s)) {
			d.skipped = append(d.skipped, s.App)
		}
	}

	isAwaited := map[string]bool{}
	for _, spec := range d.Files.Specs {
		for _, before := range spec.DependsOn {
			isAwaited[before.App] = isAwaited[before.App] || before.Condition == manifest.Completed
		}
	}

	d.Steps = slices.DeleteFunc(d.Steps, isLeftOut)
	for i := range d.Steps {
		s := &d.Steps[i]
		s.Named = s.Named || len(o.Services) == 0
		s.OneShot = isAwaited[s.App]

		if k := slices.IndexFunc(apps, func(have app.Status) bool { return have.App.Name == s.App }); k >= 0 && s.Action != Create {
			s.Have = apps[k]
		}
	}

	if err := d.setReplicas(); err != nil {
		return err
	}

	d.findOrphans(apps)
	return nil
}

// hasEditedSettings reports whether the files say something new about an app, apart from its image. If the deploy scales
// the app anyway, the number of instances doesn't count either.
func (s *Step) hasEditedSettings(isScaled bool) bool {
	if s.Action != Update {
		return false
	}

	before := s.Seen.LastDeclared()
	now := s.Want.LastDeclared()
	now.Image = before.Image
	if isScaled || s.Want.Instances == s.Seen.Instances {
		now.Instances = before.Instances
	}
	if s.ImpliedRestart && before.Restart == app.RestartNever { // set by an 'up' in the foreground
		now.Restart = before.Restart
	}
	return !merge.Equal(before, now)
}

// StepOf returns the step of a Compose service, or nil.
func (d *Deployment) StepOf(service string) *Step {
	for i, s := range d.Steps {
		if name, _ := app.SplitName(s.App); name == compose.AppName(service) && s.IsApp() {
			return &d.Steps[i]
		}
	}
	return nil
}

// setReplicas applies UpOptions.Scale.
func (d *Deployment) setReplicas() error {
	for service, n := range d.Options.Scale {
		s := d.StepOf(service)
		if s == nil {
			return &compose.NoServiceError{Service: service}
		}
		if err := app.ValidateInstances(n); err != nil {
			return fmt.Errorf("scale %s: %w", service, err)
		}
		s.Replicas = n
	}

	for _, s := range d.Steps {
		if name := s.Want.Origin.ContainerName; name != "" && s.Replicas > 1 {
			return fmt.Errorf("the service %s can't have %d containers, because it has the container_name %s: remove that to scale it",
				s.Want.ServiceName(), s.Replicas, name)
		}
	}
	return nil
}

// findOrphans adds steps that remove the apps of the set that are in no file, or else sets d.Orphans.
func (d *Deployment) findOrphans(apps []app.Status) {
	for _, s := range apps {
		switch {
		case !d.Files.IsOrphan(s):
		case d.Options.Prune:
			d.Steps = append(d.Steps, Step{App: s.App.Name, Action: Remove, Have: s})
		default:
			for i := range s.App.Instances {
				d.Orphans = append(d.Orphans, s.App.ContainerName(i))
			}
		}
	}
}

// ApplyUpOptions changes the steps as 'compose up' asks for. attached services don't come back after a failure unless their
// files say so.
func (d *Deployment) ApplyUpOptions(attached bool) {
	o := d.Options
	if o.NoRecreate {
		d.Secrets = slices.DeleteFunc(d.Secrets, func(s source.SecretContent) bool { return s.InUse })
	}

	for i := range d.Steps {
		s := &d.Steps[i]
		if !s.IsApp() {
			continue
		}

		if s.Action == Update && o.NoRecreate {
			s.Action = Keep
			s.Want = s.Have.App.WithDefaults()
			s.Changes = nil
			s.NewSecret = false
			s.SecretOnly = false
		}

		scale := s.Want.Scale
		if !scale.Global {
			scale.Instances = s.Replicas
		}
		endsForGood := attached && s.ImpliedRestart && scale.Restart == s.Want.LastDeclared().Restart
		if endsForGood {
			scale.Restart = app.RestartNever
		}
		s.setScale(scale)
		if endsForGood {
			ChangeAsSource(&s.Want, func(scale *app.Scale, _ *app.Routing) { scale.Restart = app.RestartNever })
		}
		s.Forced = s.isForcedBy(o.UpOptions)
	}
}

// isForcedBy reports whether 'compose up' gives the service new containers, even if no change needs them.
func (s *Step) isForcedBy(o UpOptions) bool {
	isAskedFor := (s.Named && (o.ForceRecreate || o.RenewVolumes)) || (!s.Named && o.RecreateDeps)
	return (s.Action != Create && isAskedFor) || s.isRedefined()
}

// isRedefined reports whether the file changes a setting that needs new containers in Docker, but not in Lattice.
func (s *Step) isRedefined() bool {
	definition := func(a app.App) app.App {
		part := app.App{Origin: app.ComposeOrigin{ContainerName: a.Origin.ContainerName, Labels: a.Origin.Labels}}
		part.PortRoutes = a.PortRoutes
		part.Networks = a.Networks
		part.Aliases = a.Aliases
		part.Links = a.Links
		part.Addresses = a.Addresses
		if !s.ImpliedRestart { // else it depends on whether 'up' runs in the foreground
			part.Restart = a.Restart
		}
		return part
	}
	return s.Action == Update && len(appdiff.Diff(definition(s.Have.App.WithDefaults()), definition(s.Want))) > 0
}

// setScale replaces s.Want.Scale, and brings the action and the changes up to date.
func (s *Step) setScale(to app.Scale) {
	changes := func() []app.Change {
		return appdiff.Diff(app.App{Scale: s.Have.App.WithDefaults().Scale}, app.App{Scale: s.Want.Scale})
	}
	before := changes()
	s.Want.Scale = to
	if s.Action == Create {
		return
	}

	now := changes()
	s.Changes = append(slices.DeleteFunc(s.Changes, func(c app.Change) bool { return slices.Contains(before, c) }), now...)
	s.Action = Keep
	s.SecretOnly = s.SecretOnly && len(now) == 0
	if len(s.Changes) > 0 {
		s.Action = Update
	}
}

// Recreates reports whether an existing app gets new containers.
func (s *Step) Recreates() bool {
	return s.Forced || slices.ContainsFunc(s.Changes, func(c app.Change) bool { return c.Effect == appdiff.NewContainers })
}

// HasChanges reports whether the step has anything to send to the brain.
func (s *Step) HasChanges() bool { return s.Action != Keep || s.Forced }

// IsRunning reports whether a container of the service ran before the step.
func (s *Step) IsRunning() bool {
	return slices.ContainsFunc(s.Have.Instances, func(in app.Instance) bool { return in.IsDesired(s.Have.App) && in.Started() })
}

// IsServing reports whether the service has an old version that is worth keeping until the new version works. That is
// never true of a one-shot service, where going back would run an old migration. Nor is it true of an unhealthy
// service, because a wrong health check could then never be fixed.
func (s *Step) IsServing() bool {
	return !s.OneShot && slices.ContainsFunc(s.Have.Instances, func(in app.Instance) bool {
		return in.IsDesired(s.Have.App) && in.Started() && in.Health != app.HealthUnhealthy && !in.KeepsCrashing(time.Now())
	})
}

// IsIdle reports whether the service is stopped, or has containers that have exited.
func (s *Step) IsIdle() bool {
	return s.Have.App.Stopped || slices.ContainsFunc(s.Have.Instances, func(in app.Instance) bool {
		return in.IsDesired(s.Have.App) && (in.State == app.Completed || in.State == app.Crashed)
	})
}

// DeployedDependency returns how the service a depended on b in the files from which it was deployed.
func DeployedDependency(a, b *app.App) manifest.Dependency {
	for _, d := range a.Origin.DependsOn {
		if d.Service == b.ServiceName() {
			return manifest.Dependency{App: b.Name, Condition: manifest.Condition(d.Condition), Optional: d.Optional, Restart: d.Restart}
		}
	}
	return manifest.Dependency{App: b.Name, Condition: manifest.Started}
}
