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
	"lattice/test/needs"
	"lattice/test/tier"
)

// lookups returns the programs with which containers look up names.
func lookups(t *testing.T) map[string][]string {
	needs.Programs(t, "musl-gcc")
	musl := filepath.Join(t.TempDir(), "lookup")
	if out, err := exec.Command("musl-gcc", "-static", "-o", musl, "testdata/lookup.c").CombinedOutput(); err != nil {
		t.Fatalf("musl-gcc: %v: %s", err, out)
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
	tier.Integration(t)
	programs := lookups(t)
	cell := newMachine(t, "")
	c := twoProjects()
	for i := range 40 { // more than fit without TCP
		c.Services[1].Instances = append(c.Services[1].Instances, cells.ServiceInstance{
			Index: i, IP: netip.AddrFrom4([4]byte{10, 210, 3, byte(i + 1)}),
		})
	}

	cell.start(c) // before there is any container, and so no address to listen on
	web := cell.addContainer("10.210.1.2")
	shop := cell.addContainer("10.210.1.3")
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
			n = 0
			r.Rcode = dns.RcodeNameError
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
	tier.Integration(t)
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
	tier.Integration(t)
	programs := lookups(t)
	cell := newMachine(t, "")
	cell.serveDNS("127.0.0.1:53", "198.51.100.1")
	c := twoProjects()
	self := netip.MustParseAddr("10.210.1.2")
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
	ownSearch.OwnSearch = map[netip.Addr]bool{self: true}
	noEgress.NoEgress = map[string]bool{"task": true}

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
	tier.Integration(t)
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
	tier.Integration(t)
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
