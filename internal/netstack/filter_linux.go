package netstack

import (
	"encoding/binary"
	"errors"
	"math"
	"net"
	"net/netip"
	"os"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// ipHeader is the offset at which a socket's filter finds the packet's IP header. The kernel calls it SKF_NET_OFF.
const ipHeader = 0xfff00000

// A family has the version of an IP header, and the offsets of its addresses.
type family struct{ version, source, destination uint32 }

func familyOf(ip netip.Addr) family {
	if ip.Is4() {
		return family{version: 4, source: 12, destination: 16}
	}
	return family{version: 6, source: 8, destination: 24}
}

// setFilter gives a socket the filter for a, or none if a admits everybody.
func setFilter(fd int, a Admission) error {
	if a.Everybody {
		err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0)
		hadNone := errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOPROTOOPT) || errors.Is(err, unix.EOPNOTSUPP)
		if hadNone {
			return nil
		}
		return os.NewSyscallError("remove the socket's filter", err)
	}

	raw, err := bpf.Assemble(program(a))
	if err != nil {
		return err
	}

	code := make([]unix.SockFilter, len(raw))
	for i, r := range raw {
		code[i] = unix.SockFilter{Code: r.Op, Jt: r.Jt, Jf: r.Jf, K: r.K}
	}
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(code)), Filter: &code[0]})
	return os.NewSyscallError("filter the socket", err)
}

// program returns a classic BPF program that keeps the packets that a admits, and drops the others.
func program(a Admission) []bpf.Instruction {
	code := keepIf(condition{bpf.LoadExtension{Num: bpf.ExtLinkLayerType}, math.MaxUint32, unix.ARPHRD_LOOPBACK})
	for _, network := range a.From {
		code = append(code, keepIf(isIn(network, familyOf(network.Addr()).source)...)...)
	}
	for _, ip := range a.To {
		code = append(code, keepIf(isIn(netip.PrefixFrom(ip, ip.BitLen()), familyOf(ip).destination)...)...)
	}
	return append(code, bpf.RetConstant{Val: 0})
}

// A condition holds if the bits in mask of what load reads are equal to value.
type condition struct {
	load        bpf.Instruction
	mask, value uint32
}

// isIn returns the conditions that the address at an offset of the IP header is in a network.
func isIn(network netip.Prefix, offset uint32) []condition {
	ip := network.Masked().Addr()
	all := []condition{{bpf.LoadAbsolute{Off: ipHeader, Size: 1}, 0xf0, familyOf(ip).version << 4}}

	address, mask := ip.AsSlice(), net.CIDRMask(network.Bits(), ip.BitLen())
	for i := 0; i < len(address); i += 4 {
		word := bpf.LoadAbsolute{Off: ipHeader + offset + uint32(i), Size: 4}
		all = append(all, condition{word, binary.BigEndian.Uint32(mask[i:]), binary.BigEndian.Uint32(address[i:])})
	}
	return all
}

// keepIf returns code that keeps a packet that meets all conditions, and otherwise goes on with what follows.
func keepIf(all ...condition) []bpf.Instruction {
	code := []bpf.Instruction{bpf.RetConstant{Val: math.MaxUint32}}
	for i := len(all) - 1; i >= 0; i-- {
		code = append([]bpf.Instruction{
			all[i].load,
			bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: all[i].mask},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: all[i].value, SkipTrue: uint8(len(code))},
		}, code...)
	}
	return code
}
