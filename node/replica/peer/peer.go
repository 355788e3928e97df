// Package peer owns a brain's API and SSH ports for as long as the process lives, so that clients can use any brain.
// The leader serves their connections. The other brains pass connections through to the leader without decrypting
// anything, and say why if there is no leader. Brains also call each other on the API port, with certificates that only
// brains have.
//
// Begin with Ports and then Ports.route.
package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/internal/backoff"
	"lattice/internal/netstack"
	"lattice/internal/ratelimit"
	"lattice/node/run"
)

const (
	// electionWait is how long after the loss of a leader new connections wait for the next leader.
	electionWait = 5 * time.Second
	// leaderWait is how long a connection waits for a leader that is starting, or that this brain can't reach.
	leaderWait = 8 * time.Second
	// handshakeTimeout limits each step before a connection is served.
	handshakeTimeout = 10 * time.Second
)

// Config describes the ports of a brain.
type Config struct {
	Name string       // of this brain, as in app.Brain
	API  net.Listener // closed by Run
	SSH  net.Listener // closed by Run; nil if there is no SSH port

	// Brains is quorum.Quorum.Brains.
	Brains func() ([]app.Brain, <-chan struct{})

	// TLS returns the result of auth.Peer.TLSConfig. The function is called for each connection between two brains, and
	// never for a single brain.
	TLS func() (*tls.Config, error)

	// Certificate returns the API's certificate, with which this brain says that there is no leader. The function must
	// therefore work without a leader.
	Certificate func(*tls.ClientHelloInfo) (*tls.Certificate, error)

	// Cells returns about how many cells there are, which may all connect at once. The function must return quickly.
	// Nil means few cells.
	Cells func() int

	Net netstack.Network // the zero value is the kernel's

	// Dial connects to another brain. The default uses Net.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	Log *slog.Logger

	// Announced returns the name of the living node that has announced the latest term by gossip, or "", and a channel
	// that is closed when that may have changed. Optional.
	Announced func() (string, <-chan struct{})

	// AwaitedUpgrade returns when the brains have last put off leading until one of them is upgraded. Connections wait for that, as
	// they do for the start of a single brain. Optional.
	AwaitedUpgrade func() time.Time
}

// Ports serves the API and SSH ports of a brain, and is safe for concurrent use.
type Ports struct {
	// Mux serves the requests of other brains, whether this brain leads or not. Handlers can be added at any time.
	Mux *http.ServeMux

	// Client calls the Mux of another brain, at URL. The client has no timeout, so requests need a context that ends.
	Client *http.Client

	cfg      Config
	api, ssh chan net.Conn // to the listeners of a term
	calls    chan net.Conn // to the server of Mux
	refused  chan net.Conn // to the server that says why there is no leader
	waiting  *ratelimit.ConnLimiter
	view     atomic.Pointer[view]
	open     sync.WaitGroup // one for each connection that isn't handed on yet, or is passed through
}

// A view is this brain's knowledge of the leader, and is replaced when the leader changes.
type view struct {
	leader app.Brain // zero: none
	since  time.Time
	ctx    context.Context // ends with the view
	end    context.CancelFunc
}

// New returns the ports of a brain, which accept connections once Run is called.
func New(cfg Config) *Ports {
	if cfg.Dial == nil {
		cfg.Dial = cfg.Net.Dialer(net.Dialer{
			Timeout:         2 * time.Second,
			KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3},
		})
	}

	p := &Ports{
		cfg:     cfg,
		Mux:     http.NewServeMux(),
		waiting: &ratelimit.ConnLimiter{PerAddress: 256, Anonymous: 1024},
		api:     make(chan net.Conn),
		ssh:     make(chan net.Conn),
		calls:   make(chan net.Conn),
		refused: make(chan net.Conn),
	}
	if cfg.Cells != nil {
		const perCell = 8
		p.waiting.Extra = func() int { return perCell * cfg.Cells() }
	}

	p.Client = &http.Client{Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return p.dial(ctx, address, "http/1.1")
		},
		IdleConnTimeout:    30 * time.Second,
		DisableCompression: true,
	}}
	return p
}

// URL returns the URL of a path in the Mux of another brain.
func URL(to app.Brain, path string) string { return "https://" + to.API + path }

// Caller returns the name of the brain that sent a request to Mux.
func Caller(r *http.Request) string { return r.TLS.PeerCertificates[0].Subject.CommonName }

// Lead returns the listeners of a term. Closing the listeners leaves the ports open: new connections wait for the next
// term, here or on another brain. If this brain has no SSH port, sshLn still gets connections that other brains pass
// through.
func (p *Ports) Lead() (apiLn, sshLn net.Listener) {
	sshAddr := net.Addr(&net.TCPAddr{})
	if p.cfg.SSH != nil {
		sshAddr = p.cfg.SSH.Addr()
	}
	return newListener(p.api, p.cfg.API.Addr()), newListener(p.ssh, sshAddr)
}

// Run serves the ports until ctx is done, and must outlive the last term.
func (p *Ports) Run(ctx context.Context) error {
	defer p.Client.CloseIdleConnections()
	defer p.open.Wait()

	changed, announced := p.look(ctx)
	g := &run.Group{}
	g.Add("leader", func(ctx context.Context) error {
		for {
			select {
			case <-ctx.Done():
				p.view.Load().end()
				return nil
			case <-changed:
			case <-announced:
			}
			changed, announced = p.look(ctx)
		}
	})

	g.Add("calls of other brains", p.serveHTTP(p.calls, p.Mux))
	g.Add("refusals", p.serveHTTP(p.refused, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.refuse(w, r, api.NoLeaderWaited)
	})))
	g.Add("API port", func(ctx context.Context) error { return p.accept(ctx, p.cfg.API, p.serveAPI) })
	if p.cfg.SSH != nil {
		g.Add("SSH port", func(ctx context.Context) error { return p.accept(ctx, p.cfg.SSH, p.serveSSH) })
	}
	return g.Run(ctx, run.StopTimeout)
}

// look replaces the view if another brain leads, and returns when to look again.
func (p *Ports) look(ctx context.Context) (changed, announced <-chan struct{}) {
	all, changed := p.cfg.Brains()
	leader := app.LeaderOf(all)
	old := p.view.Load()

	if leader.Name == "" && p.cfg.Announced != nil {
		var name string
		name, announced = p.cfg.Announced()
		leader = leaderByGossip(p.cfg.Name, name, all)
	}
	if old != nil && old.leader.Name == leader.Name && old.leader.API == leader.API {
		return changed, announced
	}

	v := &view{leader: leader, since: time.Now()}
	v.ctx, v.end = context.WithCancel(ctx)
	p.view.Store(v)
	if old != nil {
		old.end()
	}
	return changed, announced
}

// leaderByGossip returns the brain with the announced name if the brain self can't know the leader, because the local
// member of etcd doesn't work, as on a full disk. The brain's cell, router and clients would otherwise be without the
// leader, too.
func leaderByGossip(self, announced string, all []app.Brain) app.Brain {
	i := slices.IndexFunc(all, func(b app.Brain) bool { return b.Name == announced })
	if i < 0 || announced == self || slices.ContainsFunc(all, func(b app.Brain) bool { return b.Name == self && b.Healthy }) {
		return app.Brain{}
	}
	return all[i]
}

// serveHTTP returns a part that serves h on the connections from a channel.
func (p *Ports) serveHTTP(conns chan net.Conn, h http.Handler) func(context.Context) error {
	return run.HTTP(newListener(conns, p.cfg.API.Addr()), &http.Server{
		Handler:           h,
		ReadHeaderTimeout: handshakeTimeout,
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    32 << 10,
		ErrorLog:          slog.NewLogLogger(p.cfg.Log.Handler(), slog.LevelDebug),
	}, 0)
}

// accept calls serve for each connection of ln. If serve returns false, nobody has taken the connection, and it's closed.
func (p *Ports) accept(ctx context.Context, ln net.Listener, serve func(context.Context, *conn) bool) error {
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	for {
		raw, err := ln.Accept()
		if err == nil {
			c := &conn{Conn: raw, counted: p.waiting.Add(raw)}
			p.open.Go(func() {
				defer context.AfterFunc(ctx, func() { c.Close() })()
				if !serve(ctx, c) {
					c.Close()
				}
			})
		}

		switch {
		case ctx.Err() != nil:
			ln.Close()
			return nil
		case errors.Is(err, net.ErrClosed):
			return fmt.Errorf("the port %s was closed: %w", ln.Addr(), err)
		case err != nil:
			p.cfg.Log.Warn("can't accept connections, retrying", "addr", ln.Addr(), "err", err)
			backoff.Sleep(ctx, 100*time.Millisecond)
		}
	}
}

func (p *Ports) serveAPI(ctx context.Context, c *conn) bool {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout)) // never fails for TCP
	var err error
	if c.unread, err = firstRecord(c.counted); err != nil {
		return false
	}

	// It's the server name in the hello. Whatever else has these bytes fails the handshake.
	if bytes.Contains(c.unread, []byte(auth.PeerName)) {
		return p.servePeer(ctx, c)
	}

	_ = c.SetDeadline(time.Time{})
	if p.route(ctx, c, p.api) {
		return true
	}

	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	return hand(ctx, p.refused, tls.Server(c, &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: p.cfg.Certificate}))
}

func (p *Ports) serveSSH(ctx context.Context, c *conn) bool {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		c.Conn = quickAckConn{tcp, tcp.SyscallConn}
	}
	if p.route(ctx, c, p.ssh) {
		return true
	}
	refuseSSH(c, p.whyNoLeader())
	return false
}

// firstRecord reads the first TLS record of a connection. If that isn't a handshake, it returns only the first bytes.
func firstRecord(r io.Reader) ([]byte, error) {
	const (
		headerSize = 5
		handshake  = 22
		maxRecord  = 16 << 10
	)
	record := make([]byte, headerSize)
	if _, err := io.ReadFull(r, record); err != nil {
		return nil, err
	}

	size := int64(binary.BigEndian.Uint16(record[3:]))
	if record[0] != handshake || size > maxRecord {
		return record, nil
	}

	body, err := io.ReadAll(io.LimitReader(r, size))
	return append(record, body...), err
}

// route gives a client's connection to the leader, which is either the term that receives from local, or another brain.
// route waits for an election, and returns false if there is no leader in time. The client is then still waiting for
// the first byte.
func (p *Ports) route(ctx context.Context, c *conn, local chan net.Conn) bool {
	began := time.Now()
	for ctx.Err() == nil && !c.evicted() {
		v := p.view.Load()
		if p.cfg.AwaitedUpgrade != nil && p.cfg.AwaitedUpgrade().After(began) {
			began = p.cfg.AwaitedUpgrade()
		}

		until := began.Add(leaderWait)
		if v.leader.Name == "" {
			until = v.since.Add(electionWait)
		} else if all, _ := p.cfg.Brains(); len(all) == 1 { // it is starting, however long that takes
			until = time.Now().Add(leaderWait)
		}
		if !time.Now().Before(until) {
			return false
		}

		if v.leader.Name == "" || v.leader.Name == p.cfg.Name {
			wait, cancel := context.WithDeadline(v.ctx, until)
			taken := hand(wait, local, c)
			cancel()
			if taken {
				c.counted.Exempt() // the term has limits of its own
				return true
			}
			continue
		}

		err := p.pass(v, c, local == p.ssh, until)
		if err == nil {
			return true
		}

		p.cfg.Log.Debug("can't pass a connection to the leader", "leader", v.leader.Name, "err", err)
		backoff.Sleep(v.ctx, 200*time.Millisecond)
	}

	return false
}

// hand sends a connection to a listener, unless ctx ends first.
func hand(ctx context.Context, to chan net.Conn, c net.Conn) bool {
	select {
	case to <- c:
		return true
	case <-ctx.Done():
		return false
	}
}
