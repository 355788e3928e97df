// Package control stops, signals and removes services and projects that exist. It needs no plan, and only the API. Starting services
// is left to package execute, because that follows their dependencies as a deploy does.
package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
)

// Order gives an order to the containers of a Compose service, and returns the service's status once the order is
// carried out. After a start, the processes have run, but need not be healthy, and may have ended again.
func Order(ctx context.Context, e *apply.Env, name string, o app.Order) (app.Status, error) {
	a, err := e.Brain.Order(ctx, name, o)
	if errors.Is(err, app.ErrInvalid) && o.Validate() == nil && (o.Starts() || o.Stops()) {
		if s, statusErr := e.Brain.App(ctx, name); statusErr == nil && !s.App.Compose {
			return orderPlainApp(ctx, e, s.App, o)
		}
	}
	if err != nil {
		return app.Status{}, err
	}

	return await.Order(ctx, e, name, a, o)
}

// orderPlainApp starts, stops or restarts an app that isn't a Compose service. Its containers are replaced.
func orderPlainApp(ctx context.Context, e *apply.Env, a app.App, o app.Order) (app.Status, error) {
	if o.Action == app.OrderRestart && !a.Stopped {
		a, err := e.Brain.Restart(ctx, a.Name, -1)
		if err != nil {
			return app.Status{}, err
		}
		return await.Rollout(ctx, e, a.Name, a.Revision)
	}

	if _, err := e.Brain.SetStopped(ctx, a.Name, o.Stops()); err != nil {
		return app.Status{}, err
	}
	if o.Stops() {
		return await.Stopped(ctx, e, a.Name)
	}
	return await.Ready(ctx, e, a.Name, app.Status{})
}

// StopServices stops services in reverse dependency order, continuing after a failure. A non-nil timeout replaces their
// stop_grace.
func StopServices(ctx context.Context, e *apply.Env, services []app.Status, timeout *app.Duration) error {
	return InOrder(ctx, services, dependsOnReversed, func(s app.Status) error { return stopService(ctx, e, s, timeout) })
}

func stopService(ctx context.Context, e *apply.Env, s app.Status, timeout *app.Duration) error {
	if s.App.Stopped && await.IsStopped(s) {
		return nil
	}
	err := OrderAndReport(ctx, e, s, app.Order{Action: app.OrderStop, Timeout: timeout}, "Stopping", "Stopped")
	if errors.Is(err, app.ErrNotFound) {
		return nil
	}
	return err
}

// OrderAndReport is Order with a line for each container before and after.
func OrderAndReport(ctx context.Context, e *apply.Env, s app.Status, o app.Order, doing, done string) error {
	e.ReportContainers(s.App, doing)
	var err error
	if !s.App.Compose && o.Action == app.OrderStart { // a refused order would be an event
		_, err = orderPlainApp(ctx, e, s.App, o)
	} else {
		_, err = Order(ctx, e, s.App.Name, o)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", o.Action, s.App.ServiceName(), err)
	}
	e.ReportContainers(s.App, done)
	return nil
}

// RemoveServices stops services as StopServices does, then removes the services and waits until their containers are
// gone. With anonymous, their anonymous volumes are deleted too. Other volumes are never deleted.
func RemoveServices(ctx context.Context, e *apply.Env, services []app.Status, timeout *app.Duration, anonymous bool) error {
	var volumes []app.VolumeStatus
	if anonymous {
		var err error
		if volumes, err = e.Brain.Volumes(ctx); err != nil {
			return fmt.Errorf("list the volumes: %w", err)
		}
	}

	errs := make([]error, len(services)+1)
	var removing sync.WaitGroup
	errs[len(services)] = InOrder(ctx, services, dependsOnReversed, func(s app.Status) error {
		if err := stopService(ctx, e, s, timeout); err != nil {
			return err
		}
		i := slices.IndexFunc(services, func(o app.Status) bool { return o.App.Name == s.App.Name })
		removing.Go(func() { errs[i] = removeService(ctx, e, s.App, volumes) })
		return nil
	})
	removing.Wait()
	return errors.Join(errs...)
}

// removeService removes a stopped service, and any of the service's anonymous volumes that are listed in volumes.
func removeService(ctx context.Context, e *apply.Env, a app.App, volumes []app.VolumeStatus) error {
	e.ReportContainers(a, "Removing")
	if err := removeAndWait(ctx, e, a.Name); apply.IgnoreNotFound(err) != nil {
		return fmt.Errorf("remove %s: %w", a.ServiceName(), err)
	}

	e.ReportContainers(a, "Removed")
	remove := e.Brain.RemoveVolume
	if a.Origin.OneOff {
		remove = e.Brain.PurgeVolume
	}
	for _, v := range volumes {
		mounted := slices.Contains(v.Apps, a.Name) && (v.Index < a.Instances || a.Global) // others belonged to earlier containers
		if !mounted || !v.IsAnonymous() || v.Removing {
			continue
		}
		if err := remove(ctx, v.ID); err != nil && !errors.Is(err, app.ErrNotFound) {
			return fmt.Errorf("remove volume %s: %w", v.VolumeKey, err)
		}
	}
	return nil
}

// removeAndWait removes an app, and waits until its instances are gone.
func removeAndWait(ctx context.Context, e *apply.Env, name string) error {
	if err := e.Brain.RemoveApp(ctx, name, false); err != nil {
		return err
	}
	_, err := await.Status(ctx, e, name, e.WaitLimit(), func(s app.Status, _ time.Time) (bool, error) { return len(s.Instances) == 0, nil })
	return err
}

// DependsOn reports whether the service a depends on b, as deployed.
func DependsOn(a, b *app.App) bool {
	name, project := app.SplitName(b.Name)
	isListed := project == app.ProjectOf(a.Name) && slices.Contains(a.StopBefore, name)
	isBound := b.IsDatabase() && slices.Contains(a.BoundServices(), b.Name)
	return isListed || isBound || a.NetworkOwner() == b.Name
}

func dependsOnReversed(a, b *app.App) bool { return DependsOn(b, a) }

// InOrder calls do for all services concurrently, except that the call for a begins only after the call for b has
// returned if waitsFor(a, b). Waits that would close a cycle are left out. InOrder continues after a failure, until ctx
// is done.
func InOrder(ctx context.Context, services []app.Status, waitsFor func(a, b *app.App) bool, do func(app.Status) error) error {
	done := make([]chan struct{}, len(services))
	errs := make([]error, len(services))
	for i := range done {
		done[i] = make(chan struct{})
	}

	var all sync.WaitGroup
	for i, before := range WithoutCycles(len(services), func(i, j int) bool { return waitsFor(&services[i].App, &services[j].App) }) {
		all.Go(func() {
			defer close(done[i])
			for _, j := range before {
				<-done[j]
			}
			if ctx.Err() == nil {
				errs[i] = apply.Guard(func() error { return do(services[i]) })
			}
		})
	}
	all.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}
	return errors.Join(errs...)
}

// WithoutCycles returns the adjacency lists of a graph with n nodes, omitting edges that close a cycle.
func WithoutCycles(n int, edge func(from, to int) bool) [][]int {
	edges := make([][]int, n)
	entered := make([]bool, n)
	left := make([]bool, n)
	var visit func(i int)

	visit = func(i int) {
		if entered[i] {
			return
		}

		entered[i] = true
		for j := range n {
			if edge(i, j) {
				visit(j)
				if left[j] {
					edges[i] = append(edges[i], j)
				}
			}
		}
		left[i] = true
	}

	for i := range n {
		visit(i)
	}
	return edges
}
