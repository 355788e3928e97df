package memnet

import (
	"net"
	"net/netip"
	"slices"
	"sort"
	"time"
)

// ListenPacket opens a UDP port. Packets can overtake each other.
func (h *Host) ListenPacket(network, address string) (net.PacketConn, error) {
	n := h.net
	if n.kernel {
		c, err := net.ListenPacket(network, address)
		if err != nil {
			return nil, err
		}
		return kernelPacketConn{c, h}, nil
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	at, err := bind(h, network, address, n.sockets)
	if err != nil {
		return nil, err
	}
	c := &packetConn{host: h, at: at, in: newQueue()}
	n.sockets[at] = c
	return c, nil
}

type packetConn struct {
	host *Host
	at   netip.AddrPort
	in   *queue
}

func (c *packetConn) ReadFrom(p []byte) (int, net.Addr, error) {
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	if err := c.in.waitForData(); err != nil {
		return 0, nil, &net.OpError{Op: "read", Net: "udp", Addr: c.LocalAddr(), Err: err}
	}

	packet := c.in.segments[0]
	c.in.consume(len(packet.data))
	return copy(p, packet.data), net.UDPAddrFromAddrPort(packet.from), nil
}

func (c *packetConn) WriteTo(p []byte, addr net.Addr) (int, error) {
	to, err := c.host.resolve(addr.String())
	if err != nil {
		return 0, err
	}

	n := c.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.sockets[c.at] != c {
		return 0, &net.OpError{Op: "write", Net: "udp", Addr: addr, Err: net.ErrClosed}
	}
	receiver := n.sockets[to]
	if receiver == nil {
		return len(p), nil
	}
	if r := (route{c.host, receiver.host}); !n.isCut(r) {
		receiver.deliver(segment{data: slices.Clone(p), from: c.at, arrives: time.Now().Add(n.delay(r, to))})
	}
	return len(p), nil
}

// deliver adds a packet in the order of arrival, unless the buffer is full.
func (c *packetConn) deliver(packet segment) {
	q := c.in
	q.update(func() {
		if q.bytes >= bufferBytes {
			return
		}
		i := sort.Search(len(q.segments), func(i int) bool { return q.segments[i].arrives.After(packet.arrives) })
		q.segments = slices.Insert(q.segments, i, packet)
		q.bytes += len(packet.data)
	})
}

func (c *packetConn) Close() error {
	n := c.host.net
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.sockets[c.at] == c {
		delete(n.sockets, c.at)
	}
	c.in.update(func() { c.in.readerClosed = true })
	return nil
}

func (c *packetConn) LocalAddr() net.Addr              { return net.UDPAddrFromAddrPort(c.at) }
func (c *packetConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *packetConn) SetWriteDeadline(time.Time) error { return nil } // writes never block

func (c *packetConn) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.readDeadline = t })
	return nil
}

// A kernelPacketConn is a socket of the kernel that drops the packets to and from hosts that are cut off.
type kernelPacketConn struct {
	net.PacketConn
	host *Host
}

func (c kernelPacketConn) WriteTo(p []byte, addr net.Addr) (int, error) {
	to, err := c.host.resolve(addr.String())
	if err != nil {
		return 0, err
	}

	n := c.host.net
	n.mu.Lock()
	dropped := n.isCut(route{c.host, n.hosts[to.Addr()]})
	n.mu.Unlock()
	if dropped {
		return len(p), nil
	}
	return c.PacketConn.WriteTo(p, addr)
}
