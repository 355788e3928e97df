package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"lattice/api/client"
)

// A Host is a network namespace with a single interface, eth0. A Host shares files and processes with this machine.
type Host struct {
	Name      string // also the cell's ID
	Namespace string // as in `ip -n`
	Addr      string
	Data      string // lattice's data directory
	Home      string // the parent of ltc's .lattice directory

	// KeepsDefaultBind leaves a new cluster on this host closed. Otherwise, other hosts can reach it.
	KeepsDefaultBind bool

	Env []string // more variables for its commands

	lab  *Lab
	port string // of the switch
}

// SetCable plugs in or pulls the host's cable. Without the cable, eth0 has no carrier.
func (h *Host) SetCable(in bool) error {
	state := map[bool]string{true: "up", false: "down"}[in]
	return IP(h.lab.namespace("sw"), "link set "+h.port+" "+state)
}

// Command returns a command that runs in the host's network, with lattice's directories in the environment. Once
// started, the process is the program itself and not a wrapper. LATTICE_CLI_HOME also keeps lattice from logging in the
// user who has started the tests with sudo.
func (h *Host) Command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command("nsenter", append([]string{"--net=/run/netns/" + h.Namespace, name}, args...)...)
	cmd.Env = append(os.Environ(), "LATTICE_DATA_DIR="+h.Data, "LATTICE_CLI_HOME="+h.Home, "LATTICE_CELL_ID="+h.Name, "NO_COLOR=1")
	cmd.Env = append(cmd.Env, h.Env...)
	if !h.KeepsDefaultBind {
		cmd.Env = append(cmd.Env, "LATTICE_BIND=0.0.0.0")
	}
	return cmd
}

// Output runs a command on the host and returns the standard output.
func (h *Host) Output(name string, args ...string) (string, error) {
	return Output(h.Command(name, args...))
}

// Run is Output for callers that only need the error.
func (h *Host) Run(name string, args ...string) error {
	_, err := h.Output(name, args...)
	return err
}

// Start runs a command in the background, waits up to a minute until the output contains ready, and returns the process
// ID. Closing the lab interrupts the command and waits for the exit.
func (h *Host) Start(ready, name string, args ...string) (pid int, err error) {
	log, err := os.CreateTemp(h.lab.Dir, h.Name+"-*.log")
	if err != nil {
		return 0, err
	}
	defer log.Close()

	cmd := h.Command(name, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return 0, err
	}

	h.lab.Defer(func() error {
		_ = cmd.Process.Signal(os.Interrupt) // it may have ended already
		defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
		_ = cmd.Wait() // the status of an interrupted command is irrelevant
		return nil
	})

	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		printed, err := os.ReadFile(log.Name())
		if err != nil || strings.Contains(string(printed), ready) {
			return cmd.Process.Pid, err
		}
		if time.Now().After(deadline) {
			return 0, fmt.Errorf("%s on %s isn't ready after a minute:\n%s", name, h.Name, printed)
		}
	}
}

// StartLattice is Start for `lattice up`, `brain` or `cell`. Closing the lab also removes Lattice's containers and
// data.
func (h *Host) StartLattice(binary string, args ...string) (pid int, err error) {
	pid, err = h.Start("is ready", binary, args...)
	h.lab.Defer(func() error { return h.Run(binary, "down", "--delete-data") })
	return pid, err
}

// InNetwork calls fn on a thread in the host's network. The sockets that fn opens stay there.
func (h *Host) InNetwork(fn func() error) error {
	done := make(chan error)
	go func() { // the thread enters the namespace and ends with the goroutine
		runtime.LockOSThread()
		if err := h.enterNetwork(); err != nil {
			done <- err
			return
		}
		done <- fn()
	}()
	return <-done
}

func (h *Host) enterNetwork() error {
	f, err := os.Open("/run/netns/" + h.Namespace)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Setns(int(f.Fd()), unix.CLONE_NEWNET)
}

// Dial connects from inside the host's network, within five seconds. addr must not have a host name, which would be
// resolved outside.
func (h *Host) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return h.DialWithin(ctx, 5*time.Second, network, addr)
}

// DialWithin is Dial with another time limit.
func (h *Host) DialWithin(ctx context.Context, limit time.Duration, network, addr string) (c net.Conn, err error) {
	err = h.InNetwork(func() (err error) {
		c, err = (&net.Dialer{Timeout: limit, FallbackDelay: -1}).DialContext(ctx, network, addr)
		return err
	})
	return c, err
}

// Listen listens on a TCP address inside the host's network.
func (h *Host) Listen(addr string) (ln net.Listener, err error) {
	err = h.InNetwork(func() (err error) {
		ln, err = net.Listen("tcp", addr)
		return err
	})
	return ln, err
}

// Target returns how an admin reaches the brain on the host from inside the host's network.
func (h *Host) Target() (client.Config, error) {
	var config struct {
		Targets map[string]struct{ URL, Token, CA string }
	}
	b, err := os.ReadFile(filepath.Join(h.Home, ".lattice", "config.json"))
	if err := errors.Join(err, json.Unmarshal(b, &config)); err != nil {
		return client.Config{}, fmt.Errorf("read the target of %s: %w", h.Name, err)
	}
	target := config.Targets["default"]
	return client.Config{URL: target.URL, Token: target.Token, CA: target.CA}, nil
}

// Client returns an admin's client for the brain on the host. Clients dial by themselves, so this client connects
// through a relay.
func (h *Host) Client() (*client.Client, error) {
	target, err := h.Target()
	if err != nil {
		return nil, err
	}

	addr, err := h.Relay(strings.TrimPrefix(target.URL, "https://"))
	if err != nil {
		return nil, err
	}
	return client.New(client.Config{URL: "https://" + addr, Token: target.Token, CA: target.CA})
}

// Relay returns a local address that forwards to an address in the host's network, until the lab is closed.
func (h *Host) Relay(to string) (string, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}

	h.lab.Defer(ln.Close)
	go h.relay(ln, to)
	return ln.Addr().String(), nil
}

// relay forwards connections to an address in the host's network until ln is closed.
func (h *Host) relay(ln net.Listener, to string) {
	for {
		in, err := ln.Accept()
		if err != nil {
			return
		}

		out, err := h.Dial(context.Background(), "tcp", to)
		if err != nil {
			in.Close()
			continue
		}

		go func() { io.Copy(in, out); in.Close() }()
		go func() { io.Copy(out, in); out.Close() }()
	}
}
