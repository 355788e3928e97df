package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply/manifest"
)

// Start starts the existing containers of the named services, or of all services, and of their dependencies. Only the
// options AwaitHealth and WaitTimeout are used.
func (e *Engine) Start(ctx context.Context, p ComposeProject, services []string, o UpOptions) error {
	all, err := e.existing(ctx, p)
	if err != nil {
		return err
	}
	steps, err := planStart(p, all, services)
	if err != nil {
		return err
	}
	return e.startExisting(ctx, steps, o, false)
}

// Restart stops and starts the containers of the named services, or of all services. Unless noDeps is set, dependent
// services with restart: true are restarted afterwards. A non-nil timeout replaces stop_grace.
func (e *Engine) Restart(ctx context.Context, p ComposeProject, services []string, noDeps bool, timeout *app.Duration) error {
	all, err := e.existing(ctx, p)
	if err != nil {
		return err
	}
	return e.startExisting(ctx, planRestart(p, all, services, noDeps), UpOptions{StopTimeout: timeout}, true)
}

// startExisting starts or restarts the apps of steps that change nothing.
func (e *Engine) startExisting(ctx context.Context, steps []Step, o UpOptions, restart bool) error {
	if slices.ContainsFunc(steps, func(s Step) bool { return !s.Want.Compose }) { // an earlier version has deployed the project
		order := app.Order{Action: app.OrderStart}
		apps := []app.Status{}
		if restart {
			order = app.Order{Action: app.OrderRestart, Timeout: o.StopTimeout}
		}
		for _, s := range steps {
			apps = append(apps, s.have)
		}
		return inOrder(ctx, apps, dependsOn, func(s app.Status) error { return e.orderAndReport(ctx, s, order, "", "Started") })
	}

	c := newConvergence(e, &Deployment{Steps: steps, options: Options{UpOptions: o}}, false)
	c.restarting = restart
	c.run(ctx)
	_, failed := c.results()
	if err := ctx.Err(); err != nil {
		return err
	}
	return errors.Join(failed...)
}

// existingSteps returns a no-op step for each service in the files or, without files, for each existing service.
// Services without containers have no Want. The steps have no cycle of dependencies.
func existingSteps(p ComposeProject, all []app.Status) []Step {
	all = slices.DeleteFunc(slices.Clone(all), func(s app.Status) bool { return s.App.Origin.OneOff || s.App.Instances == 0 })
	var steps []Step
	if p.Files == nil {
		for i, before := range withoutCycles(len(all), func(i, j int) bool { return dependsOn(&all[i].App, &all[j].App) }) {
			s := Step{App: all[i].App.Name, Action: Keep, Want: all[i].App, have: all[i], replicas: all[i].App.Instances}
			for _, j := range before {
				s.dependsOn = append(s.dependsOn, deployedDependency(&all[i].App, &all[j].App))
			}
			steps = append(steps, s)
		}
		return steps
	}

	for _, spec := range p.Files.Specs {
		s := Step{App: spec.App.Name, Action: Keep, dependsOn: spec.DependsOn, replicas: spec.App.Instances, impliedRestart: spec.ImpliedRestart}
		if i := slices.IndexFunc(all, func(have app.Status) bool { return have.App.Name == s.App }); i >= 0 {
			s.Want = all[i].App
			s.have = all[i]
		}
		steps = append(steps, s)
	}
	return steps
}

// deployedDependency returns how the service a depended on b in the files from which it was deployed.
func deployedDependency(a, b *app.App) manifest.Dependency {
	for _, d := range a.Origin.DependsOn {
		if d.Service == b.ServiceName() {
			return manifest.Dependency{App: b.Name, Condition: manifest.Condition(d.Condition), Optional: d.Optional, Restart: d.Restart}
		}
	}
	return manifest.Dependency{App: b.Name, Condition: manifest.Started}
}

// closure returns the steps of the named services, or of all services, plus the steps that are transitively reachable
// through follows.
func closure(p ComposeProject, steps []Step, services []string, follows func(from, to *Step) bool) []Step {
	var chosen []Step
	add := func(wanted func(s *Step) bool) {
		for _, s := range steps {
			if wanted(&s) && !slices.ContainsFunc(chosen, func(o Step) bool { return o.App == s.App }) {
				chosen = append(chosen, s)
			}
		}
	}

	add(func(s *Step) bool {
		return len(services) == 0 || slices.ContainsFunc(services, func(name string) bool { return p.AppName(name) == s.App })
	})
	for i := 0; i < len(chosen); i++ {
		from := chosen[i]
		add(func(to *Step) bool { return follows(&from, to) })
	}
	return chosen
}

// needs reports whether s depends on other.
func (s *Step) needs(other *Step) bool {
	return slices.ContainsFunc(s.dependsOn, func(d manifest.Dependency) bool { return d.App == other.App })
}

func (s Step) hasNoContainers() bool { return s.Want.Name == "" }

// planStart returns the steps of Start. As in Docker Compose, a service without containers is only an error if the
// whole project has no containers, or if another service waits for it to meet a condition.
func planStart(p ComposeProject, all []app.Status, services []string) ([]Step, error) {
	every := existingSteps(p, all)
	steps := closure(p, every, services, (*Step).needs)
	if !slices.ContainsFunc(all, func(s app.Status) bool { return !s.App.Origin.OneOff }) {
		missing := fmt.Errorf("no container found for project %q", p.Name)
		if i := slices.IndexFunc(steps, func(s Step) bool { return s.replicas > 0 }); i >= 0 {
			name, _ := app.SplitName(steps[i].App)
			missing = fmt.Errorf("service %q has no container to start", name)
		}
		return nil, &Failure{Kind: Failed, Err: missing, Hint: "'compose up' creates and starts the containers"}
	}

	for i, s := range steps {
		for _, d := range s.dependsOn {
			j := slices.IndexFunc(steps, func(o Step) bool { return o.App == d.App })
			if j < 0 || d.Condition == manifest.Started {
				continue
			}
			steps[j].oneShot = steps[j].oneShot || d.Condition == manifest.Completed
			wasTask := d.Condition == manifest.Completed && !s.hasNoContainers() && !s.Want.Compose // see takeOverTask
			if steps[j].hasNoContainers() && steps[j].replicas > 0 && !d.Optional && !wasTask {
				return nil, fail(Failed, fmt.Errorf("%s is missing dependency %s", steps[i].App, d.App))
			}
		}
	}

	return slices.DeleteFunc(steps, Step.hasNoContainers), nil
}

// planRestart returns the steps of Restart. They only wait for dependencies with restart: true.
func planRestart(p ComposeProject, all []app.Status, services []string, noDeps bool) []Step {
	steps := existingSteps(p, all)
	for i := range steps {
		s := &steps[i]
		s.dependsOn = slices.DeleteFunc(slices.Clone(s.dependsOn), func(d manifest.Dependency) bool { return !d.Restart })
		s.impliedRestart = false // the exit that is ordered is no failure
	}
	return slices.DeleteFunc(closure(p, steps, services, func(from, to *Step) bool { return !noDeps && to.needs(from) }), Step.hasNoContainers)
}
