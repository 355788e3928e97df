package sockets

import (
	"cmp"
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// diagRequest is struct inet_diag_req_v2 of sock_diag(7), after its netlink header.
type diagRequest struct {
	Header                          unix.NlMsghdr
	Family, Protocol, Extensions, _ uint8
	States                          uint32
	_                               [48]byte
}

// diagMessage is struct inet_diag_msg.
type diagMessage struct {
	Family, State, _, _    uint8
	Port, RemotePort       [2]byte
	Address, RemoteAddress [16]byte
	_                      [16]byte
	Unread, Unacknowledged uint32 // bytes
	_                      uint32
	Inode                  uint32
}

// queryListeners asks the kernel for the TCP or UDP sockets that wait. To print the table for TCP, the kernel goes
// through the connections of all namespaces, which takes milliseconds even without connections. For UDP, the kernel
// starts over for each page.
func queryListeners(dir, network string) ([]Socket, error) {
	fd, err := openDiag(dir)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)

	v4, err := dumpListeners(fd, unix.AF_INET, network)
	if err != nil {
		return nil, err
	}

	v6, err := dumpListeners(fd, unix.AF_INET6, network)
	return append(v4, v6...), err
}

// openDiag opens a sock_diag socket in the namespace whose tables are in dir.
func openDiag(dir string) (fd int, err error) {
	open := func() (err error) {
		fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
		return err
	}

	if dir == Host {
		err = open()
		return fd, err
	}

	ns, err := os.Open(filepath.Join(dir, "../ns/net"))
	if err != nil {
		return 0, err
	}
	defer ns.Close()
	err = InNamespace(ns, open)
	return fd, err
}

func dumpListeners(fd int, family uint8, network string) (all []Socket, err error) {
	req := diagRequest{Family: family, States: 1 << unix.BPF_TCP_LISTEN}
	if network == UDP {
		req.Protocol, req.States = unix.IPPROTO_UDP, 1<<unix.BPF_TCP_CLOSE // not connected
	}
	err = dump(fd, req, func(m diagMessage, _ []byte) {
		all = append(all, Socket{Network: network, Address: m.address(m.Address, m.Port), Inode: strconv.FormatUint(uint64(m.Inode), 10)})
	})
	return all, err
}

// dump calls each for the sockets that req selects, with their netlink attributes. The default protocol is TCP.
func dump(fd int, req diagRequest, each func(m diagMessage, attributes []byte)) error {
	req.Protocol = cmp.Or(req.Protocol, unix.IPPROTO_TCP)
	req.Header = unix.NlMsghdr{Len: uint32(binary.Size(req)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST | unix.NLM_F_DUMP}
	buf := make([]byte, 8<<10)                           // the kernel sends no more at once
	n, _ := binary.Encode(buf, binary.NativeEndian, req) // it fits
	if _, err := unix.Write(fd, buf[:n]); err != nil {
		return err
	}

	for {
		n, err := unix.Read(fd, buf)
		if err != nil {
			return err
		}

		messages, err := syscall.ParseNetlinkMessage(buf[:n])
		if err != nil {
			return err
		}

		for _, m := range messages {
			if m.Header.Type == unix.NLMSG_DONE && string(m.Data) == "\x00\x00\x00\x00" { // without an error code
				return nil
			}
			var s diagMessage
			size, err := binary.Decode(m.Data, binary.NativeEndian, &s)
			if err != nil || m.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
				return errors.ErrUnsupported
			}
			each(s, m.Data[size:])
		}
	}
}

func (m diagMessage) address(address [16]byte, port [2]byte) netip.AddrPort {
	ip := netip.AddrFrom16(address).Unmap()
	if m.Family == unix.AF_INET {
		ip = netip.AddrFrom4([4]byte(address[:4]))
	}
	return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(port[:]))
}

// InNamespace calls do on a thread in a network namespace. If the thread can't be moved back, the thread ends with the
// goroutine, so that no other code ever runs in the namespace.
func InNamespace(ns *os.File, do func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		home, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			runtime.UnlockOSThread()
			done <- err
			return
		}
		defer home.Close()

		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			runtime.UnlockOSThread()
			done <- err
			return
		}

		err = do()
		if unix.Setns(int(home.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}
