package l4proxy

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/internal/sockets"
	"lattice/test/porttest"
)

func TestPortsInUse(t *testing.T) {
	for _, c := range []struct{ sockets, local, want string }{
		{"tcp 0.0.0.0:80", "127.0.0.1 10.0.0.1", "80@0.0.0.0"},
		{"tcp [::]:80, tcp 0.0.0.0:80, udp [::]:80", "127.0.0.1 10.0.0.1", "80@0.0.0.0 80/udp@0.0.0.0"},
		{"tcp 127.0.0.1:5432", "127.0.0.1 10.0.0.1", "5432 5432@127.0.0.1"}, // localhost would lead elsewhere
		{"tcp 10.0.0.1:5432", "127.0.0.1 10.0.0.1 172.17.0.1", "5432@10.0.0.1"},
		{"tcp 10.0.0.1:5432, tcp 172.17.0.1:5432", "127.0.0.1 10.0.0.1 172.17.0.1", "5432 5432@10.0.0.1 5432@172.17.0.1"},
		{"udp 127.0.0.53:53, udp 169.254.1.1:53", "127.0.0.1 10.0.0.1", ""}, // systemd-resolved, and the private network's own
		{"udp 127.0.0.1:53", "127.0.0.1 10.0.0.1", "53/udp@127.0.0.1"},
		{"udp 127.0.0.1:53", "127.0.0.1", "53/udp 53/udp@127.0.0.1"},
	} {
		var others []sockets.Socket
		for text := range strings.SplitSeq(c.sockets, ", ") {
			protocol, at, _ := strings.Cut(text, " ")
			others = append(others, sockets.Socket{Network: protocol, Address: netip.MustParseAddrPort(at), Inode: "1"})
		}

		var local []netip.Addr
		for text := range strings.FieldsSeq(c.local) {
			local = append(local, netip.MustParseAddr(text))
		}

		var got []string
		for _, u := range portsInUse(others, local) {
			text := app.PortRoute{ExternalPort: u.Port, Protocol: u.Protocol}.Endpoint()
			if u.Address.IsValid() {
				text += "@" + u.Address.String()
			}
			got = append(got, text)
		}

		if text := strings.Join(got, " "); text != c.want {
			t.Errorf("%s on %s: got %q, want %q", c.sockets, c.local, text, c.want)
		}
	}
}

// TestPortsInUseHere checks that real sockets of other programs are found with their program, and
// route ports are not.
func TestPortsInUseHere(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.9.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()

	v6, err := net.ListenPacket("udp", "[::]:0")
	if err != nil {
		t.Fatal(err)
	}
	defer v6.Close()

	p := New(Config{Host: netip.MustParseAddr("127.0.9.1")})
	runTCPProxy(t, p)
	r := app.PortRoute{ExternalPort: porttest.Reserve(t)}
	p.Set(tcpApp(r))

	waitUntil(t, "the route listens", func() bool {
		conn, err := net.Dial("tcp", fmt.Sprint("127.0.9.1:", r.ExternalPort))
		if err == nil {
			conn.Close()
		}
		return err == nil
	})

	all, err := p.PortsInUse()
	if err != nil {
		t.Fatal(err)
	}

	blocked := func(r app.PortRoute) string {
		i := slices.IndexFunc(all, func(u app.PortInUse) bool { return u.Blocks(r) })
		if i < 0 {
			return ""
		}
		return all[i].By
	}

	taken := app.PortRoute{ExternalPort: other.Addr().(*net.TCPAddr).Port}
	if by := blocked(taken); !strings.HasPrefix("l4proxy.test", by) || by == "" {
		t.Errorf("the port of this test is in use by %q", by)
	}
	if by := blocked(app.PortRoute{ExternalPort: v6.LocalAddr().(*net.UDPAddr).Port, Protocol: app.UDP}); by == "" {
		t.Error("a port that is taken at all addresses isn't found")
	}
	if by := blocked(r); by != "" {
		t.Errorf("the port of a route is in use by %s", by)
	}
}
