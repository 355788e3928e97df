package e2e

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/test/tier"
)

// listenedPorts are the TCP ports of the router, a published port, SSH, the API, gossip and layers.
var listenedPorts = []string{"80", "443", "8081", "2222", "7443", "7946", "7947"}

// expectPorts fails unless h can connect to exactly the wanted ones of listenedPorts at an address. A busy machine can't make
// a closed port look open, so it only has to wait for those that should be open.
func (h *host) expectPorts(address string, want ...string) {
	h.t.Helper()
	eventually(h.t, long, "the open ports of "+address+" are "+strings.Join(want, ", "), func() string {
		ctx, cancel := context.WithTimeout(h.t.Context(), time.Second)
		defer cancel()

		open := make([]string, len(listenedPorts))
		var dials sync.WaitGroup
		for i, port := range listenedPorts {
			dials.Go(func() {
				if conn, err := h.dial(ctx, "tcp", net.JoinHostPort(address, port)); err == nil {
					open[i] = port
					conn.Close()
				}
			})
		}
		dials.Wait()

		open = slices.DeleteFunc(open, func(port string) bool { return port == "" })
		if len(want) == 0 && len(open) > 0 {
			h.t.Fatalf("%s reaches the ports %v of %s", h.name, open, address)
		}
		if !slices.Equal(open, want) {
			return "they are " + strings.Join(open, ", ")
		}
		return ""
	})
}

func TestNewClusterOnlyAnswersItsMachine(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l := newLab(t, "one", "laptop")
	h, laptop := l.host("one"), l.host("laptop")
	h.in.KeepsDefaultBind = true

	const second, ipv6 = "10.99.0.11", "fd00:99::1"
	l.run("ip", "-n", h.ns, "address", "add", second+"/24", "dev", "eth0")
	l.run("ip", "-n", h.ns, "address", "add", ipv6+"/64", "dev", "eth0", "nodad")
	l.run("ip", "-n", laptop.ns, "address", "add", "fd00:99::2/64", "dev", "eth0", "nodad")

	p := h.up()
	file := `services: {web: {image: lattice/hello, ports: ["8081:8080"]}}`
	h.ltc("compose", "-f", filepath.Join(h.folder("shop", map[string]string{"compose.yaml": file}), "compose.yaml"), "up", "-d", "--wait")
	h.expectPorts(h.addr, listenedPorts...)
	laptop.expectPorts(h.addr)
	laptop.expectPorts(ipv6)

	_, doctor, _ := h.lattice("doctor")
	has(t, doctor, "only this machine can reach the cluster", "✓ private network")

	p.stop()
	p = h.up()
	h.expectPorts(h.addr, listenedPorts...)
	laptop.expectPorts(h.addr)

	h.refuses("doesn't have that address", "cluster", "set", "--bind", "10.99.0.77")
	h.ltc("up", "--detach", "--bind", second)
	laptop.expectPorts(second, listenedPorts...)
	laptop.expectPorts(h.addr)

	h.ltc("cluster", "set", "--bind", "127.0.0.1")
	h.refuses("'ltc cluster set --bind 0.0.0.0'", "cell", "token")
	laptop.expectPorts(second)

	h.ltc("cluster", "set", "--bind", "")
	_, _, said := h.lattice("cell", "token")
	has(t, said, "Other machines can now reach this cluster")
	laptop.expectPorts(h.addr, listenedPorts...)
	laptop.expectPorts(ipv6, listenedPorts...)

	p.kill()
	h.up()
	laptop.expectPorts(h.addr, listenedPorts...)
}

func TestRemovedBrainKeepsItsAddress(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	l := newLab(t, "one", "two", "laptop")
	one, two := l.host("one"), l.host("two")
	two.in.KeepsDefaultBind = true

	const public = "10.99.0.12"
	l.run("ip", "-n", two.ns, "address", "add", public+"/24", "dev", "eth0")
	expectCellAtOneAddress := func() {
		t.Helper()
		l.host("laptop").expectPorts(two.addr, "80", "443", "7946", "7947")
		l.host("laptop").expectPorts(public)
	}

	one.up()
	token := two.write("token", one.ltc("token", "create", "--brain"))
	p := two.up("--join", one.addr, "--token-file", token, "--bind", two.addr)
	one.ltc("brains", "remove", two.name)
	expectCellAtOneAddress()

	p.stop()
	two.up()
	expectCellAtOneAddress()
}
