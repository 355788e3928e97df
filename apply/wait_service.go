package apply

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
)

// A check reports whether the awaited status has been reached. An error means that the status will never be reached.
type check func(s app.Status, now time.Time) (done bool, err error)

// A serviceCondition is met when a Compose service passes a check. It fails if the service's instances fit on no cell.
type serviceCondition struct {
	readyCondition
	met     check
	rollout rolledOutCondition // only to notice that it has stalled
}

func (c *serviceCondition) check(s app.Status, now time.Time) (done bool, err error) {
	if done, err = c.met(s, now); done || err != nil {
		return done, err
	}

	if rollingOut(s.App) { // a rollout has a separate time limit, except for finding room
		cannotBeCreated := s.App.Stopped && slices.ContainsFunc(s.Instances, lacksCell)
		if !cannotBeCreated && !slices.ContainsFunc(s.Instances, needsHelp) {
			c.rollout.stalledSince = time.Time{}
		}
		c.rollout.revision = s.App.Revision
		return false, c.rollout.stalled(s, now)
	}

	s.App.Stopped = false // containers that aren't started need a cell, too
	return false, c.placementError(s, now)
}

// lacksCell reports whether no cell takes a new instance, or the successor of a stopped one.
func lacksCell(in app.Instance) bool {
	return in.Unplaceable() || in.Irreplaceable
}

// needsHelp reports whether an instance waits for something that doesn't end by itself, unlike a backup or a move of its volume.
func needsHelp(in app.Instance) bool {
	cellsAreUnfit := in.Obstacle != "" && in.Obstacle != app.ObstacleOwnCell
	return cellsAreUnfit || in.Cause == app.CauseRoom || in.Cause == app.CausePlatform || in.Cause == app.CauseHostPath
}

func (c *serviceCondition) addAdvice(f *Failure, program, name string) {
	f.adviseLookingAt(program, name)
}

func (c *serviceCondition) timeoutError(s app.Status, timeout time.Duration, now time.Time) *Failure {
	return &Failure{Kind: Failed, Err: fmt.Errorf("%s is not healthy after %v", s.App.Name, timeout), Details: pendingInstances(s, now)}
}

func rollingOut(a app.App) bool { return a.Rollout != nil && a.Rollout.State == app.RolloutRunning }

// currentContainers returns the instances of a Compose service that are neither outdated nor on their way out.
func currentContainers(s app.Status) []app.Instance {
	return slices.DeleteFunc(slices.Clone(s.Instances), func(in app.Instance) bool {
		return !in.IsCurrent(s.App) || in.Index >= s.App.Instances
	})
}

// isAtRest checks that a stopped service has its containers, and no others. Until then, the brain would go back to the old
// version if the new one failed. If somebody else has started the service, there's nothing to wait for.
func isAtRest(s app.Status, _ time.Time) (bool, error) {
	if !s.App.Stopped {
		return true, nil
	}

	all := currentContainers(s)
	return !rollingOut(s.App) && len(all) == len(s.Instances) && len(all) == s.App.PlacedInstances() &&
		!slices.ContainsFunc(all, func(in app.Instance) bool { return in.State != app.Completed }), nil
}

// allRun reports whether all containers ran before the step.
func (s *service) allRun() bool { return s.have.RunningCount() == s.have.App.DesiredInstances() }

// newExits returns how often the process of an instance has ended since an earlier status.
func newExits(before app.Status, in app.Instance) int {
	if i := slices.IndexFunc(before.Instances, func(was app.Instance) bool { return was.ID == in.ID }); i >= 0 {
		return in.Exits - before.Instances[i].Exits
	}
	return in.Exits
}

// ExitCode returns the code of an instance's last exit.
func ExitCode(in app.Instance) int {
	switch {
	case in.LastExit != nil:
		return in.LastExit.Code
	case in.Succeeded(): // its cell has an earlier version
		return 0
	}
	return 1
}

// hasExited reports whether Docker would call a container exited. Docker doesn't restart a container without a restart
// policy. In an update, the brain decides how many crashes are too many.
func (s *service) hasExited(in app.Instance) bool {
	countsCrashes := s.impliedRestart && s.launched && s.rollout == 0
	return in.State == app.Completed || (countsCrashes && newExits(s.have, in) > 0)
}

// count returns for how many of the service's current containers test is true, or its first error.
func (s *service) count(now app.Status, test func(in app.Instance, name string) (bool, error)) (n int, err error) {
	if r := now.App.Rollout; s.rollout != 0 && (r == nil || r.To != s.rollout || r.State == app.RolloutFailed) {
		return 0, errSkipped // the wait for the rollout says why
	}

	brainDecides := s.rollout != 0 && !now.App.Rollout.Ended()
	for _, in := range currentContainers(now) {
		passed, err := test(in, now.App.ContainerName(in.Index))
		if err != nil && !brainDecides {
			return n, err
		}
		if passed {
			n++
		}
	}
	return n, nil
}

// hasStarted returns the check that the processes have started, even if no longer running, and that surplus containers
// are gone. In a rollout, the first new container is enough.
func (s *service) hasStarted() check {
	var order orderCondition
	return func(now app.Status, at time.Time) (bool, error) {
		if s.rollout != 0 {
			n, err := s.count(now, func(in app.Instance, _ string) (bool, error) { return in.Started(), nil })
			return n > 0 || !rollingOut(now.App), err
		}
		if now.App.Stopped {
			return false, fail(Failed, fmt.Errorf("%s was stopped in the meantime", s.App))
		}

		done, err := order.checkStarted(now, at)
		if err != nil {
			return false, err
		}
		surplus := slices.ContainsFunc(now.Instances, func(in app.Instance) bool { return !in.Stray && in.Index >= now.App.Instances })
		return done && !surplus, hookError(now)
	}
}

// isHealthy checks the condition service_healthy.
func (s *service) isHealthy(now app.Status, _ time.Time) (bool, error) {
	n, err := s.count(now, func(in app.Instance, name string) (bool, error) {
		if in.Started() && now.App.ReadinessCheck() == nil {
			return false, fail(Failed, fmt.Errorf("container %s has no healthcheck configured", name))
		}
		return s.isUp(in, name)
	})
	if s.rollout != 0 && now.App.ReadinessCheck() == nil && err == nil {
		err = fail(Failed, fmt.Errorf("container %s has no healthcheck configured", now.App.ContainerName(0)))
	}
	return n >= now.App.Instances, err
}

// isUp reports whether a container runs and passes the health check, if any. An error explains why the container won't
// come up.
func (s *service) isUp(in app.Instance, name string) (bool, error) {
	switch {
	case s.hasExited(in), !in.Started() && newExits(s.have, in) >= app.CrashLoop:
		return false, fail(Failed, fmt.Errorf("container %s exited (%d)", name, ExitCode(in)))
	case in.Health == app.HealthUnhealthy:
		return false, &Failure{Kind: Failed, Err: fmt.Errorf("container %s is unhealthy", name), Details: []string{in.Reason}}
	}
	return in.Ready(), nil
}

// works returns the check of 'up --wait', for a service that had started at a time.
func (s *service) works(started time.Time) check {
	return func(now app.Status, at time.Time) (bool, error) {
		n, err := s.count(now, s.isUp)
		settled := !s.launched || s.rollout != 0 || now.App.ReadinessCheck() != nil || at.Sub(started) >= app.SettleTime
		unconfirmed := slices.ContainsFunc(currentContainers(now), func(in app.Instance) bool { return in.Settling })
		return n >= now.App.Instances && settled && !unconfirmed, err
	}
}

// hasCompleted checks the condition service_completed_successfully.
func (s *service) hasCompleted(now app.Status, _ time.Time) (bool, error) {
	n, err := s.count(now, func(in app.Instance, _ string) (bool, error) {
		if in.State == app.Completed && ExitCode(in) != 0 {
			return false, fail(Failed, fmt.Errorf("service %q didn't complete successfully: exit %d", now.App.ServiceName(), ExitCode(in)))
		}
		return in.State == app.Completed, nil
	})
	return n >= now.App.Instances, err
}
