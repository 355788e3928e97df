package main

import (
	"net/netip"
	"strings"
	"testing"

	"lattice/cells"
	"lattice/cells/netd/control"
)

func TestHostNamesOfInstances(t *testing.T) {
	const (
		web         = 10
		stranger    = 11
		replacement = 22
	)
	c := control.Config{Containers: map[netip.Addr]string{
		ending(web): "web.shop", ending(stranger): "web.bank", ending(replacement): "db.shop",
	}}
	c.Range = netip.MustParsePrefix("10.210.0.0/16")
	c.Subnet = netip.MustParsePrefix("10.210.1.0/24")
	only := func(n byte) []cells.ServiceInstance { return []cells.ServiceInstance{{IP: ending(n), Current: true}} }

	c.Services = []cells.Service{
		{App: "db.shop", Address: ending(201), Clients: []string{"bank"}, Networks: []string{"shared"}, Instances: []cells.ServiceInstance{
			{IP: ending(20)},
			{IP: ending(replacement), Unready: true, Starting: true},
			{Index: 1, IP: ending(21), Unready: true, Starting: true},
			{Index: 2, IP: ending(23)},
		}},
		{App: "db-2.shop", Address: ending(202)},
		{App: "web.bank", Address: ending(203), Networks: []string{"shared"}},
		{App: "queue.shop", Hostname: "Rabbit", DomainName: "lan", Instances: only(30)},
		{App: "odd.shop", Hostname: "localhost", Instances: only(31)},
		{App: "log.shop", Hostname: "kafka", Instances: only(32), Compose: &cells.ComposeNames{}},
		{App: "cache.shop", Instances: only(33), Compose: &cells.ComposeNames{Containers: map[netip.Addr][]string{ending(33): {"0123456789ab"}}}},
	}

	table := &table{&c, newNames(&c), control.NameServer}
	for _, test := range []struct {
		from       byte
		name, want string
	}{
		{web, "db-0", "20"},
		{web, "db-0.shop.lattice.internal", "20"},
		{web, "0.db", "20"},
		{replacement, "db-0", "22"},
		{web, "db-1", "21"},
		{web, "1.db", "21"},
		{web, "db-2", "202"}, // an app's name comes first
		{web, "db-3", ""},
		{web, "rabbit", "30"},
		{web, "rabbit.lan", "30"},
		{web, "queue-0", ""},
		{web, "localhost.shop", ""},
		{web, "kafka", "32"},
		{web, "0123456789ab", "33"},

		{stranger, "db", "201"},
		{stranger, "db-0", ""},
		{stranger, "db-0.shop.lattice.internal", ""},
		{stranger, "rabbit.lan", ""},
	} {
		got := ""
		if reply := askFrom(table, test.from, test.name); reply != nil {
			got = strings.ReplaceAll(addresses(reply), "10.210.1.", "")
		}
		if got != test.want {
			t.Errorf("%d asks for %s: got %q, want %q", test.from, test.name, got, test.want)
		}
	}
}
