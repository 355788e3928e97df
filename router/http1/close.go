package http1

import (
	"time"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/http1/message"
)

const (
	lingerTimeout  = time.Second
	maxLingerBytes = 4 << 20 // how much of an unwanted request body is read and discarded
)

// lingeringClose closes the connection in a way that lets a client that is still
// sending read the response. If the router closed at once, the client would get a
// TCP reset and might lose the response.
func (l *eventLoop) lingeringClose(c *clientConn) {
	if !c.closeWrite() {
		l.closeConn(c)
		return
	}
	c.setPhase(phaseLingering, l.now)
	c.body.left = maxLingerBytes
	l.discardInput(c)
}

func (l *eventLoop) discardInput(c *clientConn) {
	for c.socket.readable {
		n, errno := recv(c.socket.fd, l.scratch.in)
		if errno == unix.EAGAIN {
			c.socket.readable = c.socket.peerClosed
			return
		}

		c.body.left -= int64(n)
		if n == 0 || c.body.left < 0 {
			l.closeConn(c)
			return
		}
	}
}

// closeConn closes a client connection that has no open request.
func (l *eventLoop) closeConn(c *clientConn) {
	if c.tls != nil {
		_, _ = send(c.socket.fd, c.tls.endOfData()) // an error means that the client has disconnected
	}
	l.closeSocket(c.socket)
	l.forgetConn(c)
}

// forgetConn is called when the loop no longer has the client's socket.
func (l *eventLoop) forgetConn(c *clientConn) {
	delete(l.conns, c)
	c.slot.Release()
	l.putBuffer(c.buf)
	c.buf = nil
	l.connCount.Add(-1)
	l.server.connClosed(c.phase == phaseTunnel)
	c.setPhase(phaseClosed, l.now)
}

// abortConn closes a client connection and aborts its request, because the client has
// disconnected or the server is closing.
func (l *eventLoop) abortConn(c *clientConn) {
	defer l.recoverPanic(c)
	switch c.phase {
	case phaseHeld:
		c.proxyReq.Unhold()
	case phaseCheckingPassword, phaseConnecting, phaseAwaitingResponse:
		c.proxyReq.Status = router.StatusClientClosedRequest
		c.proxyReq.Complete = true // no response was cut off
		l.finishRequest(c)
	case phaseFinishingUpload:
		c.proxyReq.Complete = true
		l.finishRequest(c)
	case phaseSendingResponse, phaseTunnel:
		l.finishRequest(c)
	}
	l.closeConn(c)
}

// evict closes a connection that has lost its slot, unless the connection has left the loop.
func (l *eventLoop) evict(c *clientConn) {
	if _, open := l.conns[c]; open {
		l.now = l.router.Now()
		l.abortConn(c)
	}
}

// finishRequest releases the request's resources, and counts and logs the request.
func (l *eventLoop) finishRequest(c *clientConn) {
	l.closeUpstream(c)
	c.response.unsent = nil
	c.body.unsent = nil
	c.body.forwarding = false
	if a := c.proxyReq.Finish(); a != nil {
		c.logAccess(a)
	}
}

func (c *clientConn) logAccess(a *router.AccessEntry) {
	a.Method = unsafeString(c.req.Method)
	a.Target = unsafeString(c.req.Target)
	a.Proto = "HTTP/1.0"
	if c.req.Minor == 1 {
		a.Proto = "HTTP/1.1"
	}
	a.Host = unsafeString(c.req.Host)
	a.Client = c.peerIP
	a.BytesSent = c.response.bytesSent

	for i := range c.req.Fields {
		f := &c.req.Fields[i]
		switch f.ID {
		case message.UserAgent:
			a.UserAgent = unsafeString(f.Value)
		case message.Referer:
			a.Referer = unsafeString(f.Value)
		case message.ForwardedFor:
			a.ForwardedFor = unsafeString(f.Value)
		}
	}

	if c.trustedPeer {
		a.Client = c.ClientIP().String()
	}
	a.ID = unsafeString(c.requestID)
	c.router.OnAccess(a)
}
