package porttest

import (
	"errors"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Silent returns a listener that neither accepts nor refuses connections until answer is called.
func Silent(t testing.TB) (ln net.Listener, answer func()) {
	t.Helper()
	var plain net.ListenConfig
	plain.SetMultipathTCP(false) // which knows no filters

	ln, err := plain.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })

	keep := func(bytes uint32) { // of each packet
		filter := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: bytes}}
		raw, err := ln.(*net.TCPListener).SyscallConn()
		if err == nil {
			_ = raw.Control(func(fd uintptr) {
				err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter)
			})
		}
		if errors.Is(err, unix.EPERM) {
			t.Skip("this kernel only lets privileged users filter a TCP socket")
		}
		if err != nil {
			t.Error(err)
		}
	}
	keep(0)
	return ln, func() { keep(1 << 20) }
}
