package ports

import (
	"net"
	"slices"
	"strconv"
	"testing"

	"lattice/internal/sockets"
	"lattice/test/porttest"
)

// A listener that is added one day must be closed to containers without anybody thinking of it.
func TestEveryListenerIsAControlPort(t *testing.T) {
	listen := func(host string) (net.Listener, uint16) {
		ln, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(porttest.Reserve(t))))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ln.Close() })
		return ln, uint16(ln.Addr().(*net.TCPAddr).Port)
	}

	_, route := listen("")
	listen("127.0.0.1")
	f := nodeFinder{forApps: func(s sockets.Socket) bool { return s.Network == sockets.TCP && s.Address.Port() == route }}
	expect := func(want ...uint16) {
		t.Helper()
		slices.Sort(want)
		if n, err := f.find(); err != nil || !slices.Equal(n.ControlPorts, slices.Compact(want)) {
			t.Errorf("got the ports %v, %v; want %v", n.ControlPorts, err, want)
		}
	}

	expect()
	ln, tcp := listen("")
	packets, err := net.ListenPacket("udp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()

	udp := uint16(packets.LocalAddr().(*net.UDPAddr).Port)
	expect(tcp, udp)
	ln.Close()
	expect(udp)
}
