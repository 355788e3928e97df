package execute

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/apply"
)

// This file is the command's side of a job that the leader carries out. accept.go is the leader's.

// delegate sends the job to the leader, and shows what that does. isDelegated is false if the leader has refused the job untouched.
func (c *convergence) delegate(ctx context.Context) (o outcome, isDelegated bool) {
	r := c.release
	encoded, err := json.Marshal(c.sentJob())
	if err != nil {
		return outcome{err: r.end(ctx, app.ReportedFailed, fmt.Errorf("encode the plan: %w", err))}, true
	}

	shown := newPlayer(ctx, c.Executor)
	if c.job.Attached { // the foreground warns of the same ports
		shown.warn = func(text string) { c.ports.Warn(c.Progress, text) }
	}

	var last *sentOutcome
	request := app.ReleasePlan{Key: r.key, Projects: r.projects, Plan: encoded}
	err = c.Brain.ExecuteRelease(ctx, request, r.ids[0], func(line json.RawMessage) error {
		var ev event
		if err := json.Unmarshal(line, &ev); err != nil {
			return fmt.Errorf("decode the release's progress: %w", err)
		}

		switch ev.Kind {
		case eventOrdered:
			c.noteOrdered(ev.Step)
		case eventOutcome:
			last = ev.Outcome
			return client.ErrDone
		}
		shown.play(ev)
		return nil
	})
	shown.close()

	if errors.Is(err, app.ErrInvalid) || errors.Is(err, api.ErrTooManyRequests) {
		c.Progress.Warn("keep this command running, because the brain can't take over its plan: %v", err)
		return outcome{}, false
	}

	defer r.reservation.GiveUp()
	r.stopLease()
	if last != nil {
		return c.conclude(ctx, *last), true
	}

	switch {
	case ctx.Err() != nil:
	case errors.Is(err, app.ErrUnavailable):
		err = c.followRelease(ctx)
	default: // such as a full disk; without a report, the next deploy would wait for the lease
		err = r.end(ctx, app.ReportedFailed, err)
	}
	if ctx.Err() != nil {
		c.isLeftToLeader = true
		c.Progress.Info("\nThe brain finishes or undoes the release: '%s release show %s' says which.", c.ProgramName(), r.ids[0])
		return outcome{err: ctx.Err()}, true
	}
	return outcome{ran: err == nil, err: err}, true
}

// noteOrdered takes over what the leader knows about a service that has got its orders.
func (c *convergence) noteOrdered(sent sentStep) {
	if s := c.find(sent.App); s != nil {
		s.Have = sent.Have
		s.endOrdering()
	}
}

// conclude takes over the results of the job, and shows what becomes of a release that hasn't succeeded.
func (c *convergence) conclude(ctx context.Context, last sentOutcome) outcome {
	for i, result := range last.Steps[:min(len(last.Steps), len(c.job.Steps))] {
		c.job.Steps[i].Stored = result.Stored
		c.job.Steps[i].Err = result.Failure.err()
	}

	o := outcome{ran: last.Ran, progress: last.Progress, err: last.Failure.err()}
	if o.progress == app.ReportedFailed { // otherwise the brain takes the failure for unseen, and raises an alert
		_ = c.release.report(ctx, c.release.ids[0], app.ReleaseReport{Progress: app.ReportedFailed}, true)
	}

	for _, id := range c.release.ids {
		switch {
		case o.progress == app.ReportedFailed && ctx.Err() == nil:
			c.release.awaitUndo(ctx, id, last.Offset, o.err)
		case o.progress == app.ReportedStopped:
			c.release.showMigrations(ctx, id, last.Offset)
		case o.progress == app.ReportedFailed, o.progress == app.ReportedAbandoned:
			c.release.showMigrations(ctx, id, last.Offset)
			c.Progress.Info("\nChanged apps go back to their former versions: '%s release show %s' follows that.", c.ProgramName(), id)
		}
	}
	return o
}

// followRelease waits for the end of a job whose progress was cut off, and returns the command's error.
func (c *convergence) followRelease(ctx context.Context) error {
	c.Progress.Warn("lost the connection, or the leader has changed; following the release from its beginning")

	for _, id := range c.release.ids {
		err := c.release.awaitVerdict(ctx, id)
		if client.IsInterrupted(ctx) {
			_ = c.release.report(ctx, id, app.ReleaseReport{Progress: app.ReportedAbandoned}, true) // the caller says how to check
		}
		if err != nil {
			return err
		}
	}

	for _, s := range c.job.removals() { // a release succeeds even if they fail
		now, err := c.Brain.App(ctx, s.App)
		if apply.IgnoreNotFound(err) != nil {
			return fmt.Errorf("check that %s was removed: %w", s.App, err)
		}
		if err == nil && now.App.Image != "" {
			return &apply.Failure{Kind: apply.Failed, Err: fmt.Errorf("%s wasn't removed", s.App), Hint: "run the same command again"}
		}
	}
	return nil
}
