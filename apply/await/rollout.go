package await

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/app/human"
	"lattice/apply"
)

// rolloutStallLimit is how long a rollout may stand still for lack of room. It is
// longer than placementGrace, because instances that stop may still free some.
const rolloutStallLimit = 15 * time.Second

// rollbackGrace is how long the previous revision may take to come back before the
// failure is reported.
const rollbackGrace = 10 * time.Second

// dataCheckGrace replaces rollbackGrace if volumes have to be compared with their snapshots first, and perhaps restored.
const dataCheckGrace = 2 * time.Minute

// dataError returns an error if an instance waits for the user, because an update has changed its volumes.
func dataError(s app.Status) *apply.Failure {
	in, waits := s.WaitsForData()
	if !waits || s.App.RestoresData(time.Now()) || s.App.Stopped {
		return nil
	}
	return &apply.Failure{
		Kind: apply.Failed,
		Hint: app.DataChangedAdvice(s.App.Name),
		Err:  fmt.Errorf("revision %d of %s isn't started, because the update has changed its volumes", in.Revision, s.App.Name),
	}
}

// A rolledOutCondition is met when an app has changed to another revision.
type rolledOutCondition struct {
	readyCondition
	revision uint64

	newContainers map[string]bool // by container GUID: whether it belongs to the new revision
	worstCrash    app.Instance    // the instance of the new revision with the most crashes, or that never became ready
	updated       int             // running instances of the new revision at the last check
	rollbackState string          // after a failure: state of the previous revision
	failedAt      time.Time       // when the failure was first seen
	stalledSince  time.Time       // since when there was no progress for lack of room
}

// check reports done when the rollout is finished and the old instances are gone,
// or when a canary waits for a decision.
func (c *rolledOutCondition) check(s app.Status, now time.Time) (done bool, err error) {
	c.recordContainers(s)
	switch r := s.App.Rollout; {
	case r == nil || r.To != c.revision:
		return false, apply.Fail(apply.Failed, fmt.Errorf("%s was changed again in the meantime, to revision %d", s.App.Name, s.App.Revision))
	case r.State == app.RolloutPaused, r.State == app.RolloutDone && r.IgnoreDown && len(r.Down) > 0:
		return true, nil
	case r.State == app.RolloutDone:
		return c.readyCondition.check(s, now)
	case r.State == app.RolloutRunning:
		return false, c.stalled(s, now)
	}

	if c.failedAt.IsZero() {
		c.failedAt = now
	}
	grace := rollbackGrace
	if s.App.Rollout.Data.Guarded {
		grace = dataCheckGrace
	}
	if s.RunningRevision(s.App.Revision) < s.App.DesiredInstances() && now.Sub(c.failedAt) < grace && dataError(s) == nil {
		return false, nil
	}
	return false, c.rolloutError(s)
}

// recordContainers remembers which containers belong to the new revision: they are
// gone by the time a failure is known.
func (c *rolledOutCondition) recordContainers(s app.Status) {
	if c.newContainers == nil {
		c.newContainers = map[string]bool{}
	}

	for _, in := range s.Instances {
		c.newContainers[in.GUID] = in.Revision == c.revision
		if in.Revision == c.revision && (in.Crashes > c.worstCrash.Crashes || in.Cause == app.CauseReadyTimeout) {
			c.worstCrash = in
		}
	}
	delete(c.newContainers, "") // instances without a container
}

// rolloutError returns the error of a new revision that did not start.
func (c *rolledOutCondition) rolloutError(s app.Status) *apply.Failure {
	r := s.App.Rollout
	up := s.RunningRevision(s.App.Revision)
	want := s.App.DesiredInstances()
	c.rollbackState = fmt.Sprintf("revision %d is running again with %s", s.App.Revision, human.Instances(want))
	if up < want {
		c.rollbackState = fmt.Sprintf("revision %d is not fully back yet: %d of %s running", s.App.Revision, up, human.Instances(want))
	}

	f := &apply.Failure{Kind: apply.Failed, Err: fmt.Errorf("revision %d of %s failed to start: %s", r.To, s.App.Name, r.Reason)}
	if r.FailedWhileDown() && !r.IgnoreDown && s.RunningRevision(r.To) == 0 {
		f.Details = append(f.Details, fmt.Sprintf("instance %d was down before the update: 'ltc update %s --ignore-down' tries again without it",
			r.Down[0], s.App.Name))
	}
	if waits := dataError(s); waits != nil {
		c.rollbackState = waits.Error()
		f.Hint = waits.Hint
	}
	if note := r.Data.Note(); note != "" {
		c.rollbackState += "; " + note
	}
	return f
}

// stalled returns an error if the rollout made no progress for a while because
// instances fit on no cell.
func (c *rolledOutCondition) stalled(s app.Status, now time.Time) error {
	var reasons []string
	var obstacles []app.Obstacle
	for _, in := range s.Instances {
		if s.App.Rollout.Ignores(in.Index) {
			continue
		}
		if (in.WaitsForRoom() || lacksCell(in)) && !slices.Contains(reasons, in.Reason) {
			reasons = append(reasons, in.Reason)
			obstacles = append(obstacles, in.Obstacle)
		}
	}

	moved := s.RunningRevision(c.revision)
	if len(reasons) == 0 || moved != c.updated || c.stalledSince.IsZero() || slices.ContainsFunc(s.Instances, app.Instance.WaitsForRequests) {
		c.updated = moved
		c.stalledSince = now
	}
	if now.Sub(c.stalledSince) < rolloutStallLimit {
		return nil
	}

	return &apply.Failure{
		Kind: apply.NoRoom,
		Err: fmt.Errorf("no %s for revision %d of %s: %d of %s updated",
			whatIsMissing(obstacles), c.revision, s.App.Name, moved, human.Instances(s.App.PlacedInstances())),
		Details: reasons,
		Outlook: rolloutContinues,
	}
}

// rolloutContinues tells the user that only the command stops waiting.
const rolloutContinues = "The rollout continues."

func (c *rolledOutCondition) timeoutError(s app.Status, timeout time.Duration, now time.Time) *apply.Failure {
	if r := s.App.Rollout; r != nil && r.State == app.RolloutFailed {
		return c.rolloutError(s)
	}
	return &apply.Failure{
		Kind: apply.Failed,
		Err: fmt.Errorf("%s did not change to revision %d within %v: %d of %s updated",
			s.App.Name, c.revision, timeout, s.RunningRevision(c.revision), human.Instances(s.App.DesiredInstances())),
		Details: pendingInstances(s, now),
		Outlook: rolloutContinues,
	}
}

// crashedInstance also accepts log lines of containers that were never seen.
func (c *rolledOutCondition) crashedInstance(s app.Status) (app.Instance, func(app.LogLine) bool, bool) {
	const skew = time.Second // between the clocks of brain and cell
	var began time.Time
	if r := s.App.Rollout; r != nil {
		began = r.StartedAt.Add(-skew)
	}
	return c.worstCrash, func(l app.LogLine) bool {
		fresh, seen := c.newContainers[l.GUID]
		return fresh || (!seen && l.At.After(began))
	}, c.worstCrash.Crashes > 0 || c.worstCrash.Cause == app.CauseReadyTimeout
}

func (c *rolledOutCondition) addAdvice(f *apply.Failure, program, name string) {
	if c.rollbackState != "" {
		f.Details = append(f.Details, c.rollbackState)
		adviseLookingAt(f, program, name)
		return
	}
	f.Hint = fmt.Sprintf("'%[1]s explain %[2]s' shows what it is waiting for, '%[1]s rollback %[2]s' reverts the change", program, name)
	f.HintIsFleeting = true
}

func (c *rolledOutCondition) interruptedText(program, name string) string {
	return fmt.Sprintf("The rollout continues. '%[1]s status %[2]s' shows the progress, '%[1]s rollback %[2]s' reverts the change.",
		program, name)
}

// A restartedCondition is met when an instance has a new container.
type restartedCondition struct {
	readyCondition
	old []string // placement IDs of the old containers
}

func (r *restartedCondition) check(s app.Status, now time.Time) (done bool, err error) {
	rest := s
	rest.Instances = slices.DeleteFunc(slices.Clone(s.Instances), func(in app.Instance) bool { return slices.Contains(r.old, in.ID) })
	done, err = r.readyCondition.check(rest, now)
	return done && len(rest.Instances) == len(s.Instances), err
}

// A stoppedCondition is met when all instances of an app are gone, or no container of a Compose service has a process.
type stoppedCondition struct{ readyCondition }

func (c *stoppedCondition) check(s app.Status, now time.Time) (done bool, err error) {
	if !s.App.Compose {
		return c.readyCondition.check(s, now)
	}
	s.App.Stopped = false // so that its instances count as desired
	return IsStopped(s) && !slices.ContainsFunc(s.Instances, func(in app.Instance) bool {
		return in.State == app.Unclaimed || in.Stopping || (!in.Stray && !isCurrent(in.Revision, s.App))
	}), c.placementError(s, now)
}

func (c *stoppedCondition) timeoutError(s app.Status, timeout time.Duration, now time.Time) *apply.Failure {
	return &apply.Failure{
		Kind:    apply.Failed,
		Err:     fmt.Errorf("%s did not stop within %v: %s left", s.App.Name, timeout, human.Instances(len(s.Instances))),
		Details: pendingInstances(s, now),
	}
}

func (c *stoppedCondition) addAdvice(f *apply.Failure, program, name string) {
	f.Outlook = "Lattice keeps stopping it."
	f.Hint = fmt.Sprintf("'%s status %s' shows the progress", program, name)
}

func (c *stoppedCondition) interruptedText(program, name string) string {
	return fmt.Sprintf("%s keeps stopping. '%s start %s' starts it again.", name, program, name)
}
