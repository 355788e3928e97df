package memnet

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"time"
)

// The range of ephemeral ports, as on Linux.
const (
	firstPort = 32768
	portCount = 28000
)

// backlog is the number of connections that can wait for Accept.
const backlog = 1024

// resolve parses an address. The only known name is localhost, and an unspecified IP stands for the host's.
func (h *Host) resolve(address string) (netip.AddrPort, error) {
	name, port, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	switch name {
	case "", "0.0.0.0", "::":
		name = h.ip.String()
	case "localhost":
		name = "127.0.0.1"
	}

	at, err := netip.ParseAddrPort(net.JoinHostPort(name, port))
	if err != nil {
		return at, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
	}
	return netip.AddrPortFrom(at.Addr().Unmap(), at.Port()), nil
}

// ephemeral returns ip with a port on which nothing listens. n.mu must be held.
func (n *Network) ephemeral(ip netip.Addr) netip.AddrPort {
	for {
		n.ports++
		at := netip.AddrPortFrom(ip, uint16(firstPort+n.ports%portCount))
		if n.listeners[at] == nil && n.sockets[at] == nil {
			return at
		}
	}
}

// bind returns the address for a new socket, unless that address is in used. The network's mu must be held.
func bind[T any](h *Host, network, address string, used map[netip.AddrPort]*T) (netip.AddrPort, error) {
	at, err := h.resolve(address)
	switch {
	case err != nil:
		return at, &net.OpError{Op: "listen", Net: network, Err: err}
	case used[at] != nil:
		return at, opError("listen", at, os.NewSyscallError("bind", syscall.EADDRINUSE))
	case at.Port() == 0:
		return h.net.ephemeral(at.Addr()), nil
	}
	return at, nil
}

func opError(op string, at netip.AddrPort, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: err}
}

func connectError(to netip.AddrPort, code syscall.Errno) error {
	return opError("dial", to, os.NewSyscallError("connect", code))
}

// Dial opens a TCP connection, which takes no time. Of the options in d, only Control and ControlContext count in
// memory. Both get a syscall.RawConn that does nothing, since there is no file descriptor.
func (h *Host) Dial(ctx context.Context, d net.Dialer, network, address string) (net.Conn, error) {
	if h.net.kernel {
		return h.dialKernel(ctx, d, network, address)
	}

	to, err := h.resolve(address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}

	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case d.ControlContext != nil:
		err = d.ControlContext(ctx, network, to.String(), noSocket{})
	case d.Control != nil:
		err = d.Control(network, to.String(), noSocket{})
	}
	if err != nil {
		return nil, opError("dial", to, err)
	}
	if !strings.HasPrefix(network, "tcp") {
		return nil, opError("dial", to, net.UnknownNetworkError(network))
	}
	return h.connect(to)
}

func (h *Host) connect(to netip.AddrPort) (net.Conn, error) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()

	ln := n.listeners[to]
	r := route{h, cmp.Or(n.hosts[to.Addr()], h)}
	if ln != nil {
		r.to = ln.host
	}
	if n.isBroken(r) {
		return nil, connectError(to, syscall.EHOSTUNREACH)
	}
	if ln == nil || len(ln.waiting) == backlog {
		return nil, connectError(to, syscall.ECONNREFUSED)
	}

	client, server := newPair(n.ephemeral(h.ip), to, func() time.Duration { return n.delay(r, to) })
	n.track(client, r)
	ln.waiting <- server
	return client, nil
}

func (h *Host) dialKernel(ctx context.Context, d net.Dialer, network, address string) (net.Conn, error) {
	n := h.net
	to, _ := h.resolve(address) // other names belong to no host
	n.mu.Lock()
	r := route{h, cmp.Or(n.hosts[to.Addr()], n.observer)}
	broken := n.isBroken(r)
	n.mu.Unlock()
	if broken {
		return nil, connectError(to, syscall.EHOSTUNREACH)
	}

	if !n.isLocal(r) && strings.HasPrefix(network, "tcp") {
		d.LocalAddr = &net.TCPAddr{IP: h.ip.AsSlice()}
	}
	c, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.track(c, r)
	return c, nil
}

// noSocket is a syscall.RawConn without a file descriptor.
type noSocket struct{}

func (noSocket) Control(func(uintptr)) error    { return nil }
func (noSocket) Read(func(uintptr) bool) error  { return errors.ErrUnsupported }
func (noSocket) Write(func(uintptr) bool) error { return errors.ErrUnsupported }

// Listen opens a TCP port.
func (h *Host) Listen(network, address string) (net.Listener, error) {
	n := h.net
	if n.kernel {
		return net.Listen(network, address)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	at, err := bind(h, network, address, n.listeners)
	if err != nil {
		return nil, err
	}
	ln := &listener{host: h, at: at, waiting: make(chan *conn, backlog)}
	n.listeners[at] = ln
	return ln, nil
}

type listener struct {
	host    *Host
	at      netip.AddrPort
	waiting chan *conn // closed by Close
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *listener) Accept() (net.Conn, error) {
	c, ok := <-l.waiting
	if !ok {
		return nil, opError("accept", l.at, net.ErrClosed)
	}
	return c, nil
}

func (l *listener) Close() error {
	n := l.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[l.at] != l {
		return opError("close", l.at, net.ErrClosed)
	}

	delete(n.listeners, l.at)
	close(l.waiting)
	for c := range l.waiting {
		c.reset()
		c.Close()
	}
	return nil
}
