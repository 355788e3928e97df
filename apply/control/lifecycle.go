package control

import (
	"context"
	"fmt"
	"slices"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/inspect"
	"lattice/apply/source"
)

// StopProject is like StopServices for the named services of a project, or all services. One-off containers keep
// running.
func StopProject(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string, timeout *app.Duration) error {
	all, err := inspect.ExistingApps(ctx, e, p)
	if err != nil {
		return err
	}

	return InOrder(ctx, all, dependsOnReversed, func(s app.Status) error { // of all, because the order may run through others
		if s.App.Origin.OneOff || !p.Chooses(services, &s.App) {
			return nil
		}
		return stopService(ctx, e, s, timeout)
	})
}

// Kill sends a signal to the running containers, including one-off containers, of the named services, or of all
// services. With orphans, services that aren't in the files are signaled too. found reports whether any container was
// running.
func Kill(
	ctx context.Context, e *apply.Env, p source.ComposeProject, services []string, signal string, orphans bool,
) (found bool, err error) {
	all, err := inspect.ExistingApps(ctx, e, p)
	if err != nil {
		return false, err
	}

	takesAll := orphans && len(services) == 0
	all = slices.DeleteFunc(all, func(s app.Status) bool { return !takesAll && !p.Chooses(services, &s.App) })
	if err := await.Launches(ctx, e, all); err != nil {
		return false, err
	}

	all = slices.DeleteFunc(all, func(s app.Status) bool { return !inspect.IsLive(s) })
	if len(all) == 0 {
		return false, nil
	}

	return true, InOrder(ctx, all, unordered, func(s app.Status) error {
		return OrderAndReport(ctx, e, s, app.Order{Action: app.OrderKill, Signal: signal}, "Killing", "Killed")
	})
}

// Pause freezes or resumes the containers of the named services, or of all services. A container that is already in the
// requested state causes an error.
func Pause(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string, paused bool) error {
	all, err := inspect.ExistingApps(ctx, e, p)
	if err != nil {
		return err
	}

	all = slices.DeleteFunc(all, func(s app.Status) bool { return s.App.Origin.OneOff || !p.Chooses(services, &s.App) })
	if err := await.Launches(ctx, e, all); err != nil {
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

	return InOrder(ctx, all, unordered, func(s app.Status) error {
		switch {
		case !inspect.IsLive(s):
			return nil
		case !inspect.HasContainer(s, from) && !paused:
			return apply.Fail(apply.Failed, fmt.Errorf("container %s is not paused", s.App.ContainerName(0)))
		case !inspect.HasContainer(s, from) && inspect.HasContainer(s, app.ContainerPaused):
			return apply.Fail(apply.Failed, fmt.Errorf("container %s is already paused", s.App.ContainerName(0)))
		}

		now, err := Order(ctx, e, s.App.Name, o)
		if err != nil {
			return err
		}
		if inspect.HasContainer(now, app.ContainerPaused) != paused {
			return apply.Fail(apply.Failed, fmt.Errorf("can't %s %s: '%s logs %[2]s' shows what it is doing", o.Action, s.App.Name, e.ProgramName()))
		}
		e.ReportContainers(s.App, done)
		return nil
	})
}

func unordered(_, _ *app.App) bool { return false }

// Removable returns the services that have no running container. A non-empty services list limits the search.
func Removable(ctx context.Context, e *apply.Env, p source.ComposeProject, services []string) ([]app.Status, error) {
	all, err := inspect.ExistingApps(ctx, e, p)
	return slices.DeleteFunc(all, func(s app.Status) bool {
		if s.App.Origin.OneOff || !p.Chooses(services, &s.App) || s.App.Instances == 0 {
			return true
		}
		if inspect.IsLive(s) && inspect.HasContainer(s, app.ContainerExited) {
			e.Progress.Warn("the containers of %s that have exited are kept, because others still run", s.App.ServiceName())
		}
		return !await.IsStopped(s) || (!s.App.Stopped && !inspect.HasContainer(s, app.ContainerExited, app.ContainerCreated))
	}), err
}
