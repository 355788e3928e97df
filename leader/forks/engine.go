package forks

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"lattice/api/client"
	"lattice/api/server"
	"lattice/app"
	"lattice/app/fork"
	"lattice/app/sessions"
	"lattice/apply"
	"lattice/apply/control"
	"lattice/apply/database"
	"lattice/apply/execute"
	"lattice/apply/inspect"
	"lattice/internal/printable"
	"lattice/internal/tail"
	"lattice/scheduler"
)

const (
	commandTimeout = time.Hour
	maxOutputBytes = 2000 // of a failed command, for its error
)

// ownWorkKey marks the context of the Manager's own requests, which may enter a fork that isn't open.
type ownWorkKey struct{}

// CheckEntry is fork.CheckEntry for the principal of ctx, in any project.
func CheckEntry(ctx context.Context, sched *scheduler.Scheduler, project string) error {
	p := sched.Project(project)
	if p.Fork == nil || ctx.Value(ownWorkKey{}) == project {
		return nil
	}
	return fork.CheckEntry(app.PrincipalFromContext(ctx), p, sched.Project(p.Fork.Parent))
}

// runningNames returns the names of the apps that aren't stopped.
func runningNames(apps []app.App) (names []string) {
	for _, a := range apps {
		if a.DesiredInstances() > 0 {
			names = append(names, a.Name)
		}
	}
	return names
}

// start starts some of the fork's apps, and waits until they work.
func (m *Manager) start(ctx context.Context, name string, wanted []string) error {
	apps := slices.DeleteFunc(m.statusesIn(name), func(s app.Status) bool { return !slices.Contains(wanted, s.App.Name) })
	return m.withEngine(ctx, name, func(e *apply.Env) error {
		return execute.StartAndAwait(ctx, e, inspect.ProjectContents{Name: name, Apps: apps})
	})
}

func (m *Manager) stop(ctx context.Context, name string) error {
	return m.withEngine(ctx, name, func(e *apply.Env) error { return control.StopServices(ctx, e, m.statusesIn(name), nil) })
}

// withEngine calls use with a deploy engine that is an editor of the fork, and reaches the API in memory.
func (m *Manager) withEngine(ctx context.Context, name string, use func(*apply.Env) error) error {
	return m.WithEngine(context.WithValue(ctx, ownWorkKey{}, name), app.ProjectPrincipal(name), use)
}

// WithEngine calls use with a deploy engine that has the rights of who until ctx ends. It waits for Serve.
func (m *Manager) WithEngine(ctx context.Context, who app.Principal, use func(*apply.Env) error) error {
	select {
	case <-m.serving:
	case <-ctx.Done():
		return ctx.Err()
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	who.Forks = m.cfg.Index
	ln := pipeListener{ctx, cancel, make(chan net.Conn)}
	srv := &http.Server{
		Handler: m.api,
		BaseContext: func(net.Listener) context.Context {
			return server.WithInternalCaller(ctx, func() (app.Principal, error) { return who, context.Cause(ctx) })
		},
	}
	go func() { _ = srv.Serve(ln) }() // it only ends by being closed
	defer srv.Close()

	transport := &http.Transport{DialContext: ln.dial, DialTLSContext: ln.dial, DisableCompression: true}
	defer transport.CloseIdleConnections()
	brain, err := client.New(client.Config{URL: "https://brain.invalid", Transport: transport})
	if err != nil {
		return err
	}
	return use(&apply.Env{Brain: brain, Progress: apply.Silent{}})
}

// A pipeListener is a net.Listener for connections within the process.
type pipeListener struct {
	open  context.Context
	close context.CancelFunc
	conns chan net.Conn
}

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case l.conns <- far:
		return near, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l pipeListener) Close() error {
	l.close()
	return nil
}

func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe"} }

// Exec runs a command in the first instance of a fork's app, or in all of them if each has its own volumes. The principal of ctx must be
// an editor of the fork. If the command fails, the error has the end of its output.
func (m *Manager) Exec(ctx context.Context, name string, c app.AppCommand) error {
	ctx, cancel := context.WithTimeoutCause(context.WithValue(ctx, ownWorkKey{}, name), commandTimeout,
		fmt.Errorf("it took more than %s", commandTimeout))
	defer cancel()

	s, err := m.cfg.Scheduler.Status(app.JoinName(c.App, name))
	count := 1
	if slices.ContainsFunc(s.App.NamedVolumes(), app.Volume.BelongsToInstance) {
		count = max(s.App.Instances, 1)
	}
	for index := 0; index < count && err == nil; index++ {
		err = m.execIn(ctx, s.App.Name, index, c.Command)
	}
	if err != nil {
		return fmt.Errorf("the command in %s has failed: %w", c.App, err)
	}
	return nil
}

// pruneImports deletes the earlier data that imports have kept in a running database of a fork. A scrub command doesn't know of it.
func (m *Manager) pruneImports(ctx context.Context, a app.App) error {
	s, err := m.cfg.Scheduler.Status(a.Name)
	hasCompleted := slices.ContainsFunc(s.Instances, app.Instance.Succeeded) // a migration has no server
	if err != nil || hasCompleted || len(a.WrittenData(0)) == 0 {
		return err
	}
	return m.inEachServer(ctx, a, func(ctx context.Context, s *database.Server) error { return s.PruneAll(ctx) })
}

func (m *Manager) openSession(ctx context.Context, name string, index int, r sessions.Request) (sessions.Conn, error) {
	in, err := m.cfg.Sessions.FindInstance(name, index)
	if err != nil {
		return nil, err
	}
	return m.cfg.Sessions.Open(ctx, ctx, sessions.Spec{Actor: app.ActorFromContext(ctx), Target: in, Request: r})
}

func (m *Manager) execIn(ctx context.Context, name string, index int, command []string) error {
	conn, err := m.openSession(ctx, name, index, sessions.Request{Kind: sessions.KindExec, Command: command})
	if err != nil {
		return err
	}
	defer conn.Abort()
	defer context.AfterFunc(ctx, conn.Abort)()

	output := tail.Buffer{Max: maxOutputBytes}
	for {
		channel, data, err := conn.Receive()
		switch {
		case err != nil:
			return cmp.Or(context.Cause(ctx), err)
		case channel == sessions.ChanStdout, channel == sessions.ChanStderr:
			_, _ = output.Write(data) // it can't fail
		case channel == sessions.ChanEnd:
			var end sessions.End
			if err := json.Unmarshal(data, &end); err != nil || end.Code == 0 {
				_ = conn.Close() // the session is over
				return err
			}
			return fmt.Errorf("exit code %d: %s", end.Code, cmp.Or(printable.Text(strings.TrimSpace(output.String())), end.Reason, "no output"))
		}
	}
}
