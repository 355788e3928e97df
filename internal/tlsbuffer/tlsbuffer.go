// Package tlsbuffer reduces the system calls of HTTPS servers that send large responses, by sending many TLS records at
// once. Begin with NewListener.
package tlsbuffer

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
)

// NewListener returns a listener for srv whose connections support Coalesce. TLS must be added on top of the listener.
// NewListener sets srv.ConnContext.
func NewListener(ln net.Listener, srv *http.Server) net.Listener {
	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if t, ok := c.(*tls.Conn); ok {
			c = t.NetConn()
		}
		return context.WithValue(ctx, connKey{}, c)
	}
	return listener{ln}
}

// Coalesce calls write, which writes a part of the response to r, and sends the output in a single system call. Without
// Coalesce, TLS makes a system call for each record of 16 KiB. For HTTP/2, and for connections that were not accepted
// by NewListener, Coalesce only calls write.
func Coalesce(r *http.Request, write func() error) error {
	c, ok := r.Context().Value(connKey{}).(*bufferedConn)
	if !ok || r.ProtoMajor != 1 {
		return write()
	}

	c.hold()
	err := write()
	e := c.flush()
	if err != nil {
		return err
	}
	return e
}

type connKey struct{}

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &bufferedConn{Conn: c}, nil
}

var buffers = sync.Pool{New: func() any { b := make([]byte, 0, 160<<10); return &b }}

// A bufferedConn is the connection below TLS. It can hold back encrypted
// records.
type bufferedConn struct {
	net.Conn

	mu      sync.Mutex // guards held and orders writes, as TLS also writes by itself
	pending *[]byte    // data not sent yet; nil if not buffering
}

func (c *bufferedConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending == nil {
		return c.Conn.Write(p)
	}
	*c.pending = append(*c.pending, p...)
	return len(p), nil
}

func (c *bufferedConn) hold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = buffers.Get().(*[]byte)
}

func (c *bufferedConn) flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.pending
	c.pending = nil
	_, err := c.Conn.Write(*b)
	*b = (*b)[:0]
	buffers.Put(b)
	return err
}
