package server

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime/debug"
	"strings"

	"github.com/gin-gonic/gin"

	"lattice/api"
)

// cellStreamHeader begins a response that ends with its connection.
const cellStreamHeader = "HTTP/1.1 200 OK\r\nContent-Type: " + api.JSONLines + "\r\nCache-Control: no-store\r\nConnection: close\r\n"

// cellStream is like stream, for the streams that each cell keeps open. The connection is hijacked from net/http, whose
// buffers and stack would more than double the memory per stream. cellStream may return before run does, so run must
// not use c.
func (s *server) cellStream(c *gin.Context, run streamFunc) {
	if _, ok := unwrap(c.Writer).(http.Hijacker); !ok { // HTTP/2
		s.stream(c, run)
		return
	}

	conn, _, err := c.Writer.Hijack()
	if err != nil {
		s.stream(c, run)
		return
	}

	out := newStream(c, hijackedConn{conn}, writeLine)
	out.buf.WriteString(cellStreamHeader)
	for name, values := range c.Writer.Header() {
		if strings.HasPrefix(name, "Lattice-") {
			out.buf.WriteString(name + ": " + values[0] + "\r\n")
		}
	}

	out.buf.WriteString("\r\n")
	connected, disconnect := context.WithCancel(context.Background())
	go func() {
		_, _ = io.ReadFull(conn, make([]byte, 1)) // the cell sends nothing more
		disconnect()
	}()

	go func() {
		defer conn.Close()
		defer func() {
			if v := recover(); v != nil {
				s.cfg.Log.Error("stream panicked", "path", out.path, "err", fmt.Sprint(v), "stack", string(debug.Stack()))
			}
		}()
		s.serveStream(connected, out, run)
	}()
}

// A hijackedConn is a streamWriter without a buffer.
type hijackedConn struct{ net.Conn }

func (hijackedConn) Flush() error { return nil }
