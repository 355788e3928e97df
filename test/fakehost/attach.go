package fakehost

import (
	"context"
	"io"
	"strings"
	"sync"
	"time"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/cells"
)

// clientTimeout is how long the end of a container with cells.Spec.Attached waits for its client, as with containerd.
const clientTimeout = 20 * time.Second

// An attachment is the main process of a container with cells.Spec.Attached, as a cells.Process. It has no input, and its output arrives
// when it has ended.
type attachment struct {
	container *container
	log       io.WriteCloser
	output    strings.Builder // guarded by mu
	mu        sync.Mutex

	ctx     context.Context // done once the client has left
	leave   context.CancelFunc
	claimed context.Context // done once there is a client, or it's too late
	claim   context.CancelFunc
}

func newAttachment(c *container, log io.WriteCloser) *attachment {
	a := &attachment{container: c, log: log}
	a.ctx, a.leave = context.WithCancel(context.Background())
	a.claimed, a.claim = context.WithTimeout(context.Background(), clientTimeout)
	return a
}

// AttachProcess implements cells.Runtime, but only for containers with cells.Spec.Attached.
func (h *Host) AttachProcess(_ context.Context, guid string) (cells.Process, error) {
	c := h.find(guid)
	if c == nil || c.attachment == nil {
		return nil, app.ErrNotFound
	}
	c.attachment.claim()
	return c.attachment, nil
}

// A keptOutput is the output of an attachment's process.
type keptOutput struct{ *attachment }

func (o keptOutput) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.output.Write(line)
	return o.log.Write(line)
}

func (o keptOutput) Close() error { return o.log.Close() }

func (a *attachment) Stdout() io.Reader {
	from, to := io.Pipe()
	stop := context.AfterFunc(a.ctx, func() { from.Close() })
	go func() {
		defer stop()
		_, err := a.Wait()
		a.mu.Lock()
		output := a.output.String()
		a.mu.Unlock()
		if output != "" {
			_, _ = io.WriteString(to, output) // the client may have left
		}
		to.CloseWithError(err)
	}()
	return from
}

func (*attachment) Stdin() io.WriteCloser              { return logWriter{} }
func (*attachment) Stderr() io.Reader                  { return strings.NewReader("") }
func (*attachment) Resize(sessions.TerminalSize) error { return nil }

func (a *attachment) Signal(name string) error {
	return a.container.host.Signal(a.ctx, a.container.main.GUID, name)
}

func (a *attachment) Wait() (int, error) {
	select {
	case <-a.container.done:
		return a.container.exit.Code, nil
	case <-a.ctx.Done():
		return 0, a.ctx.Err()
	}
}

// Close leaves the process running.
func (a *attachment) Close() error {
	a.leave()
	return nil
}

// awaitClient waits until the client of a container with cells.Spec.Attached has attached, or for clientTimeout.
func (c *container) awaitClient(ctx context.Context) {
	if c.attachment == nil {
		return
	}
	select {
	case <-c.attachment.claimed.Done():
	case <-ctx.Done():
	}
}
