// Package porttest gives tests ports that stay free until they use them.
//
// A port that was found by listening on port 0 doesn't stay free: the kernel may
// give it to the next listener or outgoing connection, in any process.
package porttest

import (
	"math/rand/v2"
	"net"
	"strconv"
	"syscall"
	"testing"
)

// The ports are below the kernel's ephemeral ports, and below the range for TCP routes.
const (
	first = 10_000
	count = 10_000
)

// Reserve returns a port that is free for TCP and UDP on all addresses. Until the
// test ends, no other call returns it, in this process or another.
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
			return port
		}
	}
	t.Errorf("no port from %d to %d is free", first, first+count-1)
	return 0
}

func isFree(port int) bool {
	// A child that is being forked would keep our sockets open for a moment.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{Port: port})
	if err != nil {
		return false
	}
	defer tcp.Close()
	udp, err := net.ListenUDP("udp", &net.UDPAddr{Port: port})
	if err != nil {
		return false
	}
	defer udp.Close()
	return true
}
