package floating

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const (
	macSize = 6

	arpRequest = 1
	arpReply   = 2

	neighborSolicitation  = 135
	neighborAdvertisement = 136
	overrideFlag          = 0x20
	sourceMACOption       = 1
	targetMACOption       = 2
)

// arpHeader begins each ARP packet for IPv4 over Ethernet.
var arpHeader = []byte{0, 1, 8, 0, macSize, 4, 0}

// ask returns the MAC address of another machine that answers for ip, or nil if there is no answer within tries ×
// askTimeout.
func (l link) ask(ip netip.Addr, tries int) (net.HardwareAddr, error) {
	s, err := l.open(ip)
	if err != nil {
		return nil, err
	}
	defer s.Close()

	// An ARP probe (RFC 5227) has no sender address, so it changes no neighbor's cache.
	question := arp(arpRequest, l.HardwareAddr, netip.IPv4Unspecified(), ip)
	group := netip.Addr{}
	if ip.Is6() {
		solicited := [16]byte{0: 0xff, 1: 2, 11: 1, 12: 0xff}
		copy(solicited[13:], ip.AsSlice()[13:])
		question = ndp(neighborSolicitation, 0, ip, sourceMACOption, l.HardwareAddr)
		group = netip.AddrFrom16(solicited)
	}

	packet := make([]byte, 256)
	for range tries {
		if err := errors.Join(l.send(s, question, group), s.SetReadDeadline(time.Now().Add(askTimeout))); err != nil {
			return nil, fmt.Errorf("ask who has %s on %s: %w", ip, l.Name, err)
		}

		for n, err := s.Read(packet); !errors.Is(err, os.ErrDeadlineExceeded); n, err = s.Read(packet) {
			if err != nil {
				return nil, fmt.Errorf("ask who has %s on %s: %w", ip, l.Name, err)
			}
			if by := owner(packet[:n], ip); by != nil && !isOwn(by) {
				return by, nil
			}
		}
	}

	return nil, nil
}

// isOwn reports whether a MAC address belongs to this machine, which may have several interfaces in one network.
func isOwn(mac net.HardwareAddr) bool {
	all, _ := net.Interfaces() // after an error, the address counts as another machine's, which is the safe side
	return slices.ContainsFunc(all, func(i net.Interface) bool { return bytes.Equal(i.HardwareAddr, mac) })
}

// announce tells all neighbors that this machine has ip.
func (l link) announce(ip netip.Addr) error {
	s, err := l.open(ip)
	if err != nil {
		return err
	}
	defer s.Close()

	if ip.Is6() {
		err = l.send(s, ndp(neighborAdvertisement, overrideFlag, ip, targetMACOption, l.HardwareAddr), netip.IPv6LinkLocalAllNodes())
	} else { // some devices only accept one of the two forms
		err = errors.Join(l.send(s, arp(arpRequest, l.HardwareAddr, ip, ip), netip.Addr{}),
			l.send(s, arp(arpReply, l.HardwareAddr, ip, ip), netip.Addr{}))
	}
	if err != nil {
		return fmt.Errorf("announce %s on %s: %w", ip, l.Name, err)
	}
	return nil
}

// open returns a socket on the interface: for ARP if ip is an IPv4 address, and otherwise for ICMPv6.
func (l link) open(ip netip.Addr) (*os.File, error) {
	domain := unix.AF_PACKET
	kind := unix.SOCK_DGRAM
	protocol := 0
	if ip.Is6() {
		domain = unix.AF_INET6
		kind = unix.SOCK_RAW
		protocol = unix.IPPROTO_ICMPV6
	}

	fd, err := unix.Socket(domain, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a raw socket: %w", err)
	}

	if ip.Is6() {
		err = errors.Join(unix.BindToDevice(fd, l.Name),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255), // neighbors ignore any other
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_LOOP, 0))
	} else {
		err = unix.Bind(fd, l.broadcast())
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("open a raw socket on %s: %w", l.Name, err)
	}
	return os.NewFile(uintptr(fd), "raw socket"), nil
}

// send sends a packet to an IPv6 multicast group, or as an ARP broadcast if group is zero.
func (l link) send(s *os.File, packet []byte, group netip.Addr) error {
	var to unix.Sockaddr = l.broadcast()
	if group.IsValid() {
		to = &unix.SockaddrInet6{Addr: group.As16(), ZoneId: uint32(l.Index)}
	}

	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}

	closed := raw.Control(func(fd uintptr) { err = unix.Sendto(int(fd), packet, 0, to) })
	return errors.Join(closed, err)
}

func (l link) broadcast() *unix.SockaddrLinklayer {
	return &unix.SockaddrLinklayer{
		Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)),
		Ifindex:  l.Index,
		Halen:    macSize,
		Addr:     [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	}
}

// arp returns an ARP packet (RFC 826).
func arp(operation byte, mac net.HardwareAddr, sender, target netip.Addr) []byte {
	targetMAC := make([]byte, macSize)
	if operation == arpReply {
		targetMAC = mac // Linux only takes such a reply for an announcement
	}
	return slices.Concat(arpHeader, []byte{operation}, mac, sender.AsSlice(), targetMAC, target.AsSlice())
}

// ndp returns a neighbor solicitation or advertisement (RFC 4861). The kernel fills in the checksum.
func ndp(kind, flags byte, target netip.Addr, option byte, mac net.HardwareAddr) []byte {
	return slices.Concat([]byte{kind, 0, 0, 0, flags, 0, 0, 0}, target.AsSlice(), []byte{option, 1}, mac)
}

// owner returns the MAC address that an ARP or ICMPv6 packet gives for ip, or nil.
func owner(packet []byte, ip netip.Addr) net.HardwareAddr {
	if ip.Is4() {
		if len(packet) < 28 || !bytes.HasPrefix(packet, arpHeader) || !bytes.Equal(packet[14:18], ip.AsSlice()) {
			return nil
		}
		return packet[8:14]
	}
	if len(packet) < 24 || packet[0] != neighborAdvertisement || !bytes.Equal(packet[8:24], ip.AsSlice()) {
		return nil
	}

	for options := packet[24:]; len(options) >= 8 && options[1] > 0; options = options[min(8*int(options[1]), len(options)):] {
		if options[0] == targetMACOption {
			return options[2:8]
		}
	}
	return nil // the answer to a multicast solicitation always has the option
}
