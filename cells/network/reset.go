//go:build linux

package network

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// A clientConn is a TCP connection as seen by the client container.
type clientConn struct{ client, server netip.AddrPort }

// An openCollector wraps a filter, and collects the open TCP connections that the filter matches.
type openCollector struct {
	netlink.CustomConntrackFilter
	open []clientConn
}

// MatchConntrackFlow implements netlink.CustomConntrackFilter.
func (c *openCollector) MatchConntrackFlow(f *netlink.ConntrackFlow) bool {
	if !c.CustomConntrackFilter.MatchConntrackFlow(f) {
		return false
	}

	tcp, ok := f.ProtoInfo.(*netlink.ProtoInfoTCP)
	if ok && tcp.State >= nl.TCP_CONNTRACK_ESTABLISHED && tcp.State <= nl.TCP_CONNTRACK_CLOSE_WAIT {
		from, _ := netip.AddrFromSlice(f.Forward.SrcIP.To4()) // only IPv4 is listed
		to, _ := netip.AddrFromSlice(f.Forward.DstIP.To4())
		c.open = append(c.open, clientConn{netip.AddrPortFrom(from, f.Forward.SrcPort), netip.AddrPortFrom(to, f.Forward.DstPort)})
	}
	return true
}

// resetClients ends connections of this cell's containers whose conntrack entries were deleted. A client gets a reset
// in answer to the next packet, but a client that only reads never sends any. So each gets a SYN in the server's name,
// to which TCP responds with an ACK (RFC 5961). A forged reset would need the sequence number, and not all kernels can
// destroy sockets.
func (n *Network) resetClients(conns []clientConn) error {
	if len(conns) == 0 {
		return nil
	}

	routes, err := n.containerRoutes()
	if err != nil {
		return err
	}

	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0) // its packets bypass conntrack
	if err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	defer unix.Close(fd)

	for _, c := range conns {
		route, isContainer := routes[c.client.Addr()]
		if !isContainer {
			continue
		}
		ipv4 := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_IP))
		to := &unix.SockaddrLinklayer{Protocol: ipv4, Ifindex: route.LinkIndex}
		to.Halen = uint8(copy(to.Addr[:], macFor(c.client.Addr())))
		_ = unix.Sendto(fd, synPacket(c.server, c.client), 0, to) // it fails if the container has just gone
	}

	return nil
}

// synPacket returns an IPv4 packet with a TCP SYN.
func synPacket(from, to netip.AddrPort) []byte {
	const (
		headerSize = 20
		ttl        = 64
		syn        = 2
	)
	addresses := slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice())
	tcp := make([]byte, headerSize)
	binary.BigEndian.PutUint16(tcp, from.Port())
	binary.BigEndian.PutUint16(tcp[2:], to.Port())
	tcp[12] = headerSize / 4 << 4
	tcp[13] = syn
	binary.BigEndian.PutUint16(tcp[16:], checksum(slices.Concat(addresses, []byte{0, unix.IPPROTO_TCP, 0, headerSize}, tcp)))
	ip := append([]byte{4<<4 | headerSize/4, 0, 0, 2 * headerSize, 0, 0, 0, 0, ttl, unix.IPPROTO_TCP, 0, 0}, addresses...)
	binary.BigEndian.PutUint16(ip[10:], checksum(ip))
	return append(ip, tcp...)
}

// checksum returns the Internet checksum of an even number of bytes.
func checksum(b []byte) uint16 {
	sum := 0
	for word := range slices.Chunk(b, 2) {
		sum += int(binary.BigEndian.Uint16(word))
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}
