package l4proxy

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"lattice/app"
)

// dial connects to an instance for a client that has come to the given port. A Compose service on this machine sees the
// client's address: cells/network brings its answers back here. If that fails, so does dial, because the router's own address is
// private, and would let a stranger pass for a neighbor.
func (p *Proxy) dial(ctx context.Context, r route, b *app.Backend, client netip.AddrPort, port int) (net.Conn, error) {
	network := strings.ToLower(r.Protocol.String())
	d := p.dialer
	to, err := netip.ParseAddrPort(b.Addr) // it may have the host name of a cell
	addr := b.Addr
	if err == nil && r.Size() > 1 {
		addr = netip.AddrPortFrom(to.Addr(), to.Port()+uint16(port-r.ExternalPort)).String()
	}

	from := client.Addr().Unmap()
	switch {
	case !r.compose || from.IsLoopback() || p.cfg.IsContainer(from) || to.Addr().IsLoopback():
		return d.DialContext(ctx, network, addr)
	case !r.local[b.Instance]:
		d.Control = setOptions(socketOption{unix.SOL_IP, unix.IP_TOS, app.RemoteClientTOS})
		return d.DialContext(ctx, network, addr)
	}

	options := []socketOption{{unix.SOL_IP, unix.IP_TRANSPARENT, 1}}
	if r.Protocol == app.TCP { // so that clients can't keep servers of this machine from their ports
		options = append(options, socketOption{unix.SOL_SOCKET, unix.SO_REUSEADDR, 1})
	}
	d.Control = setOptions(options...)
	dialFrom := func(port uint16) (net.Conn, error) {
		source := netip.AddrPortFrom(asIPv4(from), port)
		d.LocalAddr = net.TCPAddrFromAddrPort(source)
		if r.Protocol == app.UDP {
			d.LocalAddr = net.UDPAddrFromAddrPort(source)
		}
		return d.DialContext(ctx, network, addr)
	}

	// Calls and games need the client's port, too. A low one stays free for the machine's own servers.
	if client.Port() < 1024 {
		return dialFrom(0)
	}

	conn, err := dialFrom(client.Port())
	if errors.Is(err, unix.EADDRINUSE) || errors.Is(err, unix.EADDRNOTAVAIL) {
		return dialFrom(0)
	}
	return conn, err
}

// asIPv4 returns the address with which a client appears. For IPv6 it is the same in all of a /64 network, so that a ban works.
func asIPv4(client netip.Addr) netip.Addr {
	if client.Is4() {
		return client
	}
	sum := crc32.ChecksumIEEE(client.AsSlice()[:8])
	return netip.AddrFrom4([4]byte{app.IPv6Clients.Addr().As4()[0], byte(sum >> 16), byte(sum >> 8), byte(sum)})
}

type socketOption struct{ level, name, value int }

// setOptions returns a Control function for a net.Dialer or net.ListenConfig.
func setOptions(options ...socketOption) func(network, address string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) error {
		var failed error
		err := c.Control(func(fd uintptr) {
			for _, o := range options {
				failed = cmp.Or(failed, os.NewSyscallError("setsockopt", unix.SetsockoptInt(int(fd), o.level, o.name, o.value)))
			}
		})
		return cmp.Or(err, failed)
	}
}
