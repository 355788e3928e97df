package httpproxy

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"lattice/router"
	"lattice/router/connlimit"
)

// A Server serves the connections of a listener that need net/http, such
// as HTTP/2.
type Server struct {
	proxy     *Proxy
	server    *http.Server
	listener  connListener
	startOnce sync.Once  // starts the server with the first connection
	served    chan error // result of server.Serve
	conns     sync.Map   // *clientConn by net.Conn
}

// NewServer returns a server whose requests have baseCtx.
func NewServer(p *Proxy, baseCtx context.Context) *Server {
	s := &Server{
		proxy:    p,
		served:   make(chan error, 1),
		listener: connListener{conns: make(chan net.Conn), closed: make(chan struct{})},
	}
	s.server = s.newHTTPServer(baseCtx)
	return s
}

// ServeConn takes ownership of a connection and its slot. socket is the connection without TLS.
func (s *Server) ServeConn(conn net.Conn, socket io.Closer, slot *connlimit.Slot) {
	s.conns.Store(conn, &clientConn{slot: slot, socket: socket})
	s.startOnce.Do(func() { go func() { s.served <- s.server.Serve(&s.listener) }() })
	select {
	case s.listener.conns <- conn:
	case <-s.listener.closed:
		s.conns.Delete(conn)
		conn.Close()
		slot.Release()
	}
}

// CloseUnresponsive closes connections to instances whose host no longer responds. Call this method about twice a
// second.
func (s *Server) CloseUnresponsive() { s.proxy.dialer.closeUnresponsive() }

// Shutdown waits for open requests until ctx is done.
func (s *Server) Shutdown(ctx context.Context) error { return s.server.Shutdown(ctx) }

// Close closes the remaining connections and waits for the server to stop.
func (s *Server) Close() {
	_ = s.listener.Close() // can't fail
	_ = s.server.Close()   // an error means that a connection was closed already
	started := true
	s.startOnce.Do(func() { started = false })
	if started {
		<-s.served
	}
}

// A connListener is a net.Listener for connections that were accepted elsewhere.
type connListener struct {
	conns     chan net.Conn
	closeOnce sync.Once
	closed    chan struct{}
}

func (l *connListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *connListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return nil
}

func (l *connListener) Addr() net.Addr { return &net.TCPAddr{} }

type tlsContextKey struct{}

// requestScheme returns "https" or "http",.
func requestScheme(req *http.Request) string {
	if req.TLS != nil || req.Context().Value(tlsContextKey{}) != nil {
		return "https"
	}
	return "http"
}

// maxHTTP2Streams is the maximum number of concurrent requests per HTTP/2 connection.
const maxHTTP2Streams = 250

// newHTTPServer returns the net/http server for a listener. The server has no timeouts for a whole request or response,
// because both may be streams.
func (s *Server) newHTTPServer(baseCtx context.Context) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)

	return &http.Server{
		Handler:           http.HandlerFunc(s.serveWithinLimits),
		Protocols:         protocols,
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: maxHTTP2Streams, MaxReadFrameSize: 16 << 10},
		ReadHeaderTimeout: router.ReadHeaderTimeout,
		IdleTimeout:       router.IdleTimeout,
		MaxHeaderBytes:    router.MaxHeaderSize,
		ErrorLog:          slog.NewLogLogger(s.proxy.Router.Log.Handler(), slog.LevelWarn),
		BaseContext:       func(net.Listener) context.Context { return baseCtx },
		ConnContext:       s.connContext,
		ConnState:         s.connState,

		// Only the size of the headers is limited, as in package http1.
		MaxHeaderValueCount: router.MaxHeaderSize,
	}
}
