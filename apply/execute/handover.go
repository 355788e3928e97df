package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/apply"
	"lattice/apply/await"
	"lattice/apply/plan"
)

// stopPredecessors stops the apps whose data passes to others, and waits for their end even with NoWait.
func (c *convergence) stopPredecessors(ctx context.Context) error {
	for _, h := range c.job.Handovers {
		_, err := c.Brain.SetStopped(ctx, h.Predecessor, true)
		if errors.Is(err, app.ErrNotFound) {
			continue // Up has removed it already
		}
		if err != nil {
			return fmt.Errorf("stop %s: %w", h.Predecessor, err)
		}

		c.stopped = append(c.stopped, h)
		c.Progress.Info("Stopping %s first, because %s takes over %s.", h.Predecessor, h.Successor, h.Data)
		now, err := await.Status(ctx, c.Env, h.Predecessor, c.WaitLimit(), hasStoppedWriting)
		if err != nil {
			return apply.Fail(apply.Failed, fmt.Errorf("%s hasn't stopped, so %s wasn't started: %v", h.Predecessor, h.Successor, err))
		}

		if s := c.find(h.Successor); s != nil {
			s.start = true // also if an earlier handover has stopped it
		}
		if s := c.find(h.Predecessor); s != nil {
			s.Have = now
		}
	}

	return nil
}

// resume starts an app that has handed over or taken over data, once it has been updated.
func (c *convergence) resume(ctx context.Context, name string) error {
	if !slices.ContainsFunc(c.stopped, func(h plan.Handover) bool { return h.Predecessor == name || h.Successor == name }) {
		return nil
	}
	if _, err := c.Brain.SetStopped(ctx, name, false); err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	return nil
}

// resumePredecessors starts the stopped apps again after a failure, unless their successors have had the data.
func (c *convergence) resumePredecessors(ctx context.Context) {
	if c.BeforePrune != nil {
		return // the caller reverts the whole deploy
	}
	for _, h := range c.stopped {
		if err := c.handBack(context.WithoutCancel(ctx), h); err != nil {
			c.Progress.Warn("%v", err)
		}
	}
}

// handBack undoes a handover whose successor has never had a cell. Otherwise the error says how the user can.
func (c *convergence) handBack(ctx context.Context, h plan.Handover) error {
	if old, err := c.Brain.App(ctx, h.Predecessor); err != nil || !old.App.Stopped {
		return apply.IgnoreNotFound(err)
	}
	next, err := c.Brain.App(ctx, h.Successor)
	if apply.IgnoreNotFound(err) != nil {
		return fmt.Errorf("%s stays stopped: %w", h.Predecessor, err)
	}

	if slices.Contains(next.App.DataPeers, h.Predecessor) {
		return c.resume(ctx, h.Predecessor) // they ran together before
	}

	mayHaveRun := slices.ContainsFunc(next.Instances, func(in app.Instance) bool {
		return in.State != app.Unclaimed && in.Cause != app.CauseImage && !(in.Halted() && in.Exits == 0)
	})
	if mayHaveRun {
		snapshot := ""
		if name := next.App.TakeoverSnapshot; name != "" {
			snapshot = "; the snapshot " + name + " has the data from before"
		}
		return fmt.Errorf("%[2]s stays stopped, because %[3]s may have changed %[4]s%[5]s; "+
			"to go back, run '%[1]s stop %[3]s' and '%[1]s start %[2]s'", c.ProgramName(), h.Predecessor, h.Successor, h.Data, snapshot)
	}

	if next.MayWrite() {
		if _, err := c.Brain.SetStopped(ctx, h.Successor, true); err != nil {
			return fmt.Errorf("%s stays stopped: stop %s: %w", h.Predecessor, h.Successor, err)
		}
		if _, err := await.Status(ctx, c.Env, h.Successor, c.WaitLimit(), hasStoppedWriting); err != nil {
			return fmt.Errorf("%s stays stopped: wait for %s: %w", h.Predecessor, h.Successor, err)
		}
	}
	c.Progress.Info("Starting %s again, because %s hasn't started.", h.Predecessor, h.Successor)
	return c.resume(ctx, h.Predecessor)
}

func hasStoppedWriting(s app.Status, _ time.Time) (bool, error) { return !s.MayWrite(), nil }
