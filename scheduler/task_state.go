package scheduler

import (
	"fmt"
	"slices"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

const (
	minRetryDelay = time.Second // after the first attempt that failed; doubles
	maxRetryDelay = time.Minute
)

// An attemptReport is the observed state of a task's attempt.
type attemptReport struct {
	instance app.Instance // as reported; State is empty if the cell doesn't report it
	cellLost bool         // the cell has been dead for longer than Config.RestartGrace
}

// advanceTask returns the task after applying a report about the current attempt, and whether the task changed. The
// function is pure.
func advanceTask(t app.Task, seen attemptReport, now time.Time) (app.Task, bool) {
	cur := t.CurrentAttempt()
	if cur == nil {
		return t, false
	}

	run := seen.instance
	switch {
	case run.State == app.Completed && run.Task != nil:
		return endAttempt(recordStart(t, run), *run.Task, run.Reason, now), true
	case seen.cellLost && cur.StartedAt.IsZero():
		return endAttempt(t, app.AttemptStatus{Failed: true},
			fmt.Sprintf("cell %s was lost before it said that the task had started: it may have done its work, a part of it, or nothing", cur.Cell),
			now), true
	case seen.cellLost:
		return endAttempt(t, app.AttemptStatus{Failed: true},
			fmt.Sprintf("cell %s was lost while the task was running there", cur.Cell), now), true
	case run.State == app.Running && cur.StartedAt.IsZero():
		t = recordStart(t, run)
		t.State = app.Running
		return t, true
	}

	return t, false
}

// cloneAttempts returns t with a copy of its attempts, which may be modified.
func cloneAttempts(t app.Task) app.Task {
	t.Attempts = slices.Clone(t.Attempts)
	return t
}

// recordStart records the start time and the container of the last attempt.
func recordStart(t app.Task, run app.Instance) app.Task {
	t = cloneAttempts(t)
	if last := t.LastAttempt(); last.StartedAt.IsZero() {
		last.StartedAt = run.Task.StartedAt
		last.GUID = run.GUID
		t.StartedAt = last.StartedAt
	}
	return t
}

// endAttempt ends the last attempt. The task is then completed, or pending if it has
// attempts left.
func endAttempt(t app.Task, run app.AttemptStatus, reason string, now time.Time) app.Task {
	t = cloneAttempts(t)
	if len(run.Result) > app.MaxResultBytes { // only a faulty cell reports that much
		run.Result = ""
		run.Failed = true
		reason = fmt.Sprintf("no result: it has more than %d bytes", app.MaxResultBytes)
	}

	last := t.LastAttempt()
	last.EndedAt = run.EndedAt
	last.Failed = run.Failed
	last.Reason = reason
	last.ExitCode = run.ExitCode
	last.LastLogSeq = run.LastLogSeq
	if last.EndedAt.IsZero() {
		last.EndedAt = now
	}

	if run.Failed && !t.Cancelled && len(t.Attempts) <= t.Retries {
		pause := retryDelay(len(t.Attempts))
		t.State = app.Pending
		t.RetryAt = now.Add(pause)
		t.Reason = fmt.Sprintf("attempt %d of %d failed: %s", len(t.Attempts), t.Retries+1, reason)
		return t
	}
	return completeTask(t, run, reason, now)
}

// completeTask completes a task and schedules its webhook.
func completeTask(t app.Task, run app.AttemptStatus, reason string, now time.Time) app.Task {
	t.State = app.Completed
	t.Failed = run.Failed
	t.Reason = reason
	t.ExitCode = run.ExitCode
	t.Result = run.Result
	t.EndedAt = now
	t.RetryAt = time.Time{}
	if t.CallbackURL != "" {
		t.Callback = &app.CallbackStatus{NextAt: now}
	}
	return t
}

// cancelTask cancels a task for a user or a schedule. The cell stops a running attempt.
func cancelTask(t app.Task, reason string, now time.Time) app.Task {
	t = cloneAttempts(t)
	t.Cancelled = true
	run := app.AttemptStatus{Failed: true, EndedAt: now}
	if t.CurrentAttempt() != nil {
		return endAttempt(t, run, reason, now)
	}
	return completeTask(t, run, reason, now)
}

// assignTask adds a new attempt on a cell.
func assignTask(t app.Task, cell string, now time.Time) app.Task {
	t = cloneAttempts(t)
	t.Attempts = append(t.Attempts, app.Attempt{ID: app.NewGUID(), Cell: cell, At: now})
	t.State = app.Claimed
	t.Reason = ""
	t.RetryAt = time.Time{}
	t.StartedAt = time.Time{}
	return t
}

// retryDelay returns the delay before the next attempt after this many have failed.
func retryDelay(attempts int) time.Duration {
	return backoff.Delay(attempts, minRetryDelay, maxRetryDelay)
}
