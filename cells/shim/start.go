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

// A monitor runs the shim's runc commands, but does the work of `runc start` itself.
// If that fails, it runs this command too, and runc says what is wrong.
type monitor struct{ runc.ProcessMonitor }

// StartLocked starts cmd, unless there is no need.
func (m monitor) StartLocked(cmd *exec.Cmd) (chan runc.Exit, error) {
	if state, bundle, ok := parseStart(cmd.Args[1:]); ok && startContainer(state, bundle) {
		return nil, nil
	}
	return m.ProcessMonitor.StartLocked(cmd)
}

// Wait returns the exit code of cmd, or 0 if it wasn't needed.
func (m monitor) Wait(cmd *exec.Cmd, exits chan runc.Exit) (int, error) {
	if exits == nil {
		return 0, nil
	}
	return m.ProcessMonitor.Wait(cmd, exits)
}

// parseStart returns runc's folder for a container and its bundle, if args are
// those that the shim starts it with.
func parseStart(args []string) (state, bundle string, ok bool) {
	if len(args) != 8 || args[0] != "--root" || args[2] != "--log" || args[4] != "--log-format" || args[6] != "start" {
		return "", "", false
	}
	return filepath.Join(args[1], args[7]), filepath.Dir(args[3]), true
}

// startContainer lets a created container run, and reports whether it does. Its
// process waits until it can write to a FIFO. For runc, a container without that
// file is running.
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
