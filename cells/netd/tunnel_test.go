package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"lattice/cells"
	"lattice/cells/netd/control"
	"lattice/test/tier"
)

// A site is a cell with one container and a tunnel to the others.
type site struct {
	cell, box machine
	ip        string // of the container
	config    control.Config
	netd      *control.Process
}

// newSites connects cells with a cable, and each with all others by the tunnel.
func newSites(t testing.TB, n int) []*site {
	t.Helper()
	network := newMachine(t, "")
	network.ip("link add hub type bridge", "link set hub up")
	var all []*site
	var peers []cells.Peer

	for i := 1; i <= n; i++ {
		key, err := wgtypes.GeneratePrivateKey()
		check(t, err)
		s := &site{cell: newMachine(t, ""), ip: fmt.Sprintf("10.210.%d.2", i)}
		network.ip(fmt.Sprintf("link add c%d type veth peer name uplink netns %d", i, s.cell.pid), fmt.Sprintf("link set c%d master hub up", i))
		s.cell.ip(fmt.Sprintf("addr add 192.0.2.%d/24 dev uplink", i), "link set uplink up")
		if out, err := s.cell.command("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward").CombinedOutput(); err != nil {
			t.Fatal(err, string(out))
		}

		peers = append(peers, cells.Peer{
			Cell: fmt.Sprint("cell", i), Subnet: netip.MustParsePrefix(fmt.Sprintf("10.210.%d.0/24", i)),
			Endpoint: netip.MustParseAddrPort(fmt.Sprintf("192.0.2.%d:51820", i)), PublicKey: key.PublicKey().String(),
		})
		s.config = control.Config{
			PrivateNetwork: cells.PrivateNetwork{Range: netip.MustParsePrefix("10.210.0.0/16"), Subnet: peers[i-1].Subnet},
			Interface:      fmt.Sprintf("lt%d-%d", os.Getpid(), i), Port: 51820, PrivateKey: key.String(),
		}
		all = append(all, s)
	}

	for i, s := range all {
		s.config.Peers = append(append(s.config.Peers, peers[:i]...), peers[i+1:]...)
		s.netd = s.cell.start(s.config)
		s.box = s.cell.addContainer(s.ip)
		s.fitMTU()
	}
	return all
}

// apply sends the configuration, and gives the container's link the tunnel's MTU.
func (s *site) apply() {
	t := s.cell.t
	t.Helper()
	var err error
	s.cell.do(func() { _, err = s.netd.Apply(t.Context(), s.config) })
	check(t, err)
	s.fitMTU()
}

// status starts the program again if it has crashed.
func (s *site) status() (status control.Status) {
	s.cell.t.Helper()
	var err error
	s.cell.do(func() { status, err = s.netd.Status(s.cell.t.Context()) })
	check(s.cell.t, err)
	return status
}

func (s *site) fitMTU() int {
	s.cell.t.Helper()
	mtu := s.status().Tunnel.MTU
	s.box.ip(fmt.Sprintf("link set eth0 mtu %d", mtu))
	return mtu
}

// serveEcho returns what it receives, by TCP and UDP.
func (m machine) serveEcho(at string) {
	m.t.Helper()
	m.do(func() {
		ln, err := net.Listen("tcp", at)
		if err != nil {
			m.t.Error(err)
			return
		}

		pc, err := net.ListenPacket("udp", at)
		if err != nil {
			m.t.Error(err)
			return
		}
		m.t.Cleanup(func() { ln.Close(); pc.Close() })

		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				go func() {
					_, _ = io.Copy(c, c)
					c.Close()
				}()
			}
		}()

		go func() {
			for buf := make([]byte, 64<<10); ; {
				n, from, err := pc.ReadFrom(buf)
				if err != nil {
					return
				}
				_, _ = pc.WriteTo(buf[:n], from)
			}
		}()
	})
}

func (m machine) dial(network, at string, timeout time.Duration) (c net.Conn, err error) {
	m.t.Helper()
	m.do(func() { c, err = net.DialTimeout(network, at, timeout) })
	return c, err
}

// exchange sends data and expects it back.
func exchange(c net.Conn, data []byte, timeout time.Duration) error {
	if err := c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}

	go func() { _, _ = c.Write(data) }() // an error shows when reading
	got := make([]byte, len(data))
	if _, err := io.ReadFull(c, got); err != nil {
		return err
	}
	if !bytes.Equal(got, data) {
		return fmt.Errorf("got other data back")
	}
	return nil
}

// reaches reports whether s reaches the container of another cell, with packets
// of full size.
func (s *site) reaches(other *site, timeout time.Duration) error {
	at := other.ip + ":7"
	c, err := s.box.dial("tcp", at, timeout)
	if err != nil {
		return err
	}
	defer c.Close()

	if err := exchange(c, bytes.Repeat([]byte("lattice"), 100_000), timeout); err != nil {
		return err
	}

	u, err := s.box.dial("udp", at, timeout)
	if err != nil {
		return err
	}
	defer u.Close()

	check(s.cell.t, onDescriptor(u.(*net.UDPConn), func(fd int) error {
		return unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DO)
	}))

	// The tunnel may drop a datagram, like any network, and nothing but its sender repeats it.
	datagram := make([]byte, s.fitMTU()-28)
	for deadline := time.Now().Add(timeout); ; {
		err := exchange(u, datagram, time.Second)
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Now().After(deadline) {
			return err
		}
	}
}

func TestTunnel(t *testing.T) {
	tier.Integration(t)
	sites := newSites(t, 3)
	a := sites[0]
	b := sites[1]
	c := sites[2]
	for _, s := range sites {
		s.box.serveEcho(s.ip + ":7")
	}

	mustReach := func(about string) {
		t.Helper()
		for _, pair := range [][2]*site{{a, b}, {b, a}, {a, c}, {c, b}} {
			if err := pair[0].reaches(pair[1], time.Minute); err != nil {
				for _, s := range pair {
					t.Logf("%s: %+v", s.ip, s.status().Tunnel)
				}
				t.Fatalf("%s: from %s to %s: %v", about, pair[0].ip, pair[1].ip, err)
			}
		}
	}

	mustReach("at first")
	if mtu := a.fitMTU(); mtu != 1440 {
		t.Errorf("the MTU is %d, want 1440", mtu)
	}

	// From the cell itself, as its router does.
	conn, err := a.cell.dial("tcp", b.ip+":7", time.Minute)
	check(t, err)
	if from := conn.LocalAddr().String(); from[:len("10.210.1.1:")] != "10.210.1.1:" {
		t.Errorf("the cell connects from %s, want 10.210.1.1", from)
	}
	conn.Close()

	// An open connection survives upgrades and crashes of both ends.
	conn, err = a.box.dial("tcp", b.ip+":7", time.Minute)
	check(t, err)
	defer conn.Close()

	check(t, exchange(conn, []byte("before"), time.Minute))
	a.netd.Program = copyProgram(t, a.netd.Program)
	began := time.Now()
	a.status()
	check(t, exchange(conn, []byte("after the upgrade"), time.Minute))
	t.Logf("upgrade: %v", time.Since(began))
	kill(t, a.netd.Program)
	began = time.Now()
	a.status()
	check(t, exchange(conn, []byte("after the crash"), time.Minute))
	t.Logf("crash: %v", time.Since(began))
	mustReach("after a crash")

	// New keys, which one cell or the other learns first.
	for _, first := range []*site{a, b} {
		second := map[*site]*site{a: b, b: a}[first]
		key, err := wgtypes.GeneratePrivateKey()
		check(t, err)
		a.config.PrivateKey = key.String()
		b.config.Peers[0].PublicKey = key.PublicKey().String()
		c.config.Peers[0].PublicKey = key.PublicKey().String()
		first.apply()
		began = time.Now()
		second.apply()
		check(t, exchange(conn, []byte("after a new key"), time.Minute))
		t.Logf("new key: %v", time.Since(began))
		c.apply()
	}
	mustReach("after a new key")

	b.cell.ip("link set uplink down")
	b.apply()
	if mtu := b.fitMTU(); mtu != 1440 {
		t.Errorf("without a link the MTU is %d, want 1440", mtu)
	}
	if err := a.reaches(b, time.Second); err == nil {
		t.Error("a cell is reached without a link")
	}
	b.cell.ip("link set uplink up")
	check(t, exchange(conn, []byte("after a partition"), time.Minute))
	mustReach("after a partition")

	a.cell.ip("link del " + a.config.Interface)
	a.apply()
	mustReach("after the interface was deleted")

	// Another address.
	b.cell.ip("addr del 192.0.2.2/24 dev uplink", "addr add 192.0.2.22/24 dev uplink")
	a.config.Peers[0].Endpoint = netip.MustParseAddrPort("192.0.2.22:51820")
	c.config.Peers[1].Endpoint = a.config.Peers[0].Endpoint
	a.apply()
	c.apply()
	mustReach("after a change of address")

	// A link that is narrower.
	for _, s := range sites {
		s.cell.ip("link set uplink mtu 1400")
		s.apply()
	}
	if mtu := a.fitMTU(); mtu != 1340 {
		t.Errorf("the MTU is %d, want 1340", mtu)
	}
	mustReach("over a narrower link")

	// A cell that was revoked, although it still knows all others.
	a.config.Peers = a.config.Peers[1:]
	a.apply()
	if err := exchange(conn, []byte("anybody?"), time.Second); err == nil {
		t.Error("an open connection from a revoked cell goes on")
	}
	if err := b.reaches(a, time.Second); err == nil {
		t.Error("a revoked cell still reaches others")
	}
	check(t, a.reaches(c, time.Minute))

	// A new brain may choose another range.
	a.config.Range = netip.MustParsePrefix("10.208.0.0/12")
	a.apply()
	if out, err := a.cell.command("ip", "route", "show", "exact", "10.210.0.0/16").Output(); err != nil || len(out) > 0 {
		t.Errorf("the earlier range is still unreachable: %s %v", out, err)
	}

	// The last one.
	a.config.Peers = nil
	status, err := a.netd.Apply(t.Context(), a.config)
	if err != nil || status.Tunnel != nil {
		t.Errorf("without peers there is a tunnel %+v, %v", status.Tunnel, err)
	}
	if out, err := a.cell.command("ip", "link", "show", a.config.Interface).CombinedOutput(); err == nil {
		t.Errorf("the interface is still there: %s", out)
	}
}
