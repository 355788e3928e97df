package peer

import (
	"net"
	"sync"
	"syscall"
	"time"

	"lattice/internal/ratelimit"
)

// A conn is an accepted connection.
type conn struct {
	net.Conn
	counted       *ratelimit.Conn // the same connection, which counts against the client's address until exempted
	unread        []byte          // the bytes that were read to see who the connection is for
	local, remote net.Addr        // as seen by the brain that passed the connection through; nil for a direct connection
}

func (c *conn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	if len(c.unread) == 0 {
		c.unread = nil
	}
	return n, nil
}

func (c *conn) Close() error { return c.counted.Close() }

// evicted reports whether the connection was closed to make room for others.
func (c *conn) evicted() bool { return c.SetDeadline(time.Time{}) != nil }

func (c *conn) LocalAddr() net.Addr {
	if c.local != nil {
		return c.local
	}
	return c.Conn.LocalAddr()
}

func (c *conn) RemoteAddr() net.Addr {
	if c.remote != nil {
		return c.remote
	}
	return c.Conn.RemoteAddr()
}

// A quickAckConn acknowledges received data at once. OpenSSH holds a small packet back until the previous packet is
// acknowledged (Nagle's algorithm), so each delayed acknowledgment would cost a git push 40 ms.
type quickAckConn struct {
	net.Conn
	raw func() (syscall.RawConn, error)
}

func (c quickAckConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if raw, rawErr := c.raw(); rawErr == nil { // if it fails, the connection is only slower
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 1) })
	}
	return n, err
}

// A listener accepts connections from a channel, which outlives it.
type listener struct {
	conns  <-chan net.Conn
	addr   net.Addr
	closed chan struct{}
	once   sync.Once
}

func newListener(conns <-chan net.Conn, addr net.Addr) *listener {
	return &listener{conns: conns, addr: addr, closed: make(chan struct{})}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.closed: // comes first, or a waiting connection might go to a term that has ended
		return nil, net.ErrClosed
	default:
	}

	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }
