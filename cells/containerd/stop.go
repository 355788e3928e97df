package containerd

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/v2/pkg/protobuf"
	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errgrpc"
	"github.com/moby/sys/signal"

	"lattice/app"
	"lattice/cells"
)

// unknownExitCode is the exit code of a container that ended because its shim
// died. The real exit code is lost.
const unknownExitCode = 255

// killTimeout limits how long a process may take to end after SIGKILL. It only
// takes long if the process hangs in the kernel.
const killTimeout = 30 * time.Second

// Wait blocks until the container's process has ended.
func (r *Runtime) Wait(ctx context.Context, guid string) (cells.Exit, error) {
	ctx = r.context(ctx)
	res, err := r.client.TaskService().Wait(ctx, &tasksapi.WaitRequest{ContainerID: guid})
	if err != nil {
		if ctx.Err() != nil {
			return cells.Exit{}, fmt.Errorf("wait for container %s: %w", guid, ctx.Err())
		}
		return r.exitWithoutTask(ctx, guid, err)
	}
	defer r.awaitClient(ctx, guid)
	return r.exitStatus(guid, res.ExitStatus, protobuf.FromTimestamp(res.ExitedAt)), nil
}

// exitWithoutTask returns the exit status of a container that has no task.
// cause is why there is none.
func (r *Runtime) exitWithoutTask(ctx context.Context, guid string, cause error) (cells.Exit, error) {
	c, err := r.client.ContainerService().Get(ctx, guid)
	if errdefs.IsNotFound(err) {
		return cells.Exit{}, fmt.Errorf("container %s: %w", guid, app.ErrNotFound)
	}
	if err != nil {
		return cells.Exit{}, fmt.Errorf("wait for container %s: %w", guid, err)
	}
	if e, ok := r.savedExit(c); ok {
		return e, nil
	}
	if err := r.cleanUpTask(ctx, guid); err != nil { // its process may still be running
		return cells.Exit{}, err
	}

	r.cfg.Log.Warn("a container's shim died", "instance", guid, "err", cause)
	e := cells.Exit{Code: unknownExitCode, ShimDied: true, At: time.Now()}
	r.saveExit(ctx, guid, e)
	return e, nil
}

// Stop ends the container's process, and kills it after the grace period.
func (r *Runtime) Stop(ctx context.Context, guid, name string, grace time.Duration) (killed bool, err error) {
	if name == "" {
		name = "SIGTERM"
	}
	sig, err := signal.ParseSignal(name)
	if err != nil {
		return false, app.Invalid("unknown stop signal %q", name)
	}

	ctx = r.context(ctx)
	ended, cancel := r.exited(ctx, guid)
	defer cancel()

	if err := r.sendSignal(ctx, guid, sig); err != nil {
		return false, err
	}
	if err := r.thaw(guid); err != nil { // only now, so that a container that is killed writes nothing more
		return false, err
	}

	over, err := waitFor(ctx, grace, ended)
	if err != nil {
		return false, fmt.Errorf("stop container %s: %w", guid, err)
	}
	if over {
		return false, nil
	}
	return true, r.killAndWait(ctx, guid, ended)
}

// Signal sends a signal to the container's process.
func (r *Runtime) Signal(ctx context.Context, guid, name string) error {
	sig, err := signal.ParseSignal(name)
	if err != nil {
		return app.Invalid("unknown signal %q", name)
	}
	return r.sendSignal(r.context(ctx), guid, sig)
}

// killAndWait kills the process and waits until it has ended.
func (r *Runtime) killAndWait(ctx context.Context, guid string, ended <-chan struct{}) error {
	if err := r.sendSignal(ctx, guid, syscall.SIGKILL); err != nil {
		return err
	}

	over, err := waitFor(ctx, killTimeout, ended)
	if err == nil && !over {
		err = errors.New("the process did not exit")
	}
	if err != nil {
		return fmt.Errorf("kill container %s: %w", guid, err)
	}
	return nil
}

// waitFor waits for ended, but not longer than d. It reports whether ended was
// closed.
func waitFor(ctx context.Context, d time.Duration, ended <-chan struct{}) (bool, error) {
	timer := time.NewTimer(d)
	defer timer.Stop()

	select {
	case <-ended:
		return true, nil
	case <-timer.C:
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// exited returns a channel that is closed once the process has ended. The
// caller must call cancel.
func (r *Runtime) exited(ctx context.Context, guid string) (ended <-chan struct{}, cancel func()) {
	ctx, stop := context.WithCancel(ctx)
	c, back := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(back)
		// An error means that the task doesn't exist or that ctx has ended.
		_, err := r.client.TaskService().Wait(ctx, &tasksapi.WaitRequest{ContainerID: guid})
		if err == nil || ctx.Err() == nil {
			close(c)
		}
	}()
	return c, func() { stop(); <-back }
}

// sendSignal sends a signal to the container's process. It is no error if the
// process has ended.
func (r *Runtime) sendSignal(ctx context.Context, guid string, sig syscall.Signal) error {
	_, err := r.client.TaskService().Kill(ctx, &tasksapi.KillRequest{ContainerID: guid, Signal: uint32(sig)})
	if err = errgrpc.ToNative(err); err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("send %v to container %s: %w", sig, guid, err)
	}
	return nil
}
