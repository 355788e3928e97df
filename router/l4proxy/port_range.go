package l4proxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"lattice/app"
)

const (
	spareFiles    = 2048                  // of the process's limit, which ranges never take
	readyDeadline = 50 * time.Millisecond // for a socket that was ready, in case the kernel has dropped the pending data
)

// A socketRange has the sockets of a range of ports. There may be thousands, nearly all idle, so each port has a single
// socket for all addresses, and all sockets share a goroutine and a buffer.
type socketRange struct {
	listenerKey
	address netip.Addr // zero: all
	poller  *os.File   // an epoll instance with all sockets
	sockets []atomic.Pointer[rangeSocket]
	closed  bool // guarded by Proxy.mu
}

type rangeSocket struct {
	io.Closer
	serve func(buffer []byte) // one connection or packet
}

// openRange opens the ports of a range that aren't open yet. The error is about the first port that fails. p.mu must be
// held.
func (p *Proxy) openRange(ctx context.Context, wg *sync.WaitGroup, l *listener, address netip.Addr) error {
	r, _ := l.sockets[address].(*socketRange)
	if r == nil {
		var err error
		if r, err = p.newRange(l.listenerKey, cmp.Or(address, p.cfg.Host)); err != nil {
			return err
		}
		l.sockets[address] = r
		p.ranges = append(p.ranges, r)
		wg.Go(r.serve)
	}

	var failed error
	for i := range r.sockets {
		if r.sockets[i].Load() == nil {
			failed = cmp.Or(failed, p.openInRange(ctx, wg, r, i))
		}
		if errors.Is(failed, syscall.EADDRNOTAVAIL) {
			break
		}
	}
	return failed
}

func (p *Proxy) newRange(at listenerKey, address netip.Addr) (*socketRange, error) {
	size := at.last - at.port + 1
	needed := uint64(size + spareFiles)
	for _, r := range p.ranges {
		needed += uint64(len(r.sockets))
	}

	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err == nil && needed > limit.Cur {
		return nil, fmt.Errorf("each port of a range takes an open file, and the router may only have %d: use fewer ports, or raise LimitNOFILE",
			limit.Cur)
	}

	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}

	_ = unix.SetNonblock(fd, true) // so that the runtime waits for it; can't fail for a new descriptor
	return &socketRange{
		listenerKey: at,
		address:     address,
		poller:      os.NewFile(uintptr(fd), "epoll"),
		sockets:     make([]atomic.Pointer[rangeSocket], size),
	}, nil
}

// openInRange opens the port with index i.
func (p *Proxy) openInRange(ctx context.Context, wg *sync.WaitGroup, r *socketRange, i int) error {
	at := ":" + strconv.Itoa(r.port+i)
	if r.address.IsValid() {
		at = netip.AddrPortFrom(r.address, uint16(r.port+i)).String()
	}

	if r.protocol == app.TCP {
		cfg := p.listenConfig(r.address)
		cfg.SetMultipathTCP(false) // which takes two sockets
		ln, err := p.cfg.Filter.Listen(ctx, cfg, "tcp", at)
		if err != nil {
			return err
		}

		tcp := ln.(*net.TCPListener)
		return r.add(i, tcp, &rangeSocket{tcp, func([]byte) {
			_ = tcp.SetDeadline(time.Now().Add(readyDeadline))
			p.acceptOne(ctx, wg, tcp, r.listenerKey)
		}})
	}

	cfg := p.listenConfig(r.address)
	if cfg.Control == nil { // otherwise the socket has only one address
		cfg.Control = receivePacketInfo
	}

	conn, err := p.cfg.Filter.ListenPacket(ctx, cfg, "udp", at)
	if err != nil {
		return err
	}

	s := &udpSocket{conn.(*net.UDPConn), r.listenerKey, r.port + i, r.address}
	return r.add(i, s.conn, &rangeSocket{s, func(buffer []byte) {
		_ = s.conn.SetReadDeadline(time.Now().Add(readyDeadline))
		p.receiveOne(ctx, wg, s, buffer)
	}})
}

// add makes r serve s, whose socket is conn. It closes s if that fails.
func (r *socketRange) add(i int, conn syscall.Conn, s *rangeSocket) (err error) {
	r.sockets[i].Store(s)
	raw, _ := conn.SyscallConn() // both are open
	poller, _ := r.poller.SyscallConn()
	_ = poller.Control(func(epoll uintptr) {
		_ = raw.Control(func(fd uintptr) {
			err = unix.EpollCtl(int(epoll), unix.EPOLL_CTL_ADD, int(fd), &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(i)})
		})
	})
	if err != nil {
		r.sockets[i].Store(nil)
		s.Close()
	}
	return os.NewSyscallError("epoll_ctl", err)
}

// serve serves the sockets that are ready, in turn, until r is closed.
func (r *socketRange) serve() {
	poller, err := r.poller.SyscallConn()
	events := make([]unix.EpollEvent, 128)
	buffer := make([]byte, maxPacketBytes)
	for err == nil {
		n := 0
		err = poller.Read(func(fd uintptr) bool {
			n, _ = unix.EpollWait(int(fd), events, 0)
			return n != 0
		})
		for _, e := range events[:max(n, 0)] {
			r.sockets[e.Fd].Load().serve(buffer)
		}
	}
}

// has reports whether r has the socket at a single port and an address.
func (r *socketRange) has(at listenerKey, address netip.Addr) bool {
	return at.protocol == r.protocol && r.port <= at.port && at.port <= r.last && r.sockets[at.port-r.port].Load() != nil &&
		(address == r.address || !r.address.IsValid())
}

func (r *socketRange) isClosed() bool { return r.closed }

// Close closes all sockets. Proxy.mu must be held.
func (r *socketRange) Close() error {
	r.closed = true
	err := r.poller.Close()
	for i := range r.sockets {
		if s := r.sockets[i].Load(); s != nil {
			s.Close()
		}
	}
	return err
}

// receivePacketInfo makes a UDP socket tell to which address each packet was sent, because the answer must come from there.
func receivePacketInfo(network, address string, c syscall.RawConn) error {
	option := socketOption{unix.SOL_IP, unix.IP_PKTINFO, 1}
	if strings.HasSuffix(network, "6") { // which also covers IPv4
		option = socketOption{unix.SOL_IPV6, unix.IPV6_RECVPKTINFO, 1}
	}
	return setOptions(option)(network, address, c)
}

// destinationOf returns the address in the control message of receivePacketInfo.
func destinationOf(control []byte) netip.Addr {
	if len(control) < unix.CmsgLen(0) {
		return netip.Addr{}
	}

	switch _, info, _, _ := unix.ParseOneSocketControlMessage(control); len(info) {
	case unix.SizeofInet4Pktinfo:
		return netip.AddrFrom4([4]byte(info[4:]))
	case unix.SizeofInet6Pktinfo:
		return netip.AddrFrom16([16]byte(info))
	}
	return netip.Addr{}
}

// packetInfo returns the control message that sends a packet from a result of destinationOf.
func packetInfo(from netip.Addr) []byte {
	if from.Is4() {
		return unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from.As4()})
	}
	return unix.PktInfo6(&unix.Inet6Pktinfo{Addr: from.As16()})
}
