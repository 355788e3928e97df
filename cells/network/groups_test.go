//go:build linux

package network

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/test/tier"
)

// The firewall, and MayConnect, which decides for the name server, must agree on every pair of apps.
func TestWhoReachesWhom(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		newOutside(t)
		n := newNetwork(t, Config{})
		p := privateNetwork()
		p.Isolated = map[string][]string{"front.shop": {"f"}, "api.shop": {"f", "b"}, "db.shop": {"b"}, "task.shop": {"b"}}
		p.RunsAs = map[string]string{"job.bank": "tcp.bank", "job.shop": "front.shop"}
		p.NoEgress = map[string]bool{"db.shop": true}
		check(t, n.SetPrivateNetwork(t.Context(), p))

		want := map[string]string{ // what each reaches at TCP port 8080
			"front.shop": "front.shop api.shop outside",
			"api.shop":   "front.shop api.shop db.shop outside",
			"db.shop":    "api.shop db.shop",
			"task.shop":  "api.shop db.shop outside",
			"plain.shop": "front.shop api.shop db.shop plain.shop outside",
			"tcp.bank":   "db.shop tcp.bank udp.bank outside",
			"job.bank":   "db.shop tcp.bank udp.bank outside",
			"job.shop":   "front.shop api.shop outside",
			"udp.bank":   "tcp.bank udp.bank outside",
		}

		apps := []string{"front.shop", "api.shop", "db.shop", "plain.shop", "tcp.bank", "udp.bank"}
		cs := map[string]testContainer{"task.shop": newAppContainer(t, n, "task", "task.shop")}
		for name := range p.RunsAs {
			cs[name] = newAppContainer(t, n, name, name)
		}
		for i, name := range apps {
			cs[name] = newAppContainer(t, n, name, name)
			s := service(name, i+1, cs[name])
			s.Networks = p.Isolated[name]
			p.Services = append(p.Services, s)
		}

		p.Services[2].PortClients = app.ParseClients([]string{"tcp.bank:7-8080/tcp", "udp.bank:7/udp", "udp.bank:8080/udp"})
		check(t, n.SetPrivateNetwork(t.Context(), p))
		check(t, n.checkTable())
		run(t, "nft list ruleset") // it can show all rules

		for from, c := range cs {
			var got []string
			try := func(to, addr string) {
				_, err := c.ask("dial", addr)
				if err == nil {
					got = append(got, to)
				}
				if may := p.MayConnect(from, "tcp", netip.MustParseAddrPort(addr)); may != (err == nil) {
					t.Errorf("%s may connect to %s: %v, but the firewall says %v", from, to, may, err)
				}
			}

			for _, s := range p.Services {
				try(s.App, at(s))
			}

			try("outside", outsideIP+":80")
			if got := strings.Join(got, " "); got != want[from] {
				t.Errorf("%s reaches %s, want %s", from, got, want[from])
			}
		}

		// Connections end when their port is no longer allowed, and others go on.
		echo := cs["db.shop"].attachment.IP.String() + ":7"
		cs["udp.bank"].holds("udp", echo, "db.shop")
		cs["udp.bank"].refused(echo)
		cs["tcp.bank"].holds("tcp", echo, "db.shop")
		p.Services = slices.Clone(p.Services)
		p.Services[2].PortClients = app.ParseClients([]string{"tcp.bank:8080/tcp", "udp.bank:7/udp"})
		check(t, n.SetPrivateNetwork(t.Context(), p))
		cs["tcp.bank"].lost("tcp", echo)
		cs["udp.bank"].stillHolds("udp", echo, "db.shop")

		// Instances that come later have the same rules.
		second := newAppContainer(t, n, "second", "db.shop")
		p.Services = slices.Clone(p.Services)
		p.Services[2].Instances = []cells.ServiceInstance{{IP: second.attachment.IP}}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		cs["tcp.bank"].reaches(at(p.Services[2]), "second", cs["tcp.bank"].attachment.IP.String())
		cs["front.shop"].refused(second.direct())
		second.refused(outsideIP + ":80")
	})
}

func TestRulesForPortsAreBounded(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		p := privateNetwork()
		p.Services = []cells.Service{service("a.shop", 1), service("a.bank", 2), service("b.bank", 3)}
		for port := range uint16(20_000) {
			c := app.Client{Name: "a.shop", Protocol: "tcp", Ports: app.PortRange{First: port + 1, Last: port + 1}}
			p.Services[1].PortClients = append(p.Services[1].PortClients, c)
		}

		p.Services[2].PortClients = app.ParseClients([]string{"a.bank:53/udp"})
		check(t, n.SetPrivateNetwork(t.Context(), p))
		if got := len(n.portRules()); got != maxPortGroups+1 {
			t.Errorf("got %d rules, want %d for one project and 1 for the other", got, maxPortGroups)
		}
	})
}
