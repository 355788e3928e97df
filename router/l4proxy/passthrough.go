package l4proxy

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/internal/backoff"
	"lattice/router"
)

// How long a client at a port of the HTTP router has to ask for a host with a route. A client that is known to speak
// HTTP or TLS has router.ReadHeaderTimeout.
const (
	silenceTime = 200 * time.Millisecond // until the app is asked whether it wants to speak first
	unclearTime = time.Second            // for a few bytes that could become a request
)

func (p *Proxy) routerPort(https bool) listenerKey {
	if https {
		return listenerKey{port: p.cfg.Ports.HTTPS}
	}
	return listenerKey{port: p.cfg.Ports.HTTP}
}

func (p *Proxy) isRouterPort(at listenerKey) bool {
	return at.protocol == app.TCP && at.last == 0 && p.cfg.Ports.Has(at.port)
}

// Wants implements router.Passthrough.
func (p *Proxy) Wants(https bool) bool {
	if https {
		return p.passesHTTPS.Load()
	}
	return p.passesHTTP.Load()
}

// Serve implements router.Passthrough.
func (p *Proxy) Serve(ctx context.Context, conn *net.TCPConn, peer net.Addr, early []byte, https bool) (read []byte, served bool) {
	c := newClientConn(conn, peer)
	var r route
	p.mu.Lock()
	if l := p.listeners[p.routerPort(https)]; l != nil {
		r, _ = l.catchAll(c.local.Addr().Unmap())
	}
	p.mu.Unlock()
	if r.appName == "" {
		return early, false
	}

	o := &opening{Conn: conn, data: early}
	_ = conn.SetDeadline(time.Time{})
	o.allow(silenceTime)

	spoke := len(early) > 0 || !router.IsTimeout(o.fill())
	if spoke && p.cfg.ServesHost(o.host(ctx, https)) {
		return o.data, false
	}

	p.trackConn(c)
	defer p.untrackConn(c)

	var upstream *net.TCPConn
	if !spoke {
		if upstream, spoke = p.awaitFirstWord(ctx, c, r); spoke && p.cfg.ServesHost(o.host(ctx, https)) {
			if upstream != nil {
				upstream.Close()
			}
			return o.data, false
		}
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	_ = conn.SetReadDeadline(time.Time{})
	p.forward(ctx, c, r, upstream, o.data)
	return nil, true
}

// awaitFirstWord connects a silent client to the app, and waits for either to speak or hang up. The client may be waiting for a
// greeting, but it may as well be a browser that connects in advance for a host with a route. upstream may be nil.
func (p *Proxy) awaitFirstWord(ctx context.Context, c *clientConn, r route) (upstream *net.TCPConn, clientSpoke bool) {
	ctx, spoke := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		defer spoke()
		if upstream, _ = p.dialInstance(ctx, r, c); upstream != nil {
			awaitData(ctx, upstream)
		} else {
			backoff.Sleep(ctx, router.ReadHeaderTimeout)
		}
	})

	clientSpoke = awaitData(ctx, c.client)
	spoke()
	wg.Wait()
	return upstream, clientSpoke
}

// awaitData waits until reading from conn wouldn't block. It returns false if ctx is done first.
func awaitData(ctx context.Context, conn *net.TCPConn) bool {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}

	_ = conn.SetReadDeadline(time.Time{})
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = conn.SetReadDeadline(time.Now())
		close(interrupted)
	})

	err = raw.Read(func(fd uintptr) bool {
		_, _, err := unix.Recvfrom(int(fd), make([]byte, 1), unix.MSG_PEEK)
		return err != unix.EAGAIN
	})

	if !stop() {
		<-interrupted
		_ = conn.SetReadDeadline(time.Time{})
	}
	return err == nil
}

// allow sets the time for the following reads.
func (o *opening) allow(d time.Duration) { _ = o.SetReadDeadline(time.Now().Add(d)) }

// host returns the host that a client of the HTTP or HTTPS port asks for, or "" if the client speaks another protocol
// or names no host.
func (o *opening) host(ctx context.Context, https bool) string {
	o.allow(unclearTime)
	if !https {
		return o.httpHost()
	}

	for i, want := range []byte{22, 3} { // a handshake record of SSL 3 or later
		if (len(o.data) == i && o.fill() != nil) || o.data[i] != want {
			return ""
		}
	}

	o.allow(router.ReadHeaderTimeout)
	name, _ := o.serverName(ctx)
	return name
}

// httpHost reads no further than it must, because the client of another protocol may be waiting for an answer.
func (o *opening) httpHost() string {
	r := bufio.NewReaderSize(o, 512)
	for n := 0; ; n++ {
		b, err := r.ReadByte()
		if b == ' ' && n > 0 {
			break
		}
		if err != nil || ((b < 'A' || b > 'Z') && b != '-' && b != '_') { // not a method
			return ""
		}
	}

	if next, err := r.Peek(1); err == nil && next[0] == '/' {
		o.allow(router.ReadHeaderTimeout)
	}
	line, _ := r.ReadString('\n')
	target, version, _ := strings.Cut(line, " ")
	if target == "*" && version == "HTTP/2.0\r\n" {
		return http2Authority(r)
	}
	if !strings.HasPrefix(version, "HTTP/1.") {
		return ""
	}
	if u, err := url.ParseRequestURI(target); err == nil && u.Host != "" {
		return u.Host
	}

	for {
		line, err := r.ReadString('\n')
		name, value, isField := strings.Cut(line, ":")
		if err != nil || !isField {
			return ""
		}
		if strings.EqualFold(name, "Host") {
			return strings.TrimSpace(value)
		}
	}
}

// http2Authority returns the host of the first request of HTTP/2 without TLS. r is after the first line of the preface.
func http2Authority(r io.Reader) string {
	if _, err := io.CopyN(io.Discard, r, int64(len("\r\nSM\r\n\r\n"))); err != nil {
		return ""
	}

	frames := http2.NewFramer(io.Discard, r)
	frames.SetMaxReadFrameSize(maxOpening)
	frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	frames.MaxHeaderListSize = maxOpening

	for {
		frame, err := frames.ReadFrame()
		if err != nil {
			return ""
		}
		if headers, ok := frame.(*http2.MetaHeadersFrame); ok {
			return headers.PseudoValue("authority")
		}
	}
}
