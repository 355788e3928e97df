package agent

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/agent/lifecycle"
)

// snapshotHooksTimeout is how long an instance's pre_snapshot hooks may take together. The brain waits 5 minutes for a snapshot.
const snapshotHooksTimeout = 2 * time.Minute

var errSnapshotHooksTimeout = fmt.Errorf("the time limit of %s is over", snapshotHooksTimeout)

// RunSnapshotHooks runs the pre_snapshot hooks of the instances that use any of the volumes, which are named as for WhilePaused.
// needed is false if there was nothing to run. There is a warning for each instance whose hooks failed or couldn't run. The
// caller should go on, because a snapshot without the latest data is better than none.
func (a *Agent) RunSnapshotHooks(ctx context.Context, volumes []string) (needed bool, warnings []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.life, cancel)()

	users := a.needingSnapshotHooks(volumes)
	warnings = make([]string, len(users))
	var running sync.WaitGroup
	for i, in := range users {
		running.Go(func() { warnings[i] = in.runSnapshotHooks(ctx) })
	}
	running.Wait()

	return len(users) > 0, slices.DeleteFunc(warnings, func(text string) bool { return text == "" })
}

func (a *Agent) needingSnapshotHooks(volumes []string) []*instance {
	users := a.volumeClaims.users(volumes)
	return slices.DeleteFunc(a.allInstances(), func(in *instance) bool { return !users[in.id] || !in.state().NeedsSnapshotHooks() })
}

// hooksMayWrite reports whether a snapshot of a volume would run any hook.
func (a *Agent) hooksMayWrite(id string) bool {
	return slices.ContainsFunc(a.needingSnapshotHooks([]string{id}), func(in *instance) bool {
		return in.state().SnapshotHookObstacle() == ""
	})
}

// runSnapshotHooks returns a warning, or "". The warning leaves out what a hook has printed, which only belongs in the app's log.
func (in *instance) runSnapshotHooks(ctx context.Context) (warning string) {
	skip := func(why string) string {
		in.logEvent(app.SourceCell, "the pre_snapshot hook was skipped, because "+why)
		return fmt.Sprintf("the latest data of %s may be missing: its pre_snapshot hook was skipped, because %s", in.state().Status().Name(), why)
	}
	if why := in.state().SnapshotHookObstacle(); why != "" {
		return skip(why)
	}

	limited, cancel := context.WithTimeoutCause(ctx, snapshotHooksTimeout, errSnapshotHooksTimeout)
	defer cancel()
	s, err := in.sendWhen(limited, (*lifecycle.State).AcceptsSnapshotHooks, lifecycle.SnapshotHooksBegan{})
	if err != nil {
		return skip("it was still running for another snapshot or backup")
	}
	if s.SleepsStopped() { // it has fallen asleep meanwhile
		in.send(lifecycle.SnapshotHooksEnded{})
		return ""
	}

	if s.SleepOrder() != nil { // like a health check, the hooks' work doesn't keep the instance awake
		in.measureWork(ctx, s.GUID, 1)
	}
	failure := in.runHooks(limited, "pre_snapshot", s.Assignment.App.PreSnapshot, func(cmd cells.Command) (cells.Process, error) {
		return in.exec(limited, lifecycle.NeedExec, s.GUID, cmd)
	})
	isSameProcess := in.state().GUID == s.GUID && in.state().Phase == lifecycle.Running
	if s.SleepOrder() != nil && isSameProcess {
		in.measureWork(ctx, s.GUID, -1)
	}

	if ctx.Err() != nil || !isSameProcess {
		in.send(lifecycle.SnapshotHooksEnded{})
		return skip("it was interrupted")
	}

	in.send(lifecycle.SnapshotHooksEnded{Succeeded: failure == "", Failed: failure != ""})
	if failure == "" {
		return ""
	}
	return fmt.Sprintf("the latest data of %s may be missing: its pre_snapshot hook failed; 'ltc logs %s' says why",
		s.Status().Name(), s.Assignment.App.Name)
}

// runLastSnapshotHooks runs the hooks for the snapshot before an update, which protectData takes once this container has ended.
func (in *instance) runLastSnapshotHooks(ctx context.Context, s *lifecycle.State) {
	hasSnapshots := func(v app.AssignedVolume) bool {
		_, isImage := in.agent.cfg.Volumes.Image(v.ID)
		return isImage
	}
	if !s.NeedsSnapshotHooksToStop() || !slices.ContainsFunc(s.Assignment.Volumes, hasSnapshots) {
		return
	}

	ctx, cancel := context.WithTimeoutCause(ctx, snapshotHooksTimeout, errSnapshotHooksTimeout)
	defer cancel()
	in.runHooks(ctx, "pre_snapshot", s.Assignment.App.PreSnapshot, func(cmd cells.Command) (cells.Process, error) {
		return in.agent.cfg.Runtime.Exec(ctx, s.GUID, cmd)
	})
}
