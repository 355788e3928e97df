package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/control"
	"lattice/apply/inspect"
	"lattice/apply/manifest"
	"lattice/apply/plan"
	"lattice/apply/source"
)

// Start starts the existing containers of the named services, or of all services, and of their dependencies. Only the
// options AwaitHealth and WaitTimeout are used.
func Start(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string, o plan.UpOptions) error {
	all, err := inspect.ExistingApps(ctx, e, p)
	if err != nil {
		return err
	}
	steps, err := planStart(p, all, services)
	if err != nil {
		return err
	}
	return startExisting(ctx, e, steps, o, false)
}

// Restart stops and starts the containers of the named services, or of all services. Unless noDeps is set, dependent
// services with restart: true are restarted afterwards. A non-nil timeout replaces stop_grace.
func Restart(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string, noDeps bool, timeout *app.Duration) error {
	all, err := inspect.ExistingApps(ctx, e, p)
	if err != nil {
		return err
	}
	return startExisting(ctx, e, planRestart(p, all, services, noDeps), plan.UpOptions{StopTimeout: timeout}, true)
}

// startExisting starts or restarts the apps of steps that change nothing.
func startExisting(ctx context.Context, e *apply.Env, steps []plan.Step, o plan.UpOptions, restart bool) error {
	// Plain apps have no stopped containers whose conditions could be waited for, so only their order is kept.
	if slices.ContainsFunc(steps, func(s plan.Step) bool { return !s.Want.Compose }) {
		order := app.Order{Action: app.OrderStart}
		apps := []app.Status{}
		if restart {
			order = app.Order{Action: app.OrderRestart, Timeout: o.StopTimeout}
		}
		for _, s := range steps {
			apps = append(apps, s.Have)
		}
		return control.InOrder(ctx, apps, control.DependsOn, func(s app.Status) error {
			return control.OrderAndReport(ctx, e, s, order, "", "Started")
		})
	}

	c := newConvergence(New(e), Job{Steps: steps, Options: o})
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
func existingSteps(p source.ComposeProject, all []app.Status) []plan.Step {
	all = slices.DeleteFunc(slices.Clone(all), func(s app.Status) bool {
		isScheduled := len(s.App.Origin.Schedules) > 0 // it doesn't run while it's stopped
		return s.App.Origin.OneOff || (s.App.Instances == 0 && !isScheduled)
	})
	var steps []plan.Step
	if p.Files == nil {
		for i, before := range control.WithoutCycles(len(all), func(i, j int) bool { return control.DependsOn(&all[i].App, &all[j].App) }) {
			s := plan.Step{App: all[i].App.Name, Action: plan.Keep, Want: all[i].App, Have: all[i], Replicas: all[i].App.Instances}
			for _, j := range before {
				s.DependsOn = append(s.DependsOn, plan.DeployedDependency(&all[i].App, &all[j].App))
			}
			steps = append(steps, s)
		}
		return steps
	}

	for _, spec := range p.Files.Specs {
		s := plan.Step{
			App:            spec.App.Name,
			Action:         plan.Keep,
			DependsOn:      spec.DependsOn,
			Replicas:       spec.App.Instances,
			ImpliedRestart: spec.ImpliedRestart,
		}
		if i := slices.IndexFunc(all, func(have app.Status) bool { return have.App.Name == s.App }); i >= 0 {
			s.Want = all[i].App
			s.Have = all[i]
		}
		steps = append(steps, s)
	}
	return steps
}

// closure returns the steps of the named services, or of all services, plus the steps that are transitively reachable
// through follows.
func closure(p source.ComposeProject, steps []plan.Step, services []string, follows func(from, to *plan.Step) bool) []plan.Step {
	var chosen []plan.Step
	isChosen := make([]bool, len(steps))
	add := func(wanted func(s *plan.Step) bool) {
		for i := range steps {
			if !isChosen[i] && wanted(&steps[i]) {
				isChosen[i] = true
				chosen = append(chosen, steps[i])
			}
		}
	}

	add(func(s *plan.Step) bool {
		return len(services) == 0 || slices.ContainsFunc(services, func(name string) bool { return p.AppName(name) == s.App })
	})
	for i := 0; i < len(chosen); i++ {
		from := chosen[i]
		add(func(to *plan.Step) bool { return follows(&from, to) })
	}
	return chosen
}

// needs reports whether s depends on other.
func needs(s *plan.Step, other *plan.Step) bool {
	return slices.ContainsFunc(s.DependsOn, func(d manifest.Dependency) bool { return d.App == other.App })
}

func hasNoContainers(s plan.Step) bool { return s.Want.Name == "" }

// planStart returns the steps of Start. As in Docker Compose, a service without containers is only an error if the
// whole project has no containers, or if another service waits for it to meet a condition.
func planStart(p source.ComposeProject, all []app.Status, services []string) ([]plan.Step, error) {
	every := existingSteps(p, all)
	steps := closure(p, every, services, needs)
	if !slices.ContainsFunc(all, func(s app.Status) bool { return !s.App.Origin.OneOff }) {
		missing := fmt.Errorf("no container found for project %q", p.Name)
		if i := slices.IndexFunc(steps, func(s plan.Step) bool { return s.Replicas > 0 }); i >= 0 {
			name, _ := app.SplitName(steps[i].App)
			missing = fmt.Errorf("service %q has no container to start", name)
		}
		return nil, &apply.Failure{Kind: apply.Failed, Err: missing, Hint: "'compose up' creates and starts the containers"}
	}

	for i, s := range steps {
		for _, d := range s.DependsOn {
			j := slices.IndexFunc(steps, func(o plan.Step) bool { return o.App == d.App })
			if j < 0 || d.Condition == manifest.Started {
				continue
			}
			steps[j].OneShot = steps[j].OneShot || d.Condition == manifest.Completed
			isPlainApp := !hasNoContainers(s) && !s.Want.Compose
			if hasNoContainers(steps[j]) && steps[j].Replicas > 0 && !d.Optional && !isPlainApp {
				return nil, apply.Fail(apply.Failed, fmt.Errorf("%s is missing dependency %s", steps[i].App, d.App))
			}
		}
	}

	return slices.DeleteFunc(steps, hasNoContainers), nil
}

// planRestart returns the steps of Restart. They only wait for dependencies with restart: true.
func planRestart(p source.ComposeProject, all []app.Status, services []string, noDeps bool) []plan.Step {
	steps := existingSteps(p, all)
	for i := range steps {
		s := &steps[i]
		s.DependsOn = slices.DeleteFunc(slices.Clone(s.DependsOn), func(d manifest.Dependency) bool { return !d.Restart })
		s.ImpliedRestart = false // the exit that is ordered is no failure
	}
	return slices.DeleteFunc(closure(p, steps, services, func(from, to *plan.Step) bool {
		return !noDeps && needs(to, from)
	}), hasNoContainers)
}

// StartAll starts a project's stopped apps. Compose services start as with 'compose start', after the other apps.
func StartAll(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
	var others []app.Status
	var services []string
	for _, s := range p.Apps {
		switch a := s.App; {
		case a.Origin.OneOff:
		case a.Compose && a.ApplySet != "":
			services = append(services, a.ServiceName())
		case a.Stopped:
			others = append(others, s)
		}
	}

	err := control.InOrder(ctx, others, control.DependsOn, func(s app.Status) error {
		return control.OrderAndReport(ctx, e, s, app.Order{Action: app.OrderStart}, "Starting", "Started")
	})
	if len(services) == 0 {
		return err
	}
	return errors.Join(err, Start(ctx, e, source.ComposeProject{Name: p.Name}, services, plan.UpOptions{}))
}

// StartAndAwait is StartAll, but returns when each app is ready or has completed.
func StartAndAwait(ctx context.Context, e *apply.Env, p inspect.ProjectContents) error {
	if err := StartAll(ctx, e, p); err != nil {
		return err
	}

	atOnce := func(_, _ *app.App) bool { return false }
	return control.InOrder(ctx, p.Apps, atOnce, func(s app.Status) error {
		if s.App.Stopped && !s.App.Compose { // its start has waited already, which takes seconds without a health check
			return nil
		}
		_, err := await.Ready(ctx, e, s.App.Name, s)
		return err
	})
}
