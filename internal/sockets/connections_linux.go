package sockets

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The kernel's default range for the ports of outgoing connections, which every new network namespace has.
const FirstEphemeralPort, LastEphemeralPort = 32768, 60999

const (
	infoAttribute = 2 // INET_DIAG_INFO, which has a struct tcp_info

	tieAge = time.Second // until data that went both ways in one tick is looked into, which is slow

	activeStates = 1<<unix.BPF_TCP_LISTEN | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_CLOSE_WAIT
	closedStates = 1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_CLOSING | 1<<unix.BPF_TCP_LAST_ACK // by the program; data may be left
)

// Accepted returns the incoming connections of the network namespace whose tables are in dir. The
// error is errors.ErrUnsupported if the kernel can't tell.
func Accepted(dir string) ([]Connection, error) {
	fd, err := openDiag(dir)
	if err != nil {
		return nil, fmt.Errorf("list connections: %w", err)
	}
	defer unix.Close(fd)

	var all []Connection
	listening, tied := map[uint16]bool{}, map[string]int{} // the latter has indexes of all, by inode
	each := func(m diagMessage, attributes []byte) {
		port := binary.BigEndian.Uint16(m.Port[:])
		switch {
		case m.State == unix.BPF_TCP_LISTEN: // they come first
			listening[port] = true
		case port >= FirstEphemeralPort && !listening[port]:
		case 1<<m.State&closedStates != 0 && m.Unacknowledged <= 1: // only the FIN is left
		default:
			info := tcpInfo(attributes)
			c := m.connection(info)
			if c.SinceSent == c.SinceReceived && c.SinceSent >= tieAge && info.Data_segs_in > 0 && !c.Unanswered {
				tied[strconv.FormatUint(uint64(m.Inode), 10)] = len(all)
			}
			all = append(all, c)
		}
	}

	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		req := diagRequest{Family: family, States: activeStates | closedStates, Extensions: 1 << (infoAttribute - 1)}
		if err := dump(fd, req, each); err != nil && family == unix.AF_INET { // the kernel may lack IPv6
			return nil, fmt.Errorf("list connections: %w", err)
		}
	}

	if len(tied) > 0 {
		for _, s := range notInteractive(dir) {
			if i, ok := tied[s.Inode]; ok {
				all[i].Unanswered = true
			}
		}
	}
	return all, nil
}

func (m diagMessage) connection(info unix.TCPInfo) Connection {
	return Connection{
		Client:        m.address(m.RemoteAddress, m.RemotePort),
		SinceSent:     time.Duration(info.Last_data_sent) * time.Millisecond,
		SinceReceived: time.Duration(info.Last_data_recv) * time.Millisecond,
		Unanswered:    info.Data_segs_in > 0 && (info.Last_data_recv < info.Last_data_sent || info.Data_segs_out == 0),
		Sending:       m.Unacknowledged > 0,
		ClientClosed:  m.State == unix.BPF_TCP_CLOSE_WAIT,
	}
}

// tcpInfo returns the tcp_info among the attributes of a socket. What the kernel doesn't provide is zero.
func tcpInfo(attributes []byte) (info unix.TCPInfo) {
	for len(attributes) >= unix.SizeofRtAttr {
		size := int(binary.NativeEndian.Uint16(attributes))
		kind := binary.NativeEndian.Uint16(attributes[2:])
		if size < unix.SizeofRtAttr || size > len(attributes) {
			break
		}
		if kind == infoAttribute {
			// binary.Decode would skip the padding in the struct, and so shift most fields by two bytes.
			copy(unsafe.Slice((*byte)(unsafe.Pointer(&info)), unsafe.Sizeof(info)), attributes[unix.SizeofRtAttr:size])
			break
		}
		attributes = attributes[min((size+3)&^3, len(attributes)):]
	}

	return info
}

// notInteractive returns the TCP sockets that aren't in the kernel's ping-pong mode, with only their inode set. That
// tells who was last when data went both ways within one tick: a socket enters the mode by answering at once, and
// leaves the mode by acknowledging data without an answer. Only the tables show the mode.
func notInteractive(dir string) (all []Socket) {
	for _, name := range []string{"tcp", "tcp6"} {
		found, _ := readTable(filepath.Join(dir, name), false, func(fields []string) (Socket, bool, error) { // without it, the server was last
			if len(fields) < 15 {
				return Socket{}, false, nil
			}
			acks, err := strconv.Atoi(fields[14])
			return Socket{Inode: fields[9]}, err == nil && acks&1 == 0, nil
		})
		all = append(all, found...)
	}

	return all
}
