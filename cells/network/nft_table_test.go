//go:build linux

package network

import (
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/test/tier"
)

// listRuleset returns the rules as Debian 12's nft prints them. Debian 13's also has a name for the priority of NAT in the output hook.
func listRuleset(t *testing.T) string {
	t.Helper()
	return strings.ReplaceAll(run(t, "nft list ruleset"), "hook output priority dstnat;", "hook output priority -100;")
}

func TestTableIsAsDocumented(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{Subnet: prefixOf("10.20.16.0/20")})
		newContainer(t, n, "a", 0)
		want := `table ip lattice-0123abcd {
	map ports {
		type inet_service : ipv4_addr . inet_service
		size 4000
		elements = { 61000 : 10.20.16.2 . 8080 }
	}

	set containers {
		type ipv4_addr . ipv4_addr
		size 4000
		elements = { 10.20.16.2 . 10.20.16.2 }
	}

	chain spoofed {
		type filter hook prerouting priority raw; policy accept;
		iifname "lat-0123abcd*" fib saddr . iif oif missing drop
	}

	chain prerouting {
		type nat hook prerouting priority dstnat; policy accept;
		fib daddr type local dnat ip to tcp dport map @ports
	}

	chain output {
		type nat hook output priority -100; policy accept;
		ip daddr != 127.0.0.0/8 fib daddr type local dnat ip to tcp dport map @ports
	}

	chain postrouting {
		type nat hook postrouting priority srcnat; policy accept;
		ip saddr . ip daddr @containers snat to 10.20.16.1
		ip saddr . ip saddr @containers oifname != "lat-0123abcd*" masquerade
	}

	chain forward {
		type filter hook forward priority filter; policy accept;
		iifname != "lat-0123abcd*" oifname "lat-0123abcd*" ct state new ct status ! dnat drop
	}
}
`

		if got := listRuleset(t); got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	})
}

func TestTableHoldsAllPorts(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		const count = 10_000
		n := newNetwork(t, Config{})
		many := cells.Attachment{GUID: "many", IP: containerIP(n.subnet, 0)}
		for i := range count {
			many.Ports = append(many.Ports, app.PortMapping{Container: i + 1, Host: i + 1})
		}

		n.allocations["many"] = &allocation{attachment: many, attached: true}
		for range 2 {
			check(t, n.rewriteTable())
			check(t, n.checkTable())
		}

		if got := strings.Count(run(t, "nft list ruleset"), " : "+many.IP.String()+" . "); got != count {
			t.Errorf("map has %d elements, want %d", got, count)
		}

		delete(n.allocations, "many")
		if err := n.checkTable(); err == nil {
			t.Error("unexpected elements were not detected")
		}
	})
}

func TestBatchRecoversFromErrors(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		h := &allocation{attachment: cells.Attachment{GUID: "a", IP: containerIP(n.subnet, 0), Ports: []app.PortMapping{{Container: 1, Host: 1}}}}
		run(t, "nft flush ruleset")

		for i := range 3 {
			if err := n.publishPorts(h); err != nil { // also repairs the table
				t.Errorf("publish %d: %v", i, err)
			}
			if err := n.unpublishPorts(h); err != nil {
				t.Errorf("unpublish %d: %v", i, err)
			}
			if err := n.unpublishPorts(h); err != nil {
				t.Errorf("second unpublish %d: %v", i, err)
			}
		}

		check(t, n.checkTable())
		check(t, n.deleteTable())
		if err := n.checkTable(); err == nil {
			t.Error("a missing table was not detected")
		}
	})
}

func TestPrivateTableIsAsDocumented(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		a := newContainer(t, n, "a", 0)
		p := privateNetwork()
		p.Services = []cells.Service{service("app", 1, a), service("two", 2, a, a)}
		check(t, n.SetPrivateNetwork(t.Context(), p))

		want := `	chain services {
		dnat to ip daddr . numgen random mod 1 map @i1
		dnat to ip daddr . numgen random mod 2 map @i2
	}

	chain from_containers {
		type nat hook prerouting priority dstnat; policy accept;
		iifname "lat-0123abcd*" dnat to ip saddr . ip daddr map @chosen
		iifname "lat-0123abcd*" dnat to ip daddr map @former
		iifname "lat-0123abcd*" ip daddr 10.128.0.0/10 jump services
	}

	chain from_host {
		type nat hook output priority -100; policy accept;
		ip daddr 10.128.0.0/10 jump services
	}

	chain refuse {
		reject with tcp reset
		reject
	}

	chain control {
		tcp dport 61000-64999 goto refuse
		tcp dport @control goto refuse
		udp dport @control goto refuse
	}

	chain foreign {
		type filter hook prerouting priority raw; policy accept;
		iifname != "lat-0123abcd*" ip saddr 10.128.0.0/10 fib saddr . iif oif missing drop
	}

	chain strangers {
		type filter hook prerouting priority raw; policy accept;
		iifname != "lat-0123abcd*" tcp dport 61000-64999 ip saddr != @nodes fib daddr type local fib saddr type != local drop
	}

	chain boundaries {
		type filter hook forward priority filter; policy accept;
		ct state established,related accept
		oifname "lo" goto refuse
		iifname != "lat-0123abcd*" accept
		ip saddr 10.128.1.0 accept
		ip saddr @full goto refuse
		ip daddr 169.254.169.254 goto refuse
		ip daddr @machines jump control
		oifname != "lat-0123abcd*" ip daddr != 10.128.0.0/10 jump egress
		oifname != "lat-0123abcd*" ip daddr != 10.128.0.0/10 accept
		meta mark set ip saddr map @group meta mark . ip daddr @reach meta mark set 0x00000000 accept
		goto refuse
	}

	chain flood {
		add @refused { ip saddr . ip daddr . meta l4proto . th dport }
		drop
	}

	chain name_server {
		meta mark set ip saddr map @project update @questions { meta mark limit rate over 25000/second burst 1000 packets } goto flood
		ct state new ip saddr @full goto refuse
		meta mark set 0x00000000 accept
	}

	chain to_host {
		type filter hook input priority filter; policy accept;
		iifname "lat-0123abcd*" ip daddr 169.254.1.1 th dport 53-53 jump name_server
		iifname "lat-0123abcd*" ct state new ip saddr @full goto refuse
		iifname "lat-0123abcd*" ct state new jump control
		iifname "lat-0123abcd*" ct state new jump egress
	}

	chain from_host_to_nobody {
		type filter hook output priority filter; policy accept;
		oifname "lo" ip daddr 10.128.0.0/10 ct state new ct status ! dnat fib daddr type != local goto refuse
	}

	chain to_router {
		type filter hook prerouting priority filter; policy accept;
		iifname "lat-0123abcd*" ip daddr != 10.128.0.0/10 ct direction reply ct status ! dnat meta mark set 0x00002071
	}
}
`

		if got := run(t, "nft list ruleset"); !strings.Contains(got, "snat to ip daddr map @sources:1024-32767") {
			t.Errorf("containers don't get their own source ports:\n%s", got)
		}
		if _, got, _ := strings.Cut(listRuleset(t), "\n\n\tchain services"); "\tchain services"+got != want {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	})
}
