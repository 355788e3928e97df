package httpproxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"

	"lattice/router"
	"lattice/router/connlimit"
)

// A clientConn ties a connection that net/http serves to its slot in the router's limits.
type clientConn struct {
	slot     *connlimit.Slot
	socket   io.Closer          // below TLS, whose Close can block
	cancel   context.CancelFunc // ends its requests
	slotUsed atomic.Bool        // by an open request
	hijacked atomic.Bool        // the connection ends with the request, and net/http won't report that
}

type clientConnKey struct{}

func (c *clientConn) close() {
	c.socket.Close()
	c.cancel()
}

func (c *clientConn) release() {
	c.slot.Release()
	c.cancel()
}

// connContext is the http.Server's ConnContext.
func (s *Server) connContext(ctx context.Context, conn net.Conn) context.Context {
	if e, ok := conn.(*replayedConn); ok && e.isTLS {
		ctx = context.WithValue(ctx, tlsContextKey{}, true)
	}

	stored, _ := s.conns.Load(conn)
	c := stored.(*clientConn)
	ctx, c.cancel = context.WithCancel(ctx)
	c.slot.OnEvict(c.close)
	return context.WithValue(ctx, clientConnKey{}, c)
}

// connState is the http.Server's ConnState.
func (s *Server) connState(conn net.Conn, state http.ConnState) {
	stored, ok := s.conns.Load(conn)
	if !ok {
		return
	}

	c := stored.(*clientConn)
	switch state {
	case http.StateClosed:
		s.conns.Delete(conn)
		c.release()
	case http.StateHijacked:
		s.conns.Delete(conn)
		c.hijacked.Store(true)
	default:
		c.slot.SetIdle(state == http.StateIdle)
	}
}

// serveWithinLimits passes a request to the proxy. With HTTP/2, each further open request of a connection needs a
// separate slot, because each request takes a connection to an instance.
func (s *Server) serveWithinLimits(w http.ResponseWriter, req *http.Request) {
	c := req.Context().Value(clientConnKey{}).(*clientConn)
	c.slot.SetUnused(false)
	if c.slotUsed.CompareAndSwap(false, true) {
		defer c.endRequest()
		s.proxy.ServeHTTP(w, req)
		return
	}

	slot := s.proxy.Router.Conns.Admit(c.slot.Client())
	if slot == nil {
		refusal := router.ErrorResponse{
			Status:  http.StatusServiceUnavailable,
			Cause:   "connection_limit",
			Message: "too many requests are open at once: try again later",
		}
		refusal.EachHeader(w.Header().Set)
		w.WriteHeader(refusal.Status)
		_, _ = io.WriteString(w, refusal.Body()) // an error means that the client has disconnected
		return
	}
	defer slot.Release()

	slot.OnEvict(c.close)
	s.proxy.ServeHTTP(w, req)
}

// endRequest is called after the request that has used the connection's own slot.
func (c *clientConn) endRequest() {
	c.slotUsed.Store(false)
	if c.hijacked.Load() {
		c.release()
	}
}
