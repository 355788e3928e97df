package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"

	"lattice/internal/netstack"
	"lattice/router"
)

// A dialer connects to instances, and closes the connections of unresponsive hosts.
type dialer struct {
	dial netstack.DialFunc

	mu    sync.Mutex // guards conns
	conns map[*net.TCPConn]struct{}
}

func newDialer(network netstack.Network) *dialer {
	dial := network.Dialer(net.Dialer{Timeout: router.DialTimeout, KeepAliveConfig: router.KeepAlive})
	return &dialer{dial: dial, conns: map[*net.TCPConn]struct{}{}}
}

// DialContext is like net.Dialer.DialContext.
func (d *dialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := d.dial(ctx, network, addr)
	if tcp, ok := conn.(*net.TCPConn); ok && err == nil {
		d.mu.Lock()
		d.conns[tcp] = struct{}{}
		d.mu.Unlock()
	}
	return conn, err
}

// dialOnce is DialContext for connections that serve a single request. Such connections end with a reset, because
// otherwise their ports couldn't be used for a minute, and a busy router would run out of ports.
func (d *dialer) dialOnce(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := d.DialContext(ctx, network, addr)
	tcp, ok := conn.(*net.TCPConn)
	if !ok || err != nil {
		return conn, err
	}

	_ = tcp.SetLinger(0) // fails only if the connection is broken, as the request will show
	return &uploadConn{halfCloser: tcp, readingEnded: make(chan struct{})}, nil
}

// A halfCloser is a net.TCPConn without ReadFrom, which would bypass the Write of an uploadConn.
type halfCloser interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// An uploadConn holds back a failed write until there is nothing more to read. An instance that rejects an upload often responds and
// then resets the connection, and http.Transport drops a response that it hasn't read by the time a write fails.
type uploadConn struct {
	halfCloser
	readingEnded chan struct{}
	endOnce      sync.Once

	writing sync.Mutex // held during a write, and guards reset
	reset   error      // the error of the write that noticed a reset
}

func (c *uploadConn) Write(p []byte) (int, error) {
	c.writing.Lock()
	n, err := c.halfCloser.Write(p)
	if errors.Is(err, syscall.ECONNRESET) {
		c.reset = err
	}
	c.writing.Unlock()

	if err != nil {
		<-c.readingEnded
	}
	return n, err
}

// Read doesn't take a reset for the end of a response. The kernel reports a reset only once, so if a write gets it, a read gets EOF.
func (c *uploadConn) Read(p []byte) (int, error) {
	n, err := c.halfCloser.Read(p)
	if err == io.EOF && !c.isConnected() { // so a write can't block
		c.writing.Lock()
		err = cmp.Or(c.reset, err)
		c.writing.Unlock()
	}

	if err != nil {
		c.endReading()
	}
	return n, err
}

// isConnected reports whether at least one direction is still open.
func (c *uploadConn) isConnected() (connected bool) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // fails only after Close
			_, err := syscall.Getpeername(int(fd))
			connected = err == nil
		})
	}
	return connected
}

func (c *uploadConn) Close() error {
	c.endReading()
	return c.halfCloser.Close()
}

func (c *uploadConn) endReading() { c.endOnce.Do(func() { close(c.readingEnded) }) }

// closeUnresponsive closes connections to unresponsive hosts. It also removes
// connections from the list that were closed elsewhere.
func (d *dialer) closeUnresponsive() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for conn := range d.conns {
		if checkSocket(conn, router.HostUnresponsive) {
			conn.Close()
			delete(d.conns, conn)
		}
	}
}

// checkSocket returns the result of check for the file descriptor of conn, or
// true if conn is closed.
func checkSocket(conn syscall.Conn, check func(fd int) bool) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return true
	}
	result := false
	err = raw.Control(func(fd uintptr) { result = check(int(fd)) })
	return result || err != nil
}
