//go:build linux

package network

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"lattice/app"
	"lattice/internal/backoff"
)

const (
	maxConns    = 1024                    // per host port; more wait in the kernel's queue
	dialTimeout = app.DefaultStartTimeout // for connections to a container, which may have to wake first
	acceptPause = 100 * time.Millisecond  // after accept failed, for example because there are no free file descriptors
)

// A proxy listens on a host port. After serve is called, it forwards
// connections to a container.
type proxy struct {
	ln      *net.TCPListener
	log     *slog.Logger
	slots   chan struct{} // one token per open connection
	serving bool          // serve was called; guarded by Network.mu
	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

// listen opens the host port on all addresses of the host.
func listen(port int, log *slog.Logger) (*proxy, error) {
	ln, err := net.Listen("tcp", ":"+strconv.Itoa(port))
	if err != nil {
		return nil, err
	}
	p := &proxy{ln: ln.(*net.TCPListener), log: log, slots: make(chan struct{}, maxConns)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p, nil
}

// serve starts forwarding connections from allowed addresses to the container. serve may only be called once.
func (p *proxy) serve(to netip.AddrPort, allowed func(from netip.Addr) bool) {
	p.wg.Go(func() { p.accept(to.String(), allowed) })
}

// close closes the port and all connections, and waits until they have ended.
func (p *proxy) close() {
	p.cancel()
	p.ln.Close()
	p.wg.Wait()
}

func (p *proxy) accept(to string, allowed func(from netip.Addr) bool) {
	for {
		c, err := p.ln.AcceptTCP()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			p.log.Warn("can't accept connections on a host port, will retry", "addr", p.ln.Addr(), "err", err)
			backoff.Sleep(p.ctx, acceptPause)
			continue
		}

		if !allowed(c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()) {
			c.SetLinger(0)
			c.Close()
			continue
		}

		select {
		case <-p.ctx.Done():
			c.Close()
			return
		case p.slots <- struct{}{}:
		}

		p.wg.Go(func() {
			p.proxyConn(c, to)
			<-p.slots
		})
	}
}

// proxyConn connects the client to the container and copies in both directions until both are done or either fails. If
// the container refuses the connection, the client gets a reset, as without a proxy.
func (p *proxy) proxyConn(client *net.TCPConn, to string) {
	defer client.Close()
	d := net.Dialer{Timeout: dialTimeout}
	c, err := d.DialContext(p.ctx, "tcp4", to)
	if err != nil {
		client.SetLinger(0)
		return
	}

	server := c.(*net.TCPConn)
	defer server.Close()

	abort := func() {
		client.SetLinger(0)
		server.SetLinger(0)
		client.Close()
		server.Close()
	}
	defer context.AfterFunc(p.ctx, abort)()

	var back sync.WaitGroup
	back.Go(func() { copyOneWay(client, server, abort) })
	copyOneWay(server, client, abort)
	back.Wait()
}

// copyOneWay copies from src to dst, inside the kernel if possible, and then closes dst for writing. A failure ends the
// whole connection.
func copyOneWay(dst, src *net.TCPConn, abort func()) {
	if _, err := io.Copy(dst, src); err != nil {
		abort()
		return
	}
	dst.CloseWrite()
}
