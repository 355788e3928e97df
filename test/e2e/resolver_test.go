package e2e

import (
	"bytes"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"lattice/test/tier"
)

// serveDNS runs a resolver in the host's network, which resolves every name to ip.
func (h *host) serveDNS(at, ip string) {
	h.t.Helper()
	var pc net.PacketConn
	err := h.in.InNetwork(func() (err error) {
		pc, err = net.ListenPacket("udp", at)
		return err
	})
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { pc.Close() })

	go func() {
		for buf := make([]byte, 1500); ; {
			n, from, err := pc.ReadFrom(buf)
			if err != nil {
				return
			}

			end := 12 + bytes.IndexByte(buf[12:n], 0) + 5 // of the question, without what clients add
			if n < end {
				continue
			}

			reply := append([]byte{buf[0], buf[1], 0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}, buf[12:end]...)
			if buf[end-3] == 1 { // A
				reply[7] = 1
				reply = append(append(reply, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4), net.ParseIP(ip).To4()...)
			}
			_, _ = pc.WriteTo(reply, from) // the asker will ask again
		}
	}()
}

// TestNamesResolveAsOnTheHost changes the host's resolvers while a container runs.
// It's the same container all the time.
func TestNamesResolveAsOnTheHost(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	m := newLab(t, "m1").host("m1").boot()
	m.serveDNS("127.0.0.1:53", "198.51.100.1")
	m.serveDNS("[::1]:53", "198.51.100.2")
	m.serveDNS("127.0.0.53:53", "198.51.100.3")
	m.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
	saveImage(t, filepath.Join(m.root, "root/box.tar"), "box", boxImage(t))
	m.sh("/root/lattice up --detach && ln -s lattice /root/ltc && /root/ltc image push /root/box.tar " +
		"box && /root/ltc create box cluster/box --no-routes --no-monitor -- sleep 1d")
	defer m.sh("/root/lattice down --delete-data")

	for _, test := range []struct{ resolvConf, want string }{
		{"nameserver 127.0.0.1\n", "198.51.100.1"},
		{"nameserver ::1\n", "198.51.100.2"},
		{"nameserver 127.0.0.53\noptions edns0 trust-ad\nsearch .\n", "198.51.100.3"}, // as systemd-resolved writes it
	} {
		m.write("/etc/resolv.conf", test.resolvConf)
		if got := m.sh("getent ahostsv4 www.example.com"); !strings.HasPrefix(got, test.want+" ") {
			t.Errorf("with %q, the host finds %s", test.resolvConf, got)
		}
		eventually(t, 30*time.Second, "the container finds "+test.want, func() string {
			got := m.sh("/root/ltc ssh box -- busybox nslookup www.example.com || true")
			return either(strings.Contains(got, test.want), got)
		})
	}
}
