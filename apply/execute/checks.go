package execute

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/inspect"
)

// isAtRest checks that a stopped service has its containers, and no others. Until then, the brain would go back to the old
// version if the new one failed. If somebody else has started the service, there's nothing to wait for.
func isAtRest(s app.Status, _ time.Time) (bool, error) {
	if !s.App.Stopped {
		return true, nil
	}

	all := await.CurrentContainers(s)
	return !await.RollingOut(s.App) && len(all) == len(s.Instances) && len(all) == s.App.PlacedInstances() &&
		!slices.ContainsFunc(all, func(in app.Instance) bool { return in.State != app.Completed }), nil
}

// allRun reports whether all containers ran before the step.
func (s *service) allRun() bool { return s.Have.RunningCount() == s.Have.App.DesiredInstances() }

// newExits returns how often the process of an instance has ended since an earlier status.
func newExits(before app.Status, in app.Instance) int {
	if i := slices.IndexFunc(before.Instances, func(was app.Instance) bool { return was.ID == in.ID }); i >= 0 {
		return in.Exits - before.Instances[i].Exits
	}
	return in.Exits
}

// hasExited reports whether Docker would call a container exited. Docker doesn't restart a container without a restart
// policy. In an update, the brain decides how many crashes are too many.
func (s *service) hasExited(in app.Instance) bool {
	countsCrashes := s.ImpliedRestart && s.launched && s.rollout == 0
	return in.State == app.Completed || (countsCrashes && newExits(s.Have, in) > 0)
}

// count returns for how many of the service's current containers test is true, or its first error.
func (s *service) count(now app.Status, test func(in app.Instance, name string) (bool, error)) (n int, err error) {
	if r := now.App.Rollout; s.rollout != 0 && (r == nil || r.To != s.rollout || r.State == app.RolloutFailed) {
		return 0, errSkipped // the wait for the rollout says why
	}

	brainDecides := s.rollout != 0 && !now.App.Rollout.Ended()
	for _, in := range await.CurrentContainers(now) {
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
func (s *service) hasStarted() await.Check {
	checkStarted := await.StartCheck()
	return func(now app.Status, at time.Time) (bool, error) {
		if s.rollout != 0 {
			n, err := s.count(now, func(in app.Instance, _ string) (bool, error) { return in.Started(), nil })
			return n > 0 || !await.RollingOut(now.App), err
		}
		if now.App.Stopped {
			return false, apply.Fail(apply.Failed, fmt.Errorf("%s was stopped in the meantime", s.App))
		}

		done, err := checkStarted(now, at)
		if err != nil {
			return false, err
		}
		surplus := slices.ContainsFunc(now.Instances, func(in app.Instance) bool { return !in.Stray && in.Index >= now.App.Instances })
		return done && !surplus, await.HookError(now)
	}
}

// isHealthy checks the condition service_healthy.
func (s *service) isHealthy(now app.Status, _ time.Time) (bool, error) {
	n, err := s.count(now, func(in app.Instance, name string) (bool, error) {
		if in.Started() && now.App.ReadinessCheck() == nil {
			return false, apply.Fail(apply.Failed, fmt.Errorf("container %s has no healthcheck configured", name))
		}
		return s.isUp(in, name)
	})
	if s.rollout != 0 && now.App.ReadinessCheck() == nil && err == nil {
		err = apply.Fail(apply.Failed, fmt.Errorf("container %s has no healthcheck configured", now.App.ContainerName(0)))
	}
	return n >= now.App.Instances, err
}

// isUp reports whether a container runs and passes the health check, if any. An error explains why the container won't
// come up.
func (s *service) isUp(in app.Instance, name string) (bool, error) {
	switch {
	case s.hasExited(in), !in.Started() && newExits(s.Have, in) >= app.CrashLoop:
		return false, apply.Fail(apply.Failed, fmt.Errorf("container %s exited (%d)", name, inspect.ExitCode(in)))
	case in.Health == app.HealthUnhealthy:
		return false, &apply.Failure{Kind: apply.Failed, Err: fmt.Errorf("container %s is unhealthy", name), Details: []string{in.Reason}}
	}
	return in.Ready(), nil
}

// works returns the check of 'up --wait', for a service that had started at a time.
func (s *service) works(started time.Time) await.Check {
	return func(now app.Status, at time.Time) (bool, error) {
		n, err := s.count(now, s.isUp)
		settled := !s.launched || s.rollout != 0 || now.App.ReadinessCheck() != nil || at.Sub(started) >= app.SettleTime
		unconfirmed := slices.ContainsFunc(await.CurrentContainers(now), func(in app.Instance) bool { return in.Settling })
		return n >= now.App.Instances && settled && !unconfirmed, err
	}
}

// hasCompleted checks the condition service_completed_successfully.
func (s *service) hasCompleted(now app.Status, _ time.Time) (bool, error) {
	n, err := s.count(now, func(in app.Instance, _ string) (bool, error) {
		if in.State == app.Completed && inspect.ExitCode(in) != 0 {
			return false, apply.Fail(apply.Failed, fmt.Errorf("service %q didn't complete successfully: exit %d", now.App.ServiceName(),
				inspect.ExitCode(in)))
		}
		return in.State == app.Completed, nil
	})
	return n >= now.App.Instances, err
}
