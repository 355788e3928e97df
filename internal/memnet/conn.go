package memnet

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is how much a connection holds in each direction before Write blocks, and a socket before it drops packets.
const bufferBytes = 2 << 20

// A segment is data on its way.
type segment struct {
	data    []byte
	from    netip.AddrPort // only set for a packet
	arrives time.Time
}

// A queue is one direction of a connection, or the incoming packets of a socket.
type queue struct {
	mu            sync.Mutex // guards the fields below
	changed       sync.Cond
	segments      []segment
	bytes         int // in segments
	readerClosed  bool
	writerClosed  bool
	wasReset      bool
	readDeadline  time.Time
	writeDeadline time.Time
}

func newQueue() *queue {
	q := &queue{}
	q.changed.L = &q.mu
	return q
}

// update calls change with q.mu held, and wakes all readers and writers.
func (q *queue) update(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()

	change()
	q.changed.Broadcast()
}

// wait waits for a change, but not beyond until, unless that is zero. q.mu must be held.
func (q *queue) wait(until time.Time) {
	if !until.IsZero() {
		timer := time.AfterFunc(time.Until(until), func() { q.update(func() {}) })
		defer timer.Stop()
	}
	q.changed.Wait()
}

func hasPassed(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// hasArrived reports whether there is a segment to read. q.mu must be held.
func (q *queue) hasArrived() bool { return len(q.segments) > 0 && hasPassed(q.segments[0].arrives) }

// waitForData waits until hasArrived is true, or reading fails. q.mu must be held.
func (q *queue) waitForData() error {
	for {
		until := q.readDeadline
		switch {
		case q.readerClosed:
			return net.ErrClosed
		case hasPassed(until):
			return os.ErrDeadlineExceeded
		case q.wasReset:
			return os.NewSyscallError("read", syscall.ECONNRESET)
		case q.hasArrived():
			return nil
		case len(q.segments) > 0:
			if next := q.segments[0].arrives; until.IsZero() || next.Before(until) {
				until = next
			}
		case q.writerClosed:
			return io.EOF
		}
		q.wait(until)
	}
}

// waitForRoom waits until the buffer isn't full, or writing fails. q.mu must be held.
func (q *queue) waitForRoom() error {
	for {
		switch {
		case q.writerClosed:
			return net.ErrClosed
		case hasPassed(q.writeDeadline):
			return os.ErrDeadlineExceeded
		case q.wasReset, q.readerClosed && q.bytes > 0: // as in TCP, the first write to a closed peer succeeds
			return os.NewSyscallError("write", syscall.EPIPE)
		case q.bytes < bufferBytes:
			return nil
		}
		q.wait(q.writeDeadline)
	}
}

// consume removes n bytes from the first segment. q.mu must be held.
func (q *queue) consume(n int) {
	q.bytes -= n
	q.segments[0].data = q.segments[0].data[n:]
	if len(q.segments[0].data) == 0 {
		q.segments[0] = segment{}
		q.segments = q.segments[1:]
	}
	q.changed.Broadcast()
}

func (q *queue) isAbandoned() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.readerClosed
}

// A conn is one end of a TCP connection.
type conn struct {
	in, out       *queue
	local, remote netip.AddrPort
	delay         func() time.Duration
}

func newPair(from, to netip.AddrPort, delay func() time.Duration) (client, server *conn) {
	up, down := newQueue(), newQueue()
	client = &conn{in: down, out: up, local: from, remote: to, delay: delay}
	server = &conn{in: up, out: down, local: to, remote: from, delay: delay}
	return client, server
}

func (c *conn) Read(p []byte) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	q := c.in
	q.mu.Lock()
	defer q.mu.Unlock()

	err = q.waitForData()
	if err == io.EOF {
		return 0, err
	}
	if err != nil {
		return 0, opError("read", c.remote, err)
	}

	for n < len(p) && q.hasArrived() {
		copied := copy(p[n:], q.segments[0].data)
		q.consume(copied)
		n += copied
	}
	return n, nil
}

func (c *conn) Write(p []byte) (n int, err error) {
	q := c.out
	q.mu.Lock()
	defer q.mu.Unlock()

	for n < len(p) {
		if err := q.waitForRoom(); err != nil {
			return n, opError("write", c.remote, err)
		}
		size := min(len(p)-n, bufferBytes)
		q.segments = append(q.segments, segment{data: slices.Clone(p[n : n+size]), arrives: time.Now().Add(c.delay())})
		q.bytes += size
		q.changed.Broadcast()
		n += size
	}
	return n, nil
}

// CloseWrite is like net.TCPConn.CloseWrite.
func (c *conn) CloseWrite() error {
	c.out.update(func() { c.out.writerClosed = true })
	return nil
}

func (c *conn) Close() error {
	c.in.update(func() { c.in.readerClosed = true })
	return c.CloseWrite()
}

// reset makes reads and writes fail at both ends. Unread data is lost.
func (c *conn) reset() {
	c.in.update(func() { c.in.wasReset = true })
	c.out.update(func() { c.out.wasReset = true })
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.readDeadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.update(func() { c.out.writeDeadline = t })
	return nil
}
