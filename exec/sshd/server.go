// Package sshd is the brain's SSH server, for ssh, scp, sftp, rsync and editors that use these tools. The SSH user
// selects the container: APP/INDEX is an instance, APP is any instance of the app or a task. Clients log in with an API
// token as the password, or with a registered public key. The commands of Git clients go to Config.Git instead, unless
// the user has an index.
//
// The server only translates: each SSH channel becomes a session of package exec, which runs on the cell. Start reading
// at Server.Serve; conn.go has the channels of a connection, session.go programs, and forward.go port forwarding.
package sshd

import (
	"context"
	"crypto/rsa"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"lattice/app"
	"lattice/app/sessions"
	"lattice/internal/backoff"
	"lattice/internal/ratelimit"
)

// A User is an authenticated user.
type User struct {
	Name        string
	CheckAccess func() error // returns an error once the user has lost access
}

// Config configures a Server. All fields are required.
type Config struct {
	// CheckClient, if set, returns why a client's address and port may not connect.
	CheckClient func(address string) error

	HostKey HostKey
	Keys    *AuthorizedKeys

	// UserByToken returns the owner of an API token, and UserByKey the owner of a key. The error is app.ErrUnauthorized
	// if there is no such user.
	UserByToken func(token string) (User, error)
	UserByKey   func(Key) (User, error)

	// FindTarget returns the container of an instance or a task; app.NoIndex selects any instance. The error is
	// app.ErrNotFound if the user has access to no such container.
	FindTarget func(user, name string, index int) (app.Instance, error)

	// Open starts a session that ends when in is done.
	Open func(ctx, in context.Context, o sessions.Spec) (sessions.Conn, error)

	// Git serves a push or a fetch. The client is shown the error.
	Git func(context.Context, GitSession) error

	Log *slog.Logger
}

const (
	maxConns        = 250 // for each user
	maxLogins       = 50  // connections from an address that have not logged in yet
	loginTimeout    = 30 * time.Second
	maxAuthAttempts = 6
	maxChannels     = 256 // for each user

	accessCheckInterval = 5 * time.Second
	keepAliveInterval   = 30 * time.Second
	keepAliveTimeout    = 90 * time.Second
)

// A Server serves the SSH port.
type Server struct {
	cfg          Config
	failedLogins ratelimit.Limiter[netip.Prefix]
	keyAdvice    ratelimit.Limiter[string] // by fingerprint
	conns        ratelimit.ConnLimiter
	channels     ratelimit.Slots[string] // by user
	open         sync.WaitGroup
}

// New returns a Server.
func New(cfg Config) *Server {
	return &Server{
		cfg:          cfg,
		failedLogins: ratelimit.Limiter[netip.Prefix]{Burst: 5, Every: 10 * time.Second},
		keyAdvice:    ratelimit.Limiter[string]{Burst: 3, Every: 24 * time.Hour},
		conns:        ratelimit.ConnLimiter{PerAddress: maxLogins, Anonymous: 4 * maxLogins, PerUser: maxConns},
		channels:     ratelimit.Slots[string]{PerKey: maxChannels},
	}
}

// Serve accepts connections until ctx is done, and then closes all connections.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	defer s.open.Wait()
	defer context.AfterFunc(ctx, func() { ln.Close() })()

	for {
		conn, err := ln.Accept()
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("the SSH port was closed: %w", err)
		case err != nil:
			s.cfg.Log.Warn("SSH port can't accept connections, retrying", "err", err)
			backoff.Sleep(ctx, 100*time.Millisecond)
			continue
		}

		limited := s.conns.Add(conn)
		s.open.Go(func() { s.serveConn(ctx, limited) })
	}
}

// serveConn authenticates and serves a client until the connection ends.
func (s *Server) serveConn(ctx context.Context, conn *ratelimit.Conn) {
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	c := &clientConn{server: s, addr: conn.RemoteAddr(), listeners: map[string]sessions.Conn{}}
	_ = conn.SetDeadline(time.Now().Add(loginTimeout)) // never fails for TCP
	if s.cfg.CheckClient != nil {
		if err := s.cfg.CheckClient(c.addr.String()); err != nil {
			fmt.Fprintf(conn, "%v\r\n", err) // RFC 4253 allows text before the version, and 'ssh -v' shows it
			return
		}
	}

	var requests <-chan *ssh.Request
	var channels <-chan ssh.NewChannel
	var err error
	c.conn, channels, requests, err = ssh.NewServerConn(conn, c.serverConfig())
	if err != nil {
		s.cfg.Log.Debug("SSH login failed", "addr", c.addr, "err", err)
		return
	}
	if !conn.SetUser(app.UserOf(c.user.Name)) { // it's closed, so serve only cleans up
		s.cfg.Log.Warn("SSH connection refused: the user has too many open", "user", c.user.Name, "addr", c.addr)
	}
	_ = conn.SetDeadline(time.Time{})
	c.serve(ctx, channels, requests)
}

// serverConfig returns the authentication methods.
func (c *clientConn) serverConfig() *ssh.ServerConfig {
	s := c.server
	cfg := &ssh.ServerConfig{
		MaxAuthTries:  maxAuthAttempts,
		ServerVersion: "SSH-2.0-lattice",
		PasswordCallback: func(m ssh.ConnMetadata, password []byte) (*ssh.Permissions, error) {
			return nil, c.login(m, func() (User, error) { return s.cfg.UserByToken(string(password)) })
		},
		PublicKeyCallback: func(m ssh.ConnMetadata, public ssh.PublicKey) (*ssh.Permissions, error) {
			return c.acceptKey(m, public)
		},
		VerifiedPublicKeyCallback: func(m ssh.ConnMetadata, public ssh.PublicKey, p *ssh.Permissions, _ string) (*ssh.Permissions, error) {
			return p, c.login(m, func() (User, error) { return s.userByKey(public) })
		},
	}
	cfg.AddHostKey(s.cfg.HostKey.signer)
	return cfg
}

// acceptKey reports whether a client may authenticate with a key. An unknown key doesn't
// count as a failed login, since clients offer all keys they have.
func (c *clientConn) acceptKey(m ssh.ConnMetadata, public ssh.PublicKey) (*ssh.Permissions, error) {
	if _, err := c.server.userByKey(public); err != nil {
		return nil, c.server.explainKey(m.User(), public, err)
	}
	return &ssh.Permissions{}, nil
}

// userByKey returns the owner of a registered key. Access ends when the key is removed.
func (s *Server) userByKey(public ssh.PublicKey) (User, error) {
	key, ok := s.cfg.Keys.find(public)
	if !ok {
		return User{}, app.Unauthorized("unknown key")
	}

	g, err := s.cfg.UserByKey(key)
	if err != nil {
		return User{}, err
	}

	return User{
		Name: g.Name,
		CheckAccess: func() error {
			if _, ok := s.cfg.Keys.find(public); !ok {
				return app.Unauthorized("key %s was removed", key.Name)
			}
			return g.CheckAccess()
		},
	}, nil
}

// login authenticates a client, unless it has failed too often. The app is looked up
// last, so that nobody can find out which apps exist without a token.
func (c *clientConn) login(m ssh.ConnMetadata, who func() (User, error)) error {
	s := c.server
	client := ratelimit.Client(c.addr.String())
	if left := s.failedLogins.Take(client, time.Now()); left > 0 {
		return &ssh.BannerError{Err: errors.New("too many failed logins"),
			Message: fmt.Sprintf("Too many failed logins from your address: wait %v.\r\n", left.Round(time.Second))}
	}

	g, err := who()
	if err != nil {
		s.cfg.Log.Warn("SSH login refused", "addr", c.addr, "reason", err)
		return err
	}

	s.failedLogins.Reset(client)
	c.user = g
	if c.target, c.index, err = parseUser(m.User()); err != nil {
		return &ssh.BannerError{Err: err, Message: err.Error() + "\r\n"}
	}
	return c.checkTarget()
}

// parseUser parses the SSH user, APP or APP/INDEX.
func parseUser(user string) (name string, index int, err error) {
	name, number, ok := strings.Cut(user, "/")
	if !ok {
		return name, app.NoIndex, nil
	}
	n, err := strconv.ParseUint(number, 10, 31)
	if err != nil {
		return "", 0, fmt.Errorf("invalid instance %.100q: the SSH user must be APP or APP/INDEX, such as web/0", user)
	}
	return name, int(n), nil
}

func rsaBits(public ssh.PublicKey) int {
	if c, ok := public.(ssh.CryptoPublicKey); ok {
		if k, ok := c.CryptoPublicKey().(*rsa.PublicKey); ok {
			return k.N.BitLen()
		}
	}
	return 0
}
