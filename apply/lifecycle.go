package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// The commands in this file act on the existing containers of a Compose project. No container is created, so changes in
// the files have no effect.

// existing returns the apps of a project, including orphans and one-off containers.
func (e *Engine) existing(ctx context.Context, p ComposeProject) ([]app.Status, error) {
	apps, err := e.Brain.Apps(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the services: %w", err)
	}
	return slices.DeleteFunc(apps, func(s app.Status) bool { return s.App.ApplySet == "" || app.ProjectOf(s.App.Name) != p.Name }), nil
}

// launchTimeout is how long a command waits for containers that are being started.
const launchTimeout = 10 * time.Second

// awaitLaunches waits until no container of the chosen services is being started, and updates their statuses in place. A container's
// first output can overtake its cell's report, and a script that has seen the output expects to find the container running.
// A service that takes longer than launchTimeout, or is removed meanwhile, keeps the status that it had.
func (e *Engine) awaitLaunches(ctx context.Context, chosen []app.Status) error {
	isLaunching := func(s app.Status) bool { return slices.ContainsFunc(s.Instances, app.Instance.Launching) }
	hasLaunched := func(s app.Status, _ time.Time) (bool, error) { return !isLaunching(s), nil }
	deadline := time.Now().Add(launchTimeout)

	for i, s := range chosen {
		if !isLaunching(s) {
			continue
		}

		now, err := e.awaitStatus(ctx, s.App.Name, time.Until(deadline), hasLaunched)
		switch {
		case err == nil:
			chosen[i] = now
		case !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, app.ErrNotFound):
			return fmt.Errorf("wait for %s to start: %w", s.App.Name, err)
		}
	}
	return nil
}

// chooses reports whether a command for the given services applies to a, which is a service or a one-off container. An
// empty list selects all services of p.
func (p ComposeProject) chooses(services []string, a *app.App) bool {
	name := p.AppName(a.ServiceName())
	if len(services) == 0 {
		return p.Has(name)
	}
	return slices.ContainsFunc(services, func(service string) bool { return p.AppName(service) == name })
}

// hasContainer reports whether a service has a container in one of Docker's states.
func hasContainer(s app.Status, states ...string) bool {
	return slices.ContainsFunc(s.Instances, func(in app.Instance) bool { return !in.Stray && slices.Contains(states, in.ContainerState()) })
}

// isLive reports whether a service has a container that Docker lists without --all.
func isLive(s app.Status) bool {
	return hasContainer(s, app.ContainerRunning, app.ContainerPaused, app.ContainerRestarting)
}

// StopProject is like StopServices for the named services of a project, or all services. One-off containers keep
// running.
func (e *Engine) StopProject(ctx context.Context, p ComposeProject, services []string, timeout *app.Duration) error {
	all, err := e.existing(ctx, p)
	if err != nil {
		return err
	}

	return inOrder(ctx, all, dependsOnReversed, func(s app.Status) error { // of all, because the order may run through others
		if s.App.Origin.OneOff || !p.chooses(services, &s.App) {
			return nil
		}
		return e.stopService(ctx, s, timeout)
	})
}

// Kill sends a signal to the running containers, including one-off containers, of the named services, or of all
// services. With orphans, services that aren't in the files are signaled too. found reports whether any container was
// running.
func (e *Engine) Kill(ctx context.Context, p ComposeProject, services []string, signal string, orphans bool) (found bool, err error) {
	all, err := e.existing(ctx, p)
	if err != nil {
		return false, err
	}

	takesAll := orphans && len(services) == 0
	all = slices.DeleteFunc(all, func(s app.Status) bool { return !takesAll && !p.chooses(services, &s.App) })
	if err := e.awaitLaunches(ctx, all); err != nil {
		return false, err
	}

	all = slices.DeleteFunc(all, func(s app.Status) bool { return !isLive(s) })
	if len(all) == 0 {
		return false, nil
	}

	return true, inOrder(ctx, all, unordered, func(s app.Status) error {
		return e.orderAndReport(ctx, s, app.Order{Action: app.OrderKill, Signal: signal}, "Killing", "Killed")
	})
}

// Pause freezes or resumes the containers of the named services, or of all services. A container that is already in the
// requested state causes an error.
func (e *Engine) Pause(ctx context.Context, p ComposeProject, services []string, paused bool) error {
	all, err := e.existing(ctx, p)
	if err != nil {
		return err
	}

	all = slices.DeleteFunc(all, func(s app.Status) bool { return s.App.Origin.OneOff || !p.chooses(services, &s.App) })
	if err := e.awaitLaunches(ctx, all); err != nil {
		return err
	}

	o := app.Order{Action: app.OrderPause}
	from := app.ContainerRunning
	done := "Paused"
	if !paused {
		o = app.Order{Action: app.OrderUnpause}
		from = app.ContainerPaused
		done = "Unpaused"
	}

	return inOrder(ctx, all, unordered, func(s app.Status) error {
		switch {
		case !isLive(s):
			return nil
		case !hasContainer(s, from) && !paused:
			return fail(Failed, fmt.Errorf("container %s is not paused", s.App.ContainerName(0)))
		case !hasContainer(s, from) && hasContainer(s, app.ContainerPaused):
			return fail(Failed, fmt.Errorf("container %s is already paused", s.App.ContainerName(0)))
		}

		now, err := e.Order(ctx, s.App.Name, o)
		if err == nil && (hasContainer(now, app.ContainerPaused) != paused) {
			err = fail(Failed, fmt.Errorf("can't %s %s: '%s logs %[2]s' shows what it is doing", o.Action, s.App.Name, e.program()))
		}
		if err == nil {
			e.reportContainers(s.App, done)
		}
		return err
	})
}

func unordered(_, _ *app.App) bool { return false }

// Removable returns the services that have no running container. A non-empty services list limits the search.
func (e *Engine) Removable(ctx context.Context, p ComposeProject, services []string) ([]app.Status, error) {
	all, err := e.existing(ctx, p)
	return slices.DeleteFunc(all, func(s app.Status) bool {
		if s.App.Origin.OneOff || !p.chooses(services, &s.App) || s.App.Instances == 0 {
			return true
		}
		if isLive(s) && hasContainer(s, app.ContainerExited) {
			e.Progress.Warn("the containers of %s that have exited are kept, because others still run", s.App.ServiceName())
		}
		return !isStopped(s) || (!s.App.Stopped && !hasContainer(s, app.ContainerExited, app.ContainerCreated))
	}), err
}
