package main

import (
	"net/netip"
	"strings"
	"testing"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/netd/control"
)

func TestInternalRoutesAcrossProjects(t *testing.T) {
	c := control.Config{Containers: map[netip.Addr]string{
		ending(10): "web.shop", ending(11): "other.shop", ending(12): "teller.bank", ending(13): "cron.ops",
	}}
	c.Range = netip.MustParsePrefix("10.210.0.0/16")
	c.Subnet = netip.MustParsePrefix("10.210.1.0/24")
	policy := []app.Client{{Name: "web.shop", Protocol: "tcp", Ports: app.PortRange{First: 8080, Last: 8080}}}

	c.Services = []cells.Service{
		{
			App: "api.bank", Address: ending(201), PortClients: policy, Clients: []string{"ops"},
			Aliases:   []string{"pay.apps.internal", "both.apps.internal", "db.corp.internal", "1.rates.apps.internal", "short"},
			Instances: []cells.ServiceInstance{{IP: ending(20)}, {Index: 1, IP: ending(21)}},
		},
		{App: "next.bank", Address: ending(202), Aliases: []string{"pay.apps.internal", "hidden.apps.internal"}},
		{App: "api.rates", Address: ending(203), PortClients: policy, Aliases: []string{"rates.apps.internal", "both.apps.internal"},
			Instances: []cells.ServiceInstance{{Index: 1, IP: ending(30)}}},
	}

	table := &table{&c, newNames(&c), control.NameServer}
	for _, test := range []struct {
		from       byte
		name, want string
	}{
		{10, "pay.apps.internal", "201"}, // not the app without a policy
		{10, "1.pay.apps.internal", "21"},
		{10, "1.rates.apps.internal", "30"},
		{13, "pay.apps.internal", "201"},
		{12, "pay.apps.internal", "201 202"},
		{12, "both.apps.internal", "201"},

		// The same as for a name that nobody has.
		{10, "nobody.apps.internal", "forward"},
		{11, "pay.apps.internal", "forward"},
		{11, "1.pay.apps.internal", "forward"},
		{99, "pay.apps.internal", "forward"},
		{10, "hidden.apps.internal", "forward"},
		{10, "both.apps.internal", "forward"},
		{10, "db.corp.internal", "forward"},
		{10, "short", ""},
	} {
		got := "forward"
		if reply := askFrom(table, test.from, test.name); reply != nil {
			got = strings.ReplaceAll(addresses(reply), "10.210.1.", "")
		}
		if got != test.want {
			t.Errorf("%d asks for %s: got %q, want %q", test.from, test.name, got, test.want)
		}
	}
}
