package await

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/apply"
)

// Order waits until the containers of a service have carried out an order. a is the app as the brain has returned it for the order.
func Order(ctx context.Context, e *apply.Env, name string, a app.App, o app.Order) (app.Status, error) {
	c := orderCondition{Order: o, number: a.Orders.Last}
	limit := e.WaitLimit() + time.Duration(*cmp.Or(o.Timeout, &a.StopGrace))
	s, err := Status(ctx, e, name, limit, c.check)
	if errors.Is(err, context.DeadlineExceeded) {
		err = &apply.Failure{
			Kind:    apply.Failed,
			Err:     fmt.Errorf("%s did not %s within %v", name, o.Action, limit),
			Details: pendingInstances(s, time.Now()),
		}
	}
	return s, err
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
		return IsStopped(s) || s.App.Orders.Start > c.number, nil
	case c.Starts() && s.App.Stopped:
		return false, apply.Fail(apply.Failed, fmt.Errorf("%s was stopped in the meantime", s.App.Name))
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
				return false, apply.Fail(apply.Failed, fmt.Errorf("%s can't be started: it is %s", s.App.ContainerName(in.Index), in.Reason))
			}
		case in.State == app.Claimed, in.State == app.Completed && !isCurrent(in.Revision, s.App):
		case in.IsKept() && in.StartedAt.IsZero():
			return false, apply.Fail(apply.Failed, fmt.Errorf("%s can't be started: %s", s.App.ContainerName(in.Index), in.Reason))
		default:
			started[in.Index] = true
		}
	}

	return len(started) == s.App.DesiredInstances(), HookError(s)
}

// IsStopped reports whether a stopped app has no process.
func IsStopped(s app.Status) bool {
	return !slices.ContainsFunc(s.Instances, func(in app.Instance) bool {
		return !in.Stray && !(s.App.Compose && (in.State == app.Completed || in.State == app.Unclaimed))
	})
}

// StartCheck returns a check, for a single wait, that each index of a service has a container that has been started.
func StartCheck() Check { return new(orderCondition).checkStarted }

// launchTimeout is how long a command waits for containers that are being started.
const launchTimeout = 10 * time.Second

// Launches waits until no container of the chosen services is being started, and updates their statuses in place. A container's
// first output can overtake its cell's report, and a script that has seen the output expects to find the container running.
// A service that takes longer than launchTimeout, or is removed meanwhile, keeps the status that it had.
func Launches(ctx context.Context, e *apply.Env, chosen []app.Status) error {
	isLaunching := func(s app.Status) bool { return slices.ContainsFunc(s.Instances, app.Instance.Launching) }
	hasLaunched := func(s app.Status, _ time.Time) (bool, error) { return !isLaunching(s), nil }
	deadline := time.Now().Add(launchTimeout)

	for i, s := range chosen {
		if !isLaunching(s) {
			continue
		}

		now, err := Status(ctx, e, s.App.Name, time.Until(deadline), hasLaunched)
		switch {
		case err == nil:
			chosen[i] = now
		case !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, app.ErrNotFound):
			return fmt.Errorf("wait for %s to start: %w", s.App.Name, err)
		}
	}
	return nil
}
