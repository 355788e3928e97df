package http1

import (
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"lattice/router"
	"lattice/router/httpproxy"
)

// The sockets of an event loop never block, so these functions use raw system calls,
// which don't notify Go's scheduler.

// recv reads available data. 0 without an error means EOF.
func recv(fd int, p []byte) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd),
			uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), unix.MSG_DONTWAIT, 0, 0)
		if errno == 0 {
			return int(n), 0
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}

// send writes as much of p as fits into the socket buffer.
func send(fd int, p []byte) (int, syscall.Errno) {
	for {
		n, _, errno := syscall.RawSyscall6(unix.SYS_SENDTO, uintptr(fd),
			uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
		switch errno {
		case 0:
			return int(n), 0
		case unix.EAGAIN:
			return 0, 0
		case unix.EINTR:
		default:
			return 0, errno
		}
	}
}

// splice moves up to n bytes between a socket and a pipe without copying them.
func splice(from, to, n int) (int, syscall.Errno) {
	for {
		k, _, errno := syscall.RawSyscall6(unix.SYS_SPLICE, uintptr(from), 0,
			uintptr(to), 0, uintptr(n), unix.SPLICE_F_MOVE|unix.SPLICE_F_NONBLOCK)
		if errno == 0 {
			return int(k), 0
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}

// splice moves up to limit bytes between sockets without copying. unsent holds the bytes that the receiving socket had
// no room for. If received is 0, err tells why: EAGAIN if there is nothing to read, and 0 for EOF. Otherwise err comes
// from the receiving socket.
func (l *eventLoop) splice(from, to *loopSocket, limit int64) (received int, unsent []byte, err syscall.Errno) {
	received, err = splice(from.fd, l.splicePipe[1], int(min(limit, splicePipeSize)))
	if err == unix.EAGAIN {
		from.readable = from.peerClosed
	}
	if received == 0 {
		return 0, nil, err
	}

	left := received
	for left > 0 && err == 0 {
		var n int
		n, err = splice(l.splicePipe[0], to.fd, left)
		left -= n
	}

	if left > 0 { // the pipe must be emptied for other connections
		unsent = make([]byte, left)
		if n, _ := unix.Read(l.splicePipe[0], unsent); n == left && err == unix.EAGAIN {
			err = 0
		}
	}
	return received, unsent, err
}

// atEOF reports whether the peer has closed the connection and everything it sent was
// read.
func atEOF(fd int) bool {
	n, err := peek(fd)
	return (n == 0 && err == nil) || (err != nil && err != syscall.EAGAIN && err != syscall.EINTR)
}

// nothingToRead reports whether a read would block: there is neither data nor EOF.
func nothingToRead(fd int) bool {
	_, err := peek(fd)
	return err == syscall.EAGAIN
}

func peek(fd int) (int, error) {
	var b [1]byte
	n, _, err := syscall.Recvfrom(fd, b[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return n, err
}

// setKeepAlive applies keepAlive to a socket that Go's runtime doesn't manage.
// Errors are ignored: an unresponsive host is then only noticed later.
func setKeepAlive(fd int) {
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, int(router.KeepAlive.Idle/time.Second))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, int(router.KeepAlive.Interval/time.Second))
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, router.KeepAlive.Count)
}

// startConnect starts a non-blocking connect.
func startConnect(to netip.AddrPort) (fd int, err error) {
	var where unix.Sockaddr = &unix.SockaddrInet4{Port: int(to.Port()), Addr: to.Addr().Unmap().As4()}
	family := unix.AF_INET
	if !to.Addr().Unmap().Is4() {
		where = &unix.SockaddrInet6{Port: int(to.Port()), Addr: to.Addr().As16()}
		family = unix.AF_INET6
	}

	fd, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, os.NewSyscallError("socket", err)
	}

	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NODELAY, 1) // works without it, but slower
	setKeepAlive(fd)
	if err := unix.Connect(fd, where); err != nil && err != unix.EINPROGRESS {
		unix.Close(fd)
		return -1, os.NewSyscallError("connect", err)
	}
	return fd, nil
}

// connectResult returns the result of a non-blocking connect.
func connectResult(fd int) error {
	n, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	if err == nil && n != 0 {
		err = syscall.Errno(n)
	}
	return os.NewSyscallError("connect", err)
}

// detachFD takes a connection away from Go's network poller. It returns a duplicate of
// the file descriptor and closes conn.
func detachFD(conn *net.TCPConn) (fd int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return -1, err
	}
	if e := raw.Control(func(of uintptr) { fd, err = unix.FcntlInt(of, unix.F_DUPFD_CLOEXEC, 0) }); e != nil {
		return -1, e
	}
	if err != nil {
		return -1, os.NewSyscallError("fcntl", err)
	}

	conn.Close() // fails after an eviction, which the slot's next owner learns of
	return fd, nil
}

// connFromFD is the opposite of detachFD. It always closes fd.
func connFromFD(fd int) (httpproxy.HalfCloser, error) {
	file := os.NewFile(uintptr(fd), "")
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}
