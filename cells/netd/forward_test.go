package main

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"lattice/app"
	"lattice/cells/netd/control"
	"lattice/test/tier"
)

// The name server has the rights of the host, and must not lend them to a container.
func TestOwnServersFollowTheRules(t *testing.T) {
	web := netip.MustParseAddr("10.210.1.6")
	for _, test := range []struct{ server, egress, want string }{
		{"192.0.2.53", "", "192.0.2.53:53 [udp tcp]"},
		{"192.0.2.53", "192.0.2.0/24:53/udp", "192.0.2.53:53 [udp]"},
		{"192.0.2.53", "public:443", ""},
		{"2001:db8::53", "public:443", ""},
		{"10.210.200.1", "public:443", "10.210.200.1:53 [udp tcp]"}, // of its project
		{"10.210.2.12", "", "10.210.2.12:53 [udp tcp]"},
		{"10.210.200.5", "", "10.210.200.5:53 [udp tcp]"}, // connected
		{"10.210.200.6", "", "10.210.200.6:53 [udp tcp]"}, // in a shared network
		{"10.210.200.7", "", "10.210.200.7:53 [tcp]"},     // connected for one port
		{"10.210.200.4", "", ""},                          // of another project
		{"::ffff:10.210.200.4", "", ""},
		{"10.210.1.1", "", ""}, // the cell
		{"169.254.169.254", "", ""},
		{"fe80::53%eth0", "", ""},
		{"0.0.0.0", "", ""},
		{"127.0.0.53", "", "10.210.1.6:53 [udp tcp]"}, // the container itself
	} {
		c := twoProjects()
		c.Services[6].PortClients = app.ParseClients([]string{"web.default:53/tcp", "web.default:54/udp"})
		c.Servers = map[netip.Addr][]string{web: {test.server}}

		if test.egress != "" {
			rule, err := app.ParseEgressRule(test.egress)
			check(t, err)
			c.Egress = map[string]app.Egress{app.DefaultProject: {Allow: []app.EgressRule{rule}}}
		}

		table := &table{config: &c}
		servers, _ := table.ownServers(web)
		if got := strings.Trim(fmt.Sprint(servers), "[{}]"); got != strings.TrimSuffix(test.want, "]") {
			t.Errorf("%s with the rule %q: got %v, want %s", test.server, test.egress, servers, test.want)
		}
		if test.want != "" {
			continue
		}
		if reply := new(forwarder).forward(table, web, new(dns.Msg).SetQuestion("example.com.", dns.TypeA)); reply.Rcode != dns.RcodeRefused {
			t.Errorf("%s: got %v, want it refused", test.server, reply)
		}
	}
}

func TestNoProjectTakesTheNameServer(t *testing.T) {
	var q quota
	var taken []owner
	takeAll := func(project string, number byte) (count int) {
		for container := range byte(20) {
			for o := (owner{netip.AddrFrom4([4]byte{10, 0, number, container}), project}); q.take(o); count++ {
				taken = append(taken, o)
			}
		}
		return count
	}

	for i, want := range []int{maxPerProject, maxPerProject, maxPerProject, maxPerProject, minPerProject, minPerProject} {
		if got := takeAll(fmt.Sprint("project", i), byte(i)); got != want {
			t.Errorf("project %d got %d questions, want %d", i, got, want)
		}
	}

	for _, o := range taken {
		q.release(o)
	}
	if q.total+len(q.containers)+len(q.projects) > 0 {
		t.Errorf("%d questions are left: %v, %v", q.total, q.containers, q.projects)
	}
}

func TestNoOutsideNamesWithoutEgress(t *testing.T) {
	c := twoProjects()
	web := netip.MustParseAddr("10.210.1.6")
	c.NoEgress = map[string]bool{"web": true}

	table := &table{config: &c}
	if reply := new(forwarder).forward(table, web, new(dns.Msg).SetQuestion("example.com.", dns.TypeA)); reply.Rcode != dns.RcodeRefused {
		t.Errorf("got %v, want it refused", reply)
	}

	c.Servers = map[netip.Addr][]string{web: {"192.0.2.53", "10.210.200.1"}}
	if servers, _ := table.ownServers(web); len(servers) != 1 || servers[0].address != "10.210.200.1:53" {
		t.Errorf("got the servers %v, want only the app of its project", servers)
	}
}

func TestForwardsAreLimitedForEachProject(t *testing.T) {
	var q quota
	count := func(project string, now time.Time) (n int) {
		for n < 10*forwardsBurst && q.mayForward(owner{project: project}, now) {
			n++
		}
		return n
	}

	now := time.Now()
	got := [3]int{count("shop", now), count("bank", now), count("shop", now.Add(time.Second))}
	if want := [3]int{forwardsBurst, forwardsBurst, forwardsPerSecond}; got != want {
		t.Errorf("got %v questions, want %v", got, want)
	}
}

// The resolver answers nothing before it has all questions of the burst, so they are all open at once.
func TestBurstsAreAnsweredAndDropsCounted(t *testing.T) {
	tier.Integration(t)
	const burst = 2 * 200
	cell := newMachine(t, "")
	c := twoProjects()
	c.ResolvConf = filepath.Join(t.TempDir(), "none") // so it is localhost
	process := cell.start(c)
	box := cell.addContainer("10.210.1.2")
	var resolver, client net.PacketConn
	var err error
	cell.do(func() { resolver, err = net.ListenPacket("udp", "127.0.0.1:53") })
	check(t, err)
	box.do(func() { client, err = net.ListenPacket("udp4", ":0") })
	check(t, err)

	for _, conn := range []net.PacketConn{resolver, client} {
		defer conn.Close()
		check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		check(t, onDescriptor(conn.(*net.UDPConn), func(fd int) error {
			return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBuffer)
		}))
	}

	send := func(conn net.PacketConn, m *dns.Msg, to net.Addr) {
		packet, err := m.Pack()
		check(t, err)
		_, err = conn.WriteTo(packet, to)
		check(t, err)
	}

	receive := func(conn net.PacketConn) (*dns.Msg, net.Addr) {
		packet := make([]byte, udpSize)
		m := new(dns.Msg)
		n, from, err := conn.ReadFrom(packet)
		check(t, err)
		check(t, m.Unpack(packet[:n]))
		return m, from
	}

	ask := func(count int, name func(int) string) {
		for i := range count {
			send(client, new(dns.Msg).SetQuestion(name(i), dns.TypeA), &net.UDPAddr{IP: control.NameServer.AsSlice(), Port: 53})
		}
	}
	outside := func(i int) string { return fmt.Sprintf("%d.example.com.", i) }

	ask(burst, outside)
	ask(burst, func(int) string { return "db." })
	answers := map[string]func(){}
	for len(answers) < burst {
		q, from := receive(resolver)
		answers[q.Question[0].Name] = func() { send(resolver, new(dns.Msg).SetReply(q), from) }
	}

	for _, answer := range answers {
		answer()
	}
	for range 2 * burst {
		receive(client)
	}

	dropped := func() uint64 {
		status, err := process.Status(t.Context())
		check(t, err)
		return status.Dropped[netip.MustParseAddr("10.210.1.2")]
	}

	if n := dropped(); n > 0 {
		t.Errorf("%d questions were dropped", n)
	}

	ask(2*maxPerContainer, outside)
	eventually(t, "drops are counted", func() bool { return dropped() > 0 })
}
