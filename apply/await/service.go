package await

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/apply"
)

// A Check reports whether the awaited status has been reached. An error means that the status will never be reached.
type Check func(s app.Status, now time.Time) (done bool, err error)

// A serviceCondition is met when a Compose service passes a check. It fails if the service's instances fit on no cell.
type serviceCondition struct {
	readyCondition
	met     Check
	rollout rolledOutCondition // only to notice that it has stalled
}

func (c *serviceCondition) check(s app.Status, now time.Time) (done bool, err error) {
	if done, err = c.met(s, now); done || err != nil {
		return done, err
	}

	if RollingOut(s.App) { // a rollout has a separate time limit, except for finding room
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

func (c *serviceCondition) addAdvice(f *apply.Failure, program, name string) {
	adviseLookingAt(f, program, name)
}

func (c *serviceCondition) timeoutError(s app.Status, timeout time.Duration, now time.Time) *apply.Failure {
	return &apply.Failure{
		Kind:    apply.Failed,
		Err:     fmt.Errorf("%s is not healthy after %v", s.App.Name, timeout),
		Details: pendingInstances(s, now),
	}
}

// RollingOut reports whether a rollout of a is running.
func RollingOut(a app.App) bool { return a.Rollout != nil && a.Rollout.State == app.RolloutRunning }

// CurrentContainers returns the instances of a Compose service that are neither outdated nor on their way out.
func CurrentContainers(s app.Status) []app.Instance {
	return slices.DeleteFunc(slices.Clone(s.Instances), func(in app.Instance) bool {
		return !in.IsCurrent(s.App) || in.Index >= s.App.Instances
	})
}
