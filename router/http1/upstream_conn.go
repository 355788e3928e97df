package http1

import (
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/http1/message"
)

// connectUpstream sends the request to the instance over an idle or new connection. If the instance closes an idle
// connection at the same time, the request is sent again. A request that can't be sent twice goes over a new
// connection, unless the instance is known to keep connections open.
func (l *eventLoop) connectUpstream(c *clientConn) {
	sock := l.takeIdleUpstream(c.proxyReq.Upstream)
	switch {
	case sock == nil:
		l.dialUpstream(c)
	case c.repeatable(), l.staysOpen(sock):
		sock.conn = c
		sock.reused = true
		c.upstream = sock
		l.sendRequest(c)
	default:
		l.replaceSocket(sock)
		l.dialUpstream(c)
	}
}

// repeatable reports whether the request can be sent again after it was sent over a connection
// that turns out to be closed.
func (c *clientConn) repeatable() bool {
	return (!c.req.HasBody() || c.body.expectContinue) && c.retryable()
}

// staysOpen reports whether the instance won't close an idle connection now.
func (l *eventLoop) staysOpen(sock *loopSocket) bool {
	if atEOF(sock.fd) {
		sock.upstream.ClosedWithoutNotice()
		return false
	}
	return l.now-sock.idleSince < router.UnsafeReuseLimit && sock.upstream.KeepsConnections()
}

// replaceSocket closes an idle connection that a new connection will replace, so that the instance, which may serve
// only a few, has no more than before. The side that closes first can't use the port for a minute. Where that happens
// often, the connection is reset instead, which needs no such pause.
func (l *eventLoop) replaceSocket(sock *loopSocket) {
	if l.now < l.nextPlainClose {
		_ = unix.SetsockoptLinger(sock.fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	} else {
		l.nextPlainClose = l.now + time.Duration(len(l.server.loops))*plainCloseInterval
	}
	l.closeSocket(sock)
}

// plainCloseInterval keeps all event loops together below 12,000 of the 28,000 ports a minute.
const plainCloseInterval = 5 * time.Millisecond

// dialUpstream starts to connect to the request's instance.
func (l *eventLoop) dialUpstream(c *clientConn) {
	c.setPhase(phaseConnecting, l.now)
	to, err := netip.ParseAddrPort(c.proxyReq.Backend.Addr)
	if err != nil {
		l.dialHost(c)
		return
	}

	fd, err := startConnect(to)
	if err != nil {
		l.attemptFailed(c, dialError(err))
		return
	}
	if c.upstream, err = l.register(fd, c); err != nil {
		l.attemptFailed(c, dialError(err))
		return
	}
	c.upstream.upstream = c.proxyReq.Upstream
}

// A hostDial connects to an instance whose address is a host name.
type hostDial struct{ addr string }

// dialHost connects in a goroutine, because resolving a name takes long.
func (l *eventLoop) dialHost(c *clientConn) {
	dial := &hostDial{c.proxyReq.Backend.Addr}
	c.dialing = dial
	l.server.connGroup.Go(func() {
		dialer := net.Dialer{Timeout: router.DialTimeout, KeepAliveConfig: router.KeepAlive}
		conn, err := dialer.DialContext(l.server.baseCtx, "tcp", dial.addr)
		posted := l.post(func() {
			if c.dialing == dial {
				l.hostDialed(c, conn, err)
			} else if err == nil {
				conn.Close()
			}
		})
		if !posted && err == nil {
			conn.Close()
		}
	})
}

func (l *eventLoop) hostDialed(c *clientConn, conn net.Conn, err error) {
	defer l.recoverPanic(c)
	l.now = l.router.Now()
	c.dialing = nil

	if err == nil {
		var fd int
		if fd, err = detachFD(conn.(*net.TCPConn)); err == nil {
			c.upstream, err = l.register(fd, c)
		}
	}
	if err != nil {
		l.attemptFailed(c, dialError(err))
		return
	}

	c.upstream.upstream = c.proxyReq.Upstream
	c.phaseStart = l.now
	l.sendRequest(c)
}

// dialError returns err as net.Dialer would.
func dialError(err error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: err} }

// handleUpstreamEvent handles an event of the upstream socket.
func (l *eventLoop) handleUpstreamEvent(c *clientConn) {
	sock := c.upstream
	if c.phase == phaseConnecting {
		if err := connectResult(sock.fd); err != nil {
			l.attemptFailed(c, dialError(err))
			return
		}
		c.phaseStart = l.now
		l.sendRequest(c)
		return
	}

	if c.body.forwarding {
		l.forwardBody(c)
	}
	if c.upstream == sock && sock.readable && len(c.response.unsent) == 0 && !c.response.received {
		l.forwardResponse(c)
	}
}

// sendRequest sends the request with the part of the body that is already in the buffer.
func (l *eventLoop) sendRequest(c *clientConn) {
	if c.proxyReq.Backend.StopsWhenIdle {
		c.proxyReq.StopWaiting(l.now)
	}
	sock := c.upstream
	body := &c.body
	out := c.appendInstanceHeaders(c.appendRequestHead(l.scratch.out[:0]))
	if c.req.ContentLength > 0 && !body.expectContinue {
		n, _ := c.advanceBody(c.buf[c.consumed:]) // only chunks can be malformed
		out = append(out, c.buf[c.consumed:c.consumed+n]...)
		c.consumed += n
		body.partlySent = true
	}

	l.scratch.out = out[:0]
	c.phase = phaseAwaitingResponse
	n, errno := send(sock.fd, out)
	if errno != 0 {
		l.attemptFailed(c, errno)
		return
	}

	if n < len(out) {
		body.unsent = append([]byte(nil), out[n:]...)
	}
	moreBody := c.req.HasBody() && !body.received && !body.expectContinue
	if n < len(out) || moreBody {
		body.received = !moreBody
		body.partlySent = body.partlySent || moreBody
		l.startBody(c)
	}
	if c.upstream == sock && sock.readable && c.phase == phaseAwaitingResponse {
		l.forwardResponse(c)
	}
}

// attemptFailed is called when the request's instance couldn't be reached, or when the
// upstream connection has failed before the response. It sends the request to another
// instance if that is safe. If an idle connection turns out to be closed that doesn't
// count as a failure of the instance: the request is sent again over a new connection.
func (l *eventLoop) attemptFailed(c *clientConn, err error) {
	reused := c.upstream != nil && c.upstream.reused
	if reused {
		c.upstream.upstream.ClosedWithoutNotice()
	}

	l.closeUpstream(c)
	if reused && c.retryable() {
		l.closeIdleUpstreams(c.proxyReq.Upstream) // probably closed too
		l.dialUpstream(c)
		return
	}

	switch req := &c.proxyReq; {
	case req.StartOver(err):
		l.routeOrHold(c)
	case req.StillWaking(err):
		if req.Hold(cap(c.buf)) {
			l.dialUpstream(c)
		} else {
			l.giveUp(c, router.TooManyWaiting())
		}
	case req.RetryAfter(err, func() bool { return !c.body.partlySent }, c.retryable):
		l.connectUpstream(c)
	default:
		l.giveUp(c, router.UpstreamError(err))
	}
}

// giveUp responds to a request that no instance has responded to.
func (l *eventLoop) giveUp(c *clientConn, errResp *router.ErrorResponse) {
	if len(c.requestID) == 0 { // for the access log
		l.scratch.out = c.appendRequestHead(l.scratch.out[:0])[:0]
	}
	l.respondError(c, errResp, c.req.HasBody())
}

// retryable reports whether resending is safe although the instance may have received the request: the response hasn't
// started, and either the body wasn't sent yet or the request has no body and is idempotent.
func (c *clientConn) retryable() bool {
	if c.body.responseStarted {
		return false
	}
	if c.req.HasBody() {
		return !c.body.partlySent
	}
	return router.IsIdempotent(unsafeString(c.req.Method)) || c.req.Get(message.IdempotencyKey) != nil
}

// closeUpstream closes the request's upstream connection, if there is one.
func (l *eventLoop) closeUpstream(c *clientConn) {
	if c.upstream != nil {
		l.closeSocket(c.upstream)
		c.upstream = nil
	}
	c.dialing = nil
	c.body.forwarding = false
	c.body.unsent = nil
}

// takeIdleUpstream returns the most recently used idle connection to up, or nil
// if there is none younger than UpstreamIdleTimeout.
func (l *eventLoop) takeIdleUpstream(up *router.Upstream) *loopSocket {
	all := l.idleUpstreams[up]
	n := len(all)
	if n == 0 || l.now-all[n-1].idleSince > router.UpstreamIdleTimeout {
		return nil // closeExpiredUpstreams closes the old connections
	}
	sock := all[n-1]
	all[n-1] = nil
	l.idleUpstreams[up] = all[:n-1]
	return sock
}

// keepIdleUpstream keeps a connection for later requests, but closes the connection if the instance has hung up or sent
// unexpected data.
func (l *eventLoop) keepIdleUpstream(sock *loopSocket) {
	sock.conn = nil
	sock.idleSince = l.now
	sock.readable = sock.readable && (sock.peerClosed || !nothingToRead(sock.fd))
	if sock.readable {
		sock.upstream.ClosedWithoutNotice()
	}
	if sock.readable || sock.upstream.Removed.Load() || len(l.idleUpstreams[sock.upstream]) >= router.MaxIdleUpstreamConns {
		l.closeSocket(sock)
		return
	}
	l.idleUpstreams[sock.upstream] = append(l.idleUpstreams[sock.upstream], sock)
}

// removeIdleUpstream closes an idle connection.
func (l *eventLoop) removeIdleUpstream(sock *loopSocket) {
	all := l.idleUpstreams[sock.upstream]
	for i, other := range all {
		if other == sock {
			copy(all[i:], all[i+1:])
			all[len(all)-1] = nil
			l.idleUpstreams[sock.upstream] = all[:len(all)-1]
			break
		}
	}
	l.closeSocket(sock)
}

// closeIdleUpstreams closes all idle connections to up.
func (l *eventLoop) closeIdleUpstreams(up *router.Upstream) {
	for _, sock := range l.idleUpstreams[up] {
		l.closeSocket(sock)
	}
	delete(l.idleUpstreams, up)
}

// closeExpiredUpstreams closes connections that were idle for UpstreamIdleTimeout, and connections to instances that
// are no longer in a route.
func (l *eventLoop) closeExpiredUpstreams() {
	for up, all := range l.idleUpstreams {
		n := 0
		for n < len(all) && (up.Removed.Load() || l.now-all[n].idleSince > router.UpstreamIdleTimeout) {
			l.closeSocket(all[n])
			n++
		}

		if n == len(all) {
			delete(l.idleUpstreams, up)
		} else if n > 0 {
			rest := copy(all, all[n:])
			clear(all[rest:])
			l.idleUpstreams[up] = all[:rest]
		}
	}
}
