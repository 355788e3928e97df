package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/test/tier"
)

const (
	floating4 = "10.99.0.100"
	floating6 = "fd99::100"
)

// holders returns the hosts whose kernel has an address.
func (l *lab) holders(addr string) (all []*host) {
	for _, h := range l.hosts {
		if strings.Contains(l.run("ip", "-n", h.ns, "-o", "addr", "show", "dev", "eth0"), " "+addr+"/") {
			all = append(all, h)
		}
	}
	return all
}

// getAt requests a host at an address, on a new connection.
func (h *host) getAt(addr, hostname string, limit time.Duration) (int, error) {
	client := http.Client{Timeout: limit, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) { return h.dial(ctx, network, addr) }}}
	resp, err := client.Get("http://" + hostname)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode, err
}

// awaitHolder waits until exactly one host has a floating address, which isn't among not, and the app web answers there.
func (h *host) awaitHolder(addr string, not ...*host) (holder *host) {
	h.t.Helper()
	eventually(h.t, time.Minute, "one router serves "+addr, func() string {
		all := h.holders(addr)
		if len(all) != 1 || slices.Contains(not, all[0]) {
			return fmt.Sprintf("%d hosts have it", len(all))
		}

		holder = all[0]
		if !strings.Contains(h.run("ip", "-n", h.ns, "neigh", "show", addr), "lladdr") {
			_, _ = h.getAt(net.JoinHostPort(addr, "80"), "web."+domain, time.Second) // makes the entry
		}

		mac := strings.Fields(h.run("ip", "-n", holder.ns, "-br", "link", "show", "eth0"))[2]
		if cached := h.run("ip", "-n", h.ns, "neigh", "show", addr); !strings.Contains(cached, mac) {
			return "the client hasn't heard of " + holder.name + ": " + cached // it doesn't ask, so only an announcement helps
		}

		code, err := h.getAt(net.JoinHostPort(addr, "80"), "web."+domain, time.Second)
		return either(err == nil && code == 200, fmt.Sprint(code, err))
	})
	return holder
}

// setPort changes the switch's port of a host: "down" pulls its cable, and with "nomaster", the host doesn't notice that it's cut off.
func (h *host) setPort(setting ...string) {
	h.t.Helper()
	port := fmt.Sprint("p", 1+slices.Index(h.hosts, h))
	h.run("ip", append([]string{"-n", "lat" + h.id + "-sw", "link", "set", port}, setting...)...)
}

// TestFloatingAddress has a brain and two cells with routers share an IPv4 and an IPv6 address.
func TestFloatingAddress(t *testing.T) {
	tier.Long(t, "brains")
	t.Parallel()
	l := newLab(t, "a", "b", "c", "client")
	a := l.hosts[0]
	b := l.hosts[1]
	c := l.hosts[2]
	client := l.hosts[3]
	for i, h := range l.hosts {
		l.run("ip", "-n", h.ns, "addr", "add", fmt.Sprintf("fd99::%d/64", i+1), "dev", "eth0", "nodad")
	}

	both := []string{floating4, floating6}
	served := func(after string, not ...*host) (holder *host) {
		t.Helper()
		began := time.Now()
		for _, addr := range slices.Backward(both) {
			holder = client.awaitHolder(addr, not...)
		}
		t.Logf("%s: %s serves after %v", after, holder.name, time.Since(began).Round(time.Millisecond))
		return holder
	}

	// Another machine has the addresses at first.
	l.run("ip", "-n", client.ns, "addr", "add", floating4+"/24", "dev", "eth0")
	l.run("ip", "-n", client.ns, "addr", "add", floating6+"/64", "dev", "eth0", "nodad")
	options := []string{"--floating-address", floating4, "--floating-address", floating6}
	procs := map[*host]*proc{a: a.up(options...)}
	a.ltc("create", "web", "lattice/hello", "--global", "--tcp-route", "5000:8080")

	for _, addr := range both {
		eventually(t, time.Minute, "the router notices the other machine", func() string {
			log, _ := os.ReadFile(procs[a].log)
			return either(strings.Contains(string(log), "answers for "+addr), "it has logged nothing")
		})
		if len(l.holders(addr)) != 1 {
			t.Fatalf("the router took %s although another machine has it", addr)
		}
	}

	l.run("ip", "-n", client.ns, "addr", "del", floating4+"/24", "dev", "eth0")
	l.run("ip", "-n", client.ns, "addr", "del", floating6+"/64", "dev", "eth0")
	served("the addresses are free")

	for _, to := range []string{b.addr, "192.0.2.1", "fd99::2"} {
		if route := l.run("ip", "-n", a.ns, "route", "get", to); strings.Contains(route, floating4) || strings.Contains(route, floating6) {
			t.Errorf("a floating address is the source of connections: %s", route)
		}
	}

	cell := append([]string{"cell", "--router", "--join", a.addr, "--token", strings.TrimSpace(a.ltc("token"))}, options...)
	procs[b] = b.start(cell...)
	procs[c] = c.start(cell...)
	allReady := func() {
		t.Helper()
		a.running("web", 3, anywhere)
		eventually(t, time.Minute, "all routers can hold the addresses", func() string {
			_, out, _ := a.lattice("doctor")
			return either(len(regexp.MustCompile(`holds it; \w, \w can take it over`).FindAllString(out, -1)) == 2, "doctor says: "+out)
		})
	}
	allReady()
	has(t, a.ltc("cells"), "holds "+floating4+" "+floating6)

	a.ltc("cell", "drain", "a", "--no-wait")
	holder := served("a drain", a)
	a.ltc("cell", "undrain", "a")
	allReady()
	for _, addr := range both {
		if code, err := client.getAt(net.JoinHostPort(addr, "5000"), "web."+domain, 10*time.Second); code != 200 {
			t.Errorf("the TCP route at %s: %d %v", addr, code, err)
		}
	}
	if now := served("the end of the drain"); now != holder {
		t.Errorf("the address moved from %s to %s without need", holder.name, now.name)
	}
	has(t, a.ltc("events"), holder.name+" holds the floating address "+floating4)

	procs[holder].stop()
	if now := l.holders(floating4); len(now) == 0 || slices.Contains(now, holder) { // both others may take it, until one yields
		t.Errorf("%s stopped without handing the address over", holder.name)
	}
	procs[holder] = holder.start(cell...)
	holder = served("a restart", holder)
	allReady()

	// The brain holds them now, so the others have to do without it.
	resume := procs[holder].stall()
	served("a stall", holder)
	resume()
	allReady()
	holder = served("the end of the stall", holder)

	holder.setPort("down")
	cutOff := served("a pulled cable", holder)
	holder.setPort("up")
	allReady()

	// A router that is cut off has the addresses too, and yields afterwards, whether it had them before or not.
	for range 2 {
		cutOff.setPort("nomaster")
		time.Sleep(detection) // after a shorter partition, names decide who yields
		eventually(t, time.Minute, "both sides have the addresses", func() string {
			return either(len(l.holders(floating4)) == 2 && len(l.holders(floating6)) == 2, "they don't")
		})
		for _, addr := range both { // as if the client had been on the other side
			l.run("ip", "-n", client.ns, "neigh", "replace", addr, "dev", "eth0", "lladdr", "02:00:00:00:00:01", "nud", "stale")
		}

		cutOff.setPort("master", "sw")
		holder = served("a partition", cutOff)
		allReady()
	}

	// A firewall cuts the holder off from the other nodes, but not from the client or from ARP and NDP.
	l.run("ip", "netns", "exec", holder.ns, "nft", fmt.Sprintf("add table ip cut; "+
		"add chain ip cut in { type filter hook prerouting priority -300; }; "+
		"add rule ip cut in iifname eth0 ip saddr { %s, %s, %s } drop", a.addr, b.addr, c.addr))
	served("a wrong firewall rule", holder)

	// Without the others, the router that is cut off is better than none.
	others := slices.DeleteFunc([]*host{a, b, c}, func(h *host) bool { return h == holder })
	for _, h := range others {
		h.setPort("down")
	}
	served("the loss of the majority", others...)
}

// A brain without a cell runs in a sandbox, which must let it hold the address.
func TestFloatingAddressInTheSandbox(t *testing.T) {
	tier.Long(t, "machines")
	t.Parallel()
	l := newLab(t, "brain")
	m := l.hosts[0].boot()
	m.sh("/root/lattice install brain --floating-address " + floating4)
	eventually(t, time.Minute, "the brain has the address", func() string { return either(len(l.holders(floating4)) == 1, "it doesn't") })
	if log := m.sh("sleep 1; journalctl --unit lattice --no-pager"); strings.Contains(log, "can't use") {
		t.Error(log)
	}
	m.sh("lattice uninstall --delete-data")
}
