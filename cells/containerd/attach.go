package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"time"

	tasksapi "github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/moby/sys/signal"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
	"lattice/internal/sockets"
)

// clientTimeout is how long the first output of a container with cells.Spec.Attached is kept for its client.
const clientTimeout = 20 * time.Second

// attachSocket returns where the shim of a container passes out pipes to its input and output.
func (r *Runtime) attachSocket(guid string) string { return filepath.Join(r.cfg.State, "attach", guid) }

// offerAttach adds to the query of a log's URI what the shim must know to accept clients.
func (r *Runtime) offerAttach(s cells.Spec, query url.Values) error {
	query.Set("attach", r.attachSocket(s.GUID))
	switch {
	case s.StdinOpen && s.Attached:
		query.Set("input", "once")
	case s.StdinOpen:
		query.Set("input", "open")
	}
	return os.MkdirAll(filepath.Dir(r.attachSocket(s.GUID)), 0o700)
}

// AttachProcess connects to the main process of a container with cells.Spec.Attachable. Closing the result leaves the process running.
func (r *Runtime) AttachProcess(ctx context.Context, guid string) (cells.Process, error) {
	if kept, ok := r.awaitingClient.LoadAndDelete(guid); ok {
		close(kept.(*attachment).claimed)
		return kept.(*attachment), nil
	}

	p, err := r.attach(ctx, guid)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("the container has ended, or it was started before services could be attached to: recreate it")
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

// attachEarly attaches to a container before its process starts, for the first caller of AttachProcess.
func (r *Runtime) attachEarly(ctx context.Context, guid string) error {
	p, err := r.attach(ctx, guid)
	if err != nil {
		return err
	}

	r.awaitingClient.Store(guid, p)
	time.AfterFunc(clientTimeout, func() {
		if r.awaitingClient.CompareAndDelete(guid, p) {
			close(p.claimed)
			p.Close()
		}
	})
	return nil
}

// awaitClient waits until the client of a container with cells.Spec.Attached has attached, or for clientTimeout. It could not
// once the container is known to have ended.
func (r *Runtime) awaitClient(ctx context.Context, guid string) {
	if kept, ok := r.awaitingClient.Load(guid); ok {
		select {
		case <-kept.(*attachment).claimed:
		case <-ctx.Done():
		}
	}
}

func (r *Runtime) attach(ctx context.Context, guid string) (*attachment, error) {
	pipes, err := receivePipes(r.attachSocket(guid))
	if err != nil {
		return nil, fmt.Errorf("attach to container %s: %w", guid, err)
	}

	ctx, cancel := context.WithCancel(r.context(context.WithoutCancel(ctx)))
	p := &attachment{runtime: r, guid: guid, pipes: pipes, cancelWait: cancel, claimed: make(chan struct{})}
	p.wait = sync.OnceValues(func() (int, error) {
		res, err := r.client.TaskService().Wait(ctx, &tasksapi.WaitRequest{ContainerID: guid})
		return int(res.GetExitStatus()), err
	})
	go p.wait() // now, because the exit code is gone with the task
	return p, nil
}

// receivePipes returns the pipes that a shim passes out: standard output, standard error, and the input if there is one.
func receivePipes(socket string) (pipes []*os.File, err error) {
	conn, err := sockets.DialUnix(socket)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(shimTimeout)) // can't fail while it's open
	rights := make([]byte, unix.CmsgSpace(3*4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), rights)
	if err != nil {
		return nil, err
	}

	var fds []int
	if messages, _ := unix.ParseSocketControlMessage(rights[:n]); len(messages) == 1 {
		fds, _ = unix.ParseUnixRights(&messages[0])
	}

	for _, fd := range fds {
		pipes = append(pipes, os.NewFile(uintptr(fd), "attachment"))
	}
	if len(pipes) < 2 { // the garbage collector closes the other one
		return nil, errors.New("its shim has passed no pipes")
	}
	return pipes, nil
}

// An attachment is the main process of a container as a cells.Process.
type attachment struct {
	runtime    *Runtime
	guid       string
	pipes      []*os.File // see receivePipes
	wait       func() (int, error)
	cancelWait context.CancelFunc
	claimed    chan struct{} // closed when it has left Runtime.awaitingClient
}

func (p *attachment) Stdout() io.Reader  { return p.pipes[0] }
func (p *attachment) Stderr() io.Reader  { return p.pipes[1] }
func (p *attachment) Wait() (int, error) { return p.wait() }

func (p *attachment) Stdin() io.WriteCloser {
	if len(p.pipes) < 3 {
		return (*os.File)(nil) // writes fail
	}
	return p.pipes[2]
}

func (p *attachment) Resize(s sessions.TerminalSize) error {
	ctx, cancel := context.WithTimeout(p.runtime.context(context.Background()), execKillTimeout)
	defer cancel()
	_, err := p.runtime.client.TaskService().ResizePty(ctx,
		&tasksapi.ResizePtyRequest{ContainerID: p.guid, Width: uint32(s.Cols), Height: uint32(s.Rows)})
	return err
}

// Signal sends a signal to the process, but not to its children.
func (p *attachment) Signal(name string) error {
	sig, err := signal.ParseSignal(name)
	if err != nil {
		return app.Invalid("unknown signal %.20q", name)
	}
	ctx, cancel := context.WithTimeout(p.runtime.context(context.Background()), execKillTimeout)
	defer cancel()
	return p.runtime.sendSignal(ctx, p.guid, sig)
}

func (p *attachment) Close() error {
	p.cancelWait()
	for _, f := range p.pipes {
		f.Close() // it may be closed already
	}
	return nil
}
