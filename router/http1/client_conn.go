package http1

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/connlimit"
	"lattice/router/http1/message"
	"lattice/router/httpproxy"
)

// http2Preface is the start of an HTTP/2 connection, up to the point where an
// HTTP/1 parser stops reading.
const http2Preface = "PRI * HTTP/2.0\r\n\r\n"

// smallBufferSize is the initial buffer size of a connection in bytes. Idle
// connections keep no more than that.
const smallBufferSize = 4 << 10

// A clientConn is an HTTP/1 connection from a client. The event loop handles the requests in turn.
type clientConn struct {
	router *router.Router
	server *server
	socket *loopSocket
	slot   *connlimit.Slot // nil: handed off
	tls    *tlsConn        // nil: no TLS

	local         netip.Addr // to which the client has connected
	peerAddr      net.Addr
	peer          netip.Addr // address of the client, or of the last proxy
	peerIP        string     // peer as text
	forwardedNode string     // peer in the syntax of the Forwarded header
	trustedPeer   bool       // peer is a trusted proxy

	phase      phase
	phaseStart time.Duration
	closeAt    time.Duration // close the connection if it is still idle then; 0: not draining

	buf       []byte         // input; starts with the head of the current request
	consumed  int            // bytes of buf that belong to the current request
	scanned   int            // bytes of buf known to contain no complete head
	req       message.Head   // of the current request
	proxyReq  router.Request // routing and load balancing of the current request
	requestID []byte         // X-Request-Id sent to the instance
	body      requestBody

	upstream *loopSocket // has the request; may be nil
	dialing  *hostDial   // of an instance whose address is a host name; may be nil
	response response
}

// phase is the current activity of a client connection.
type phase uint8

const (
	phaseIdle             phase = iota // waiting for the next request
	phaseReadingHead                   // of the next request
	phaseHeld                          // until the app has an instance again
	phaseCheckingPassword              // in a goroutine
	phaseConnecting                    // to the instance
	phaseAwaitingResponse              // the instance has the request
	phaseSendingResponse               // the response has started
	phaseFinishingUpload               // the response has ended before the request body
	phaseTunnel                        // after 101 Switching Protocols
	phaseLingering                     // see lingeringClose
	phaseClosed
)

// setPeer sets the address of the client.
func (c *clientConn) setPeer(peer net.Addr) {
	c.peerAddr = peer
	c.peer = addrOf(peer)
	c.peerIP = c.peer.String()
	c.forwardedNode = router.FormatForwardedNode(c.peerIP)
	c.trustedPeer = c.router.IsTrustedProxy(c.peer)
}

// addrOf returns the IP address of a TCP address.
func addrOf(peer net.Addr) netip.Addr {
	tcp, ok := peer.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return tcp.AddrPort().Addr().Unmap().WithZone("")
}

// recv reads from the client. It works like the function recv.
func (c *clientConn) recv(p []byte) (int, syscall.Errno) {
	if c.tls != nil {
		return c.tls.recv(p)
	}
	return recv(c.socket.fd, p)
}

// closeWrite closes the sending direction. It returns false if the client has disconnected.
func (c *clientConn) closeWrite() bool {
	if c.tls != nil {
		_, _ = send(c.socket.fd, c.tls.endOfData())
	}
	return unix.Shutdown(c.socket.fd, unix.SHUT_WR) == nil
}

func (c *clientConn) setPhase(p phase, now time.Duration) { c.phase, c.phaseStart = p, now }

// handleClientEvent handles an event of the client's socket.
func (l *eventLoop) handleClientEvent(c *clientConn) {
	switch c.phase {
	case phaseIdle, phaseReadingHead:
		l.readRequests(c)
	case phaseLingering:
		l.discardInput(c)
	case phaseAwaitingResponse, phaseSendingResponse, phaseFinishingUpload, phaseTunnel:
		if len(c.response.unsent) > 0 {
			l.flushResponse(c)
		}
		if c.body.forwarding {
			l.forwardBody(c)
		}
	}
}

// readRequests reads from the client until there is nothing left to read or a request
// has been started.
func (l *eventLoop) readRequests(c *clientConn) {
	if len(c.buf) > c.scanned && !l.startRequest(c) {
		return
	}

	for c.socket.readable {
		if c.buf == nil {
			c.buf = l.getBuffer()
		}
		free := c.buf[len(c.buf):cap(c.buf)]
		n, errno := c.recv(free)
		if errno == unix.EAGAIN {
			c.socket.readable = c.socket.peerClosed
			break
		}
		if n == 0 {
			l.closeConn(c)
			return
		}

		c.buf = c.buf[:len(c.buf)+n]
		if n < len(free) && c.tls == nil { // that was everything, except maybe EOF
			c.socket.readable = c.socket.peerClosed
		}
		if !l.startRequest(c) {
			return
		}
	}

	if len(c.buf) == 0 {
		l.putBuffer(c.buf)
		c.buf = nil
	}
}

// startRequest starts the request in c.buf, and reports whether more input must be read first.
func (l *eventLoop) startRequest(c *clientConn) (more bool) {
	err := c.req.ParseRequest(c.buf, c.scanned)
	if err == message.ErrIncomplete && len(c.buf) < router.MaxHeaderSize {
		c.scanned = len(c.buf)
		if c.phase == phaseIdle {
			c.setPhase(phaseReadingHead, l.now)
		}
		if len(c.buf) == cap(c.buf) {
			if cap(c.buf) == smallBufferSize {
				l.addLargeHead(c)
			}
			c.buf = append(make([]byte, 0, min(4*cap(c.buf), router.MaxHeaderSize)), c.buf...)
		}
		return true
	}

	c.slot.SetIdle(false)
	c.phaseStart = l.now
	c.proxyReq = l.router.NewRequest(l.now)
	c.body = requestBody{}
	c.response = response{}
	c.requestID = c.requestID[:0]
	if err != nil {
		l.rejectHead(c, err)
		return false
	}

	c.consumed = c.req.Size
	l.routeOrHold(c)
	return false
}

// routeOrHold finds the route of the request and continues there, or holds the request if the app gets an instance
// soon.
func (l *eventLoop) routeOrHold(c *clientConn) {
	errResp := c.routeRequest()
	if errResp != nil && errResp.Awaited && c.proxyReq.Hold(cap(c.buf)) {
		c.setPhase(phaseHeld, l.now)
		return
	}
	l.checkRequest(c, errResp)
}

// retryHeld continues with a request that is held, if there is an instance now or it has waited
// too long.
func (l *eventLoop) retryHeld(c *clientConn) {
	errResp := c.routeRequest()
	if errResp != nil && errResp.Awaited && l.now-c.phaseStart < router.HoldTimeout {
		return
	}
	c.proxyReq.Unhold()
	c.phaseStart = l.now
	c.proxyReq.Arrived = l.now
	l.checkRequest(c, errResp)
}

// retryAllHeld is called when the route table has changed.
func (l *eventLoop) retryAllHeld() {
	l.now = l.router.Now()
	for c := range l.conns {
		if c.phase == phaseHeld {
			l.checkConnTimeouts(c)
		}
	}
}

// checkRequest forwards the request if the client may send it. errResp is the result of
// routeRequest.
func (l *eventLoop) checkRequest(c *clientConn, errResp *router.ErrorResponse) {
	if c.needsNetHTTP() {
		l.handOff(c)
		return
	}

	c.slot.SetUnused(false)
	c.trustedPeer = l.router.IsTrustedProxy(c.peer) // a tunnel's connections outlast a change of the setting
	if c.proxyReq.Backend == nil {                  // otherwise it has started over
		l.router.CountRequest()
	}
	if errResp == nil {
		errResp = c.proxyReq.CheckAccess(c)
	}
	if errResp == nil {
		if check := c.proxyReq.PasswordCheck(c); check != nil {
			l.checkPassword(c, check)
			return
		}
	}
	l.forwardRequest(c, errResp)
}

// needsNetHTTP reports whether only net/http can serve the request: ACME challenges, webhooks,
// the router's own host, and routes to instances that speak HTTP/2.
func (c *clientConn) needsNetHTTP() bool {
	target := unsafeString(c.req.Target)
	if c.router.IsACMEChallenge(target) || c.router.IsWebhook(target) || c.router.IsOwnHost(unsafeString(c.req.Host)) {
		return true
	}
	p := c.proxyReq.Policy
	return p != nil && p.AlwaysH2C && c.upgradeHeader() == nil
}

// handOff passes the connection and the buffered input to net/http for good.
func (l *eventLoop) handOff(c *clientConn) {
	early := slices.Clone(c.buf)
	slot := c.slot
	c.slot = nil
	socket, err := connFromFD(l.unregister(c.socket))
	l.forgetConn(c)
	if err != nil {
		l.router.Log.Warn("passing a connection to net/http failed, closing it", "peer", c.peerIP, "err", err)
		slot.Release()
		return
	}

	conn := socket
	if c.tls != nil {
		c.tls.socket = conn
		conn = c.tls.Conn
	}
	l.server.connGroup.Go(func() {
		l.server.netHTTP.ServeConn(httpproxy.ReplayConn(conn, early, c.peerAddr, c.tls != nil), socket, slot)
	})
}

// rejectHead responds to input that is not a valid HTTP/1 request. HTTP/2 connections
// are handed off to net/http.
func (l *eventLoop) rejectHead(c *clientConn, err error) {
	if strings.HasPrefix(unsafeString(c.buf), http2Preface) {
		l.handOff(c)
		return
	}

	l.router.CountRequest()
	errResp := router.ErrorResponse{Status: http.StatusBadRequest, Cause: "bad_request", Message: err.Error()}
	switch {
	case err == message.ErrIncomplete:
		c.req = message.Head{} // it still holds the head of the previous request
		errResp = router.ErrorResponse{
			Status:  http.StatusRequestHeaderFieldsTooLarge,
			Cause:   "header_too_large",
			Message: "the request header is larger than 64 KiB",
		}
	case errors.Is(err, message.ErrTransferEncoding):
		errResp.Status = http.StatusNotImplemented
	case errors.Is(err, message.ErrVersion):
		errResp.Status = http.StatusHTTPVersionNotSupported
	}
	l.respondError(c, &errResp, true)
}

// checkPassword checks the client's password in a goroutine, because that takes long.
func (l *eventLoop) checkPassword(c *clientConn, check func() *router.ErrorResponse) {
	c.setPhase(phaseCheckingPassword, l.now)
	l.server.connGroup.Go(func() {
		errResp := check()
		l.post(func() {
			if c.phase == phaseCheckingPassword {
				defer l.recoverPanic(c)
				l.now = l.router.Now()
				l.forwardRequest(c, errResp)
			}
		})
	})
}

// forwardRequest forwards the request to an instance, or responds with errResp if that
// isn't nil.
func (l *eventLoop) forwardRequest(c *clientConn, errResp *router.ErrorResponse) {
	if errResp == nil {
		errResp = c.proxyReq.AssignInstance()
	}
	if errResp != nil {
		l.respondError(c, errResp, c.req.HasBody())
		return
	}
	c.body.left = c.req.ContentLength
	l.connectUpstream(c)
}

// keepAlive reports whether both the client and the server want to keep the client
// connection open after the current request.
func (c *clientConn) keepAlive() bool {
	if c.req.Close || c.server.draining.Load() {
		return false
	}
	return c.req.Minor == 1 || c.req.KeepAlive
}

// nextRequest removes the current request from the buffer. The loop continues with the next request after handling
// other connections, because a client could send an endless sequence of requests.
func (l *eventLoop) nextRequest(c *clientConn) {
	rest := c.buf[c.consumed:]
	if cap(c.buf) != smallBufferSize && len(rest) <= smallBufferSize {
		c.buf = append(l.getBuffer(), rest...)
	} else {
		c.buf = append(c.buf[:0], rest...)
	}

	c.consumed = 0
	c.scanned = 0
	c.slot.SetIdle(true)
	c.setPhase(phaseIdle, l.now)
	if l.server.draining.Load() {
		c.closeAt = l.now + drainGracePeriod
	}
	if len(c.buf) > 0 || c.socket.readable {
		l.pendingReads = append(l.pendingReads, c.socket)
	} else {
		l.putBuffer(c.buf)
		c.buf = nil
	}
}
