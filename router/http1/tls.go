package http1

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/connlimit"
	"lattice/router/http1/message"
)

// handshake reads the PROXY protocol header and does the TLS handshake, if the listener uses these. The connection then
// goes to an event loop, or to net/http for HTTP/2, unless an app gets the raw connection.
func (s *server) handshake(conn *net.TCPConn, slot *connlimit.Slot) {
	stop := s.limitHandshake(conn)
	hangUp := func() {
		conn.Close()
		slot.Release()
		s.connClosed(false)
	}
	fail := func(err error) {
		stop()
		s.router.Log.Debug("handshake failed", "peer", conn.RemoteAddr(), "err", err)
		hangUp()
	}

	early, peer, err := s.readProxyHeader(conn)
	if err != nil {
		fail(err)
		return
	}
	if client := s.router.LimitedClient(addrOf(peer)); client != slot.Client() { // the header has named the client
		slot.Release()
		if slot = s.admit(conn, client); slot == nil {
			fail(net.ErrClosed)
			return
		}
	}
	if s.mayPassThrough() {
		var served bool
		stop() // its deadline must not hit a connection that is passed through
		if early, served = s.passThrough(conn, slot, peer, early); served {
			slot.Release()
			s.connClosed(false)
			return
		}
		stop = s.limitHandshake(conn)
	}

	var c *tlsConn
	if s.tlsConfig != nil {
		c = &tlsConn{socket: conn, peer: peer, early: early}
		c.Conn = tls.Server((*tlsTransport)(c), s.tlsConfig)
		if err := c.HandshakeContext(s.baseCtx); err != nil {
			fail(err)
			return
		}
	}

	stop()
	if err := conn.SetDeadline(time.Time{}); err != nil {
		fail(err)
		return
	}
	if c == nil {
		s.assignToLoop(conn, slot, peer, early, nil)
		return
	}

	switch c.ConnectionState().NegotiatedProtocol {
	case "h2":
		s.connClosed(false)
		s.netHTTP.ServeConn(c.Conn, conn, slot)
	case "", "http/1.1":
		s.assignToLoop(conn, slot, peer, nil, c)
	default: // an ACME tls-alpn-01 challenge, which ends after the handshake
		hangUp()
	}
}

// passThrough calls router.Passthrough.Serve, and ends it if the connection has to make room.
func (s *server) passThrough(conn *net.TCPConn, slot *connlimit.Slot, peer net.Addr, early []byte) (read []byte, served bool) {
	ctx, cancel := context.WithCancel(s.drainCtx)
	defer cancel()
	slot.OnEvict(func() {
		cancel()
		conn.Close()
	})

	slot.SetIdle(false) // only the app knows
	defer slot.SetIdle(true)
	return s.router.Passthrough.Serve(ctx, conn, peer, early, s.tlsConfig != nil)
}

// limitHandshake sets the deadline of a handshake, and shortens it if the server drains before stop is called.
func (s *server) limitHandshake(conn *net.TCPConn) (stop func() bool) {
	// An error means that the connection is closed, which the next read reports.
	_ = conn.SetDeadline(time.Now().Add(router.ReadHeaderTimeout))
	return context.AfterFunc(s.drainCtx, func() { _ = conn.SetReadDeadline(time.Now().Add(drainGracePeriod)) })
}

// readProxyHeader returns the address of the client, and the data that follows the header.
func (s *server) readProxyHeader(conn *net.TCPConn) (early []byte, peer net.Addr, err error) {
	peer = s.router.Peer(conn)
	if !s.router.ExpectsProxyHeader(addrOf(peer)) {
		return nil, peer, nil
	}

	buf := make([]byte, 0, smallBufferSize)
	for {
		n, err := conn.Read(buf[len(buf):cap(buf)])
		if n == 0 && err != nil {
			return nil, nil, err
		}

		buf = buf[:len(buf)+n]
		source, n, err := message.ParseProxyHeader(buf)
		if err == message.ErrIncomplete {
			continue
		}
		if err != nil {
			s.router.Log.Warn("invalid PROXY protocol header, closing the connection", "peer", peer, "err", err)
			return nil, nil, err
		}
		if source.IsValid() {
			peer = net.TCPAddrFromAddrPort(source)
		}
		return buf[n:], peer, nil
	}
}

// maxTLSReplies limits what crypto/tls may reply to a client that sends no request, in
// bytes: new keys, which a client can ask for.
const maxTLSReplies = 16 << 10

// A tlsConn is a TLS connection that an event loop uses without blocking: crypto/tls
// continues a read that has failed with a temporary error.
type tlsConn struct {
	*tls.Conn
	socket net.Conn // nil: fd is used
	fd     int      // belongs to the event loop
	peer   net.Addr
	early  []byte // was read from the socket before the handshake
	out    []byte // encrypted, to be sent by the event loop; may have replies of crypto/tls
}

// recv is like the function recv, for decrypted data.
func (c *tlsConn) recv(p []byte) (int, syscall.Errno) {
	n, err := c.Read(p)
	switch {
	case len(c.out) > maxTLSReplies:
		return 0, unix.ECONNRESET
	case n > 0 || err == io.EOF:
		return n, 0
	case err == errWouldBlock:
		return 0, unix.EAGAIN
	}
	return 0, unix.ECONNRESET
}

// appendEncrypted appends p to out as it must be sent.
func (c *tlsConn) appendEncrypted(out, p []byte) []byte {
	c.out = append(out, c.out...)
	_, _ = c.Write(p) // can't fail: it only appends to c.out
	return c.takeOutput()
}

// endOfData returns what must be sent before the socket is closed.
func (c *tlsConn) endOfData() []byte {
	_ = c.CloseWrite() // can't fail: it only appends to c.out
	return c.takeOutput()
}

func (c *tlsConn) takeOutput() []byte {
	out := c.out
	c.out = nil
	return out
}

// A tlsTransport is the underlying connection for crypto/tls.
type tlsTransport tlsConn

// errWouldBlock is returned if there is nothing to read. It is a temporary net.Error.
var errWouldBlock net.Error = unix.EAGAIN

func (t *tlsTransport) Read(p []byte) (int, error) {
	if len(t.early) > 0 {
		n := copy(p, t.early)
		t.early = t.early[n:]
		return n, nil
	}
	if t.socket != nil {
		return t.socket.Read(p)
	}

	n, errno := recv(t.fd, p)
	switch {
	case errno == unix.EAGAIN:
		return 0, errWouldBlock
	case errno != 0:
		return 0, os.NewSyscallError("recv", errno)
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

func (t *tlsTransport) Write(p []byte) (int, error) {
	if t.socket != nil {
		return t.socket.Write(p)
	}
	t.out = append(t.out, p...)
	return len(p), nil
}

func (t *tlsTransport) Close() error {
	if t.socket != nil {
		return t.socket.Close()
	}
	return nil
}

func (t *tlsTransport) LocalAddr() net.Addr {
	if t.socket != nil {
		return t.socket.LocalAddr()
	}
	return nil
}

func (t *tlsTransport) RemoteAddr() net.Addr { return t.peer }

func (t *tlsTransport) SetDeadline(at time.Time) error {
	if t.socket != nil {
		return t.socket.SetDeadline(at)
	}
	return nil
}

func (t *tlsTransport) SetReadDeadline(at time.Time) error {
	if t.socket != nil {
		return t.socket.SetReadDeadline(at)
	}
	return nil
}

func (t *tlsTransport) SetWriteDeadline(at time.Time) error {
	if t.socket != nil {
		return t.socket.SetWriteDeadline(at)
	}
	return nil
}
