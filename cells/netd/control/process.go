package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/internal/backoff"
)

const (
	requestTimeout = 15 * time.Second
	replaceTimeout = 5 * time.Second // until a new version has taken over
)

// A Process is lattice-netd on this cell.
type Process struct {
	Program string // path of the version that should run; empty if another service starts the program
	Dir     string // holds the program's socket, saved configuration and messages; must be readable only by root
	Log     *slog.Logger

	mu sync.Mutex // guards starting and replacing the program
}

// Run keeps the program running until ctx is done. After that, the program continues unsupervised.
func (p *Process) Run(ctx context.Context) error {
	retry := backoff.Backoff{First: 100 * time.Millisecond, Longest: 10 * time.Second}
	for ctx.Err() == nil {
		began := time.Now()
		conn, err := p.connect()
		if err == nil {
			stop := context.AfterFunc(ctx, func() { conn.Close() })
			_, _ = conn.Read(make([]byte, 1)) // until the program ends: it says nothing unless asked
			stop()
			conn.Close()
		} else {
			p.Log.Error("can't start the name server and tunnel of the cell", "err", err)
		}

		if time.Since(began) > time.Minute {
			retry.Reset()
		}
		if !retry.Sleep(ctx) {
			break
		}
	}

	return nil
}

// Apply gives the program a new configuration, starting the program if necessary. After an error the program keeps
// trying to put the configuration into effect.
func (p *Process) Apply(ctx context.Context, c Config) (Status, error) {
	s, err := p.request(ctx, Request{Config: &c})
	if err == nil && s.Error != "" {
		err = errors.New(s.Error)
	}
	return s, err
}

// Status returns the state of the program.
func (p *Process) Status(ctx context.Context) (Status, error) { return p.request(ctx, Request{}) }

// request sends a request, and again if the program ended before it answered.
func (p *Process) request(ctx context.Context, r Request) (s Status, err error) {
	for range 2 {
		var conn *net.UnixConn
		if conn, err = p.connect(); err != nil {
			return s, err
		}

		stop := context.AfterFunc(ctx, func() { conn.Close() })
		s, err = ask(conn, r)
		stop()
		conn.Close()
		if err == nil || ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return s, errors.Join(ctx.Err(), err)
		}
	}

	return s, err
}

func ask(conn *net.UnixConn, r Request) (s Status, err error) {
	if err = conn.SetDeadline(time.Now().Add(requestTimeout)); err == nil {
		if err = json.NewEncoder(conn).Encode(r); err == nil {
			err = json.NewDecoder(conn).Decode(&s)
		}
	}
	if err != nil {
		return s, fmt.Errorf("ask lattice-netd: %w", err)
	}
	return s, nil
}

// connect connects to the program, first starting the program or replacing another version if necessary.
func (p *Process) connect() (*net.UnixConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for deadline := time.Now().Add(replaceTimeout); ; {
		conn, err := dial(p.Dir)
		if p.Program == "" {
			return conn, err
		}
		if err != nil {
			if err := p.start(); err != nil {
				return nil, fmt.Errorf("start lattice-netd: %w", err)
			}
			return dial(p.Dir)
		}

		current, err := p.keepOrReplace(conn, deadline)
		if current {
			return conn, nil
		}
		conn.Close()
		if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			return nil, fmt.Errorf("replace lattice-netd: %w", err)
		}
		if time.Now().After(deadline) {
			return nil, errors.New("replace lattice-netd: the old version is still running")
		}
	}
}

// keepOrReplace reports whether the process at conn is current. Otherwise it asks for its replacement, and returns the error with
// which the connection ends.
func (p *Process) keepOrReplace(conn *net.UnixConn, deadline time.Time) (current bool, err error) {
	if current, err := p.isCurrent(conn); current || err != nil {
		return current, err
	}
	if err := json.NewEncoder(conn).Encode(Request{Replace: p.Program}); err != nil {
		return false, err
	}
	if err := conn.SetReadDeadline(deadline); err != nil {
		return false, err
	}
	_, err = conn.Read(make([]byte, 1))
	return false, err
}

// isCurrent reports whether the program at the other end is the version that
// should run.
func (p *Process) isCurrent(conn *net.UnixConn) (bool, error) {
	want, err := os.Stat(p.Program)
	if err != nil {
		return false, err
	}

	pid, err := peerPID(conn)
	if err != nil {
		return false, err
	}

	have, err := os.Stat(fmt.Sprintf("/proc/%d/exe", pid))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil // it has just ended
	}
	return err == nil && os.SameFile(have, want), err
}

// start starts the program with a new socket. Because it inherits the socket,
// clients can connect at once.
func (p *Process) start() error {
	if err := os.MkdirAll(p.Dir, 0o700); err != nil {
		return err
	}

	path := socket(p.Dir)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return err
	}

	ln.SetUnlinkOnClose(false)
	defer ln.Close()

	f, err := ln.File()
	if err != nil {
		return err
	}
	defer f.Close()

	messages, err := os.Create(filepath.Join(p.Dir, "messages"))
	if err != nil {
		return err
	}
	defer messages.Close()

	cmd := exec.Command(p.Program, p.Dir)
	cmd.Dir = "/"
	cmd.Env = []string{FilesEnv + "=control=3"}
	cmd.Stderr = messages
	cmd.ExtraFiles = []*os.File{f}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}

	go func() {
		err := cmd.Wait()
		if err == nil {
			return // see Stop
		}
		text, _ := os.ReadFile(messages.Name()) // may be gone with the directory
		p.Log.Warn("the name server and tunnel of the cell have ended", "err", err, "reason", string(text[:min(len(text), 2000)]))
	}()

	conn, err := dial(p.Dir)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = ask(conn, Request{}) // from the first answer on, peerPID is right
	return err
}

// Stop stops the program that uses dir, if any, and removes the tunnel.
func Stop(ctx context.Context, dir string) error {
	conn, err := dial(dir)
	if err != nil {
		return nil // none runs
	}
	defer conn.Close()

	pid, err := peerPID(conn)
	if err != nil {
		return err
	}
	if err := json.NewEncoder(conn).Encode(Request{Stop: true}); err != nil {
		return fmt.Errorf("stop lattice-netd: %w", err)
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	if err := conn.SetReadDeadline(time.Now().Add(replaceTimeout)); err != nil {
		return err
	}
	if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		return unix.Kill(pid, unix.SIGKILL)
	}
	return ctx.Err()
}

func socket(dir string) string { return filepath.Join(dir, "socket") }

func dial(dir string) (*net.UnixConn, error) {
	return net.DialUnix("unix", nil, &net.UnixAddr{Name: socket(dir), Net: "unix"})
}

// peerPID returns the process that listens at the other end.
func peerPID(conn *net.UnixConn) (pid int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}

	var cred *unix.Ucred
	e := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if e != nil || err != nil {
		return 0, errors.Join(e, err)
	}
	return int(cred.Pid), nil
}
