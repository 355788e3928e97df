package http1

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/connlimit"
	"lattice/router/httpproxy"
)

// drainGracePeriod is for requests that are already in transit when draining begins.
const drainGracePeriod = 300 * time.Millisecond

// Serve handles requests on ln until ctx is done. Serve then closes ln, gives new connections the router's FirstRequestGrace,
// waits up to drain for open requests, and closes the remaining connections, including tunnels.
// If requests had to be aborted, the error matches context.DeadlineExceeded.
// p serves the requests that the event loops can't, and may be used for several listeners.
func Serve(ctx context.Context, ln net.Listener, p *httpproxy.Proxy, drain time.Duration) error {
	return ServeTLS(ctx, ln, nil, p, drain)
}

// ServeTLS is like Serve but over TLS. The NextProtos of cfg should include "h2"
// and "http/1.1".
func ServeTLS(ctx context.Context, ln net.Listener, cfg *tls.Config, p *httpproxy.Proxy, drain time.Duration) error {
	baseCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()

	s := newServer(p, baseCtx, cfg)
	if _, hasSockets := ln.(*net.TCPListener); hasSockets || p.Router.Net.Stack == nil { // the loops need file descriptors
		if err := s.startLoops(); err != nil {
			return errors.Join(err, ln.Close())
		}
	}

	var wg sync.WaitGroup
	wg.Go(func() { s.monitorConns(baseCtx) })
	ended := make(chan error, 1)
	go func() { ended <- s.accept(ln) }()

	var err error
	select {
	case err = <-ended:
		err = fmt.Errorf("serve http on %s: %w", ln.Addr(), err)
		drain = 0
	case <-ctx.Done():
		ln.Close()
		<-ended
		s.router.Conns.AwaitFirstRequests(s.router.FirstRequestGrace)
	}

	late := s.drain(drain)
	// Tunnels aren't waited for. Canceling the base context also ends the
	// connection attempts of late requests.
	cancel()
	s.closeAll()
	wg.Wait()
	s.router.CloseIdle()
	if err == nil && late {
		err = fmt.Errorf("drain http on %s within %v: %w", ln.Addr(), drain, context.DeadlineExceeded)
	}
	return err
}

// A server handles the connections of one listener.
type server struct {
	router     *router.Router
	baseCtx    context.Context // canceled when Serve ends
	drainCtx   context.Context // canceled when it begins to drain
	startDrain context.CancelFunc
	scheme     string
	tlsConfig  *tls.Config // nil: no TLS
	draining   atomic.Bool
	netHTTP    *httpproxy.Server
	date       httpDate
	connGroup  sync.WaitGroup // goroutines of connections
	loops      []*eventLoop
	loopGroup  sync.WaitGroup

	mu        sync.Mutex    // guards the fields below
	openConns int           // including tunnels, excluding connections handed to net/http
	tunnels   int           // number of connections that are tunnels
	drained   chan struct{} // closed when only tunnels are left; nil: not draining
}

func newServer(p *httpproxy.Proxy, baseCtx context.Context, cfg *tls.Config) *server {
	s := &server{router: p.Router, baseCtx: baseCtx, scheme: "http", tlsConfig: cfg, netHTTP: httpproxy.NewServer(p, baseCtx)}
	s.drainCtx, s.startDrain = context.WithCancel(baseCtx)
	if cfg != nil {
		s.scheme = "https"
	}
	s.date.set(time.Now())
	return s
}

// accept accepts connections until the listener is closed.
func (s *server) accept(ln net.Listener) error {
	wait := 5 * time.Millisecond
	for {
		conn, err := ln.Accept()
		if err == nil {
			wait = 5 * time.Millisecond
			s.handleConn(conn)
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return err
		}

		// Too many open files, or the client has already disconnected.
		s.router.Log.Warn("accepting a connection failed", "err", err)
		select {
		case <-s.baseCtx.Done():
			return err
		case <-time.After(wait):
		}
		wait = min(2*wait, time.Second)
	}
}

func (s *server) handleConn(conn net.Conn) {
	peer := conn.RemoteAddr()
	tcp, isTCP := conn.(*net.TCPConn)
	if isTCP {
		peer = s.router.Peer(tcp)
	}

	var client netip.Addr // unknown until the PROXY header has arrived
	if !s.router.ExpectsProxyHeader(addrOf(peer)) {
		client = s.router.LimitedClient(addrOf(peer))
	}
	slot := s.admit(conn, client)
	if slot == nil {
		return
	}
	if !isTCP {
		s.connGroup.Go(func() { s.netHTTP.ServeConn(conn, conn, slot) })
		return
	}

	s.mu.Lock()
	s.openConns++
	s.mu.Unlock()
	if s.tlsConfig != nil || s.router.ProxyProtocol || s.mayPassThrough() {
		s.connGroup.Go(func() { s.handshake(tcp, slot) })
	} else {
		s.assignToLoop(tcp, slot, peer, nil, nil)
	}
}

// admit returns the slot of a connection that has sent no request yet. If no slot is available, admit resets the
// connection and returns nil.
func (s *server) admit(conn net.Conn, client netip.Addr) *connlimit.Slot {
	slot := s.router.Conns.Admit(client)
	if slot == nil {
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // fails only if the connection is closed
		}
		conn.Close()
		return nil
	}

	slot.SetIdle(true)
	slot.SetUnused(true)
	slot.OnEvict(func() { conn.Close() })
	return slot
}

// mayPassThrough reports whether an app wants the connections of this listener that aren't for a route.
func (s *server) mayPassThrough() bool {
	return s.router.Passthrough != nil && s.router.Passthrough.Wants(s.tlsConfig != nil)
}

// assignToLoop passes a connection to the event loop with the fewest connections. early was
// read from it already.
func (s *server) assignToLoop(conn *net.TCPConn, slot *connlimit.Slot, peer net.Addr, early []byte, secure *tlsConn) {
	fd, err := detachFD(conn)
	if err != nil {
		s.router.Log.Warn("adding a connection to an event loop failed", "err", err)
		conn.Close()
		slot.Release()
		s.connClosed(false)
		return
	}

	if secure != nil {
		secure.socket = nil
		secure.fd = fd
	}

	l := slices.MinFunc(s.loops, func(a, b *eventLoop) int { return cmp.Compare(a.connCount.Load(), b.connCount.Load()) })
	l.connCount.Add(1)
	c := &clientConn{router: s.router, server: s, slot: slot, tls: secure, buf: early, local: addrOf(conn.LocalAddr())}
	c.setPeer(peer)

	if !l.post(func() { l.addConn(fd, c) }) { // the loops have stopped
		unix.Close(fd)
		slot.Release()
		s.connClosed(false)
	}
}

// connClosed is called when a connection was closed or handed off to net/http.
func (s *server) connClosed(tunnel bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.openConns--
	if tunnel {
		s.tunnels--
	}
	s.checkDrained()
}

// tunnelStarted is called when a connection becomes a tunnel.
func (s *server) tunnelStarted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tunnels++
	s.checkDrained()
}

// checkDrained closes s.drained if only tunnels are left. s.mu must be held.
func (s *server) checkDrained() {
	if s.drained != nil && s.openConns == s.tunnels {
		close(s.drained)
		s.drained = nil
	}
}

// startLoops starts one event loop per CPU.
func (s *server) startLoops() error {
	for range runtime.GOMAXPROCS(0) {
		l, err := newEventLoop(s)
		if err != nil {
			s.stopLoops()
			return fmt.Errorf("serve http: %w", err)
		}
		s.loops = append(s.loops, l)
		s.loopGroup.Go(l.run)
	}
	return nil
}

// stopLoops stops the event loops, closes their connections and waits for that.
func (s *server) stopLoops() {
	for _, l := range s.loops {
		l.post(func() { l.stopping = true })
	}
	s.loopGroup.Wait()
}

// drain closes idle connections and waits up to limit for open requests. It
// reports whether some are still open.
func (s *server) drain(limit time.Duration) (late bool) {
	s.draining.Store(true)
	s.startDrain()
	drained := make(chan struct{})

	s.mu.Lock()
	s.drained = drained
	s.checkDrained()
	s.mu.Unlock()

	for _, l := range s.loops {
		l.post(l.drain)
		defer time.AfterFunc(drainGracePeriod+time.Millisecond, func() { l.post(l.checkTimeouts) }).Stop()
	}

	ctx, stop := context.WithTimeout(context.WithoutCancel(s.baseCtx), limit)
	defer stop()

	netHTTPErr := s.netHTTP.Shutdown(ctx)
	select {
	case <-drained:
	case <-ctx.Done():
		late = true
	}
	return netHTTPErr != nil || late
}

// closeAll closes all connections and waits for their goroutines.
func (s *server) closeAll() {
	s.stopLoops()
	s.netHTTP.Close()
	s.connGroup.Wait()
}
