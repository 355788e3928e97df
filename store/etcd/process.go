package etcd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"lattice/internal/backoff"
	"lattice/store/etcd/server/control"
)

// stopTimeout is how long the program gets to end by itself, and to release its lock.
const stopTimeout = 5 * time.Second

// An Unpack function puts the bundled program lattice-etcd below a directory, and returns the program's path.
type Unpack func(dir string) (path string, err error)

// A process is one run of lattice-etcd.
type process struct {
	cmd   *exec.Cmd
	calls *rpc.Client
	ended chan struct{}
	err   error // why it has ended; set before ended is closed

	retired bool // no longer the member's process; guarded by Member.mu
}

// lockDir locks a member's directory until the file is closed, here and in the processes that have inherited it.
// etcd itself would wait for ever.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()

	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) || !backoff.Sleep(ctx, 20*time.Millisecond) {
			f.Close()
			return nil, fmt.Errorf("lock %s: is a brain already running? %w", dir, err)
		}
	}
}

// startProcess starts the program for the directory that lock is open on.
func startProcess(unpack Unpack, lock *os.File, log *slog.Logger) (*process, error) {
	path, err := program(unpack, lock.Name())
	if err != nil {
		return nil, err
	}

	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("create a socket: %w", err)
	}

	ours := os.NewFile(uintptr(pair[0]), control.Program)
	theirs := os.NewFile(uintptr(pair[1]), "brain")
	defer theirs.Close()

	cmd := &exec.Cmd{
		Path:        path,
		Args:        []string{control.Program, filepath.Clean(lock.Name())}, // the argument is only for ps
		Env:         []string{},
		ExtraFiles:  []*os.File{theirs, lock},
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	messages, err := cmd.StderrPipe()
	if err != nil {
		ours.Close()
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		ours.Close()
		return nil, err
	}

	p := &process{cmd: cmd, calls: rpc.NewClient(ours), ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		reason := relay(messages, log)
		p.err = fmt.Errorf("%s has ended: %s", control.Program, cmp.Or(reason, fmt.Sprint(cmd.Wait())))
		if cmd.ProcessState.ExitCode() == control.ExitRemoved {
			p.err = ErrRemoved
		}
	}()
	return p, nil
}

// relay logs the program's messages until the program ends, and returns the message that explains a crash, if any.
func relay(messages io.Reader, log *slog.Logger) (reason string) {
	for lines := bufio.NewReader(messages); ; {
		line, err := lines.ReadString('\n')
		if line = strings.TrimSpace(line); err != nil && line == "" {
			return reason
		}

		var m struct{ Level, Logger, Msg, Error string }
		if json.Unmarshal([]byte(line), &m) != nil { // Go's runtime wrote it
			m.Level = "panic"
			m.Msg = line
		}
		if reason == "" && (m.Level == "fatal" || m.Level == "panic") {
			reason = strings.TrimSuffix(m.Msg+": "+m.Error, ": ")
		}
		if m.Logger == control.Program {
			log.Warn(m.Msg, "err", m.Error)
		} else { // etcd reports errors in every normal join, and many each second while a member is away
			log.Debug("message from etcd", "reason", line)
		}
	}
}

// call calls a method of server.Server. After an error, reply must not be used, since it may still be written to.
func (p *process) call(ctx context.Context, method string, args, reply any) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	done := make(chan error, 1)
	go func() { done <- p.calls.Call("Server."+method, args, reply) }() // even sending blocks if the process hangs
	select {
	case err := <-done:
		if _, refused := errors.AsType[rpc.ServerError](err); err == nil || refused {
			return err
		}
		p.stop()
		return p.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// stop ends the process, and waits for that.
func (p *process) stop() {
	p.calls.Close()
	select {
	case <-p.ended:
	case <-time.After(stopTimeout):
		_ = p.cmd.Process.Kill() // fails only if it has just ended
		<-p.ended
	}
}
