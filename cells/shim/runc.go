package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	runc "github.com/containerd/go-runc"
	"golang.org/x/sys/unix"
)

// startTimeout limits the wait for a created container, which only has its seccomp
// filter left to load.
const startTimeout = 2 * time.Minute

// A monitor runs the shim's runc commands, and gives `runc create` the pipes of the container's logger. The monitor
// does the work of `runc start` itself; if that fails, the command is run after all, so that runc reports the error.
type monitor struct {
	runc.ProcessMonitor
	logger func(id string) *logger // returns nil if the container has no logger
}

// StartLocked starts cmd, unless that run of runc can be skipped.
func (m monitor) StartLocked(cmd *exec.Cmd) (chan runc.Exit, error) {
	switch c := parseCommand(cmd.Args[1:]); c.verb {
	case "create":
		if l := m.logger(c.id); l != nil {
			cmd.Stdout = l.stdout.w
			cmd.Stderr = l.stderr.w
			if in := l.input(); in != nil {
				cmd.Stdin = in
			}
		}
	case "start":
		if startContainer(filepath.Join(c.root, c.id), c.bundle) {
			return nil, nil
		}
	}

	return m.ProcessMonitor.StartLocked(cmd)
}

// Wait returns the exit code of cmd, or 0 if cmd was skipped.
func (m monitor) Wait(cmd *exec.Cmd, exits chan runc.Exit) (int, error) {
	if exits == nil {
		return 0, nil
	}
	return m.ProcessMonitor.Wait(cmd, exits)
}

// A command is a parsed runc command line.
type command struct {
	verb, id string
	root     string // runc's directory
	bundle   string
}

// parseCommand parses runc's arguments. The result is the zero value unless the arguments have the form
//
//	--root ROOT --log BUNDLE/log.json --log-format json VERB [OPTIONS] ID
func parseCommand(args []string) command {
	if len(args) < 8 || args[0] != "--root" || args[2] != "--log" || args[4] != "--log-format" {
		return command{}
	}
	return command{verb: args[6], id: args[len(args)-1], root: args[1], bundle: filepath.Dir(args[3])}
}

// startContainer lets a created container run, and reports whether that succeeded. The container's process is blocked
// on a write to a FIFO. For runc, a container without that file is running.
func startContainer(state, bundle string) bool {
	pid, err := runc.ReadPidFile(filepath.Join(bundle, "init.pid"))
	if err != nil {
		return false
	}

	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false
	}
	defer unix.Close(process)

	path := filepath.Join(state, "exec.fifo")
	fifo, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fifo)

	// Wait until the process has closed the FIFO, which is always reported, or has ended.
	events := []unix.PollFd{{Fd: int32(fifo)}, {Fd: int32(process), Events: unix.POLLIN}}
	for {
		if _, err := unix.Poll(events, int(startTimeout.Milliseconds())); !errors.Is(err, unix.EINTR) {
			break
		}
	}

	n, _ := unix.Read(fifo, make([]byte, 1))
	return n == 1 && os.Remove(path) == nil
}
