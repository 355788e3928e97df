package apply

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/appdiff"
	"lattice/app/merge"
	"lattice/apply/compose"
	"lattice/apply/manifest"
)

// UpOptions are the options that only Engine.Up looks at.
type UpOptions struct {
	Scale map[string]int // instance counts by service, overriding the files

	ForceRecreate bool // Options.Services get new containers, also if nothing has changed
	RecreateDeps  bool // the dependencies of Options.Services get new containers too
	RenewVolumes  bool // like ForceRecreate; and new containers get new anonymous volumes
	NoRecreate    bool // existing services are only scaled and started

	NoStart  bool // containers are only created
	DepsOnly bool // Options.Services are left alone: Up returns when their dependencies are ready

	Watch bool // Prepare records the state of the local files, for Engine.Watch

	AwaitHealth bool          // return only when all services run and pass their health checks, if any
	WaitTimeout time.Duration // limits AwaitHealth and the wait for each dependency; 0: no limit
	StopTimeout *app.Duration // for containers that are stopped, in place of stop_grace_period
}

// selectServices completes the steps of Compose services, drops the steps that the options don't ask for, and finds the
// orphans.
func (d *Deployment) selectServices(apps []app.Status) error {
	o := d.options
	wanted := map[string]bool{}
	for _, service := range o.Services {
		s := d.step(service)
		if s == nil {
			return &compose.NoServiceError{Service: service}
		}
		s.named = true
		wanted[s.App] = true
	}

	for _, s := range slices.Backward(d.Steps) {
		for _, before := range s.dependsOn {
			wanted[before.App] = wanted[before.App] || (wanted[s.App] && !o.NoDeps)
		}
	}

	isLeftOut := func(s Step) bool { return len(o.Services) > 0 && !wanted[s.App] }
	for _, s := range d.Steps {
		if (isLeftOut(s) || o.NoRecreate) && s.hasEditedSettings(!isLeftOut(s)) {
			d.skipped = append(d.skipped, s.App)
		}
	}

	d.Steps = slices.DeleteFunc(d.Steps, isLeftOut)
	for i := range d.Steps {
		s := &d.Steps[i]
		s.named = s.named || len(o.Services) == 0
		s.oneShot = slices.ContainsFunc(d.files.specs, func(other manifest.Spec) bool {
			return slices.ContainsFunc(other.DependsOn, func(d manifest.Dependency) bool {
				return d.App == s.App && d.Condition == manifest.Completed
			})
		})

		if k := slices.IndexFunc(apps, func(have app.Status) bool { return have.App.Name == s.App }); k >= 0 && s.Action != Create {
			s.have = apps[k]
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

	before := s.seen.LastDeclared()
	now := s.Want.LastDeclared()
	now.Image = before.Image
	now.Estimated = before.Estimated
	if isScaled || s.Want.Instances == s.seen.Instances {
		now.Instances = before.Instances
	}
	if s.impliedRestart && before.Restart == app.RestartNever { // set by an 'up' in the foreground
		now.Restart = before.Restart
	}
	return !merge.Equal(before, now)
}

// step returns the step of a Compose service, or nil.
func (d *Deployment) step(service string) *Step {
	for i, s := range d.Steps {
		if name, _ := app.SplitName(s.App); name == compose.AppName(service) && s.isApp() {
			return &d.Steps[i]
		}
	}
	return nil
}

// setReplicas applies UpOptions.Scale.
func (d *Deployment) setReplicas() error {
	for service, n := range d.options.Scale {
		s := d.step(service)
		if s == nil {
			return &compose.NoServiceError{Service: service}
		}
		if err := app.ValidateInstances(n); err != nil {
			return fmt.Errorf("scale %s: %w", service, err)
		}
		s.replicas = n
	}

	for _, s := range d.Steps {
		if name := s.Want.Origin.ContainerName; name != "" && s.replicas > 1 {
			return fmt.Errorf("the service %s can't have %d containers, because it has the container_name %s: remove that to scale it",
				s.Want.ServiceName(), s.replicas, name)
		}
	}
	return nil
}

// findOrphans adds steps that remove the apps of the set that are in no file, or else sets d.Orphans.
func (d *Deployment) findOrphans(apps []app.Status) {
	for _, s := range apps {
		switch {
		case !d.files.isOrphan(s):
		case d.options.Prune:
			d.Steps = append(d.Steps, Step{App: s.App.Name, Action: Remove, have: s})
		default:
			for i := range s.App.Instances {
				d.Orphans = append(d.Orphans, s.App.ContainerName(i))
			}
		}
	}
}

// describes reports whether an app is in the files.
func (f *Files) describes(name string) bool {
	return slices.ContainsFunc(f.specs, func(spec manifest.Spec) bool { return spec.App.Name == name })
}

// isOrphan reports whether an app belongs to the set of the files, but isn't defined in any file.
func (f *Files) isOrphan(s app.Status) bool {
	return !f.describes(s.App.Name) && s.App.Image != "" && f.owns(s.App.Name, s.App.ApplySet) && f.Compose.wouldOrphan(s)
}

// wouldOrphan reports whether an app that the active profiles lack is an orphan. A service of another profile is not, nor is
// a one-off container until it has exited.
func (p ComposeProject) wouldOrphan(s app.Status) bool {
	if s.App.Origin.OneOff {
		return !slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return in.State != app.Completed })
	}
	return !p.disables(s.App.Name)
}

// disables reports whether the files have an app in a profile that isn't active.
func (p ComposeProject) disables(name string) bool {
	return p.Files != nil && slices.ContainsFunc(p.Files.Disabled, func(service string) bool { return p.AppName(service) == name })
}

// applyUpOptions changes the steps as 'compose up' asks for. attached services don't come back after a failure unless their
// files say so.
func (d *Deployment) applyUpOptions(attached bool) {
	o := d.options
	if o.NoRecreate {
		d.secrets = slices.DeleteFunc(d.secrets, func(s secretContent) bool { return s.inUse })
	}

	for i := range d.Steps {
		s := &d.Steps[i]
		if !s.isApp() {
			continue
		}

		if s.Action == Update && o.NoRecreate {
			s.Action = Keep
			s.Want = s.have.App.WithDefaults()
			s.Changes = nil
			s.newSecret = false
			s.secretOnly = false
		}

		scale := s.Want.Scale
		if !scale.Global {
			scale.Instances = s.replicas
		}
		endsForGood := attached && s.impliedRestart && scale.Restart == s.Want.LastDeclared().Restart
		if endsForGood {
			scale.Restart = app.RestartNever
		}
		s.setScale(scale)
		if endsForGood {
			changeAsSource(&s.Want, func(scale *app.Scale, _ *app.Routing) { scale.Restart = app.RestartNever })
		}
		s.forced = (s.Action != Create && ((s.named && (o.ForceRecreate || o.RenewVolumes)) || (!s.named && o.RecreateDeps))) || s.isRedefined()
	}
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
		if !s.impliedRestart { // else it depends on whether 'up' runs in the foreground
			part.Restart = a.Restart
		}
		return part
	}
	return s.Action == Update && len(appdiff.Diff(definition(s.have.App.WithDefaults()), definition(s.Want))) > 0
}

// setScale replaces s.Want.Scale, and brings the action and the changes up to date.
func (s *Step) setScale(to app.Scale) {
	changes := func() []app.Change {
		return appdiff.Diff(app.App{Scale: s.have.App.WithDefaults().Scale}, app.App{Scale: s.Want.Scale})
	}
	before := changes()
	s.Want.Scale = to
	if s.Action == Create {
		return
	}

	now := changes()
	s.Changes = append(slices.DeleteFunc(s.Changes, func(c app.Change) bool { return slices.Contains(before, c) }), now...)
	s.Action = Keep
	s.secretOnly = s.secretOnly && len(now) == 0
	if len(s.Changes) > 0 {
		s.Action = Update
	}
}

// recreates reports whether an existing app gets new containers.
func (s *Step) recreates() bool {
	return s.forced || slices.ContainsFunc(s.Changes, func(c app.Change) bool { return c.Effect == appdiff.NewContainers })
}

// changes reports whether the step has anything to send to the brain.
func (s *Step) changes() bool { return s.Action != Keep || s.forced }

// isRunning reports whether a container of the service ran before the step.
func (s *Step) isRunning() bool {
	return slices.ContainsFunc(s.have.Instances, func(in app.Instance) bool { return in.IsDesired(s.have.App) && in.Started() })
}

// isServing reports whether the service has an old version that is worth keeping until the new version works. That is
// never true of a one-shot service, where going back would run an old migration. Nor is it true of an unhealthy
// service, because a wrong health check could then never be fixed.
func (s *Step) isServing() bool {
	return !s.oneShot && slices.ContainsFunc(s.have.Instances, func(in app.Instance) bool {
		return in.IsDesired(s.have.App) && in.Started() && in.Health != app.HealthUnhealthy && !in.KeepsCrashing(time.Now())
	})
}

// isIdle reports whether the service is stopped, or has containers that have exited.
func (s *Step) isIdle() bool {
	return s.have.App.Stopped || slices.ContainsFunc(s.have.Instances, func(in app.Instance) bool {
		return in.IsDesired(s.have.App) && (in.State == app.Completed || in.State == app.Crashed)
	})
}
