package l4proxy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/router"
)

// A Compose service runs before listening. For listenTime after the start, refused connections are tried again.
const (
	listenTime       = 5 * time.Second
	listenRetryDelay = 20 * time.Millisecond
)

// A clientConn is a client's TCP connection and the connection to its instance.
type clientConn struct {
	connection
	client   *net.TCPConn
	upstream *net.TCPConn // nil: not connected

	peer, local netip.AddrPort // see Config.Peer; where it has connected to
	assignment  router.Assignment
}

// close closes both connections.
func (c *clientConn) close() {
	c.client.Close()
	if c.upstream != nil {
		c.upstream.Close()
	}
}

// reset closes the client connection with a TCP reset, so that the client sees
// an error and not an empty response.
func (c *clientConn) reset() {
	_ = c.client.SetLinger(0)
	c.client.Close()
}

func newClientConn(conn *net.TCPConn, peer net.Addr) *clientConn {
	c := &clientConn{client: conn, peer: peer.(*net.TCPAddr).AddrPort(), local: conn.LocalAddr().(*net.TCPAddr).AddrPort()}
	c.connection = newConnection(conn.RemoteAddr().(*net.TCPAddr).AddrPort(), func() (received, sent uint64) { return byteCounts(conn) })
	return c
}

// accept accepts connections until ln is closed.
func (p *Proxy) accept(ctx context.Context, wg *sync.WaitGroup, ln *net.TCPListener, at listenerKey) {
	for p.acceptOne(ctx, wg, ln, at) {
	}
}

// acceptOne accepts a connection and starts forwarding. The result is false if ln is closed.
func (p *Proxy) acceptOne(ctx context.Context, wg *sync.WaitGroup, ln *net.TCPListener, at listenerKey) bool {
	conn, err := ln.AcceptTCP()
	if err != nil {
		return p.pauseAfter(err, ln.Addr())
	}
	c := newClientConn(conn, p.cfg.Peer(conn))
	if c.local.Addr().Unmap().IsLinkLocalUnicast() { // at a range, see open
		c.reset()
		return true
	}

	slot := p.cfg.Conns.Admit(p.cfg.LimitedClient(c.peer.Addr()))
	if slot == nil {
		c.reset()
		return true
	}
	ctx, cancel := context.WithCancel(ctx)
	slot.OnEvict(func() {
		c.reset()
		cancel()
	})

	p.trackConn(c)
	wg.Go(func() {
		defer p.untrackConn(c)
		defer slot.Release()
		defer cancel()
		p.proxyConn(ctx, c, at)
	})
	return true
}

// pauseAfter handles an error of a socket that waits for clients. It returns false if that is closed.
func (p *Proxy) pauseAfter(err error, at net.Addr) bool {
	if errors.Is(err, net.ErrClosed) {
		return false
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		p.cfg.Log.Warn("receiving at the port of a route failed", "addr", at, "err", err)
		time.Sleep(acceptRetryDelay) // probably too many open files
	}
	return true
}

// trackConn adds a new connection to p.conns.
func (p *Proxy) trackConn(c *clientConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns[c] = true
	if p.closed {
		c.client.Close()
	}
}

// untrackConn is the opposite of trackConn.
func (p *Proxy) untrackConn(c *clientConn) {
	p.mu.Lock()
	delete(p.conns, c)
	p.mu.Unlock()
	c.assignment.Done()
	p.endConnection(&c.connection)
}

// proxyConn connects a client to an instance and forwards data until both
// directions are closed.
func (p *Proxy) proxyConn(ctx context.Context, c *clientConn, at listenerKey) {
	r, clientHello, err := p.findRoute(ctx, c, at)
	if err != nil {
		p.cfg.Log.Debug("routing a TCP connection failed", "addr", c.local, "err", err)
		c.close()
		return
	}
	p.forward(ctx, c, r, nil, clientHello)
}

// forward is the rest of proxyConn. early was read from the client already. upstream is nil unless c is connected to an instance.
func (p *Proxy) forward(ctx context.Context, c *clientConn, r route, upstream *net.TCPConn, early []byte) {
	defer c.close()
	p.mu.Lock()
	c.upstream = upstream
	p.mu.Unlock()

	if !p.assignRoute(&c.connection, r) {
		c.reset()
		return
	}

	if upstream == nil {
		var err error
		if upstream, err = p.dialInstance(ctx, r, c); err != nil {
			p.connFailed(c, err)
			return
		}
	}

	p.mu.Lock()
	c.upstream = upstream
	c.backend = c.assignment.Backend
	closed := p.closed
	p.mu.Unlock()
	if closed {
		return
	}
	defer context.AfterFunc(ctx, c.close)()

	if _, err := upstream.Write(early); err != nil {
		p.connFailed(c, err)
		return
	}

	in, out := c.copyBothWays(time.Duration(r.IdleTimeout))
	p.mu.Lock()
	c.bytesReceived = max(c.bytesReceived, uint64(len(early))+in)
	c.bytesSent = max(c.bytesSent, out)
	p.mu.Unlock()
}

// connFailed records why a connection failed, and resets it.
func (p *Proxy) connFailed(c *clientConn, err error) {
	p.fail(&c.connection, err)
	c.reset()
}

// findRoute returns the route of a client connection. If the routes of the port
// have SNI it reads the ClientHello and returns that too.
func (p *Proxy) findRoute(ctx context.Context, c *clientConn, at listenerKey) (route, []byte, error) {
	client := c.client
	to := c.local
	find := func(in func(l *listener, to netip.Addr) (route, bool)) (r route, ok bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if l := p.listeners[at]; l != nil {
			r, ok = in(l, to.Addr().Unmap())
		}
		return r, ok
	}

	if r, ok := find((*listener).catchAll); ok {
		return r, nil, nil
	}

	name, clientHello, err := readSNI(ctx, client)
	if err != nil {
		return route{}, nil, err
	}

	r, ok := find(func(l *listener, to netip.Addr) (route, bool) { return l.routeForSNI(to, name) })
	if !ok {
		_, _ = client.Write(unrecognizedNameAlert[:]) // an error means that the client has disconnected
		return route{}, nil, fmt.Errorf("no route for SNI %.300q on this port", name)
	}
	return r, clientHello, nil
}

// waitForInstance waits if the app has no instance, but gets one soon.
func (p *Proxy) waitForInstance(ctx context.Context, r route) {
	timeout := time.NewTimer(router.HoldTimeout)
	defer timeout.Stop()

	for {
		updated := p.updated.Changed()
		if now, ok := p.currentRoute(r); !ok || !now.awaited || len(now.upstreams) > 0 {
			return
		}

		select {
		case <-updated:
		case <-timeout.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// dialInstance connects to an instance, and tries others if that fails.
func (p *Proxy) dialInstance(ctx context.Context, r route, c *clientConn) (*net.TCPConn, error) {
	to := &c.assignment
	began := time.Now()
again:
	for {
		p.waitForInstance(ctx, r)
		to.Done()
		*to = p.NewAssignment(&leastConnectionsPolicy, p.turns.Add(1), "")

		starting := false
		for r = p.refreshed(r); ctx.Err() == nil && to.Pick(r.upstreams); r = p.refreshed(r) {
			conn, err := p.dial(ctx, r, to.Backend, c.peer, int(c.local.Port()))
			for ctx.Err() == nil && !to.LeftAsleep(err) && to.StillWaking(err) {
				conn, err = p.dial(ctx, r, to.Backend, c.peer, int(c.local.Port()))
			}

			if err == nil && r.ProxyProtocol {
				if _, err = conn.Write(c.proxyProtocolHeader()); err != nil {
					conn.Close()
				}
			}

			refused := errors.Is(err, unix.ECONNREFUSED)
			switch {
			case err == nil:
				to.SetKind(router.Connection)
				to.Connected()
				return conn.(*net.TCPConn), nil
			case to.LeftAsleep(err):
				if _, ok := p.currentRoute(r); ok {
					to.Done() // so that its successor needn't wait for this connection
					continue again
				}
			case refused && max(time.Since(r.startedAt), time.Since(began)) < listenTime: // the clock of its cell may be ahead
				starting = true
			case refused && r.Size() > 1, ctx.Err() != nil: // apps only use some ports of a range
			default:
				to.Failed(err)
			}
		}
		if !starting || !backoff.Sleep(ctx, listenRetryDelay) {
			return nil, noInstanceError(r, len(to.Tried))
		}
	}
}

// leastConnectionsPolicy is the policy of all TCP routes.
var leastConnectionsPolicy = router.BalancePolicy{Algorithm: app.LeastConnections, MaxRetries: -1, RetryWindow: router.DefaultRetryWindow}

// refreshed returns r with the current instances, or unchanged if the route was removed.
func (p *Proxy) refreshed(r route) route {
	if now, ok := p.currentRoute(r); ok {
		return now
	}
	return r
}

// currentRoute returns the current version of a route. ok is false if the route was removed.
func (p *Proxy) currentRoute(r route) (now route, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.listeners[listenerOf(r.PortRoute)]; l != nil {
		now = l.routes[routeMatch{r.Address, r.SNI}]
	}
	return now, now.appName == r.appName
}

// copyBothWays forwards data in both directions until both are closed. An error closes both. The results are the
// numbers of bytes received from and sent to the client.
func (c *clientConn) copyBothWays(idle time.Duration) (received, sent uint64) {
	if idle > 0 {
		stop := c.closeWhenIdle(idle)
		defer stop()
	}

	copyOneWay := func(to, from *net.TCPConn) uint64 {
		n, err := io.Copy(to, from) // uses splice
		if err != nil {
			c.close()
		} else {
			_ = to.CloseWrite()
		}
		return uint64(n)
	}

	var back sync.WaitGroup
	back.Go(func() { sent = copyOneWay(c.client, c.upstream) })
	received = copyOneWay(c.upstream, c.client)
	back.Wait()
	return received, sent
}

// closeWhenIdle closes c if no data was transferred for idle. It reads the
// kernel's byte counts, so that copyBothWays can use splice.
func (c *clientConn) closeWhenIdle(idle time.Duration) (stop func()) {
	done := make(chan struct{})
	go func() {
		tick := time.NewTicker(max(idle/4, 10*time.Millisecond))
		defer tick.Stop()

		last := totalBytes(c.client)
		since := time.Now()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}

			if n := totalBytes(c.client); n != last {
				last = n
				since = time.Now()
			} else if time.Since(since) >= idle {
				c.close()
				return
			}
		}
	}()
	return func() { close(done) }
}

func totalBytes(conn *net.TCPConn) uint64 {
	received, sent := byteCounts(conn)
	return received + sent
}

// byteCounts returns the number of bytes received from the peer and
// acknowledged by it, or 0 if the connection is closed.
func byteCounts(conn *net.TCPConn) (received, sent uint64) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, 0
	}

	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			received, sent = info.Bytes_received, info.Bytes_acked
		}
	})
	return received, sent
}

// proxyProtocolHeader returns the PROXY protocol header, version 2, for a
// client connection.
func (c *clientConn) proxyProtocolHeader() []byte {
	from, to := c.peer, c.local
	source, target := from.Addr().Unmap(), to.Addr().Unmap()
	family := byte(0x11) // TCP over IPv4
	if !source.Is4() || !target.Is4() {
		family = 0x21
		source = netip.AddrFrom16(source.As16())
		target = netip.AddrFrom16(target.As16())
	}

	addrs := append(source.AsSlice(), target.AsSlice()...)
	addrs = binary.BigEndian.AppendUint16(addrs, from.Port())
	addrs = binary.BigEndian.AppendUint16(addrs, to.Port())
	head := append([]byte("\r\n\r\n\x00\r\nQUIT\n"), 0x21, family)
	return append(binary.BigEndian.AppendUint16(head, uint16(len(addrs))), addrs...)
}
