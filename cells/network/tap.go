//go:build linux

package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/internal/sockets"
)

const (
	maxTapPorts = 200  // among the ephemeral ports; a jump in a filter can't skip more than 255 instructions
	tapBytes    = 128  // of each packet: all of a SYN
	maxTapReads = 4096 // packets per Read, so that Read returns even during a flood
	maxSYNs     = 256  // that are kept for Replay

	tcpFIN = 0x01
	tcpSYN = 0x02
	tcpPSH = 0x08
	tcpACK = 0x10
)

// A tap is a packet socket on the host's end of a container's link.
type tap struct {
	file *os.File
	link int // index
	ip   netip.Addr

	mu   sync.Mutex // guards syns
	syns []seenSYN  // the oldest first
}

type seenSYN struct {
	at     time.Time
	packet []byte
}

// Tap implements cells.Traffic.
func (n *Network) Tap(l cells.Attachment, ports []int) (cells.Tap, error) {
	t, err := n.openTap(l, tapFilter(ports))
	if err != nil {
		return nil, err
	}
	return t, nil
}

// openTap returns a tap for the packets on a container's link that a filter selects.
func (n *Network) openTap(l cells.Attachment, instructions []bpf.Instruction) (_ *tap, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("watch the packets to %v: %w", l.IP, err)
		}
	}()

	link, err := n.links.LinkByName(n.linkName(l.IP))
	if err != nil {
		return nil, err
	}

	program, err := bpf.Assemble(instructions)
	if err != nil {
		return nil, err
	}

	filter := make([]unix.SockFilter, len(program))
	for i, in := range program {
		filter[i] = unix.SockFilter{Code: in.Op, Jt: in.Jt, Jf: in.Jf, K: in.K}
	}

	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0) // gets nothing until it's bound
	if err != nil {
		return nil, err
	}

	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}

	address := &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_ALL), Ifindex: link.Attrs().Index}
	if err := unix.Bind(fd, address); err != nil { // only ETH_P_ALL sees outgoing packets
		return nil, errors.Join(err, unix.Close(fd))
	}
	return &tap{file: os.NewFile(uintptr(fd), "tap"), link: link.Attrs().Index, ip: l.IP}, nil
}

func networkOrder(n uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, n))
}

// tapFilter returns the program that selects the packets of a cells.Tap. The program sees packets from the IP header
// on.
func tapFilter(ports []int) []bpf.Instruction {
	ports = slices.DeleteFunc(slices.Clone(ports), func(p int) bool {
		return p < sockets.FirstEphemeralPort || p > sockets.LastEphemeralPort
	})
	ports = ports[:min(len(ports), maxTapPorts)]
	accept := bpf.RetConstant{Val: tapBytes}
	drop := bpf.RetConstant{}
	unless := func(test bpf.JumpTest, value int) bpf.Instruction { // the next instruction only runs if the test fails
		return bpf.JumpIf{Cond: test, Val: uint32(value), SkipTrue: 1}
	}

	program := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType}, unless(bpf.JumpEqual, unix.PACKET_OUTGOING), drop,
		bpf.LoadExtension{Num: bpf.ExtProto}, unless(bpf.JumpEqual, unix.ETH_P_IP), drop,
		bpf.LoadAbsolute{Off: 8, Size: 1}, unless(bpf.JumpNotEqual, cells.ProbeTTL), drop,
		bpf.LoadAbsolute{Off: 6, Size: 2}, unless(bpf.JumpBitsNotSet, 0x1fff), drop, // later fragments have no ports
		bpf.LoadMemShift{Off: 0},
		bpf.LoadAbsolute{Off: 9, Size: 1}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_UDP, SkipTrue: 9}, // to the port
		unless(bpf.JumpEqual, unix.IPPROTO_TCP), drop,
		bpf.LoadIndirect{Off: 13, Size: 1}, bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: tcpSYN | tcpACK}, unless(bpf.JumpNotEqual, tcpSYN), accept,
		bpf.LoadIndirect{Off: 13, Size: 1}, unless(bpf.JumpBitsSet, tcpPSH|tcpFIN), drop,
		bpf.LoadIndirect{Off: 2, Size: 2},
		unless(bpf.JumpGreaterOrEqual, sockets.FirstEphemeralPort), accept,
		unless(bpf.JumpLessOrEqual, sockets.LastEphemeralPort), accept,
	}

	for i, port := range ports {
		program = append(program, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(port), SkipTrue: uint8(len(ports) - i)})
	}
	return append(program, drop, accept)
}

// Read implements cells.Tap.
func (t *tap) Read() (from []netip.Addr, lost bool, err error) {
	raw, err := t.file.SyscallConn()
	if err != nil {
		return nil, false, err
	}

	buf := make([]byte, tapBytes)
	closed := raw.Read(func(fd uintptr) bool {
		for range maxTapReads {
			n, failed := unix.Read(int(fd), buf)
			if errors.Is(failed, unix.ENETDOWN) { // it gets packets again when the link is up
				continue
			}
			if failed != nil {
				if !errors.Is(failed, unix.EAGAIN) {
					err = fmt.Errorf("watch the packets to %v: %w", t.ip, failed)
				}
				break
			}
			if n < 20 {
				continue
			}

			t.keepSYN(buf[:n])
			if source := netip.AddrFrom4([4]byte(buf[12:16])); !slices.Contains(from, source) {
				from = append(from, source)
			}
		}

		if stats, failed := unix.GetsockoptTpacketStats(int(fd), unix.SOL_PACKET, unix.PACKET_STATISTICS); failed == nil {
			lost = stats.Drops > 0
		}
		return len(from) > 0 || lost || err != nil
	})
	if closed != nil {
		return nil, false, os.ErrClosed
	}
	return from, lost, err
}

// keepSYN keeps a packet for Replay if it's a whole SYN.
func (t *tap) keepSYN(packet []byte) {
	if packet = finishSYN(packet); packet != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.syns = append(t.syns[max(0, len(t.syns)+1-maxSYNs):], seenSYN{time.Now(), packet})
	}
}

// finishSYN returns a copy of an IPv4 packet with the TCP checksum, which the kernel leaves to the hardware, or nil
// unless the packet is a whole SYN. See RFC 9293, section 3.1.
func finishSYN(packet []byte) []byte {
	header := int(packet[0]&0xf) * 4
	if packet[9] != unix.IPPROTO_TCP || header < 20 || len(packet) < header+20 || int(binary.BigEndian.Uint16(packet[2:])) != len(packet) ||
		packet[header+13]&(tcpSYN|tcpACK) != tcpSYN {
		return nil
	}

	packet = slices.Clone(packet)
	segment := packet[header:]
	clear(segment[16:18])

	sum := uint32(unix.IPPROTO_TCP + len(segment))
	for i, b := range slices.Concat(packet[12:20], segment) {
		sum += uint32(b) << (8 * (1 - i%2))
	}

	for sum > 0xffff {
		sum = sum&0xffff + sum>>16
	}

	binary.BigEndian.PutUint16(segment[16:], ^uint16(sum))
	return packet
}

// Replay implements cells.Tap.
func (t *tap) Replay(since time.Time) {
	t.mu.Lock()
	syns := t.syns
	t.syns = nil
	t.mu.Unlock()

	raw, err := t.file.SyscallConn()
	if err != nil {
		return
	}

	to := &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_IP), Ifindex: t.link}
	to.Halen = uint8(copy(to.Addr[:], macFor(t.ip)))
	_ = raw.Control(func(fd uintptr) { // whatever fails, the clients try again
		for _, syn := range syns {
			if syn.at.After(since) {
				_ = unix.Sendto(int(fd), syn.packet, 0, to)
			}
		}
	})
}

// File implements cells.Tap.
func (t *tap) File() *os.File { return t.file }

// Close implements cells.Tap.
func (t *tap) Close() error { return t.file.Close() }
