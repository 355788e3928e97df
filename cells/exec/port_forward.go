package exec

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"lattice/app/sessions"
)

const (
	maxPendingConns    = 128              // of all listening sessions together
	pendingConnTimeout = 30 * time.Second // after this time a pending connection is closed
)

// A pendingConn is an accepted connection of a listening session that no
// session has picked up yet.
type pendingConn struct {
	conn  net.Conn
	guid  string
	timer *time.Timer
}

// dial connects to a port in the container and forwards the connection.
func (s *Server) dial(ctx context.Context, link sessions.Conn, w sessions.Pending) error {
	start, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	in, err := s.cfg.Runtime.NetNS(start, w.GUID)
	if err != nil {
		return err
	}

	conn, err := s.cfg.Network.Dial(start, in, w.Request.Host, w.Request.Port)
	if err != nil {
		return err
	}
	return proxyConn(link, conn)
}

// acceptPending forwards a pending connection of a listening session.
func (s *Server) acceptPending(link sessions.Conn, w sessions.Pending) error {
	s.mu.Lock()
	found, ok := s.pendingConns[w.Request.ConnID]
	if ok = ok && found.guid == w.GUID && found.timer.Stop(); ok {
		delete(s.pendingConns, w.Request.ConnID)
	}
	s.mu.Unlock()
	if !ok {
		return errors.New("the connection is closed or already in use")
	}
	return proxyConn(link, found.conn)
}

// proxyConn copies in both directions until both are done or one fails.
func proxyConn(link sessions.Conn, conn net.Conn) error {
	defer conn.Close()
	if err := sessions.SendControl(link, sessions.Control{Opened: &sessions.Opened{}}); err != nil {
		return err
	}

	var back sync.WaitGroup
	back.Go(func() {
		if !copyToConn(link, conn) {
			conn.Close() // also ends the other direction
		}
	})

	err := sessions.SendStream(link, sessions.ChanStdout, conn)
	if err != nil {
		conn.Close()
		link.Abort()
	}
	back.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// copyToConn copies from the link to the connection. It returns true if the
// stream ended normally.
func copyToConn(link sessions.Conn, conn net.Conn) bool {
	for {
		ch, data, err := link.Receive()
		switch {
		case err != nil:
			return false
		case ch != sessions.ChanStdin:
		case len(data) == 0:
			if half, ok := conn.(interface{ CloseWrite() error }); ok {
				return half.CloseWrite() == nil
			}
			return false
		default:
			if _, err := conn.Write(data); err != nil {
				return false
			}
		}
	}
}

// listen announces every accepted connection until the link breaks or the
// container ends.
func (s *Server) listen(ctx context.Context, link sessions.Conn, w sessions.Pending) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	in, err := s.cfg.Runtime.NetNS(ctx, w.GUID)
	if err != nil {
		return err
	}

	ln, err := s.cfg.Network.Listen(ctx, in, w.Request.Host, w.Request.Port)
	if err != nil {
		return fmt.Errorf("listen inside the instance: %w", err)
	}
	defer context.AfterFunc(ctx, func() { ln.Close() })()
	defer ln.Close()

	go func() {
		_ = waitUntilBroken(link)
		cancel(io.EOF)
	}()

	go func() {
		_, err := s.cfg.Runtime.Wait(ctx, w.GUID)
		if ctx.Err() == nil {
			cancel(errors.Join(errors.New("the instance has ended"), err))
		}
	}()

	port := ln.Addr().(*net.TCPAddr).Port
	if err := sessions.SendControl(link, sessions.Control{Opened: &sessions.Opened{Port: port}}); err != nil {
		return err
	}

	for {
		conn, err := ln.Accept()
		if err != nil {
			return context.Cause(ctx)
		}
		if err := s.announceConn(link, w.GUID, conn); err != nil {
			return err
		}
	}
}

// announceConn announces a connection and keeps it for a while. If there are too many, the connection is closed.
func (s *Server) announceConn(link sessions.Conn, guid string, conn net.Conn) error {
	id := rand.Text()
	s.mu.Lock()
	if len(s.pendingConns) >= maxPendingConns {
		s.mu.Unlock()
		s.cfg.Log.Warn("closing a connection: too many are pending", "guid", guid)
		return conn.Close()
	}
	s.pendingConns[id] = pendingConn{conn, guid, time.AfterFunc(pendingConnTimeout, func() { s.closePending(id) })}
	s.mu.Unlock()
	return sessions.SendControl(link, sessions.Control{Accepted: &sessions.Accepted{ConnID: id, RemoteAddr: conn.RemoteAddr().String()}})
}

func (s *Server) closePending(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if found, ok := s.pendingConns[id]; ok {
		found.conn.Close()
		delete(s.pendingConns, id)
	}
}
