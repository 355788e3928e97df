package containerd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"

	"lattice/cells"
)

const (
	maxOutput = 4 << 10
	// execKillTimeout limits how long a killed exec may take to end, and how long a finished exec may keep the output
	// open, for example because of child processes.
	execKillTimeout = 2 * time.Second
)

// ExecSync runs a command inside the container with the user, working directory and environment of the main process. No
// child process outlives the command.
func (r *Runtime) ExecSync(ctx context.Context, guid string, args []string) (code int, output string, err error) {
	ctx = r.context(ctx)
	task, spec, err := r.runningTask(ctx, guid)
	if err != nil {
		return 0, "", err
	}

	out, err := newExecOutput(filepath.Join(r.cfg.State, "exec"))
	if err != nil {
		return 0, "", fmt.Errorf("exec in container %s: %w", guid, err)
	}
	defer out.discard()

	spec.Process.Args = args
	spec.Process.Terminal = false
	if hasProgram(spec, cells.InitPath) {
		base := uint32(0)
		if ids := spec.Linux.UIDMappings; len(ids) > 0 {
			base = ids[0].HostID
		}
		if err := findCommand(int(task.Pid()), spec.Process, base); err != nil {
			return 0, "", newStartError(cells.Spec{GUID: guid, Args: args}, err)
		}
		spec.Process.Args = slices.Concat([]string{cells.InitPath, "-check", "--"}, args)
	}

	p, err := task.Exec(ctx, out.id, spec.Process, func(string) (cio.IO, error) { return out, nil })
	if err != nil {
		return 0, "", fmt.Errorf("exec in container %s: %w", guid, err)
	}

	code, err = waitForExec(ctx, p, cells.Spec{GUID: guid, Args: args})
	return code, out.text(), err
}

// waitForExec starts p and waits for the exit, killing p when ctx ends.
func waitForExec(ctx context.Context, p client.Process, s cells.Spec) (code int, err error) {
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), execKillTimeout)
		defer cancel()
		// Anything left after the timeout is removed with the container.
		if _, derr := p.Delete(ctx); derr != nil && !errdefs.IsNotFound(derr) && ctx.Err() == nil && err == nil {
			err = fmt.Errorf("exec in container %s: %w", s.GUID, derr)
		}
	}()

	// Independent of ctx, because the exit of a killed process must be seen as
	// well.
	wctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()

	ended, err := p.Wait(wctx)
	if err != nil {
		return 0, fmt.Errorf("exec in container %s: %w", s.GUID, err)
	}

	sctx, cancel := context.WithTimeout(wctx, cleanupTimeout) // after a cancellation, it might run and never be killed
	defer cancel()

	if err := p.Start(sctx); err != nil {
		return 0, newStartError(s, err)
	}

	select {
	case e := <-ended:
		if err := e.Error(); err != nil {
			return 0, fmt.Errorf("exec in container %s: %w", s.GUID, err)
		}
		return int(e.ExitCode()), nil
	case <-ctx.Done():
	}

	// at the first signal, lattice-init kills all that belongs to the command
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		kctx, cancel := context.WithTimeout(wctx, execKillTimeout/2)
		if err := p.Kill(kctx, sig); err == nil {
			select {
			case <-ended:
			case <-kctx.Done():
			}
		}
		cancel()
	}

	return 0, fmt.Errorf("exec in container %s: %w", s.GUID, ctx.Err())
}

// execOutput is a FIFO for the stdout and stderr of an exec. It keeps the last
// part.
type execOutput struct {
	id   string
	path string
	fifo *os.File
	read chan struct{} // closed when the reader has finished
	tail []byte        // owned by the reader until read is closed
}

func newExecOutput(dir string) (*execOutput, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}

	o := &execOutput{id: "exec-" + rand.Text(), read: make(chan struct{})}
	o.path = filepath.Join(dir, o.id)
	if err := syscall.Mkfifo(o.path, 0o600); err != nil {
		return nil, fmt.Errorf("create %s: %w", o.path, err)
	}

	// Also open it for writing, or the reader would see EOF before the first
	// writer.
	f, err := os.OpenFile(o.path, os.O_RDWR|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, errors.Join(err, os.Remove(o.path))
	}

	o.fifo = f
	go o.readAll()
	return o, nil
}

func (o *execOutput) readAll() {
	defer close(o.read)
	buf := make([]byte, 8<<10)
	for {
		n, err := o.fifo.Read(buf)
		o.appendTail(buf[:n])
		if err != nil {
			return
		}
	}
}

func (o *execOutput) appendTail(b []byte) {
	o.tail = append(o.tail, b...)
	if cut := len(o.tail) - maxOutput; cut > 0 {
		o.tail = append(o.tail[:0], o.tail[cut:]...)
	}
}

// text stops the reader and returns the output. The shim has written everything
// by the time the exec is deleted.
func (o *execOutput) text() string {
	_ = o.fifo.SetReadDeadline(time.Now()) // a FIFO opened this way always supports deadlines
	<-o.read

	// The deadline may have stopped the reader too early: read the rest.
	if raw, err := o.fifo.SyscallConn(); err == nil {
		buf := make([]byte, 8<<10)
		_ = raw.Control(func(fd uintptr) {
			for {
				n, err := syscall.Read(int(fd), buf)
				if n <= 0 || err != nil {
					return
				}
				o.appendTail(buf[:n])
			}
		})
	}

	return string(o.tail)
}

// discard stops the reader and deletes the FIFO.
func (o *execOutput) discard() {
	_ = os.Remove(o.path)
	_ = o.fifo.Close()
	<-o.read
}

// These methods implement cio.IO. The client calls the last three before all
// output was read.

func (o *execOutput) Config() cio.Config { return cio.Config{Stdout: o.path, Stderr: o.path} }
func (o *execOutput) Cancel()            {}
func (o *execOutput) Wait()              {}
func (o *execOutput) Close() error       { return nil }
