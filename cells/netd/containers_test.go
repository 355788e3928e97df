package main

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"lattice/app"
	"lattice/cells"
	"lattice/cells/netd/control"
)

func ending(n byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 210, 1, n}) }

// composeProjects has the Compose project shop with separate networks, and a proxy in another project.
func composeProjects() *table {
	c := control.Config{Containers: map[netip.Addr]string{ending(90): "plain.shop"}}
	c.Range = netip.MustParsePrefix("10.210.0.0/16")
	c.Subnet = netip.MustParsePrefix("10.210.1.0/24")
	c.Isolated = map[string][]string{}
	c.Services = make([]cells.Service, 0, 10)

	add := func(name string, address byte, networks string, instances ...cells.ServiceInstance) *cells.Service {
		names := &cells.ComposeNames{Networks: strings.Fields(networks), Containers: map[netip.Addr][]string{}}
		for _, in := range instances {
			c.Containers[in.IP] = name
			names.Containers[in.IP] = []string{(&app.App{Name: name}).ContainerName(in.Index), app.DefaultHostname(name, in.Index)}
		}
		c.Isolated[name] = names.Networks
		c.Services = append(c.Services, cells.Service{App: name, Address: ending(address), Instances: instances, Compose: names})
		return &c.Services[len(c.Services)-1]
	}

	one := func(n byte) cells.ServiceInstance { return cells.ServiceInstance{IP: ending(n), Current: true} }
	add("web.shop", 201, "proxy shop_front", one(10), cells.ServiceInstance{IP: ending(11), Unready: true},
		cells.ServiceInstance{Index: 1, IP: ending(12), Current: true, Unready: true},
		cells.ServiceInstance{Index: 2, IP: ending(13), Unready: true})
	api := add("api.shop", 202, "shop_back shop_front", one(20))
	api.Aliases = []string{"inner", "db"}
	api.Compose.AliasNetworks = map[string][]string{"inner": {"shop_back"}, "db": {"shop_front"}}
	api.Compose.Links = map[string]string{"sql": "db", "web": "db"}
	add("db.shop", 203, "shop_back", one(30))
	add("pulling.shop", 204, "shop_front")
	add("stopped.shop", 205, "shop_front").Compose.Down = true
	add("sidecar.shop", 206, "shop_front").Compose.NoAddress = true
	add("dns.shop", 207, "shop_front", one(40)).Addresses = []netip.Addr{netip.MustParseAddr("172.20.0.5")}
	add("nginx.edge", 208, "proxy", one(50))
	c.Services = append(c.Services, cells.Service{App: "plain.shop", Address: ending(209)})
	return &table{&c, newNames(&c), control.NameServer}
}

// askFrom asks for a name, or for the name of an address. The result is nil if the question is forwarded.
func askFrom(t *table, from byte, name string) *dns.Msg {
	q := new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA)
	if arpa, err := dns.ReverseAddr(name); err == nil {
		q.SetQuestion(arpa, dns.TypePTR)
	}
	reply, _ := t.answer(ending(from), q)
	return reply
}

func TestComposeNames(t *testing.T) {
	table := composeProjects()
	for _, test := range []struct {
		from       byte
		name, want string
	}{
		{40, "web", "10 12"}, // one for each replica, healthy or not
		{11, "web", "11 12"}, // the container that waits to take over finds itself
		{13, "web", "10 12 13"},
		{40, "shop-web-1", "10 11"},
		{11, "shop-web-1", "11"},
		{40, "web-1", "12"},
		{40, "0.web", "10"},
		{40, "instances.web", "10"},
		{40, "web.shop_front", "10 12"},
		{40, "shop-web-2.shop_front", "12"},
		{40, "web.proxy", "forward"},
		{40, "10.210.1.12", "shop-web-2.shop_front."},
		{40, "pulling", "204"},
		{40, "stopped", "NXDOMAIN"},
		{40, "sidecar", "NXDOMAIN"},

		{10, "dns", "172.20.0.5"},
		{40, "dns", "40"},
		{10, "172.20.0.5", "shop-dns-1.shop_front."},
		{50, "172.20.0.5", "forward"},

		{30, "web", "NXDOMAIN"},
		{30, "web.shop", "NXDOMAIN"},
		{30, "shop-web-1", "NXDOMAIN"},
		{30, "10.210.1.10", "NXDOMAIN"},
		{30, "inner", "20"},
		{10, "inner", "NXDOMAIN"},
		{10, "db", "20"},
		{30, "db", "30"},
		{20, "sql", "20 30"},
		{30, "sql", "NXDOMAIN"},
		{20, "web", "20 30"},

		{50, "web", "10 12"},
		{50, "shop-web-2", "12"},
		{50, "10.210.1.10", "shop-web-1.proxy."},
		{50, "shop-api-1", "NXDOMAIN"},
		{50, "shop-api-1.shop", "NXDOMAIN"},
		{50, "10.210.1.20", "NXDOMAIN"},

		// Other apps keep their conventions.
		{90, "web", "201"},
		{90, "stopped", "205"},
		{90, "db", "203"},
		{90, "10.210.1.30", "shop-db-1.shop.lattice.internal."},
		{90, "shop-db-1.shop.lattice.internal", "30"},
	} {
		got := "forward"
		if reply := askFrom(table, test.from, test.name); reply != nil && reply.Rcode != dns.RcodeSuccess {
			got = dns.RcodeToString[reply.Rcode]
		} else if reply != nil {
			got = strings.ReplaceAll(addresses(reply), "10.210.1.", "")
			for _, r := range reply.Answer {
				if ptr, ok := r.(*dns.PTR); ok {
					got += ptr.Ptr
				}
			}
		}
		if got != test.want {
			t.Errorf("%d asks for %s: got %q, want %q", test.from, test.name, got, test.want)
		}
	}
}

func TestOwnAddressFirstAndUnhealthyOnesLast(t *testing.T) {
	table := composeProjects()
	for from, want := range map[byte]byte{40: 10, 12: 12, 13: 13} {
		for range 50 {
			if got := askFrom(table, from, "web").Answer[0].(*dns.A).A.String(); got != ending(want).String() {
				t.Fatalf("%d gets %s first, want %v", from, got, ending(want))
			}
		}
	}
}

func TestQuestionsWaitForTheRoutes(t *testing.T) {
	table := composeProjects()
	table.config.Unlisted = map[netip.Addr]time.Time{ending(10): time.Now().Add(time.Second), ending(20): time.Now().Add(-time.Minute)}
	if !table.isNew(ending(10)) || table.isNew(ending(20)) || table.isNew(ending(30)) {
		t.Error("only a container that has just started, and that the routes lack, should have to wait")
	}
}
