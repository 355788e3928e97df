package l4proxy

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/router"
)

const maxTCPConns = 20_000 // of all routes; more are reset

// A clientConn is a client's TCP connection and the connection to its instance.
type clientConn struct {
	connection
	client   *net.TCPConn
	upstream *net.TCPConn // nil: not connected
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

// accept accepts connections until ln is closed.
func (p *Proxy) accept(ctx context.Context, wg *sync.WaitGroup, ln *net.TCPListener) {
	for {
		conn, err := ln.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			p.cfg.Log.Warn("accepting a connection of a TCP route failed", "addr", ln.Addr(), "err", err)
			time.Sleep(acceptRetryDelay) // probably too many open files
			continue
		}
		c := &clientConn{client: conn}
		c.connection = newConnection(conn.RemoteAddr().(*net.TCPAddr).AddrPort(), func() (received, sent uint64) { return byteCounts(conn) })
		if !p.trackConn(c) {
			p.cfg.Log.Warn("too many connections of TCP routes, closing a new one", "addr", ln.Addr(), "max", maxTCPConns)
			c.reset()
			continue
		}
		wg.Go(func() {
			defer p.untrackConn(c)
			p.proxyConn(ctx, c)
		})
	}
}

// trackConn adds a new connection to p.conns. It returns false if there are too many.
func (p *Proxy) trackConn(c *clientConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.conns) >= maxTCPConns {
		return false
	}
	p.conns[c] = true
	if p.closed {
		c.client.Close()
	}
	return true
}

// untrackConn is the opposite of trackConn.
func (p *Proxy) untrackConn(c *clientConn) {
	p.mu.Lock()
	delete(p.conns, c)
	p.mu.Unlock()
	p.endConnection(&c.connection)
}

// proxyConn connects a client to an instance and forwards data until both
// directions are closed.
func (p *Proxy) proxyConn(ctx context.Context, c *clientConn) {
	defer c.close()
	r, clientHello, err := p.findRoute(ctx, c.client)
	if err != nil {
		p.cfg.Log.Debug("routing a TCP connection failed", "addr", c.client.LocalAddr(), "err", err)
		return
	}
	if !p.assignRoute(&c.connection, r) {
		c.reset()
		return
	}
	p.waitForInstance(ctx, r)
	to := p.NewAssignment(&leastConnectionsPolicy, p.turns.Add(1), "")
	defer to.Done()
	upstream, err := p.dialInstance(ctx, r, c.client, &to)
	if err != nil {
		p.connFailed(c, err)
		return
	}
	p.mu.Lock()
	c.upstream, c.backend = upstream, to.Backend
	closed := p.closed
	p.mu.Unlock()
	if closed {
		return
	}
	if _, err := upstream.Write(clientHello); err != nil {
		p.connFailed(c, err)
		return
	}
	in, out := c.copyBothWays(time.Duration(r.IdleTimeout))
	p.mu.Lock()
	c.bytesReceived, c.bytesSent = max(c.bytesReceived, uint64(len(clientHello))+in), max(c.bytesSent, out)
	p.mu.Unlock()
}

// connFailed records why a connection failed, and resets it.
func (p *Proxy) connFailed(c *clientConn, err error) {
	p.fail(&c.connection, err)
	c.reset()
}

// findRoute returns the route of a client connection. If the routes of the port
// have SNI it reads the ClientHello and returns that too.
func (p *Proxy) findRoute(ctx context.Context, client *net.TCPConn) (route, []byte, error) {
	to := client.LocalAddr().(*net.TCPAddr).AddrPort()
	find := func(in func(l *listener, to netip.Addr) (route, bool)) (r route, ok bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if l := p.listeners[listenerKey{int(to.Port()), app.TCP}]; l != nil {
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
func (p *Proxy) dialInstance(ctx context.Context, r route, client *net.TCPConn, to *router.Assignment) (*net.TCPConn, error) {
	for ctx.Err() == nil && to.Pick(p.currentUpstreams(r)) {
		conn, err := p.dialer.DialContext(ctx, "tcp", to.Backend.Addr)
		if err == nil && r.ProxyProtocol {
			if _, err = conn.Write(p.proxyProtocolHeader(client)); err != nil {
				conn.Close()
			}
		}
		if err == nil {
			to.SetKind(router.Connection)
			to.Connected()
			return conn.(*net.TCPConn), nil
		}
		to.Failed(err)
	}
	return nil, noInstanceError(r, len(to.Tried))
}

// leastConnectionsPolicy is the policy of all TCP routes.
var leastConnectionsPolicy = router.BalancePolicy{Algorithm: app.LeastConnections, MaxRetries: -1, RetryWindow: router.DefaultRetryWindow}

// currentUpstreams returns the instances of a route, which may have changed since r was
// read.
func (p *Proxy) currentUpstreams(r route) []*router.Upstream {
	if now, ok := p.currentRoute(r); ok {
		return now.upstreams
	}
	return r.upstreams
}

// currentRoute returns a route as it is now. ok is false if it was removed.
func (p *Proxy) currentRoute(r route) (now route, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.listeners[listenerKey{r.ExternalPort, r.Protocol}]; l != nil {
		now = l.routes[routeMatch{r.Address, r.SNI}]
	}
	return now, now.appName == r.appName
}

// copyBothWays forwards data in both directions until both are closed. An error
// closes both. It returns the number of bytes received from the client and sent
// to it.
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
		last, since := totalBytes(c.client), time.Now()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			if n := totalBytes(c.client); n != last {
				last, since = n, time.Now()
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
func (p *Proxy) proxyProtocolHeader(client *net.TCPConn) []byte {
	from, to := p.cfg.Peer(client).(*net.TCPAddr).AddrPort(), client.LocalAddr().(*net.TCPAddr).AddrPort()
	source, target := from.Addr().Unmap(), to.Addr().Unmap()
	family := byte(0x11) // TCP over IPv4
	if !source.Is4() || !target.Is4() {
		family = 0x21
		source, target = netip.AddrFrom16(source.As16()), netip.AddrFrom16(target.As16())
	}
	addrs := append(source.AsSlice(), target.AsSlice()...)
	addrs = binary.BigEndian.AppendUint16(addrs, from.Port())
	addrs = binary.BigEndian.AppendUint16(addrs, to.Port())
	head := append([]byte("\r\n\r\n\x00\r\nQUIT\n"), 0x21, family)
	return append(binary.BigEndian.AppendUint16(head, uint16(len(addrs))), addrs...)
}
