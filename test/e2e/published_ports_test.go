package e2e

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/internal/sockets"
	"lattice/test/tier"
)

// tellClients answers clients with their address, at TCP and UDP ports of the container whose command contains marker.
func tellClients(t *testing.T, marker string, ports ...int) {
	t.Helper()
	var ns *os.File
	eventually(t, time.Minute, "the container runs", func() string {
		commands, _ := filepath.Glob("/proc/[0-9]*/cmdline")
		for _, path := range commands {
			if command, _ := os.ReadFile(path); bytes.Contains(command, []byte(marker)) && ns == nil {
				ns, _ = os.Open(filepath.Join(filepath.Dir(path), "ns/net"))
			}
		}
		return either(ns != nil, "no process has "+marker)
	})
	defer ns.Close()

	for _, port := range ports {
		var tcp net.Listener
		var udp net.PacketConn
		if err := sockets.InNamespace(ns, func() (err error) {
			if tcp, err = net.Listen("tcp4", ":"+strconv.Itoa(port)); err == nil {
				udp, err = net.ListenPacket("udp4", ":"+strconv.Itoa(port))
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { tcp.Close(); udp.Close() })

		go func() {
			for conn, err := tcp.Accept(); err == nil; conn, err = tcp.Accept() {
				fmt.Fprint(conn, conn.RemoteAddr())
				go func() { _, _ = io.Copy(io.Discard, conn); conn.Close() }()
			}
		}()

		go func() {
			for _, from, err := udp.ReadFrom(make([]byte, 1)); err == nil; _, from, err = udp.ReadFrom(make([]byte, 1)) {
				_, _ = udp.WriteTo([]byte(from.String()), from)
			}
		}()
	}
}

// appearsAs checks what a server of tellClients answers. If want is empty, it must be the client's own address and port.
func (h *host) appearsAs(network, addr, want string) {
	h.t.Helper()
	eventually(h.t, 30*time.Second, h.name+" appears right at "+network+" "+addr, func() string {
		conn, err := h.dial(context.Background(), network, addr)
		if err != nil {
			return err.Error()
		}
		defer conn.Close()

		_ = conn.SetDeadline(time.Now().Add(3 * time.Second))
		_, _ = conn.Write([]byte{0})
		b := make([]byte, 100)
		n, err := conn.Read(b)
		got := string(b[:n])
		return either((want == "" && got == conn.LocalAddr().String()) || (want != "" && strings.HasPrefix(got, want)), got+errString(err))
	})
}

// TestPublishedPorts checks which addresses Compose services see, behind a firewall that drops what it doesn't know.
func TestPublishedPorts(t *testing.T) {
	tier.Long(t, "apps")
	t.Parallel()
	l := newLab(t, "brain", "c1", "outside")
	h := l.host("brain")
	c1 := l.host("c1")
	outside := l.host("outside")
	h.nft(`table inet wall {
		chain in { type filter hook input priority 0; policy drop; iif lo accept; ct state established,related accept;
			meta l4proto ipv6-icmp accept; th dport { 25, 80, 443, 7443, 7000-7100, 10000-19000 } accept; }
		chain through { type filter hook forward priority 0; policy drop; }
	}`)
	const second = "10.99.0.101"
	l.run("ip", "-n", h.ns, "addr", "add", second+"/24", "dev", "eth0")
	for i, on := range []*host{h, outside} {
		l.run("ip", "-n", on.ns, "addr", "add", fmt.Sprintf("fd00:99::%d/64", i+1), "dev", "eth0", "nodad")
	}

	l.run("ip", "netns", "exec", h.ns, "sh", "-c", "cd /proc/sys/net/ipv4/conf/all && echo 1 | tee rp_filter src_valid_mark")
	h.up()
	h.bring("box:1", boxImage(t))
	marker := strconv.FormatInt(time.Now().UnixNano(), 10)

	file := h.write("post/compose.yaml", `
services:
  mail:
    image: cluster/box:1
    init: true
    command: [sh, -c, "busybox httpd -f -p 26; echo `+marker+`"]
    ports: ["25:25", "26:26", "80:80", "443:443", "443:443/udp", "7000-7100:8000-8100", "10000-20000:10000-20000/udp"]
`)

	up := func() string {
		t.Helper()
		code, out, errs := h.lattice("compose", "-f", file, "up", "-d")
		if code != 0 {
			t.Fatalf("exit code %d\n%s%s", code, out, errs)
		}
		return errs
	}

	const warning = "doesn't see the address of a client"
	if said := up(); strings.Contains(said, "warning:") {
		t.Errorf("want no warning:\n%s", said)
	}

	check := func(ipv4, ipv6 string) {
		t.Helper()
		tellClients(t, marker, 25, 80, 443, 8050, 15000, 20000)
		for _, at := range []string{"tcp 25", "tcp 80", "tcp 443", "udp 443", "tcp 7050", "udp 15000"} {
			network, port, _ := strings.Cut(at, " ")
			outside.appearsAs(network, h.addr+":"+port, ipv4)
			outside.appearsAs(network, second+":"+port, ipv4)
			outside.appearsAs(network, "[fd00:99::1]:"+port, ipv6)
			h.appearsAs(network, "127.0.0.1:"+port, "10.")
		}
		h.appearsAs("udp", h.addr+":20000", cmp.Or(ipv4, h.addr))
	}
	check("", "241.")
	outside.isKeptOut(h.addr + ":26")

	before := h.status("mail.post").Instances[0]
	c1.waitReady(c1.start("cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token"))))
	h.ltc("cell", "drain", before.Cell)
	h.running("mail.post", 1, func(cell string) bool { return cell == "c1" })
	eventually(t, time.Minute, "the old container is gone", func() string { return either(len(h.containers()) == 0, "it runs") })
	has(t, up(), warning)
	check("240.0.0.1:", "240.0.0.1:")
}
