package main

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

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

// lookups returns the programs with which containers look up names.
func lookups(t *testing.T) map[string][]string {
	musl := filepath.Join(t.TempDir(), "lookup")
	if out, err := exec.Command("musl-gcc", "-static", "-o", musl, "testdata/lookup.c").CombinedOutput(); err != nil {
		t.Skipf("musl-gcc (make test-deps installs it): %v: %s", err, out)
	}
	self, err := os.Executable()
	check(t, err)
	return map[string][]string{"glibc": {"getent", "ahosts"}, "musl": {musl}, "Go": {"sh", "-c", lookupEnv + `="$1" exec ` + self, "sh"}}
}

// lookup returns the addresses that a program on the machine finds.
func (m machine) lookup(program []string, name string) string {
	out, err := m.command(append(program, name)...).Output()
	if err != nil {
		return ""
	}
	var ips []string
	for line := range strings.Lines(string(out)) {
		ips = append(ips, strings.Fields(line)[0])
	}
	slices.Sort(ips)
	return strings.Join(slices.Compact(ips), " ")
}

func TestContainersFindNames(t *testing.T) {
	programs := lookups(t)
	cell := newMachine(t, "")
	c := twoProjects()
	for i := range 40 { // more than fit without TCP
		c.Services[1].Instances = append(c.Services[1].Instances, cells.ServiceInstance{
			Index: i, IP: netip.AddrFrom4([4]byte{10, 210, 3, byte(i + 1)}),
		})
	}
	cell.start(c) // before there is any container, and so no address to listen on
	web, shop := cell.addContainer("10.210.1.2"), cell.addContainer("10.210.1.3")
	for program, args := range programs {
		for _, test := range []struct {
			from       machine
			name, want string
		}{
			{web, "db", "10.210.200.1"},
			{web, "db.shop", "10.210.200.3"},
			{web, "db.shop.lattice.internal", "10.210.200.3"},
			{web, "My_Web", "10.210.200.2"},
			{web, "instances.db", "10.210.1.10 10.210.2.12"},
			{web, "nothing", ""},
			{shop, "db", "10.210.200.3"},
			{shop, "x.apps.test", "192.0.2.80"},
		} {
			began := time.Now()
			if got := test.from.lookup(args, test.name); got != test.want {
				t.Errorf("%s: %s is %q, want %q", program, test.name, got, test.want)
			}
			if took := time.Since(began); took > 4*time.Second {
				t.Errorf("%s: %s took %v: the program must have asked again", program, test.name, took)
			}
		}
		many := len(strings.Fields(web.lookup(args, "instances.web")))
		if want := 40; many != want && (program != "musl" || many == 0) { // old ones have no TCP
			t.Errorf("%s finds %d instances, want %d", program, many, want)
		}
	}
}

// serveDNS is a resolver on the machine that knows one address, and has a long
// answer for names that begin with "many". Of those that begin with "nas" or "db", it only knows those in lan.
func (m machine) serveDNS(at, ip string) {
	m.t.Helper()
	handler := dns.HandlerFunc(func(w dns.ResponseWriter, q *dns.Msg) {
		r := new(dns.Msg).SetReply(q)
		n := 1
		if strings.HasPrefix(q.Question[0].Name, "many") {
			n = 200
		}
		if name := q.Question[0].Name; (strings.HasPrefix(name, "nas") || strings.HasPrefix(name, "db")) && !strings.HasSuffix(name, ".lan.") {
			n, r.Rcode = 0, dns.RcodeNameError
		}
		for i := range n {
			head := dns.RR_Header{Name: q.Question[0].Name, Rrtype: q.Question[0].Qtype, Class: dns.ClassINET}
			switch head.Rrtype {
			case dns.TypeA:
				a := net.ParseIP(ip).To4()
				a[3] += byte(i)
				r.Answer = append(r.Answer, &dns.A{Hdr: head, A: a})
			case dns.TypeAAAA: // containers can't use it
				r.Answer = append(r.Answer, &dns.AAAA{Hdr: head, AAAA: net.ParseIP("2001:db8::1")})
			}
		}
		if w.RemoteAddr().Network() == "udp" {
			r.Truncate(sizeLimit(q, false))
		}
		_ = w.WriteMsg(r)
	})
	m.do(func() {
		pc, err := net.ListenPacket("udp", at)
		if err != nil {
			m.t.Error(err)
			return
		}
		ln, err := net.Listen("tcp", at)
		if err != nil {
			m.t.Error(err)
			return
		}
		for _, s := range []*dns.Server{{PacketConn: pc, Handler: handler}, {Listener: ln, Handler: handler}} {
			go s.ActivateAndServe()
			m.t.Cleanup(func() { check(m.t, s.ShutdownContext(context.Background())) })
		}
	})
}

func TestForwardsToTheHostsResolver(t *testing.T) {
	programs := lookups(t)
	cell := newMachine(t, "")
	cell.ip("link add uplink type veth peer name network",
		"link set uplink up", "link set network up", "addr add fe80::53/64 dev uplink nodad", "addr add 192.0.2.1/24 dev uplink")
	cell.serveDNS("127.0.0.1:53", "198.51.100.1")
	cell.serveDNS("[fe80::53%uplink]:53", "198.51.100.2")
	cell.serveDNS("192.0.2.1:53", "198.51.100.2")
	cell.serveDNS("127.0.0.9:53", "10.210.1.2")
	c := twoProjects()
	c.ResolvConf = filepath.Join(t.TempDir(), "resolv.conf")
	process := cell.start(c)
	box := cell.addContainer("10.210.1.2")
	for _, test := range []struct{ about, resolvConf, want string }{
		{"no file", "", "198.51.100.1"},
		{"no nameserver", "search example.com\n", "198.51.100.1"},
		{"localhost", "nameserver 127.0.0.1\n", "198.51.100.1"},
		{"IPv6 with a zone", "nameserver fe80::53%uplink\n", "198.51.100.2"},
		{"the first one is down", "nameserver 127.0.0.2\nnameserver fe80::53%uplink\n", "198.51.100.2"},
		{"the first one is silent", "nameserver 192.0.2.9\nnameserver fe80::53%uplink\n", "198.51.100.2"},
		{"ourselves", "nameserver 169.254.1.1\nnameserver fe80::53%uplink\n", "198.51.100.2"},
		{"an address of the cluster", "nameserver 127.0.0.9\n", ""},
	} {
		if test.resolvConf != "" { // replaced, as most programs do
			writeFile(t, c.ResolvConf+".new", test.resolvConf)
			check(t, os.Rename(c.ResolvConf+".new", c.ResolvConf))
		}
		for program, args := range programs {
			if got := box.lookup(args, "example.com"); got != test.want {
				t.Errorf("%s: %s finds %q, want %q", test.about, program, got, test.want)
			}
		}
	}
	writeFile(t, c.ResolvConf, "nameserver 127.0.0.1\n")
	c.Servers = map[netip.Addr][]string{netip.MustParseAddr("10.210.1.2"): {"192.0.2.1"}}
	if _, err := process.Apply(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	if got := box.lookup(programs["glibc"], "example.com"); got != "198.51.100.2" {
		t.Errorf("a container with its own server finds %q", got)
	}
	if n := len(strings.Fields(box.lookup(programs["glibc"], "many.example.com"))); n != 200 {
		t.Errorf("found %d addresses, want 200, by TCP", n)
	}
}

func TestSearchesTheHostsDomains(t *testing.T) {
	programs := lookups(t)
	cell := newMachine(t, "")
	cell.serveDNS("127.0.0.1:53", "198.51.100.1")
	c, self := twoProjects(), netip.MustParseAddr("10.210.1.2")
	c.ResolvConf = filepath.Join(t.TempDir(), "resolv.conf")
	process := cell.start(c)
	box := cell.addContainer(self.String())
	for _, test := range []struct{ search, name, want string }{
		{"search .", "nas", ""},
		{"search example.com lan", "nas", "198.51.100.1"},
		{"domain lan.", "nas.attic", "198.51.100.1"},
		{"search lan", "db", "10.210.200.1"},         // apps come first
		{"search lan", "db.wiki", ""},                // also those that it may not see
		{"search lan", "nas.x.lattice.internal", ""}, // ours
		{"search example.com", "nas", ""},
	} {
		writeFile(t, c.ResolvConf+".new", "nameserver 127.0.0.1\n"+test.search+"\n")
		check(t, os.Rename(c.ResolvConf+".new", c.ResolvConf))
		for program, args := range programs {
			if got := box.lookup(args, test.name); got != test.want {
				t.Errorf("with %q, %s finds %s at %q, want %q", test.search, program, test.name, got, test.want)
			}
		}
	}
	writeFile(t, c.ResolvConf, "nameserver 127.0.0.1\nsearch lan\n")
	ownSearch, noEgress := c, c
	ownSearch.OwnSearch, noEgress.NoEgress = map[netip.Addr]bool{self: true}, map[string]bool{"task": true}
	for with, c := range map[string]control.Config{"its own search domains": ownSearch, "no egress": noEgress} {
		_, err := process.Apply(t.Context(), c)
		check(t, err)
		if got := box.lookup(programs["glibc"], "nas"); got != "" {
			t.Errorf("a container with %s finds %q", with, got)
		}
	}
}

// No question is lost while another version takes over, and a crash is over
// soon.
func TestOutlivesUpgradeAndCrash(t *testing.T) {
	cell := newMachine(t, "")
	c := twoProjects()
	p := cell.start(c)
	box := cell.addContainer("10.210.1.2")
	ask := func() error {
		var conn net.Conn
		var err error
		box.do(func() { conn, err = net.Dial("udp", "169.254.1.1:53") })
		if err != nil {
			return err
		}
		defer conn.Close()
		r, _, err := new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion("db.", dns.TypeA), &dns.Conn{Conn: conn})
		if err == nil && addresses(r) != "10.210.200.1" {
			err = fmt.Errorf("got %v", r)
		}
		return err
	}
	check(t, ask())

	ctx, stop := context.WithCancel(t.Context())
	asked := make(chan int)
	go func() {
		n := 0
		for ; ctx.Err() == nil; n++ {
			if err := ask(); err != nil {
				t.Error("a question was lost: ", err)
			}
		}
		asked <- n
	}()
	for range 2 {
		p.Program = copyProgram(t, p.Program)
		_, err := p.Status(t.Context())
		check(t, err)
	}
	stop()
	t.Logf("%d questions during two upgrades", <-asked)

	ctx, stop = context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		cell.do(func() { check(t, p.Run(ctx)) })
	}()
	kill(t, p.Program)
	eventually(t, "it answers again after a crash", func() bool { return ask() == nil })
	stop()
	<-ended
	check(t, ask())
}

// The second of two installations on a machine gets no port, and says so.
func TestNameServerWithoutPort(t *testing.T) {
	cell := newMachine(t, "")
	first := cell.start(twoProjects())
	second := &control.Process{Program: first.Program, Dir: t.TempDir(), Log: first.Log}
	t.Cleanup(func() { check(t, control.Stop(context.Background(), second.Dir)) })
	cell.do(func() {
		if s, err := first.Status(t.Context()); err != nil || !s.Names {
			t.Errorf("first: %+v, %v", s, err)
		}
		if s, err := second.Apply(t.Context(), twoProjects()); err == nil || s.Names || s.Error == "" {
			t.Errorf("second: %+v, %v", s, err)
		}
	})
}
