// Package porttest gives tests ports that stay free until used.
//
// A port that was found by listening on port 0 doesn't stay free: the kernel may give the port to the next listener or
// outgoing connection, in any process.
package porttest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"syscall"
	"testing"
)

// The ports are below the kernel's ephemeral ports, and below the range for TCP routes.
const (
	first = 10_000
	count = 10_000
)

// reserved has the ports that Reserve has returned, as its keys.
var reserved sync.Map

// IsReserved reports whether Reserve has returned the port in this process.
func IsReserved(port int) bool {
	_, ok := reserved.Load(port)
	return ok
}

// Reserve returns a port that is free for TCP and UDP on all IPv4 addresses. Until the test ends, no other call returns
// the same port, in this process or another.
func Reserve(t testing.TB) int {
	t.Helper()
	for range count {
		port := first + rand.IntN(count)
		lock, err := net.Listen("unix", "@lattice-test-port-"+strconv.Itoa(port))
		if err != nil {
			continue
		}
		t.Cleanup(func() { lock.Close() })
		if isFree(port) {
			reserved.Store(port, true)
			return port
		}
	}

	t.Errorf("no port from %d to %d is free", first, first+count-1)
	return 0
}

// isFree tries to bind the port. The TCP socket has SO_REUSEADDR and doesn't listen, and so isn't in the way of the
// test's listener even if something else still refers to the socket after Close.
func isFree(port int) bool {
	// A child that is being forked would keep our sockets open for a moment.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()

	for _, kind := range []int{syscall.SOCK_STREAM, syscall.SOCK_DGRAM} {
		fd, err := syscall.Socket(syscall.AF_INET, kind, 0)
		if err != nil {
			return false
		}
		if err = syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1); err == nil {
			err = syscall.Bind(fd, &syscall.SockaddrInet4{Port: port})
		}
		syscall.Close(fd)
		if err != nil {
			return false
		}
	}

	return true
}
