package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/internal/backoff"
	"lattice/internal/diskspace"
)

// maxStartAttempts limits how often a task's container is created until its
// process has started.
const maxStartAttempts = 3

// runTask supervises an attempt of a task: a single container that is started
// at most once. The result is reported until the brain no longer needs it.
func (in *instance) runTask(life, ctx context.Context) {
	if in.isNew {
		in.tryPersist(func(*record) {})
	}
	if in.rec.Run.EndedAt.IsZero() {
		if e, ok := in.runAttempt(ctx); ok {
			in.recordResult(e)
		}
	}
	if !in.rec.Run.EndedAt.IsZero() {
		in.removeFinished(ctx)
	}
	<-ctx.Done()
	if errors.Is(context.Cause(ctx), errUnwanted) {
		in.stopAndRemove(life)
	}
}

// A taskResult is the outcome of an attempt: an exit code, a reason for its
// failure, or both.
type taskResult struct {
	exitCode *int
	reason   string // empty: success
	output   string

	neverStarted bool // the process never ran
}

func failedResult(format string, args ...any) taskResult {
	return taskResult{reason: fmt.Sprintf(format, args...)}
}

// runAttempt starts the container, unless it may have been started before, and
// waits for its end. It returns false if ctx ended first.
func (in *instance) runAttempt(ctx context.Context) (taskResult, bool) {
	before := !in.rec.Run.StartedAt.IsZero()
	switch {
	case before && in.rec.GUID == "":
		return failedResult("its container is gone: "+
			"cell %s was stopped or reset while the task was starting or running, so the task may have completed, partly or not at all",
			in.agent.cfg.ID), true
	case !before && in.rec.Assignment.Task.AlreadyStarted:
		return failedResult("cell %s lost its records of the task, which was running there: the task may have completed, partly or not at all",
			in.agent.cfg.ID), true
	case !before:
		if err := in.makeRoomForBuild(ctx); err != nil {
			return taskResult{reason: buildRoomError(in.agent.cfg.ID, err).Error(), neverStarted: true}, ctx.Err() == nil
		}
		if err := in.startTask(ctx); err != nil {
			end := failedResult("%s", explainError(err, in.agent.cfg.ID))
			end.neverStarted = true
			return end, ctx.Err() == nil
		}
	}
	return in.superviseTask(ctx)
}

// startTask starts the container. It retries a few times if the start failed
// before there was a process and neither the task nor its image is to blame,
// for example because of something that a crash left behind.
func (in *instance) startTask(ctx context.Context) error {
	for try := 1; ; try++ {
		err := in.start(ctx)
		if err == nil || ctx.Err() != nil || try == maxStartAttempts ||
			errors.Is(err, cells.ErrImage) || errors.Is(err, cells.ErrCommand) || errors.Is(err, cells.ErrMaybeStarted) {
			return err
		}
		in.logEvent(app.SourceCell, fmt.Sprintf("start failed, retrying: %v", err))
		if in.rec.GUID != "" {
			if err := in.tryRemoveContainer(); err != nil {
				return err
			}
		}
		if err := in.persist(func(r *record) { r.GUID, r.Attachment, r.Run = "", cells.Attachment{}, app.AttemptStatus{} }); err != nil {
			return err
		}
		if !backoff.Sleep(ctx, minStartRetryDelay) {
			return ctx.Err()
		}
	}
}

// superviseTask waits for the container to end, and stops it on timeout or when
// it exceeds its disk limit.
func (in *instance) superviseTask(ctx context.Context) (taskResult, bool) {
	watching, stop := context.WithCancel(ctx)
	ended, full := in.awaitExit(ctx), make(chan error, 1)
	go func() {
		full <- in.enforceDiskQuota(watching)
		close(full)
	}()
	recalled := make(chan error, 1)
	go func() {
		if err := in.watchVolumes(watching); err != nil {
			recalled <- err
		}
	}()
	noRoom := make(chan error, 1)
	go func() { noRoom <- in.watchBuildRoom(watching) }()
	whyKilled := sync.OnceValue(func() error { stop(); return <-noRoom })
	defer func() {
		_ = whyKilled()
		for range full { // wait until it has returned
		}
	}()
	limit := time.Duration(in.rec.Assignment.Task.Timeout)
	var late <-chan time.Time
	if limit > 0 {
		timer := time.NewTimer(limit - elapsedSince(in.rec.Run.StartedAt, time.Now()))
		defer timer.Stop()
		late = timer.C
	}
	select {
	case how := <-ended:
		if err := whyKilled(); errors.Is(err, diskspace.ErrFull) {
			return failedResult("%s", err), ctx.Err() == nil
		}
		return in.resultOf(how), ctx.Err() == nil
	case err := <-full:
		if ctx.Err() != nil {
			return taskResult{}, false
		}
		in.stopTask(err.Error())
		return failedResult("%s, so it was stopped", err), true
	case err := <-recalled:
		if ctx.Err() != nil {
			return taskResult{}, false
		}
		in.stopTask(err.Error())
		return failedResult("it was stopped, because its volume was rolled back, failed over or had to be mounted again"), true
	case <-late:
		in.stopTask(fmt.Sprintf("the task did not end within %s", limit))
		how := <-ended
		if how.err == nil && how.exit.At.Sub(in.rec.Run.StartedAt) < limit { // it ended in time, while the cell was down
			return in.resultOf(how), true
		}
		return failedResult("did not end within %s, so it was stopped", limit), ctx.Err() == nil
	}
}

// A processResult is the exit status of a process, or the reason why it is
// unknown.
type processResult struct {
	exit cells.Exit
	err  error
}

// awaitExit returns a channel that receives the result of the process, or an
// error when ctx ends.
func (in *instance) awaitExit(ctx context.Context) <-chan processResult {
	ended := make(chan processResult, 1)
	guid := in.rec.GUID
	go func() {
		exit, err := in.agent.cfg.Runtime.Wait(ctx, guid)
		ended <- processResult{exit, err}
	}()
	return ended
}

func (in *instance) stopTask(why string) {
	in.logEvent(app.SourceCell, why+"; stopping the container")
	in.updateStatus(func(v *app.Instance) { v.Reason = why })
	in.stopContainer()
}

// resultOf returns the task result for a process that ended by itself, with the
// content of its result file.
func (in *instance) resultOf(how processResult) taskResult {
	if how.err != nil {
		return failedResult("%s", how.err)
	}
	end := taskResult{exitCode: &how.exit.Code}
	if how.exit.Code != 0 || how.exit.OOMKilled {
		end.reason = exitReason(how.exit, in.assignment().App.MemoryMB)
	}
	file := in.rec.Assignment.Task.ResultFile
	if file == "" {
		return end
	}
	ctx, cancel := context.WithTimeout(context.Background(), removeTimeout)
	defer cancel()
	data, err := in.agent.cfg.Runtime.ReadFile(ctx, in.rec.GUID, file, app.MaxResultBytes)
	end.output = string(data)
	if err != nil && end.reason == "" { // otherwise the reason for the failure is more important
		end.reason = fmt.Sprintf("can't read the result: %v", err)
	}
	return end
}

// recordResult saves and logs the result of the attempt.
func (in *instance) recordResult(e taskResult) {
	now := time.Now().UTC()
	change := func(r *record) {
		if e.neverStarted {
			r.Run.StartedAt = time.Time{}
		}
		r.Run.EndedAt, r.Run.ExitCode, r.Run.Failed, r.Run.Result, r.Reason = now, e.exitCode, e.reason != "", e.output, e.reason
	}
	text := "the task ended with exit code 0"
	if e.reason != "" {
		text = "the task failed: " + e.reason
	}
	in.logEvent(app.SourceCell, text)
	in.agent.cfg.Log.Info("task ended", "task", in.assignment().App.Name, "reason", e.reason)
	in.tryPersist(change) // if it can't be saved, it can be determined again while the container exists
}

// removeFinished removes the container of a finished attempt and reports the
// result. The log is only complete after the removal.
func (in *instance) removeFinished(ctx context.Context) {
	guid := in.rec.GUID
	var err error
	if guid != "" {
		err = in.tryRemoveContainer()
	}
	run := in.rec.Run
	if guid != "" && err == nil && in.agent.cfg.LastLogSeq != nil {
		run.LastLogSeq = in.agent.cfg.LastLogSeq(guid)
	}
	in.updateStatus(func(v *app.Instance) {
		v.State, v.Since, v.Reason, v.Task, v.Pull = app.Completed, run.EndedAt, in.rec.Reason, &run, nil
		v.MemoryBytes, v.CPUPercent, v.DiskBytes = 0, 0, 0
	})
	if err == nil || in.removeContainer(ctx) {
		in.forgetContainer()
	}
}

// expired reports whether in is a stray attempt that ended so long ago that it
// can be dropped, even though its brain never asked for that.
func (in *instance) expired(now time.Time) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	t, run := in.rec.Assignment.Task, in.status.Task
	return t != nil && in.status.Stray && !run.EndedAt.IsZero() && now.After(run.EndedAt.Add(max(time.Duration(t.TTL), app.DefaultTaskTTL)))
}
