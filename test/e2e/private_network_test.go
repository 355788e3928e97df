package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/test/tier"
)

// saying is a command that answers each connection to port 5432 with text.
func saying(text string) []string {
	return []string{
		"--", "sh", "-c", "printf '#!/bin/sh\\necho " + text + "' >/tmp/say; busybox chmod +x /tmp/say; exec nc -ll -p 5432 -e /tmp/say",
	}
}

// answerFrom connects from a container to port 5432 of a host and returns the answer, or
// why there was none.
func (h *host) answerFrom(from, to string) string {
	code, out, errs := h.lattice("ssh", from, "--", "nc -w 5 "+to+" 5432 </dev/null 2>&1")
	if code != 0 {
		return fmt.Sprintf("exit code %d: %s%s", code, out, errs)
	}
	return strings.TrimSpace(out)
}

// Two projects on two cells, each with a web app that knows its database by name. The
// database restarts, moves and is updated, and its address stays. Nobody else finds it.
func TestPrivateNetwork(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	l := newLab(t, "brain", "c1", "c2", "outside")
	h := l.host("brain")
	c1 := l.host("c1")
	c2 := l.host("c2")
	outside := l.host("outside")
	h.registry()
	h.pushImage("10.99.0.1:5000/box:1", boxImage(t))
	h.pushImage("10.99.0.1:5000/dns:1", dnsImage(t))
	h.up("--zone", "z1")
	token := strings.TrimSpace(h.ltc("token"))
	c1.waitReady(c1.start("cell", "--zone", "z2", "--join", h.addr, "--token", token))
	c2.waitReady(c2.start("cell", "--zone", "z3", "--join", h.addr, "--token", token))
	h.ltc("registry", "add", "10.99.0.1:5000", "--plain-http")
	create := func(name, zone string, command []string) {
		h.ltc(append([]string{"create", name, "10.99.0.1:5000/box:1", "-m", "32", "-p", "5432", "--no-routes", "--no-monitor", "--zone", zone},
			command...)...)
	}

	for _, project := range []string{"shop", "blog"} {
		create("db."+project, "z2", saying(project))
		create("web."+project, "z1", []string{"--", "sleep", "1d"})
	}

	h.ltc("create", "dns.shop", "10.99.0.1:5000/dns:1", "-m", "32", "--no-routes", "--no-monitor", "--zone", "z2")
	answers := func(when string) {
		t.Helper()
		eventually(t, time.Minute, "the database answers "+when, func() string {
			for _, project := range []string{"shop", "blog"} {
				for _, name := range []string{"db", "0.db", "instances.db", "db." + project, "db." + project + ".lattice.internal"} {
					if got := h.answerFrom("web."+project, name); got != project {
						return fmt.Sprintf("web.%s asked %s: %s", project, name, got)
					}
				}
			}

			if _, got, _ := h.lattice("ssh", "web.shop", "--",
				"busybox nslookup printer.example dns || true"); !strings.Contains(got, "192.0.2.53") {
				return "by UDP: " + got
			}
			return ""
		})
	}

	answers("through the tunnel")
	address := h.status("db.shop").App.Address
	db := h.status("db.shop").Instances[0]
	for _, to := range []string{"db.shop", address.String(), db.IP} {
		if got := h.answerFrom("web.blog", to); !strings.HasPrefix(got, "exit code") {
			t.Errorf("another project gets an answer from %s: %s", to, got)
		}
	}

	h.ltc("app", "connect", "web.blog", "--to", "db.shop")
	eventually(t, time.Minute, "another project gets in after connect", func() string {
		if got := h.answerFrom("web.blog", "db.shop"); got != "shop" {
			return got
		}
		return ""
	})

	h.ltc("app", "disconnect", "web.blog", "--from", "db.shop")
	eventually(t, time.Minute, "another project is out after disconnect", func() string {
		if got := h.answerFrom("web.blog", address.String()); got == "shop" {
			return "it still gets an answer"
		}
		return ""
	})

	for _, hook := range []string{"input", "output"} {
		c1.nft("add", "table", "ip", "cut")
		c1.nft("add", "chain", "ip", "cut", hook, fmt.Sprintf("{ type filter hook %s priority -300; policy drop; }", hook))
	}
	eventually(t, time.Minute, "the machines are cut off from each other", func() string {
		if got := h.answerFrom("web.shop", db.IP); got == "shop" {
			return "the database still answers"
		}
		return ""
	})
	c1.nft("delete", "table", "ip", "cut")
	answers("after a partition")

	// The router of a revoked cell is out at once, other cells' routers aren't.
	asks := func(from *host) string {
		out, _ := from.command("busybox", "nc", "-w", "3", h.status("db.shop").Instances[0].IP, "5432").Output()
		return strings.TrimSpace(string(out))
	}
	eventually(t, time.Minute, "c2 reaches the database", func() string { return either(asks(c2) == "shop", "no answer") })
	h.ltc("cell", "remove", "c2")
	eventually(t, 5*time.Second, "c2 is out", func() string { return either(asks(c2) == "", "it still gets an answer") })
	answers("after a cell was revoked")

	h.ltc("restart", "db.shop")
	answers("after a restart")
	h.ltc("update", "db.shop", "-e", "NEW=1", "--zone", "z1")
	h.waitFor(time.Minute, "db.shop", "runs on the other cell", func(in app.Instance) bool {
		return in.State == app.Running && in.Cell != db.Cell && !in.Stopping
	})
	answers("after a move")
	if now := h.status("db.shop").App.Address; now != address {
		t.Errorf("the address of the database changed from %v to %v", address, now)
	}

	// The routers need no ports of the cells any more, so none is open.
	eventually(t, time.Minute, "no instance has a host port", func() string {
		for _, name := range []string{"db.shop", "db.blog", "web.shop", "web.blog"} {
			for _, in := range h.status(name).Instances {
				if in.Ports[0].Host != 0 {
					return fmt.Sprintf("%s has %v", name, in.Ports)
				}
			}
		}
		return ""
	})

	for _, m := range []*host{h, c1} {
		if out, err := m.command("ss", "-Hltn", "sport >= :61000 and sport <= :64999").CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("%s listens for instances: %s %v", m.name, out, err)
		}
	}

	// A machine outside the cluster that knows the way in gets nowhere.
	l.run("ip", "-n", outside.ns, "route", "add", "10.192.0.0/11", "via", h.addr)
	db = h.status("db.shop").Instances[0]
	for _, to := range []string{address.String(), db.IP, db.Host} {
		if out, err := outside.command("busybox", "nc", "-w", "3", to, "5432").Output(); err == nil && len(out) > 0 {
			t.Errorf("a machine outside got %q from %s", out, to)
		}
	}
}

// While a firewall closes the tunnel, the router reaches the other machine at host ports, and
// `ltc doctor` names the port to open. No request fails when it's opened.
func TestClosedTunnel(t *testing.T) {
	tier.Long(t, "faults")
	t.Parallel()
	l := newLab(t, "brain", "c1")
	h, c1 := l.host("brain"), l.host("c1")
	c1.nft("add", "table", "ip", "wall")
	c1.nft("add", "chain", "ip", "wall", "in", "{ type filter hook input priority -300; policy accept; }")
	c1.nft("add", "rule", "ip", "wall", "in", "udp", "dport", "51820", "drop")
	c1.nft("add", "rule", "ip", "wall", "in", "udp", "sport", "51820", "drop")
	h.up()
	c1.waitReady(c1.start("cell", "--join", h.addr, "--token", strings.TrimSpace(h.ltc("token"))))
	h.ltc("create", "hello", "lattice/hello", "-i", "2")
	if got := perCell(h.status("hello")); got["c1"] != 1 {
		t.Fatalf("instances by cell: %v", got)
	}

	load := h.loadOn(h.addr, true)
	eventually(t, time.Minute, "doctor names the port", func() string {
		_, out, _ := h.lattice("doctor")
		return either(strings.Contains(out, "no connection between brain and c1") && strings.Contains(out, "open UDP port 51820"), out)
	})

	has(t, h.ltc("explain", "c1"), "no connection through the private network with brain: is UDP port 51820 open between them?")
	hostPorts := func() (n int) {
		for _, in := range h.status("hello").Instances {
			if in.Ports[0].Host != 0 {
				n++
			}
		}
		return n
	}

	if n := hostPorts(); n != 1 {
		t.Errorf("%d instances have host ports, want only the one on the other machine", n)
	}

	c1.nft("delete", "table", "ip", "wall")
	eventually(t, time.Minute, "the host port is closed", func() string { return either(hostPorts() == 0, "it's open") })
	load.end(t, "the tunnel opens")
	_, out, _ := h.lattice("doctor")
	has(t, out, "private network: connects all cells")
}
