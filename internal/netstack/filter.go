package netstack

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
)

// An Admission says which packets reach a socket. Packets that this machine has sent to itself always do, so the zero value
// admits only those.
type Admission struct {
	Everybody bool
	From      []netip.Prefix // admits packets from these networks
	To        []netip.Addr   // admits packets to these addresses of this machine
}

// A Filter has the kernel drop the packets for its listening sockets that an Admission doesn't admit. Unlike the address of
// a socket, the admission can change while the socket is open, and unlike a firewall's rules, no other program can flush it.
//
// The zero value admits only this machine, and a nil Filter admits everybody. A Filter is safe for concurrent use.
type Filter struct {
	mu        sync.Mutex // guards what follows
	admission Admission
	sockets   []syscall.RawConn
	pruneAt   int // the number of sockets at which the closed ones are forgotten
}

// Change edits the admission of all sockets. Connections that are open stay open.
func (f *Filter) Change(edit func(*Admission)) error {
	if f == nil {
		return nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	edit(&f.admission)
	var failures []error
	for _, socket := range f.sockets {
		if err := applyTo(socket, f.admission); !errors.Is(err, net.ErrClosed) {
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// Listen is like config.Listen. The socket is filtered before it gets its address.
func (f *Filter) Listen(ctx context.Context, config net.ListenConfig, network, address string) (net.Listener, error) {
	return f.open(config, func(c net.ListenConfig) (net.Listener, error) { return c.Listen(ctx, network, address) })
}

// ListenPacket is like Listen, for config.ListenPacket.
func (f *Filter) ListenPacket(ctx context.Context, config net.ListenConfig, network, address string) (net.PacketConn, error) {
	return f.open(config, func(c net.ListenConfig) (net.PacketConn, error) { return c.ListenPacket(ctx, network, address) })
}

// Adopt filters a socket that is already open, and replaces any filter that an earlier process has given it.
func (f *Filter) Adopt(ln net.Listener) error {
	if f == nil {
		return nil
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	return applyTo(f.remember(ln), f.admission)
}

func (f *Filter) open[Socket any](config net.ListenConfig, listen func(net.ListenConfig) (Socket, error)) (Socket, error) {
	if f == nil {
		return listen(config)
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	// The kernel can't filter a Multipath TCP socket, which is Go's default for listeners.
	config.SetMultipathTCP(false)
	control := config.Control
	config.Control = func(network, address string, raw syscall.RawConn) error {
		if err := applyTo(raw, f.admission); err != nil || control == nil {
			return err
		}
		return control(network, address, raw)
	}

	socket, err := listen(config)
	if err == nil {
		f.remember(socket)
	}
	return socket, err
}

// remember adds an open TCP or UDP socket to those that follow Change. The caller holds f.mu.
func (f *Filter) remember(socket any) syscall.RawConn {
	if len(f.sockets) >= f.pruneAt {
		f.sockets = slices.DeleteFunc(f.sockets, func(s syscall.RawConn) bool { return s.Control(func(uintptr) {}) != nil })
		f.pruneAt = 2 * len(f.sockets)
	}

	// SyscallConn only fails for a socket that was never opened.
	raw, _ := socket.(syscall.Conn).SyscallConn()
	f.sockets = append(f.sockets, raw)
	return raw
}

func applyTo(socket syscall.RawConn, a Admission) error {
	var failure error
	if err := socket.Control(func(fd uintptr) { failure = setFilter(int(fd), a) }); err != nil {
		return err
	}
	return failure
}
