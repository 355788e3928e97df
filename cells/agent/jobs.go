package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"lattice/app"
	"lattice/cells/agent/lifecycle"
)

// runtimeTimeout limits one request to the runtime that should be quick, such as removing a container.
const runtimeTimeout = 30 * time.Second

// A job carries out a lifecycle.Job. s is the state that asked for the job.
type job func(ctx context.Context, s *lifecycle.State) error

// job returns the function for a job, and the message for the cell's log if the job fails. Failures without a message
// are the app's, and appear in the instance's status.
func (in *instance) job(j lifecycle.Job) (job, string) {
	switch j {
	case lifecycle.JobFreeze:
		return in.setFreezer, "can't freeze or thaw a container"
	case lifecycle.JobSave:
		return in.save, "can't save the instance's record"
	case lifecycle.JobStart:
		return in.start, ""
	case lifecycle.JobWait:
		return in.waitForExit, ""
	case lifecycle.JobWatch:
		return in.watch, ""
	case lifecycle.JobSignal:
		return in.signal, ""
	case lifecycle.JobStop:
		return in.stop, "container did not stop, removing it"
	case lifecycle.JobKill:
		return in.kill, "can't kill a container, removing it"
	case lifecycle.JobTap:
		return in.watchUse, "can't tell whether an instance is in use"
	case lifecycle.JobInspect:
		return in.inspect, "can't tell whether an instance is in use"
	case lifecycle.JobReclaim:
		return in.reclaim, ""
	case lifecycle.JobHoldTraffic:
		return in.holdTraffic, "can't let connections wait for a sleeping instance"
	case lifecycle.JobReleaseTraffic:
		return in.releaseTraffic, "can't let connections through to an instance"
	case lifecycle.JobRemove:
		return in.removeContainer, "can't remove container, will retry"
	case lifecycle.JobVisit:
		return in.serveVisit, ""
	case lifecycle.JobReleaseVolumes:
		return in.releaseVolumes, ""
	case lifecycle.JobDelete:
		return in.delete, "can't remove the files of a container, will retry"
	}
	panic(fmt.Sprint("unknown job ", j))
}

func (in *instance) runJob(ctx context.Context, j lifecycle.Job, s *lifecycle.State) error {
	run, message := in.job(j)
	err := run(ctx, s)

	isExpected := ctx.Err() != nil || errors.Is(err, app.ErrNotFound)
	if err != nil && message != "" && !isExpected {
		in.agent.cfg.Log.Error(message, "app", s.Assignment.App.Name, "instance", s.Assignment.Index, "guid", s.GUID, "err", err)
	}
	return err
}

// firstError runs jobs side by side. The first error cancels the other jobs, and is returned when all have ended.
func firstError(ctx context.Context, s *lifecycle.State, jobs ...job) (first error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan error)
	for _, run := range jobs {
		go func() { results <- run(ctx, s) }()
	}
	for range jobs {
		if first = cmp.Or(first, <-results); first != nil {
			cancel()
		}
	}
	return first
}

func (in *instance) save(_ context.Context, s *lifecycle.State) error {
	return in.agent.records.save(s.Record)
}

// watch returns why the running container has to be stopped, or the error of ctx.
func (in *instance) watch(ctx context.Context, s *lifecycle.State) error {
	if s.IsTask() {
		return firstError(ctx, s, in.enforceDiskQuota, in.watchVolumes, in.watchBuildRoom, in.watchForkRoom)
	}
	return firstError(ctx, s, in.enforceDiskQuota, in.watchVolumes, in.watchFiles, in.watchNetwork, in.watchUntilServing, in.monitorHealth,
		in.watchForkRoom, in.watchOutdated)
}

// watchOutdated returns why an outdated container is replaced, or nil at once for any other. The next container would run, so a paused
// one stays until a user resumes it. Tasks have no such watcher, because they can't start again.
func (in *instance) watchOutdated(ctx context.Context, s *lifecycle.State) error {
	if !in.agent.outdated[s.GUID] {
		return nil
	}
	if _, err := in.await(ctx, func(now *lifecycle.State) bool { return !now.Container.Paused }); err != nil {
		return err
	}
	return &causedError{errors.New("a version of Lattice before 0.4.0 has started the container"), "", lifecycle.FailureRecalled}
}

func (in *instance) waitForExit(ctx context.Context, s *lifecycle.State) error {
	rt := in.agent.cfg.Runtime
	exit, err := rt.Wait(ctx, s.GUID)
	if errors.Is(err, app.ErrNotFound) {
		return errors.New("the container was removed by someone else")
	}
	if err != nil {
		return err
	}

	if exit.OOMKilled {
		exit = in.afterOOMKill(ctx, exit)
	}

	e := lifecycle.Exited{Exit: exit}
	e.Why = lifecycle.Failure{Reason: exitReason(exit, s.Assignment.App.MemoryMB), Cause: exitCause(exit), Kind: lifecycle.FailureExit}
	if s.IsTask() && s.Assignment.Task.ResultFile != "" {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), runtimeTimeout)
		defer cancel()

		data, err := rt.ReadFile(ctx, s.GUID, s.Assignment.Task.ResultFile, app.MaxResultBytes)
		e.Result = string(data)
		if err != nil {
			e.ResultError = fmt.Sprintf("can't read the result: %v", err)
		}
	}

	in.send(e)
	return nil
}

func (in *instance) signal(ctx context.Context, s *lifecycle.State) error {
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()

	name := s.Assignment.App.Orders.Signal
	if err := in.agent.cfg.Runtime.Signal(ctx, s.GUID, name); err != nil {
		return fmt.Errorf("can't send %s: %w", name, err)
	}
	return nil
}

func (in *instance) stop(ctx context.Context, s *lifecycle.State) error {
	in.runLastSnapshotHooks(ctx, s)
	in.runPreStop(ctx, s)

	grace := in.state().StopGrace()
	signal := cmp.Or(s.StopSignal, "SIGTERM")
	ctx, cancel := context.WithTimeout(ctx, grace+runtimeTimeout)
	defer cancel()

	killed, err := in.agent.cfg.Runtime.Stop(ctx, s.GUID, signal, grace)
	if killed {
		in.send(lifecycle.Killed{Reason: fmt.Sprintf(
			"it was still running %s after %s: make the app exit on this signal, or give it more time with --stop-grace", grace, signal)})
	}
	return err
}

func (in *instance) kill(ctx context.Context, s *lifecycle.State) error {
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()

	_, err := in.agent.cfg.Runtime.Stop(ctx, s.GUID, "SIGKILL", 0)
	if err == nil && buildKind(s) != "" && in.agent.cfg.Images != nil {
		in.agent.emptyBuildCache() // a build is only killed for filling the disk, and the cache has its leftovers
	}
	return err
}

func (in *instance) removeContainer(ctx context.Context, s *lifecycle.State) error {
	ctx, cancel := context.WithTimeout(ctx, runtimeTimeout)
	defer cancel()

	cfg := &in.agent.cfg
	var removed lifecycle.Removed
	if s.GUID != "" {
		if err := cfg.Runtime.Remove(ctx, s.GUID); err != nil {
			return err
		}
		in.agent.endClientWatch(s.GUID, false)
		if cfg.LastLogSeq != nil && (s.IsTask() || s.IsKept()) {
			removed.LogSeq = cfg.LastLogSeq(s.GUID)
		}
	}

	in.agent.volumeClaims.endUse(in.id)
	in.send(removed)
	return nil
}

func (in *instance) releaseVolumes(context.Context, *lifecycle.State) error {
	in.agent.releaseVolumes(in.id)
	return nil
}

func (in *instance) delete(ctx context.Context, s *lifecycle.State) error {
	if s.Status().Cause == app.CauseKilled {
		in.agent.awaitReport(ctx) // otherwise nobody would learn of the kill
	}
	if s.IsKept() {
		if err := in.agent.cfg.Runtime.RemoveKept(ctx, in.id); err != nil {
			return err
		}
	}

	if err := in.agent.records.remove(in.id); err != nil {
		in.agent.cfg.Log.Error("can't delete the instance's record", "err", err)
	}
	return nil
}
