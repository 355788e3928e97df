package sshd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/backoff"
)

// A clientConn is a client's connection to an app or task.
type clientConn struct {
	server *Server
	addr   net.Addr
	conn   *ssh.ServerConn

	user   User
	target string // name of the app or task
	index  int

	running sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	listeners map[string]sessions.Conn
}

// serve handles channels and requests until the client disconnects or loses access.
func (c *clientConn) serve(ctx context.Context, channels <-chan ssh.NewChannel, requests <-chan *ssh.Request) {
	ctx, end := context.WithCancelCause(ctx)
	defer c.running.Wait()
	defer end(errors.New("the client disconnected"))

	c.server.cfg.Log.Info("SSH login", "app", c.target, "user", c.user.Name, "addr", c.addr)
	c.running.Go(func() { c.watchAccess(ctx, end) })
	c.running.Go(func() { c.keepAlive(ctx) })

	c.running.Go(func() {
		for r := range requests {
			c.serveGlobalRequest(ctx, r)
		}
	})

	for n := range channels {
		release, ok := c.server.channels.TryAcquire(app.UserOf(c.user.Name))
		if !ok {
			_ = n.Reject(ssh.ResourceShortage, "you have too many channels open") // fails only if the client is gone
			continue
		}
		c.running.Go(func() {
			defer release()
			c.serveChannel(ctx, n)
		})
	}
}

// watchAccess closes the connection when the user has lost access.
func (c *clientConn) watchAccess(ctx context.Context, end context.CancelCauseFunc) {
	for backoff.Sleep(ctx, accessCheckInterval) {
		if err := c.user.CheckAccess(); err != nil {
			c.server.cfg.Log.Info("SSH connection ended", "user", c.user.Name, "addr", c.addr, "reason", err)
			end(err)
			time.AfterFunc(time.Second, func() { c.conn.Close() }) // leaves time to show the reason in open sessions
			return
		}
	}
}

// keepAlive closes the connection if the client stops responding.
func (c *clientConn) keepAlive(ctx context.Context) {
	for backoff.Sleep(ctx, keepAliveInterval) {
		dead := time.AfterFunc(keepAliveTimeout, func() { c.conn.Close() })
		_, _, err := c.conn.SendRequest("keepalive@openssh.com", true, nil)
		dead.Stop()
		if err != nil {
			return
		}
	}
}

// openSession starts a session in the container that the target has now; it may have
// changed since the login.
func (c *clientConn) openSession(ctx context.Context, r sessions.Request) (sessions.Conn, error) {
	target, err := c.server.cfg.FindTarget(c.user.Name, c.target, c.index)
	if err != nil && c.target == "git" { // people try their key with 'ssh git@HOST'
		return nil, fmt.Errorf("you're logged in as %s and can use 'git push', but there's no shell: %w", c.user.Name, err)
	}
	if err != nil {
		return nil, err
	}
	return c.openSessionAt(ctx, target, r)
}

func (c *clientConn) openSessionAt(ctx context.Context, target app.Instance, r sessions.Request) (sessions.Conn, error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}
	if err := c.user.CheckAccess(); err != nil { // the name may be somebody else's by now
		return nil, err
	}
	return c.server.cfg.Open(ctx, ctx, sessions.Spec{Actor: c.user.Name, Target: target, Request: r})
}

func (c *clientConn) serveChannel(ctx context.Context, n ssh.NewChannel) {
	switch n.ChannelType() {
	case "session":
		c.serveSession(ctx, n)
	case "direct-tcpip":
		c.serveLocalForward(ctx, n)
	default:
		_ = n.Reject(ssh.UnknownChannelType, "lattice does not support "+n.ChannelType()) // fails only if the client is gone
	}
}
