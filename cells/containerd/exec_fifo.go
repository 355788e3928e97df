package containerd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"
)

// makeFIFOs creates the FIFOs. The returned holders keep the output FIFOs open
// for writing: without a writer, the reader would see EOF immediately.
func (p *execProcess) makeFIFOs(tty bool) (holders []io.Closer, err error) {
	if err := os.MkdirAll(p.dir, 0o700); err != nil {
		return nil, err
	}

	names := map[string]*outputReader{"stdin": nil, "stdout": p.stdout}
	if !tty {
		names["stderr"] = p.stderr
	}

	for name, out := range names {
		path := filepath.Join(p.dir, name)
		if err := syscall.Mkfifo(path, 0o600); err != nil {
			return nil, fmt.Errorf("create %s: %w", path, err)
		}
		if out == nil {
			continue
		}
		if out.file, err = os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0); err != nil {
			return holders, err
		}

		w, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			return holders, err
		}
		holders = append(holders, w)
	}

	return holders, nil
}

// openStdin waits until the shim has opened the FIFO for reading, which happens some time after the start. If all
// writers had closed the FIFO by then, the shim would wait for a new writer forever.
func (p *execProcess) openStdin(ctx context.Context) error {
	path := filepath.Join(p.dir, "stdin")
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()

	for {
		f, err := os.OpenFile(path, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		if !errors.Is(err, syscall.ENXIO) {
			p.stdin = f
			return err
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-p.ended: // there will be no reader
			return nil
		case <-tick.C:
		}
	}
}

// fifoIO is a cio.IO for the FIFOs created by makeFIFOs.
type fifoIO struct {
	dir string
	tty bool
}

func (f fifoIO) Config() cio.Config {
	c := cio.Config{Terminal: f.tty, Stdin: filepath.Join(f.dir, "stdin"), Stdout: filepath.Join(f.dir, "stdout")}
	if !f.tty {
		c.Stderr = filepath.Join(f.dir, "stderr")
	}
	return c
}
func (fifoIO) Cancel()      {}
func (fifoIO) Wait()        {}
func (fifoIO) Close() error { return nil }

func (p *execProcess) Stdin() io.WriteCloser { return stdinWriter{p} }
func (p *execProcess) Stdout() io.Reader     { return p.stdout }
func (p *execProcess) Stderr() io.Reader     { return p.stderr }

// stdinWriter also tells the shim about the end of the input, because the shim
// keeps the FIFO open.
type stdinWriter struct{ *execProcess }

func (s stdinWriter) Write(b []byte) (int, error) {
	if s.execProcess.stdin == nil {
		return 0, syscall.EPIPE
	}
	return s.execProcess.stdin.Write(b)
}

func (s stdinWriter) Close() error {
	if s.execProcess.stdin == nil {
		return nil
	}
	if err := s.execProcess.stdin.Close(); errors.Is(err, os.ErrClosed) {
		return nil
	} else if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(s.runtime.context(context.Background()), execKillTimeout)
	defer cancel()

	if err := s.task.CloseIO(ctx, client.WithStdinCloser); err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("close the stdin of a command in container %s: %w", s.guid, err)
	}
	return nil
}

// An outputReader reads stdout or stderr. With a nil file it is empty.
type outputReader struct {
	file  *os.File
	ended <-chan struct{} // closed when the command has ended
}

// Read blocks without a time limit while the command is running.
func (o *outputReader) Read(b []byte) (int, error) {
	if o.file == nil {
		return 0, io.EOF
	}
	select {
	case <-o.ended:
		o.limitRead()
	default:
	}

	n, err := o.file.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, os.ErrClosed) {
		err = io.EOF
	}
	return n, err
}

func (o *outputReader) limitRead() {
	if o.file != nil {
		_ = o.file.SetReadDeadline(time.Now().Add(outputGrace)) // a FIFO opened this way always supports deadlines
	}
}
