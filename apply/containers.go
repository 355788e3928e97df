package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/app"
)

// Order gives an order to the containers of a Compose service, and returns the service's status once the order is
// carried out. After a start, the processes have run, but need not be healthy, and may have ended again.
func (e *Engine) Order(ctx context.Context, name string, o app.Order) (app.Status, error) {
	a, err := e.Brain.Order(ctx, name, o)
	if errors.Is(err, app.ErrInvalid) && o.Validate() == nil && (o.Starts() || o.Stops()) {
		if s, statusErr := e.Brain.App(ctx, name); statusErr == nil && !s.App.Compose {
			return e.orderOldService(ctx, s.App, o)
		}
	}
	if err != nil {
		return app.Status{}, err
	}

	c := orderCondition{Order: o, number: a.Orders.Last}
	limit := e.timeout() + time.Duration(*cmp.Or(o.Timeout, &a.StopGrace))
	s, err := e.awaitStatus(ctx, name, limit, c.check)
	if errors.Is(err, context.DeadlineExceeded) {
		err = &Failure{Kind: Failed, Err: fmt.Errorf("%s did not %s within %v", name, o.Action, limit), Details: pendingInstances(s, time.Now())}
	}
	return s, err
}

// orderOldService starts, stops or restarts a service that an earlier version has deployed. Its containers are replaced.
func (e *Engine) orderOldService(ctx context.Context, a app.App, o app.Order) (app.Status, error) {
	if o.Action == app.OrderRestart && !a.Stopped {
		a, err := e.Brain.Restart(ctx, a.Name, -1)
		if err != nil {
			return app.Status{}, err
		}
		return e.AwaitRollout(ctx, a.Name, a.Revision)
	}

	if _, err := e.Brain.SetStopped(ctx, a.Name, o.Stops()); err != nil {
		return app.Status{}, err
	}
	if o.Stops() {
		return e.AwaitStopped(ctx, a.Name)
	}
	return e.AwaitReady(ctx, a.Name, app.Status{})
}

// An orderCondition is met when all containers have carried out an order.
type orderCondition struct {
	app.Order
	number       uint64 // see app.Orders
	placement    readyCondition
	waitingSince time.Time // since when a container has been waiting for the network of another
}

func (c *orderCondition) check(s app.Status, now time.Time) (done bool, err error) {
	switch {
	case c.Stops():
		return isStopped(s) || s.App.Orders.Start > c.number, nil
	case c.Starts() && s.App.Stopped:
		return false, fail(Failed, fmt.Errorf("%s was stopped in the meantime", s.App.Name))
	case c.Starts():
		return c.checkStarted(s, now)
	}

	return !slices.ContainsFunc(s.Instances, func(in app.Instance) bool {
		return in.GUID != "" && in.IsKept() && in.Order < c.number && !in.Stray
	}), nil
}

// checkStarted reports whether each index has a container that has been started.
func (c *orderCondition) checkStarted(s app.Status, now time.Time) (done bool, err error) {
	if err := c.placement.placementError(s, now); err != nil {
		return false, err
	}

	started := map[int]bool{}
	for _, in := range s.Instances {
		switch {
		case !in.IsDesired(s.App), in.State == app.Unclaimed:
		case in.State == app.Claimed && in.Cause == app.CauseNetwork:
			c.waitingSince = cmp.Or(c.waitingSince, now)
			if now.Sub(c.waitingSince) > placementGrace {
				return false, fail(Failed, fmt.Errorf("%s can't be started: it is %s", s.App.ContainerName(in.Index), in.Reason))
			}
		case in.State == app.Claimed, in.State == app.Completed && !isCurrent(in.Revision, s.App):
		case in.IsKept() && in.StartedAt.IsZero():
			return false, fail(Failed, fmt.Errorf("%s can't be started: %s", s.App.ContainerName(in.Index), in.Reason))
		default:
			started[in.Index] = true
		}
	}

	return len(started) == s.App.DesiredInstances(), hookError(s)
}

// isStopped reports whether a stopped app has no process.
func isStopped(s app.Status) bool {
	return !slices.ContainsFunc(s.Instances, func(in app.Instance) bool {
		return !in.Stray && !(s.App.Compose && (in.State == app.Completed || in.State == app.Unclaimed))
	})
}

// StopServices stops services in reverse dependency order, continuing after a failure. A non-nil timeout replaces their
// stop_grace.
func (e *Engine) StopServices(ctx context.Context, services []app.Status, timeout *app.Duration) error {
	return inOrder(ctx, services, dependsOnReversed, func(s app.Status) error { return e.stopService(ctx, s, timeout) })
}

func (e *Engine) stopService(ctx context.Context, s app.Status, timeout *app.Duration) error {
	if s.App.Stopped && isStopped(s) {
		return nil
	}
	err := e.orderAndReport(ctx, s, app.Order{Action: app.OrderStop, Timeout: timeout}, "Stopping", "Stopped")
	if errors.Is(err, app.ErrNotFound) {
		return nil
	}
	return err
}

// orderAndReport is Order with a line for each container before and after.
func (e *Engine) orderAndReport(ctx context.Context, s app.Status, o app.Order, doing, done string) error {
	e.reportContainers(s.App, doing)
	var err error
	if !s.App.Compose && o.Action == app.OrderStart { // a refused order would be an event
		_, err = e.orderOldService(ctx, s.App, o)
	} else {
		_, err = e.Order(ctx, s.App.Name, o)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", o.Action, s.App.ServiceName(), err)
	}
	e.reportContainers(s.App, done)
	return nil
}

// reportContainers reports the state of a's containers in Docker Compose's words, unless state is empty.
func (e *Engine) reportContainers(a app.App, state string) {
	if e.Brief && (state == "Creating" || state == "Removing" || state == "Killing") {
		return
	}
	for i := 0; i < a.Instances && state != ""; i++ {
		e.Progress.Info(" Container %s %s", a.ContainerName(i), state)
	}
}

// RemoveServices stops services as StopServices does, then removes the services and waits until their containers are
// gone. With anonymous, their anonymous volumes are deleted too. Other volumes are never deleted.
func (e *Engine) RemoveServices(ctx context.Context, services []app.Status, timeout *app.Duration, anonymous bool) error {
	var volumes []app.VolumeStatus
	if anonymous {
		var err error
		if volumes, err = e.Brain.Volumes(ctx); err != nil {
			return fmt.Errorf("list the volumes: %w", err)
		}
	}

	errs := make([]error, len(services)+1)
	var removing sync.WaitGroup
	errs[len(services)] = inOrder(ctx, services, dependsOnReversed, func(s app.Status) error {
		if err := e.stopService(ctx, s, timeout); err != nil {
			return err
		}
		i := slices.IndexFunc(services, func(o app.Status) bool { return o.App.Name == s.App.Name })
		removing.Go(func() { errs[i] = e.removeService(ctx, s.App, volumes) })
		return nil
	})
	removing.Wait()
	return errors.Join(errs...)
}

// removeService removes a stopped service, and any of the service's anonymous volumes that are listed in volumes.
func (e *Engine) removeService(ctx context.Context, a app.App, volumes []app.VolumeStatus) error {
	e.reportContainers(a, "Removing")
	err := e.Brain.RemoveApp(ctx, a.Name, false)
	if err == nil {
		_, err = e.awaitStatus(ctx, a.Name, e.timeout(), func(s app.Status, _ time.Time) (bool, error) { return len(s.Instances) == 0, nil })
	}
	if err != nil && !errors.Is(err, app.ErrNotFound) {
		return fmt.Errorf("remove %s: %w", a.ServiceName(), err)
	}

	e.reportContainers(a, "Removed")
	for _, v := range volumes {
		mounted := slices.Contains(v.Apps, a.Name) && (v.Index < a.Instances || a.Global) // others belonged to earlier containers
		if !mounted || !v.IsAnonymous() || v.Removing {
			continue
		}
		if err := e.Brain.RemoveVolume(ctx, v.ID); err != nil && !errors.Is(err, app.ErrNotFound) {
			return fmt.Errorf("remove volume %s: %w", v.VolumeKey, err)
		}
	}
	return nil
}

// dependsOn reports whether the service a depends on b, as deployed.
func dependsOn(a, b *app.App) bool {
	name, project := app.SplitName(b.Name)
	isListed := project == app.ProjectOf(a.Name) && slices.Contains(a.StopBefore, name)
	isBound := b.IsService() && slices.Contains(a.BoundServices(), b.Name)
	return isListed || isBound || a.NetworkOwner() == b.Name
}

func dependsOnReversed(a, b *app.App) bool { return dependsOn(b, a) }

// inOrder calls do for all services concurrently, except that the call for a begins only after the call for b has
// returned if waitsFor(a, b). Waits that would close a cycle are left out. inOrder continues after a failure, until ctx
// is done.
func inOrder(ctx context.Context, services []app.Status, waitsFor func(a, b *app.App) bool, do func(app.Status) error) error {
	done := make([]chan struct{}, len(services))
	errs := make([]error, len(services))
	for i := range done {
		done[i] = make(chan struct{})
	}

	var all sync.WaitGroup
	for i, before := range withoutCycles(len(services), func(i, j int) bool { return waitsFor(&services[i].App, &services[j].App) }) {
		all.Go(func() {
			defer close(done[i])
			for _, j := range before {
				<-done[j]
			}
			if ctx.Err() == nil {
				errs[i] = do(services[i])
			}
		})
	}
	all.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}
	return errors.Join(errs...)
}

// withoutCycles returns the adjacency lists of a graph with n nodes, omitting edges that close a cycle.
func withoutCycles(n int, edge func(from, to int) bool) [][]int {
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
