package http1

import (
	"time"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/http1/message"
)

// uploadGracePeriod is how long the client may continue to send the request body
// after the end of the response.
const uploadGracePeriod = time.Second

// A requestBody is the state of the current request's body, or of the data that the
// client sends through a tunnel. An app may respond before it has received everything,
// so both directions are forwarded at the same time.
type requestBody struct {
	expectContinue  bool // the client waits for 100 Continue before sending the body
	partlySent      bool // an instance may have received part of it
	responseStarted bool // an instance has begun to respond

	forwarding bool  // there is more to receive or to send
	failed     bool  // the instance doesn't take the rest
	sawReset   bool  // a write got the reset of the instance's connection, so a read only gets EOF
	received   bool  // nothing more comes from the client
	left       int64 // not yet received, if the length is known
	chunks     message.ChunkedParser
	unsent     []byte // received, but the instance's socket buffer was full
}

// startBody starts to forward what wasn't sent to the instance together with the head.
func (l *eventLoop) startBody(c *clientConn) {
	c.body.forwarding = true
	if c.phase != phaseTunnel {
		c.proxyReq.SetKind(router.Upload)
	}
	l.forwardBody(c)
}

// advanceBody returns how many bytes at the start of in belong to the request. Chunked
// bodies are forwarded unchanged.
func (c *clientConn) advanceBody(in []byte) (n int, err error) {
	b := &c.body
	switch {
	case c.phase == phaseTunnel:
		return len(in), nil
	case c.req.Chunked:
		n, err = b.chunks.Advance(in)
		b.received = b.chunks.Done()
		return n, err
	}

	n = int(min(b.left, int64(len(in))))
	b.left -= int64(n)
	b.received = b.left == 0
	return n, nil
}

// forwardBody forwards what the client sends to the instance, until there is nothing left
// to read for now or the instance's socket buffer is full.
func (l *eventLoop) forwardBody(c *clientConn) {
	b := &c.body
	for reads := 0; b.forwarding; reads++ {
		if len(b.unsent) > 0 {
			n, errno := send(c.upstream.fd, b.unsent)
			if errno != 0 {
				l.bodyFailed(c, errno)
				return
			}

			b.unsent = b.unsent[n:]
			if len(b.unsent) > 0 {
				return
			}
			b.unsent = nil
		}

		switch {
		case b.received:
			l.finishBody(c)
			return
		case c.consumed < len(c.buf):
			rest := c.buf[c.consumed:]
			n, err := c.advanceBody(rest)
			c.consumed += n
			if err != nil {
				l.rejectBody(c, err)
				return
			}
			l.sendBodyPart(c, rest[:n])
		case !c.socket.readable:
			return
		case reads >= maxReadsInARow:
			l.pendingReads = append(l.pendingReads, c.socket)
			return
		default:
			l.readBody(c)
		}
	}
}

// readBody reads and forwards a part of the body. All of c.buf was consumed before.
func (l *eventLoop) readBody(c *clientConn) {
	b := &c.body
	if c.tls == nil && !c.req.Chunked && c.phase != phaseTunnel && b.left > minSpliceSize {
		received, unsent, errno := l.splice(c.socket, c.upstream, b.left)
		switch {
		case errno == unix.EAGAIN:
		case received == 0:
			l.bodyEnded(c, errno != 0)
		case errno != 0:
			l.bodyFailed(c, errno)
		default:
			b.left -= int64(received)
			b.received = b.left == 0
			b.unsent = unsent
		}

		return
	}

	free := l.scratch.in
	if !c.req.Chunked && c.phase != phaseTunnel {
		free = free[:min(int64(len(free)), b.left)]
	}

	n, errno := c.recv(free)
	if errno == unix.EAGAIN {
		c.socket.readable = c.socket.peerClosed
		return
	}
	if n == 0 {
		l.bodyEnded(c, errno != 0)
		return
	}

	in := free[:n]
	n, err := c.advanceBody(in)
	if err != nil {
		l.rejectBody(c, err)
		return
	}

	c.buf = append(c.buf, in[n:]...) // the next request
	l.sendBodyPart(c, in[:n])
}

// sendBodyPart sends p to the instance, and keeps any bytes that don't fit into the socket buffer.
func (l *eventLoop) sendBodyPart(c *clientConn, p []byte) {
	if c.phase == phaseTunnel {
		c.response.lastActivity = l.now
	}
	n, errno := send(c.upstream.fd, p)
	if errno != 0 {
		l.bodyFailed(c, errno)
	} else if n < len(p) {
		c.body.unsent = append([]byte(nil), p[n:]...)
	}
}

// bodyEnded is called when the client has closed its sending direction, or failed is true
// and the connection is broken.
func (l *eventLoop) bodyEnded(c *clientConn, failed bool) {
	if c.phase == phaseTunnel && !failed {
		c.body.received = true
		return
	}
	l.abortConn(c)
}

// bodyFailed is called when the instance doesn't take the rest of the body. It may have
// responded nevertheless.
func (l *eventLoop) bodyFailed(c *clientConn, errno unix.Errno) {
	c.body.sawReset = errno == unix.ECONNRESET
	c.body.forwarding = false
	c.body.failed = true
	c.body.unsent = nil
	switch c.phase {
	case phaseFinishingUpload:
		l.endResponse(c)
	case phaseTunnel:
		l.abortResponse(c)
	}
}

// rejectBody is called when the chunks of the body are malformed.
func (l *eventLoop) rejectBody(c *clientConn, err error) {
	c.body.forwarding = false
	c.body.failed = true
	switch c.phase {
	case phaseAwaitingResponse:
		l.closeUpstream(c)
		l.respondError(c, &router.ErrorResponse{Status: 400, Cause: "bad_request", Message: err.Error()}, true)
	case phaseFinishingUpload:
		l.endResponse(c)
	default:
		l.abortResponse(c)
	}
}

// finishBody is called when everything was sent to the instance.
func (l *eventLoop) finishBody(c *clientConn) {
	c.body.forwarding = false
	switch c.phase {
	case phaseAwaitingResponse:
		c.proxyReq.SetKind(router.OtherRequest)
	case phaseFinishingUpload:
		l.endResponse(c)
	case phaseTunnel:
		if c.response.received && len(c.response.unsent) == 0 {
			l.endResponse(c)
		} else if unix.Shutdown(c.upstream.fd, unix.SHUT_WR) != nil {
			l.abortResponse(c)
		}
	}
}

// sendContinue tells the client to send the body, and starts to forward it.
func (l *eventLoop) sendContinue(c *clientConn) {
	c.body.expectContinue = false
	c.body.received = false
	c.body.partlySent = true
	if !l.writeToClient(c, nil, []byte("HTTP/1.1 100 Continue\r\n\r\n")) {
		l.abortConn(c)
		return
	}
	l.startBody(c)
}
