package http1

import (
	"bytes"
	"io"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/http1/message"
)

const (
	responseBufferSize = 16 << 10 // how much of a response is read at once, in bytes
	maxReadsInARow     = 16       // how often the loop reads from a connection before handling others
)

// A response is the state of the response to the current request, or of the data that the
// instance sends through a tunnel.
type response struct {
	framing       bodyFraming
	left          int64 // bytes not yet received, with framingLength
	chunks        message.ChunkedParser
	reuseClient   bool   // keep the client connection open afterwards
	reuseUpstream bool   // keep the upstream connection open afterwards
	received      bool   // everything was received from the instance
	unsent        []byte // the bytes that the client's socket buffer had no room for; encrypted if there is TLS

	bytesSent    int64         // to the client, including unsent
	lastActivity time.Duration // when something was sent
}

// forwardResponse forwards what the instance sends to the client, until there is
// nothing left to read for now.
func (l *eventLoop) forwardResponse(c *clientConn) {
	sock := c.upstream
	more := true
	for reads := 0; more && sock.readable; reads++ {
		if reads == maxReadsInARow {
			l.pendingReads = append(l.pendingReads, sock)
			return
		}
		if c.tls == nil && c.phase == phaseSendingResponse && c.response.framing == framingLength && c.response.left > minSpliceSize {
			more = l.spliceResponse(c)
		} else {
			more = l.readResponse(c)
		}
	}
}

// readResponse reads and forwards a part of the response. It reports whether to read
// more.
func (l *eventLoop) readResponse(c *clientConn) (more bool) {
	sock := c.upstream
	n, errno := recv(sock.fd, l.scratch.in)
	switch {
	case errno == unix.EAGAIN:
		sock.readable = sock.peerClosed
		return false
	case n > 0:
	case c.phase == phaseAwaitingResponse:
		if errno == 0 {
			l.attemptFailed(c, io.ErrUnexpectedEOF)
		} else {
			l.attemptFailed(c, errno)
		}
		return false
	case c.response.framing == framingClose && c.isEndOfResponse(errno):
		return l.endOfStream(c)
	default:
		l.abortResponse(c)
		return false
	}

	if n < len(l.scratch.in) {
		sock.readable = sock.peerClosed
	}
	in := l.scratch.in[:n]
	if c.phase == phaseAwaitingResponse {
		c.body.responseStarted = true
		return l.handleResponseHead(c, in)
	}
	return l.sendResponsePart(c, nil, in)
}

// isEndOfResponse reports whether a read without data, which has returned errno, ends a response that has no length.
func (c *clientConn) isEndOfResponse(errno unix.Errno) bool {
	wasReset := errno == unix.ECONNRESET || c.body.sawReset
	if wasReset {
		return c.req.HasBody() && router.RejectsUpload(c.proxyReq.Status)
	}
	return errno == 0
}

// spliceResponse forwards a part of the body without copying, and reports whether to read more.
func (l *eventLoop) spliceResponse(c *clientConn) (more bool) {
	received, unsent, errno := l.splice(c.upstream, c.socket, c.response.left)
	if errno == unix.EAGAIN {
		return false
	}
	if received == 0 || errno != 0 {
		l.abortResponse(c)
		return false
	}

	r := &c.response
	r.left -= int64(received)
	r.received = r.left == 0
	r.unsent = unsent
	r.lastActivity = l.now
	r.bytesSent += int64(received)
	return l.continueResponse(c)
}

// handleResponseHead parses the head of the response, given the next bytes, and reports whether to read more.
func (l *eventLoop) handleResponseHead(c *clientConn, in []byte) (more bool) {
	sock := c.upstream
	res := &l.scratch.res
	ownsInput, maybeComplete := sock.partialHead != nil, true
	if ownsInput {
		scanned := max(0, len(sock.partialHead)-3)
		in = append(sock.partialHead, in...)
		maybeComplete = hasEmptyLine(in[scanned:])
	}

	for {
		err := message.ErrIncomplete
		if len(in) > 0 && maybeComplete { // a large head isn't parsed again for each part
			err = res.ParseResponse(in)
		}
		if err == message.ErrIncomplete && len(in) < router.MaxResponseHead {
			sock.partialHead = in
			if !ownsInput {
				sock.partialHead = slices.Clone(in)
			}
			return true
		}

		if err != nil {
			l.attemptFailed(c, err)
			return false
		}

		// The instance may still read the body, and would otherwise wait forever.
		if res.Status/100 == 2 && c.body.expectContinue {
			res.Status, res.Size = 100, 0 // the real head is parsed again
		}
		if res.Status >= 200 || res.Status == 101 {
			break
		}

		in = in[res.Size:]
		if !ownsInput { // because l.scratch may be used for the request body now
			in = slices.Clone(in)
			ownsInput = true
		}
		if !l.handleInterimResponse(c, res) {
			return false
		}
	}

	sock.partialHead = nil
	c.proxyReq.Connected()
	if res.Status == 101 {
		l.startTunnel(c, res, in[res.Size:])
		return c.phase == phaseTunnel && len(c.response.unsent) == 0
	}

	framing := c.responseFraming(res)
	r := &c.response
	r.framing = framing
	r.left = res.ContentLength
	r.chunks = message.ChunkedParser{}
	r.received = false
	r.reuseClient = c.keepAlive() && !c.body.expectContinue && !(res.Close && c.body.forwarding) &&
		(c.req.Minor == 1 || framing == framingNone || framing == framingLength)
	r.reuseUpstream = upstreamReusable(res)
	c.proxyReq.Status = res.Status
	c.setPhase(phaseSendingResponse, l.now)
	out := c.appendFramingHeaders(c.appendResponseHead(l.scratch.out[:0], res), res, framing, r.reuseClient)
	l.scratch.out = out[:0]
	more = l.sendResponsePart(c, out, in[res.Size:])
	if c.phase == phaseSendingResponse {
		c.proxyReq.SetKind(responseKind(res))
	}
	return more
}

// responseKind returns the kind of a request whose response takes longer.
func responseKind(res *message.Head) router.RequestKind {
	if t := res.Get(message.ContentType); t != nil && router.IsEventStream(unsafeString(t.Value)) {
		return router.EventStream
	}
	return router.Download
}

// hasEmptyLine reports whether a head may end in p.
func hasEmptyLine(p []byte) bool {
	return bytes.Contains(p, []byte("\n\r\n")) || bytes.Contains(p, []byte("\n\n"))
}

// handleInterimResponse forwards a 1xx response. 100 Continue only goes to clients that sent Expect, and starts the
// upload of the body. The result is false if the request has ended.
func (l *eventLoop) handleInterimResponse(c *clientConn, res *message.Head) bool {
	if res.Status == 100 {
		if c.body.expectContinue {
			l.sendContinue(c)
		}
		return c.phase == phaseAwaitingResponse && c.upstream != nil
	}
	if c.req.Minor == 0 {
		return true
	}

	head := append(c.appendResponseHead(nil, res), "\r\n"...)
	if !l.writeToClient(c, nil, head) || len(c.response.unsent) > router.MaxResponseHead {
		l.abortConn(c)
		return false
	}
	return true
}

// sendResponsePart sends out, which may have the head, and the body data in to the
// client. It reports whether to read more.
func (l *eventLoop) sendResponsePart(c *clientConn, out, in []byte) (more bool) {
	r := &c.response
	body := in
	var bad error
	switch r.framing {
	case framingNone:
		body = nil
		r.received = true
	case framingLength:
		body = in[:min(int64(len(in)), r.left)]
		r.left -= int64(len(body))
		r.received = r.left == 0
	case framingChunked:
		var n int
		if c.req.Minor == 0 {
			n, body, bad = removeChunks(&r.chunks, in)
		} else {
			n, bad = r.chunks.Advance(in)
			body = in[:n]
		}
		r.received = r.chunks.Done()
		r.reuseUpstream = r.reuseUpstream && n == len(in)
	case framingClose:
		r.reuseUpstream = false
		if c.req.Minor == 1 && c.phase != phaseTunnel && len(in) > 0 {
			out = strconv.AppendInt(append(l.scratch.out[:0], out...), int64(len(in)), 16)
			out = append(append(append(out, "\r\n"...), in...), "\r\n"...)
			l.scratch.out = out[:0]
			body = nil
		}
	}

	r.reuseUpstream = r.reuseUpstream && (len(body) == len(in) || r.framing == framingChunked)
	if sent := l.writeToClient(c, out, body); bad != nil || !sent {
		l.abortResponse(c)
		return false
	}
	return l.continueResponse(c)
}

// removeChunks moves the data of the chunks in p to its start. n is the number of bytes
// that belong to the body.
func removeChunks(chunks *message.ChunkedParser, p []byte) (n int, data []byte, err error) {
	data = p[:0]
	for n < len(p) && !chunks.Done() {
		k, isData, err := chunks.Next(p[n:])
		if err != nil {
			return n, data, err
		}
		if isData {
			data = append(data, p[n:n+k]...)
		}
		n += k
	}

	return n, data, nil
}

// endOfStream is called when the instance has closed the sending direction, which ends a response without a length. The
// result says whether to read more.
func (l *eventLoop) endOfStream(c *clientConn) (more bool) {
	c.upstream.readable = false
	c.response.received = true
	if c.req.Minor == 1 && c.phase != phaseTunnel && !l.writeToClient(c, nil, []byte("0\r\n\r\n")) {
		l.abortResponse(c)
		return false
	}
	return l.continueResponse(c)
}

// continueResponse is called after a part of the response was sent. It reports whether
// to read more.
func (l *eventLoop) continueResponse(c *clientConn) (more bool) {
	switch {
	case len(c.response.unsent) > 0:
	case c.response.received:
		l.finishResponse(c)
	default:
		return true
	}
	return false
}

// writeToClient sends out and body to the client, and stores in c.response.unsent any bytes that don't fit into the
// socket buffer. The result is false if the client has disconnected.
func (l *eventLoop) writeToClient(c *clientConn, out, body []byte) bool {
	r := &c.response
	if len(out) > 0 {
		body = append(out, body...)
		l.scratch.out = body[:0]
	}

	r.lastActivity = l.now
	r.bytesSent += int64(len(body))
	if c.tls != nil {
		body = c.tls.appendEncrypted(l.scratch.encrypted[:0], body)
		l.scratch.encrypted = body[:0]
	}
	if len(r.unsent) > 0 {
		r.unsent = append(r.unsent, body...)
		return true
	}

	n, errno := send(c.socket.fd, body)
	if n < len(body) {
		r.unsent = append([]byte(nil), body[n:]...)
	}
	return errno == 0
}

// flushResponse sends what is left in c.response.unsent and then continues with the
// response.
func (l *eventLoop) flushResponse(c *clientConn) {
	r := &c.response
	n, errno := send(c.socket.fd, r.unsent)
	if errno != 0 {
		l.abortConn(c)
		return
	}

	if n > 0 {
		r.lastActivity = l.now
	}
	r.unsent = r.unsent[n:]
	if len(r.unsent) > 0 {
		return
	}

	r.unsent = nil
	if r.received {
		l.finishResponse(c)
	} else if c.upstream.readable {
		l.forwardResponse(c)
	}
}
