package main

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"lattice/cells"
	"lattice/cells/netd/control"
)

// twoProjects has the projects default and shop, and one that nobody may see.
func twoProjects() control.Config {
	ip := netip.MustParseAddr
	return control.Config{
		PrivateNetwork: cells.PrivateNetwork{
			Range: netip.MustParsePrefix("10.210.0.0/16"), Subnet: netip.MustParsePrefix("10.210.1.0/24"),
			Services: []cells.Service{
				{App: "db", Address: ip("10.210.200.1"), Instances: []cells.ServiceInstance{
					{Index: 0, IP: ip("10.210.1.10")}, {Index: 2, IP: ip("10.210.2.12")},
				}},
				{App: "web", Address: ip("10.210.200.2"), Aliases: []string{"My_Web", "api", "www.example.com", "db"}, Networks: []string{"proxy"}},
				{App: "db.shop", Address: ip("10.210.200.3"), Aliases: []string{"api"}, Clients: []string{"default"}},
				{App: "mail.shop", Address: ip("10.210.200.5"), Aliases: []string{"smtp"}, Clients: []string{"web.default"}},
				{App: "cache.shop", Address: ip("10.210.200.4"), Aliases: []string{"api"}},
				{App: "notes.wiki", Address: ip("10.210.200.6"), Aliases: []string{
					"wiki", "web", "db.shop", "api.example.com", "x.apps.test", "com", "localhost", "www.news",
				}, Networks: []string{"other", "proxy"}},
				{App: "db.wiki", Address: ip("10.210.200.7")},
			},
		},
		Containers: map[netip.Addr]string{ip("10.210.1.2"): "task.default", ip("10.210.1.3"): "task.shop",
			ip("10.210.1.4"): "", ip("10.210.1.6"): "web.default", ip("10.210.1.7"): "notes.wiki"},
		Domains: []string{"apps.test"}, Hosts: []string{"*.wild.example.org", "shop.example.org"}, Router: ip("192.0.2.80"),
		ProjectHosts: map[string][]string{"shop": {"*.shop.example.org", "api.example.org"}},
	}
}

func TestAnswer(t *testing.T) {
	c := twoProjects()
	table := &table{&c, newNames(&c), control.NameServer}
	for _, test := range []struct{ from, question, want string }{
		{"10.210.1.2", "db", "10.210.200.1"},
		{"10.210.1.2", "DB.default", "10.210.200.1"},
		{"10.210.1.2", "db.default.lattice.internal", "10.210.200.1"},
		{"10.210.1.2", "db AAAA", ""},
		{"10.210.1.2", "db MX", ""},
		{"10.210.1.2", "my_web", "10.210.200.2"},
		{"10.210.1.2", "api", "10.210.200.2"},
		{"10.210.1.2", "www.example.com", "10.210.200.2"},
		{"10.210.1.2", "instances.db", "10.210.1.10 10.210.2.12"},
		{"10.210.1.2", "2.db", "10.210.2.12"},
		{"10.210.1.2", "1.db", ""}, // not healthy
		{"10.210.1.2", "instances.web", ""},
		{"10.210.1.2", "2.db.default.lattice.internal", "10.210.2.12"},
		{"10.210.1.2", "nothing", "NXDOMAIN"},
		{"10.210.1.2", "nothing AAAA", "NXDOMAIN"},
		{"10.210.1.2", "0.nothing.default.lattice.internal", "NXDOMAIN"},
		{"10.210.1.2", "shop.lattice.internal", ""},
		{"10.210.1.2", "lattice.internal", ""},

		// Another project is visible only where connections are allowed.
		{"10.210.1.2", "db.shop", "10.210.200.3"},
		{"10.210.1.2", "instances.db.shop", ""},
		{"10.210.1.2", "cache.shop", "NXDOMAIN"},
		{"10.210.1.2", "cache.shop.lattice.internal", "NXDOMAIN"},
		{"10.210.1.3", "db", "10.210.200.3"},
		{"10.210.1.3", "api", "10.210.200.3 10.210.200.4"},
		{"10.210.1.3", "cache.shop", "10.210.200.4"},
		{"10.210.1.3", "db.default", "NXDOMAIN"},
		{"10.210.1.4", "db", "NXDOMAIN"}, // no project
		{"10.210.1.6", "db", "10.210.200.1"},
		{"10.210.1.6", "db.shop", "10.210.200.3"},
		{"10.210.1.6", "mail.shop", "10.210.200.5"},
		{"10.210.1.2", "mail.shop", "NXDOMAIN"}, // another app of the project
		{"10.210.1.6", "smtp", "NXDOMAIN"},      // only by its full name
		{"10.210.1.5", "example.com", "forward"},

		// Apps in the same network know each other's names.
		{"10.210.1.6", "notes", "10.210.200.6"},
		{"10.210.1.6", "wiki", "10.210.200.6"},
		{"10.210.1.6", "notes.wiki", "10.210.200.6"},
		{"10.210.1.6", "db.wiki", "NXDOMAIN"},
		{"10.210.1.7", "my_web", "10.210.200.2"},
		{"10.210.1.7", "instances.web", ""},
		{"10.210.1.7", "db", "10.210.200.7"}, // its own project comes first
		{"10.210.1.2", "notes", "NXDOMAIN"},

		// The aliases of another project hide neither full names nor outside names.
		{"10.210.1.7", "www.example.com", "forward"},
		{"10.210.1.7", "api.example.com", "10.210.200.6"}, // its own
		{"10.210.1.6", "api.example.com", "forward"},
		{"10.210.1.6", "web", "10.210.200.2"},
		{"10.210.1.6", "x.apps.test", "192.0.2.80"},
		{"10.210.1.6", "localhost", "127.0.0.1"},
		{"10.210.1.6", "163.com", "forward"},
		{"10.210.1.6", "instances.com", "forward"},
		{"10.210.1.6", "163.notes", "forward"},
		{"10.210.1.6", "www.news.wiki", "forward"},
		{"10.210.1.3", "www.news.wiki", "forward"},
		{"10.210.1.6", "wiki.wiki.lattice.internal", "10.210.200.6"},
		{"10.210.1.3", "smtp.shop", "10.210.200.5"},

		// The routes that a limited user has added count only in their project.
		{"10.210.1.3", "api.example.org", "192.0.2.80"},
		{"10.210.1.3", "a.shop.example.org", "192.0.2.80"},
		{"10.210.1.6", "api.example.org", "forward"},
		{"10.210.1.6", "a.shop.example.org", "forward"},

		{"10.210.1.3", "x.apps.test", "192.0.2.80"},
		{"10.210.1.3", "a.b.apps.test AAAA", ""},
		{"10.210.1.3", "x.apps.test MX", "forward"},
		{"10.210.1.3", "shop.example.org", "192.0.2.80"},
		{"10.210.1.3", "shop.example.org MX", "forward"},
		{"10.210.1.3", "a.b.wild.example.org", "192.0.2.80"},
		{"10.210.1.3", "wild.example.org", "forward"},
		{"10.210.1.3", "mail.example.org", "forward"},
		{"10.210.1.3", "apps.test", "forward"},
		{"10.210.1.3", "example.com", "forward"},
		{"10.210.1.3", "10.1.210.10.in-addr.arpa PTR", "NXDOMAIN"},
		{"10.210.1.3", "1.1.168.192.in-addr.arpa PTR", "forward"},
		{"10.210.1.3", ".", "forward"},

		// Containers reach themselves by IPv4 only.
		{"10.210.1.3", "localhost", "127.0.0.1"},
		{"10.210.1.3", "localhost AAAA", ""},
		{"10.210.1.3", "x.Localhost", "127.0.0.1"},

		// The host sees everything, but its resolver may be the one we would ask.
		{"169.254.1.1", "db", "10.210.200.1"},
		{"127.0.0.1", "cache.shop", "10.210.200.4"},
		{"127.0.0.1", "example.com", "REFUSED"},
		{"192.0.2.7", "db", "silence"},
		{"192.0.2.7", "example.com", "silence"},
	} {
		name, kind, _ := strings.Cut(test.question, " ")
		q := new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.TypeA)
		if kind != "" {
			q.Question[0].Qtype = dns.StringToType[kind]
		}

		reply, ours := table.answer(netip.MustParseAddr(test.from), q)
		got := "forward"
		switch {
		case ours && reply == nil:
			got = "silence"
		case ours && reply.Rcode != dns.RcodeSuccess:
			got = dns.RcodeToString[reply.Rcode]
		case ours:
			got = addresses(reply)
		}
		if got != test.want {
			t.Errorf("%s asks for %s: got %q, want %q", test.from, test.question, got, test.want)
		}
	}
}

func addresses(m *dns.Msg) string {
	var ips []string
	for _, r := range m.Answer {
		if a, ok := r.(*dns.A); ok {
			ips = append(ips, a.A.String())
		}
	}
	slices.Sort(ips)
	return strings.Join(ips, " ")
}

// FuzzAnswer checks that no question stops the name server, and that answers are
// valid and fit.
func FuzzAnswer(f *testing.F) {
	for _, name := range []string{"db.", "instances.db.shop.", "x.apps.test.", "1.1.210.10.in-addr.arpa.", ".", `a\.b\000.`} {
		packed, err := new(dns.Msg).SetQuestion(name, dns.TypeA).SetEdns0(1232, false).Pack()
		check(f, err)
		f.Add(packed)
	}

	c := twoProjects()
	for i := range 1000 {
		c.Services[0].Instances = append(c.Services[0].Instances, cells.ServiceInstance{
			Index: i, IP: netip.AddrFrom4([4]byte{10, 210, byte(i >> 8), byte(i)}),
		})
	}

	table := &table{&c, newNames(&c), control.NameServer}
	f.Fuzz(func(t *testing.T, data []byte) {
		q := new(dns.Msg)
		if q.Unpack(data) != nil || len(q.Question) != 1 || q.Response { // the server itself rejects these
			return
		}

		for _, from := range []string{"10.210.1.2", "127.0.0.1"} {
			reply, ours := table.answer(netip.MustParseAddr(from), q)
			if !ours {
				continue
			}

			limit := sizeLimit(q, false)
			reply.Truncate(limit)
			packed, err := reply.Pack()
			if err == nil {
				err = new(dns.Msg).Unpack(packed)
			}
			if err != nil || len(packed) > limit {
				t.Fatalf("%v: %d bytes, want at most %d, error %v", q, len(packed), limit, err)
			}
		}
	})
}
