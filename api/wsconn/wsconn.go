// Package wsconn carries the frames of a session over a WebSocket, for both the client and the server.
package wsconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"lattice/app/sessions"
	"lattice/internal/notify"
)

// A Conn is an sessions.Conn over a WebSocket. A frame is a binary
// message whose first byte is the channel.
type Conn struct {
	conn        *websocket.Conn
	idleTimeout time.Duration // maximum time without a message from the peer; 0: no limit

	receiveMu notify.Mutex // guards buf, and is held while receiving
	buf       []byte

	idleTimer      *time.Timer // closes the connection
	heartbeatTimer *time.Timer
	closed         atomic.Bool
	ended          atomic.Bool // the session's last frame has been sent

	sendMu notify.Mutex // guards out, and is held while sending
	out    []byte
}

const (
	heartbeatInterval = 15 * time.Second
	IdleTimeout       = 45 * time.Second
)

func New(conn *websocket.Conn, silence time.Duration) *Conn {
	l := &Conn{conn: conn, idleTimeout: silence, buf: make([]byte, sessions.MaxFrame+1)}
	conn.SetReadLimit(sessions.MaxReceivedFrame + 1)
	l.idleTimer = time.AfterFunc(time.Hour, l.Abort)
	l.idleTimer.Stop()
	l.heartbeatTimer = time.AfterFunc(heartbeatInterval, l.heartbeat)
	return l
}

// heartbeat keeps the connection alive. If sending fails, the connection is
// closed, so that a side that only waits notices that its peer is gone.
func (c *Conn) heartbeat() {
	if c.Send(sessions.ChanControl, nil) == nil && !c.closed.Load() {
		c.heartbeatTimer.Reset(heartbeatInterval)
	}
}

// Receive implements sessions.Conn.
func (c *Conn) Receive() (sessions.Channel, []byte, error) {
	c.receiveMu.Lock()
	defer c.receiveMu.Unlock()

	for {
		b, err := c.readMessage()
		if err != nil {
			return 0, nil, err
		}
		if ch := sessions.Channel(b[0]); ch != sessions.ChanControl || len(b) > 1 {
			return ch, b[1:], nil
		}
	}
}

// readMessage reads the next message into buf, which grows as needed.
func (c *Conn) readMessage() ([]byte, error) {
	if c.idleTimeout > 0 {
		c.idleTimer.Reset(c.idleTimeout)
		defer c.idleTimer.Stop()
	}

	kind, r, err := c.conn.Reader(context.Background())
	if err != nil {
		return nil, err
	}
	if kind != websocket.MessageBinary {
		return nil, errors.New("unexpected text message: frames must be binary")
	}

	n := 0
	for {
		m, err := r.Read(c.buf[n:])
		n += m
		switch {
		case err == io.EOF && n == 0:
			return nil, errors.New("empty message: frames start with a channel")
		case err == io.EOF:
			return c.buf[:n], nil
		case err != nil:
			return nil, err
		case n == len(c.buf):
			c.buf = append(c.buf, make([]byte, len(c.buf))...) // limited by the connection's read limit
		}
	}
}

// Send implements sessions.Conn.
func (c *Conn) Send(ch sessions.Channel, data []byte) error {
	c.sendMu.Lock()
	defer c.sendMu.Unlock()
	if ch == sessions.ChanEnd {
		c.ended.Store(true)
	}
	c.out = append(append(c.out[:0], byte(ch)), data...)
	return c.conn.Write(context.Background(), websocket.MessageBinary, c.out)
}

// Close implements sessions.Conn.
func (c *Conn) Close() error {
	if c.ended.Load() && c.idleTimeout > 0 {
		c.linger()
		c.Abort()
		return nil
	}

	c.stopTimers()
	if err := c.conn.Close(websocket.StatusNormalClosure, ""); err != nil {
		return fmt.Errorf("close session connection: %w", err)
	}
	return nil
}

// linger waits until the peer has closed the connection after reading the last frame, or has fallen silent. Megabytes
// may still be on their way to a peer that reads slowly, and the closing handshake only waits for a few seconds. If we
// were gone by then, the peer's next heartbeat would be answered by a reset, which discards the rest.
func (c *Conn) linger() {
	c.receiveMu.Lock()
	defer c.receiveMu.Unlock()
	c.buf = make([]byte, len(c.buf)) // the last caller of Receive may still use the old one
	for {
		if _, err := c.readMessage(); err != nil {
			return
		}
	}
}

// Abort implements sessions.Conn.
func (c *Conn) Abort() {
	c.stopTimers()
	go func() { _ = c.conn.CloseNow() }() // may wait for a pending write
}

func (c *Conn) stopTimers() {
	c.closed.Store(true)
	c.heartbeatTimer.Stop()
	c.idleTimer.Stop()
}

// Accept upgrades a request to a WebSocket. On failure, an error response has already been sent. Cross-origin requests
// are refused.
func Accept(w http.ResponseWriter, r *http.Request, silence time.Duration) (*Conn, error) {
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{
		CompressionMode: websocket.CompressionDisabled,
		Subprotocols:    []string{"lattice"}, // browsers offer this beside their token, and need a subprotocol to be chosen
	})
	if err != nil {
		return nil, err
	}
	return New(conn, silence), nil
}
