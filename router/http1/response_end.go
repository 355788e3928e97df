package http1

import (
	"net/http"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/http1/message"
)

// abortResponse closes the client connection in the middle of a response, so that the client notices the truncation. A
// client of HTTP/1.0 without Content-Length would take a normal close for the end of the body, and so gets a TCP reset.
func (l *eventLoop) abortResponse(c *clientConn) {
	l.finishRequest(c)
	if c.req.Minor == 0 && c.response.framing != framingLength {
		c.tls = nil // it would tell the client that the data ends here
		_ = unix.SetsockoptLinger(c.socket.fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	}
	l.closeConn(c)
}

// finishResponse is called when the whole response was sent to the client.
func (l *eventLoop) finishResponse(c *clientConn) {
	switch {
	case c.phase == phaseTunnel:
		if c.body.forwarding {
			if !c.closeWrite() {
				l.abortResponse(c)
			}
			return
		}
	case c.body.forwarding && c.response.reuseClient:
		c.setPhase(phaseFinishingUpload, l.now)
		return
	}
	l.endResponse(c)
}

// endResponse ends the current request.
func (l *eventLoop) endResponse(c *clientConn) {
	r := &c.response
	tunnel := c.phase == phaseTunnel
	bodyLeft := !tunnel && (c.body.forwarding || c.body.failed || c.body.expectContinue)
	if c.upstream != nil && r.reuseUpstream && !bodyLeft {
		l.keepIdleUpstream(c.upstream)
		c.upstream = nil
	}

	c.proxyReq.Complete = true
	l.finishRequest(c)
	switch {
	case bodyLeft:
		l.lingeringClose(c)
	case r.reuseClient:
		l.nextRequest(c)
	default:
		l.closeConn(c)
	}
}

// respondError sends an error of the router to the client. mustClose is true if the
// request body or invalid data may follow, so that the connection can't be reused.
func (l *eventLoop) respondError(c *clientConn, errResp *router.ErrorResponse, mustClose bool) {
	c.proxyReq.Status = errResp.Status
	c.proxyReq.SetErrorPage(errResp, c.HeaderValues("Accept"), router.FirstHeader(c, "X-Request-Id"))
	r := &c.response
	r.reuseClient = !mustClose && c.keepAlive()
	r.reuseUpstream = false
	r.received = true
	c.body.failed = mustClose
	c.setPhase(phaseSendingResponse, l.now)
	out := errResp.AppendTo(l.scratch.out[:0], c.server.date.String(), string(c.req.Method) == "HEAD", r.reuseClient)
	l.scratch.out = out[:0]
	if !l.writeToClient(c, nil, out) {
		l.abortResponse(c)
		return
	}
	l.continueResponse(c)
}

// startTunnel forwards a 101 Switching Protocols response. After that all data is
// forwarded in both directions until both are closed. early is data that the instance
// sent after the response.
func (l *eventLoop) startTunnel(c *clientConn, res *message.Head, early []byte) {
	requested := c.upgradeHeader()
	accepted := res.Get(message.Upgrade)
	if requested == nil || accepted == nil {
		l.closeUpstream(c)
		l.respondError(c,
			&router.ErrorResponse{
				Status:  http.StatusBadGateway,
				Cause:   "endpoint_failure",
				Message: "the app switched protocols although the client did not ask for it",
			}, true)
		return
	}

	c.proxyReq.Status = res.Status
	c.setPhase(phaseTunnel, l.now)
	c.proxyReq.SetKind(router.WebSocket)
	l.server.tunnelStarted()
	r := &c.response
	r.framing = framingClose
	r.received = false
	r.reuseClient = false
	r.reuseUpstream = false
	out := append(c.appendResponseHead(l.scratch.out[:0], res), "Connection: Upgrade\r\n"...)
	out = append(appendHeader(out, accepted), "\r\n"...)
	if !l.writeToClient(c, out, early) {
		l.abortResponse(c)
		return
	}

	c.body = requestBody{}
	l.startBody(c)
}
