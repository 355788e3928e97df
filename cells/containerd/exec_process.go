package containerd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"
	"github.com/moby/sys/signal"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/sessions"
)

const (
	// hangupGrace is how long a command may keep running after its session has
	// ended.
	hangupGrace = 3 * time.Second
	// outputGrace is how long child processes may keep the output of a finished
	// command open without writing anything.
	outputGrace = 5 * time.Second
)

// An execProcess is a cells.Process: an exec of containerd with its FIFOs in a
// separate directory. If lattice dies, the directory's name tells the next process
// what to clean up.
type execProcess struct {
	runtime *Runtime
	guid    string
	dir     string

	task       client.Process
	stdin      *os.File
	stdout     *outputReader
	stderr     *outputReader
	cancelWait context.CancelFunc // stops waiting for the process

	code  int // result of Wait, valid once ended is closed
	err   error
	ended chan struct{}

	closeOnce sync.Once
	closeErr  error
}

// sessionMark separates the container's GUID from the random part in the ID of
// an exec.
const sessionMark = ".session-"

func (p *execProcess) id() string { return filepath.Base(p.dir)[len(p.guid)+1:] }

// start starts the command. It returns once the shim has opened the FIFOs.
func (p *execProcess) start(ctx context.Context, task client.Task, spec *specs.Process) error {
	holders, err := p.makeFIFOs(spec.Terminal)
	defer func() {
		for _, h := range holders {
			h.Close() // nothing was written to it
		}
	}()
	if err != nil {
		return err
	}

	p.task, err = task.Exec(ctx, p.id(), spec, func(string) (cio.IO, error) { return fifoIO{p.dir, spec.Terminal}, nil })
	if err != nil {
		return err
	}

	wctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	p.cancelWait = stop
	if err := p.startWatched(ctx, wctx); err != nil {
		stop()
		return errors.Join(err, p.killAndDelete(ctx))
	}
	return nil
}

// startWatched starts the process, and waits for its exit in the background until watching ends.
func (p *execProcess) startWatched(ctx, watching context.Context) error {
	exit, err := p.task.Wait(watching)
	if err != nil {
		return err
	}
	if err := p.task.Start(ctx); err != nil {
		return err
	}

	go p.waitForExit(exit)
	return p.openStdin(ctx)
}

// killAndDelete ends a command that may be running but has no client.
func (p *execProcess) killAndDelete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if exit, err := p.task.Wait(ctx); err == nil && p.task.Kill(ctx, syscall.SIGKILL) == nil {
		<-exit
	}
	return p.deleteExec(ctx)
}

// waitForExit stores the exit status.
func (p *execProcess) waitForExit(exit <-chan client.ExitStatus) {
	e := <-exit
	p.code = int(e.ExitCode())
	p.err = e.Error()
	close(p.ended)
	// Wakes up a blocked reader, which then gets the remaining grace period.
	p.stdout.limitRead()
	p.stderr.limitRead()
}

func (p *execProcess) deleteExec(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if _, err := p.task.Delete(ctx); err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("delete a finished command in container %s: %w", p.guid, err)
	}
	return nil
}

func (p *execProcess) Resize(s sessions.TerminalSize) error {
	ctx, cancel := context.WithTimeout(p.runtime.context(context.Background()), execKillTimeout)
	defer cancel()
	return p.task.Resize(ctx, uint32(s.Cols), uint32(s.Rows))
}

// Signal sends a signal to the command's process group. The command leads that group, because runc starts each command
// in a new session.
func (p *execProcess) Signal(name string) error {
	sig, err := signal.ParseSignal(name)
	if err != nil {
		return app.Invalid("unknown signal %.20q", name)
	}
	return p.sendSignal(sig)
}

func (p *execProcess) sendSignal(sig syscall.Signal) error {
	select {
	case <-p.ended: // the PID may have been reused by now
		return nil
	default:
	}

	pid := int(p.task.Pid())
	if pid <= 1 {
		return fmt.Errorf("a command in container %s has no process", p.guid)
	}
	if err := unix.Kill(-pid, sig); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("send %v to a command in container %s: %w", sig, p.guid, err)
	}
	return nil
}

func (p *execProcess) Wait() (int, error) {
	<-p.ended
	return p.code, p.err
}

func (p *execProcess) Close() error {
	p.closeOnce.Do(func() { p.closeErr = p.terminate() })
	return p.closeErr
}

func (p *execProcess) terminate() error {
	var errs []error
	for _, step := range []struct {
		signal syscall.Signal
		wait   time.Duration
	}{{syscall.SIGHUP, hangupGrace}, {syscall.SIGKILL, killTimeout}} {
		errs = append(errs, p.sendSignal(step.signal))
		timer := time.NewTimer(step.wait)
		select {
		case <-p.ended:
		case <-timer.C:
		}
		timer.Stop()
	}

	p.cancelWait()
	// The FIFOs go first, so that the shim doesn't wait for a reader.
	return errors.Join(append(errs, p.removeFIFOs(), p.deleteExec(p.runtime.context(context.Background())))...)
}

// removeFIFOs closes and deletes the FIFOs.
func (p *execProcess) removeFIFOs() error {
	for _, f := range []*os.File{p.stdin, p.stdout.file, p.stderr.file} {
		if f != nil {
			f.Close() // stdin may be closed already
		}
	}
	return os.RemoveAll(p.dir)
}
