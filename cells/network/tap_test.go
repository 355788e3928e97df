//go:build linux

package network

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"lattice/cells"
	"lattice/test/tier"
)

// probe connects as a health check does.
func probe(addr string) error {
	d := net.Dialer{Timeout: 20 * time.Second, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_TTL, cells.ProbeTTL) })
	}}
	c, err := d.Dial("tcp4", addr)
	if err == nil {
		c.Close()
	}
	return err
}

// senders returns what a tap has seen so far, without waiting.
func senders(t *testing.T, tap cells.Tap) []netip.Addr {
	t.Helper()
	raw, err := tap.File().SyscallConn()
	check(t, err)
	ready := 0
	check(t, raw.Control(func(fd uintptr) { ready, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0) }))
	if ready == 0 {
		return nil
	}

	from, _, err := tap.Read()
	check(t, err)
	return from
}

func TestTapSeesOnlyRequests(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		newOutside(t)
		db := newAppContainer(t, n, "db", "db")
		web := newAppContainer(t, n, "web", "web")
		_, err := db.ask("echo", ":50051")
		check(t, err)
		low := db.attachment.IP.String() + ":7"
		high := db.attachment.IP.String() + ":50051"
		for _, conn := range []string{"tcp4 " + low, "tcp4 " + high, "udp4 " + low, "udp4 " + high} {
			_, err := web.ask("hold", conn)
			check(t, err)
		}

		tap, err := n.Tap(db.attachment, []int{7, 50051})
		check(t, err)
		for _, c := range []struct {
			what string
			do   func() (string, error)
			seen bool
		}{
			{"its own connection", func() (string, error) { return db.ask("dial", outsideIP+":80") }, false},
			{"a check", func() (string, error) { return "", probe(low) }, false},
			{"TCP data", func() (string, error) { return web.ask("use", "tcp4 "+low) }, true},
			{"TCP data for a high port", func() (string, error) { return web.ask("use", "tcp4 "+high) }, true},
			{"UDP", func() (string, error) { return web.ask("use", "udp4 "+low) }, true},
			{"UDP for a high port", func() (string, error) { return web.ask("use", "udp4 "+high) }, true},
			{"a new connection", func() (string, error) { return web.ask("hold", "tcp4 "+high) }, true},
		} {
			_, err := c.do()
			check(t, err)
			if from := senders(t, tap); c.seen != (from != nil) || (c.seen && !slices.Equal(from, []netip.Addr{web.attachment.IP})) {
				t.Errorf("%s: the tap has seen %v", c.what, from)
			}
		}

		check(t, tap.Close())
		if _, _, err := tap.Read(); !errors.Is(err, os.ErrClosed) {
			t.Errorf("reading a closed tap: %v", err)
		}
	})
}

// A connection waits while there is no container, and reaches the next one.
func TestHoldOutlastsTheContainer(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		first := newAppContainer(t, n, "first", "db")
		attachment := first.attachment
		addr := first.direct()

		for _, pid := range []int{first.pid, 0} {
			check(t, n.Hold(attachment, pid))
			tap, err := n.Tap(attachment, nil)
			check(t, err)
			first.kill()
			check(t, n.Release(t.Context(), attachment.GUID))

			began := time.Now()
			answer := make(chan string, 1)
			go func() {
				out, err := dial(addr, 50*time.Second)
				if err != nil {
					out = err.Error()
				}
				answer <- out
			}()
			_, _, err = tap.Read()
			check(t, err)
			// The client's further attempts are lost, so only the replay can connect it.
			run(t, `nft 'add table ip once; add chain ip once out { type filter hook output priority 0; }; `+
				`add rule ip once out ip ttl 64 tcp flags == syn drop'`)

			next := newNode(t, "next", unix.CLONE_NEWUSER)
			check(t, n.Attach(t.Context(), attachment, next.pid))
			_, port, _ := net.SplitHostPort(addr)
			next.listen(":" + port)
			check(t, probe(addr))

			select {
			case out := <-answer:
				t.Fatalf("the connection doesn't wait: %s", out)
			default:
			}

			check(t, n.EndHold(attachment.GUID))
			tap.Replay(began)
			expect(t, "host", addr, <-answer, nil, "next", cellIP(n.subnet).String())
			check(t, tap.Close())
			run(t, "nft delete table ip once")

			// The next round is like the one after a restart: no attachment, and no link.
			next.kill()
			check(t, n.Release(t.Context(), attachment.GUID))
		}
	})
}

func TestFinishSYN(t *testing.T) {
	syn := []byte{ // with the partial checksum that the kernel leaves
		0x45, 0, 0, 40, 0, 0, 0x40, 0, 64, 6, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2,
		0x80, 0, 0x1f, 0x90, 0, 0, 0, 1, 0, 0, 0, 0, 0x50, tcpSYN, 0xff, 0xff, 0x14, 0x1d, 0, 0,
	}
	if got := finishSYN(syn); got == nil || got[36] != 0xfc || got[37] != 0x4e {
		t.Errorf("got % x", got)
	}
}

func FuzzFinishSYN(f *testing.F) {
	f.Add(make([]byte, 40))
	f.Fuzz(func(t *testing.T, packet []byte) {
		if len(packet) >= 20 {
			if got := finishSYN(packet); got != nil && len(got) != len(packet) {
				t.Errorf("% x has become % x", packet, got)
			}
		}
	})
}
