package memnet_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"

	"lattice/internal/egress"
	"lattice/internal/memnet"
	"lattice/internal/netstack"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A server is a host with an open TCP port and UDP port.
type server struct {
	*memnet.Host
	tcp net.Listener
	udp net.PacketConn
}

func twoServers(t *testing.T, n *memnet.Network) (a, b server) {
	open := func(ip string) server {
		h := n.AddHost(netip.MustParseAddr(ip))
		tcp, err := h.Listen("tcp", ip+":0")
		check(t, err)
		t.Cleanup(func() { tcp.Close() })
		udp, err := h.ListenPacket("udp", ip+":0")
		check(t, err)
		t.Cleanup(func() { udp.Close() })
		return server{h, tcp, udp}
	}
	return open("127.0.1.1"), open("127.0.2.1")
}

func connect(t *testing.T, from *memnet.Host, to server) (near, far net.Conn) {
	t.Helper()
	near, err := from.Dial(t.Context(), net.Dialer{}, "tcp", to.tcp.Addr().String())
	check(t, err)
	far, err = to.tcp.Accept()
	check(t, err)
	t.Cleanup(func() {
		near.Close()
		far.Close()
	})
	return near, far
}

func wantDialError(t *testing.T, from, to server, want error) {
	t.Helper()
	if _, err := from.Dial(t.Context(), net.Dialer{}, "tcp", to.tcp.Addr().String()); !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

// carries reports whether a byte gets through.
func carries(near, far net.Conn) bool {
	_, _ = near.Write([]byte{1})
	n, _ := far.Read(make([]byte, 1))
	return n == 1
}

func (s server) send(t *testing.T, to server, text string) {
	_, err := s.udp.WriteTo([]byte(text), to.udp.LocalAddr())
	check(t, err)
}

func (s server) receive(t *testing.T) string {
	buf := make([]byte, 100)
	n, _, err := s.udp.ReadFrom(buf)
	check(t, err)
	return string(buf[:n])
}

// onBoth runs a test in memory and with the kernel's sockets, which must behave the same.
func onBoth(t *testing.T, test func(*testing.T, *memnet.Network)) {
	t.Run("memory", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, memnet.New(0, 0)) }) })
	t.Run("loopback", func(t *testing.T) { test(t, memnet.NewLoopback()) })
}

func TestConn(t *testing.T) {
	nettest.TestConn(t, func() (near, far net.Conn, stop func(), err error) {
		a, b := twoServers(t, memnet.New(0, 0))
		near, far = connect(t, a.Host, b)
		return near, far, func() { _, _ = near.Close(), far.Close() }, nil
	})
}

func TestPorts(t *testing.T) {
	onBoth(t, func(t *testing.T, n *memnet.Network) {
		a, b := twoServers(t, n)
		if _, err := b.Listen("tcp", b.tcp.Addr().String()); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("second listener: %v", err)
		}
		if _, far := connect(t, a.Host, b); !strings.HasPrefix(far.RemoteAddr().String(), "127.0.1.1:") {
			t.Errorf("the connection comes from %v", far.RemoteAddr())
		}

		check(t, b.tcp.Close())
		wantDialError(t, a, b, syscall.ECONNREFUSED)
		if _, err := b.tcp.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("closed listener: %v", err)
		}
	})
}

func TestCut(t *testing.T) {
	onBoth(t, func(t *testing.T, n *memnet.Network) {
		a, b := twoServers(t, n)
		near, far := connect(t, a.Host, b)
		for range 10 { // closed connections are forgotten, but not the open one
			x, y := connect(t, a.Host, b)
			check(t, errors.Join(x.Close(), y.Close()))
		}

		b.SetCut(true)
		if carries(near, far) {
			t.Error("a connection has survived")
		}
		wantDialError(t, a, b, syscall.EHOSTUNREACH)
		wantDialError(t, b, a, syscall.EHOSTUNREACH)
		if !carries(connect(t, b.Host, b)) || !carries(connect(t, n.Observer(), b)) {
			t.Error("the host and the observer should still reach the host")
		}
		a.send(t, b, "lost")
		b.send(t, a, "lost")

		b.SetCut(false)
		a.send(t, b, "ping")
		b.send(t, a, "pong")
		if b.receive(t) != "ping" || a.receive(t) != "pong" {
			t.Error("a packet has crossed the cut")
		}
		connect(t, a.Host, b)
	})
}

func TestBlockIsOneWay(t *testing.T) {
	onBoth(t, func(t *testing.T, n *memnet.Network) {
		a, b := twoServers(t, n)
		outNear, outFar := connect(t, a.Host, b)
		inNear, inFar := connect(t, b.Host, a)

		a.Block(b.Host)
		if carries(outNear, outFar) || !carries(inFar, inNear) {
			t.Error("only the connection that the host has opened should break")
		}
		wantDialError(t, a, b, syscall.EHOSTUNREACH)
		a.send(t, b, "ping")
		b.receive(t)

		a.Block()
		connect(t, a.Host, b)
	})
}

func TestEgressGuardStaysOn(t *testing.T) {
	onBoth(t, func(t *testing.T, n *memnet.Network) {
		a, b := twoServers(t, n)
		d := egress.Dialer{
			Net:   netstack.Network{Stack: a.Host},
			Check: func(protocol string, to netip.AddrPort) error { return fmt.Errorf("no %s to %s", protocol, to) },
		}
		to := b.tcp.Addr().String()
		if _, err := d.DialContext(t.Context(), "tcp", to); fmt.Sprint(err) != "no tcp to "+to {
			t.Errorf("got %v", err)
		}
	})
}

func TestDelaysFollowTheSeed(t *testing.T) {
	measure := func(seed uint64, expedite bool) (delays []time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			n := memnet.New(seed, time.Second)
			a, b := twoServers(t, n)
			near, far := connect(t, a.Host, b)
			if expedite {
				n.Expedite(netip.MustParseAddrPort(b.tcp.Addr().String()))
			}

			for range 50 {
				sent := time.Now()
				carries(near, far)
				delays = append(delays, time.Since(sent))
			}
		})
		return delays
	}

	first := measure(1, false)
	if !slices.Equal(first, measure(1, false)) || slices.Equal(first, measure(2, false)) || slices.Max(first) > time.Second {
		t.Errorf("got %v", first)
	}
	if longest := slices.Max(measure(1, true)); longest != 0 {
		t.Errorf("an expedited write took %v", longest)
	}
}

func TestOnlyPacketsAreReordered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sent = "abcdefghijklmnop"
		a, b := twoServers(t, memnet.New(1, time.Second))
		near, far := connect(t, a.Host, b)
		for _, letter := range sent {
			fmt.Fprintf(near, "%c", letter)
			a.send(t, b, string(letter))
		}
		near.Close()

		stream, err := io.ReadAll(far)
		check(t, err)
		packets := ""
		for range sent {
			packets += b.receive(t)
		}
		if string(stream) != sent || packets == sent {
			t.Errorf("got the stream %s and the packets %s", stream, packets)
		}
	})
}
