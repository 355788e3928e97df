package fakehost

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"lattice/app"
	"lattice/cells"
)

// A Process is a running Program.
type Process struct {
	cells.Spec
	Platform string          // the cell's platform, if reported
	Stopped  <-chan struct{} // closed by the stop signal
	Killed   <-chan struct{} // closed by SIGKILL
	Source   []byte          // of a build, after ReceiveBuild

	host       *Host
	container  *container
	alive      context.Context // done once the process is killed or has ended
	stop, kill context.CancelFunc
	stdin      io.Reader
	stdout     io.WriteCloser
	closers    []io.Closer // what the process has opened; guarded by Host.mu
}

// newProcess returns a process that is killed when parent is done.
func (c *container) newProcess(parent context.Context, s cells.Spec, stdout io.WriteCloser) *Process {
	alive, kill := context.WithCancel(parent)
	running, stop := context.WithCancel(alive)
	return &Process{
		Spec:      s,
		Platform:  c.host.Platform,
		Stopped:   running.Done(),
		Killed:    alive.Done(),
		host:      c.host,
		container: c,
		alive:     alive,
		stop:      stop,
		kill:      kill,
		stdin:     strings.NewReader(""),
		stdout:    stdout,
	}
}

// run runs the program, closes what it leaves open, and returns the exit code.
func (p *Process) run(program Program) int {
	code := program(p)
	if !p.AwaitThaw() {
		code = killedCode
	}
	p.kill()

	p.host.mu.Lock()
	open := p.closers
	p.host.mu.Unlock()
	for _, c := range open {
		c.Close()
	}
	p.stdout.Close()
	return code
}

// whenThawed waits while the container is frozen, and then calls do with Host.mu held. If the process is killed first, it
// returns false instead.
func (p *Process) whenThawed(do func()) bool {
	for p.alive.Err() == nil {
		p.host.mu.Lock()
		thawed := p.container.thawed
		if thawed == nil {
			do()
			p.host.mu.Unlock()
			return true
		}
		p.host.mu.Unlock()

		select {
		case <-thawed:
		case <-p.Killed:
		}
	}

	return false
}

// AwaitThaw waits while the container is frozen, and returns false if the process was killed. A goroutine can't be
// frozen from outside, so a program calls AwaitThaw or Sleep before it does something that the host can't see.
func (p *Process) AwaitThaw() bool { return p.whenThawed(func() {}) }

// Frozen reports whether the container is frozen.
func (p *Process) Frozen() bool {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	return p.container.thawed != nil
}

// Crash kills the process behind the back of its cell.
func (p *Process) Crash() { p.kill() }

// UseMemory sets how many bytes the container uses. It begins with 1 MiB.
func (p *Process) UseMemory(bytes int64) {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	p.container.memory = bytes
}

// OOMScore returns the container's current OOM score.
func (p *Process) OOMScore() int {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	return p.container.oomScore
}

// KillForMemory kills a main process as the kernel does when the whole cell has run out of memory.
func (p *Process) KillForMemory() {
	p.host.mu.Lock()
	p.container.oom = cells.OOM{Kills: 1, PeakBytes: p.container.memory}
	p.host.mu.Unlock()
	p.kill()
}

// Sleep waits for d, and then while the container is frozen. It returns false as soon as the process is stopped or killed.
func (p *Process) Sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return p.AwaitThaw()
	case <-p.Stopped:
		return false
	}
}

// Work is Sleep, but d counts as CPU time.
func (p *Process) Work(d time.Duration) bool {
	return p.Sleep(d) && p.whenThawed(func() { p.container.cpu += d })
}

// Read reads the standard input of a command.
func (p *Process) Read(b []byte) (int, error) { return p.stdin.Read(b) }

// Println prints a line to stdout.
func (p *Process) Println(a ...any) {
	if p.AwaitThaw() {
		fmt.Fprintln(p.stdout, a...)
	}
}

// Getenv returns the value of an environment variable.
func (p *Process) Getenv(name string) string {
	for _, kv := range p.Env {
		if value, ok := strings.CutPrefix(kv, name+"="); ok {
			return value
		}
	}
	return ""
}

// WriteFile writes a file in the container, such as the result of a task. Its size counts as disk IO.
func (p *Process) WriteFile(path string, data []byte) {
	p.whenThawed(func() {
		p.container.files[path] = data
		p.container.diskIO += int64(len(data))
	})
}

// ReadFile returns a file that WriteFile has written, and whether the file exists.
func (p *Process) ReadFile(path string) (data []byte, ok bool) {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	data, ok = p.container.files[path]
	return data, ok
}

// ReceiveBuild waits for a build's configuration and source, as a real builder does first.
func (p *Process) ReceiveBuild() (config app.BuilderConfig, err error) {
	ln, err := p.host.Config.Listen(net.JoinHostPort(p.Attachment.IP.String(), strconv.Itoa(p.host.buildPort)))
	if err != nil {
		return config, err
	}
	defer ln.Close()

	go func() {
		<-p.Stopped
		ln.Close()
	}()

	conn, err := ln.Accept()
	if err != nil {
		return config, err
	}
	defer conn.Close()

	data, err := io.ReadAll(conn)
	if err != nil {
		return config, err
	}

	line, source, _ := bytes.Cut(data, []byte("\n"))
	p.Source = source
	if err := json.Unmarshal(line, &config); err != nil {
		return config, err
	}
	_, err = io.WriteString(conn, "ok\n")
	return config, err
}

// Serve serves HTTP on ports of the container until the process ends; without any, on all.
func (p *Process) Serve(srv *http.Server, only ...int) error {
	p.AwaitThaw()
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	p.closers = append(p.closers, srv)

	e := p.container.endpoint
	for _, port := range e.attachment.Ports {
		if len(only) > 0 && !slices.Contains(only, port.Container) {
			continue
		}
		if e.servers[port.Container] != nil {
			return syscall.EADDRINUSE
		}
		if err := e.open(port); err != nil {
			return err
		}

		ln := &listener{process: p, port: port.Container, queue: make(chan *conn, backlog)}
		e.servers[ln.port] = ln
		p.closers = append(p.closers, ln)
		go srv.Serve(ln)
	}

	return nil
}

// Bind listens on a port that the app need not declare, and accepts no connections.
func (p *Process) Bind(port int) {
	p.host.mu.Lock()
	defer p.host.mu.Unlock()

	ln := &listener{process: p, port: port, queue: make(chan *conn, backlog)}
	p.container.endpoint.servers[port] = ln
	p.closers = append(p.closers, ln)
}
