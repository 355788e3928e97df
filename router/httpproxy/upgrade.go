package httpproxy

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
)

// An upgradeWriter is the ResponseWriter for upgrade requests. When httputil.ReverseProxy hijacks the connection it
// ignores the returned buffer, and so loses any data that the client sent before the response. This ResponseWriter
// returns a connection that replays that data.
type upgradeWriter struct{ http.ResponseWriter }

// Unwrap is used by http.ResponseController.
func (w upgradeWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Hijack implements http.Hijacker.
func (w upgradeWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}

	half, ok := conn.(HalfCloser)
	n := rw.Reader.Buffered()
	if n == 0 || !ok {
		return conn, rw, nil
	}

	early, err := rw.Reader.Peek(n)
	if err != nil {
		return nil, nil, fmt.Errorf("read data sent before the upgrade: %w", err)
	}
	return ReplayConn(half, early, half.RemoteAddr(), false), rw, nil
}

// A HalfCloser is a connection that can close just the sending direction, such as TCP and TLS.
type HalfCloser interface {
	net.Conn
	CloseWrite() error
}

// A replayedConn is a connection that first returns data that was read from it earlier.
type replayedConn struct {
	HalfCloser
	r          io.Reader // that data, then the connection
	remoteAddr net.Addr  // client address from the PROXY protocol; may be nil
	isTLS      bool
}

// ReplayConn returns a connection that begins with early.
func ReplayConn(conn HalfCloser, early []byte, remoteAddr net.Addr, isTLS bool) *replayedConn {
	c := &replayedConn{HalfCloser: conn, r: conn, remoteAddr: remoteAddr, isTLS: isTLS}
	if len(early) > 0 {
		c.r = io.MultiReader(bytes.NewReader(early), conn)
	}
	return c
}

func (c *replayedConn) RemoteAddr() net.Addr {
	if c.remoteAddr != nil {
		return c.remoteAddr
	}
	return c.HalfCloser.RemoteAddr()
}

func (c *replayedConn) Read(p []byte) (int, error) { return c.r.Read(p) }
