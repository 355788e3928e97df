//go:build linux

package network

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/cells"
	"lattice/test/tier"
)

// privateNetwork returns a private network without apps, and with 7443 as the
// control port.
func privateNetwork() cells.PrivateNetwork {
	return cells.PrivateNetwork{
		Range: prefixOf("10.128.0.0/10"), Subnet: prefixOf("10.128.1.0/24"),
		ControlPorts: []uint16{7443}, Nodes: []netip.Addr{netip.MustParseAddr(outsideIP)},
		Machines: []netip.Addr{netip.MustParseAddr(hostIP), netip.MustParseAddr(outsideIP)},
	}
}

// service returns an app with a virtual address that ends with the number.
func service(name string, number int, cs ...testContainer) cells.Service {
	s := cells.Service{App: name, Address: netip.AddrFrom4([4]byte{10, 191, 0, byte(number)})}
	for i, c := range cs {
		s.Instances = append(s.Instances, cells.ServiceInstance{Index: i, IP: c.attachment.IP})
	}
	return s
}

func at(s cells.Service) string { return s.Address.String() + ":8080" }

// newAppContainer attaches a container of an app, which serves port 8080 and
// echoes at port 7.
func newAppContainer(t testing.TB, n *Network, guid, appName string) testContainer {
	t.Helper()
	l, err := n.Reserve(guid, appName, []int{8080})
	check(t, err)
	c := newNode(t, guid, 0)
	check(t, n.Attach(context.Background(), l, c.pid))
	c.listen(":8080")
	_, err = c.ask("echo", ":7")
	check(t, err)
	return testContainer{c, l}
}

// refused fails the test unless the connection is refused.
func (c *node) refused(addr string) {
	c.t.Helper()
	if out, err := c.ask("dial", addr); err == nil || !strings.Contains(err.Error(), "refused") {
		c.t.Errorf("%s dials %s: got %q, %v; want it refused", c.name, addr, out, err)
	}
}

func TestProjects(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		outside := newOutside(t)
		outside.listen(":7443")
		dir := t.TempDir()
		n := newNetwork(t, Config{Dir: dir})
		early := newAppContainer(t, n, "early", "early") // before there is a private network
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		db1 := newAppContainer(t, n, "db1", "db")
		web1 := newAppContainer(t, n, "web1", "web")
		db2 := newAppContainer(t, n, "db2", "db.shop")
		web2 := newAppContainer(t, n, "web2", "web.shop")
		if db1.attachment.IP.String() != "10.128.1.2" {
			t.Errorf("container has address %v", db1.attachment.IP)
		}

		hostListens(t, ":7443")
		hostListens(t, ":80")
		db := service("db", 1, db1)
		shopDB := service("db.shop", 2, db2)
		web := service("web", 3, web1)
		old := service("early", 4, early)
		empty := service("empty", 5)
		p.Services = []cells.Service{db, shopDB, web, old, empty, service("web.shop", 6, web2)}
		check(t, n.SetPrivateNetwork(t.Context(), p))

		verify := func() {
			t.Helper()
			web1.reaches(at(db), "db1", web1.attachment.IP.String())
			web1.reaches(db1.direct(), "db1", web1.attachment.IP.String())
			web1.reaches(at(web), "web1", "10.128.1.1") // itself
			web1.reaches(at(old), "early", web1.attachment.IP.String())
			early.reaches(at(db), "db1", early.attachment.IP.String())
			web2.reaches(at(shopDB), "db2", web2.attachment.IP.String())
			web1.reaches(db1.at(hostIP), "db1", web1.attachment.IP.String())
			for _, addr := range []string{at(shopDB), db2.direct(), db2.at(hostIP), at(empty), "10.140.1.1:80",
				hostIP + ":7443", "10.128.1.1:7443", "169.254.1.1:7443", outsideIP + ":7443", "169.254.169.254:80"} {
				web1.refused(addr)
			}
			web2.refused(at(db))
			web2.refused(early.direct())

			web1.reaches(outsideIP+":80", "outside", hostIP)
			web1.reaches(hostIP+":80", "host", web1.attachment.IP.String())
			outside.reaches(db2.at(hostIP), "db2", outsideIP)
			for _, c := range []testContainer{early, db1, web1, db2, web2} {
				hostReaches(t, c.direct(), c.name, map[bool]string{true: "172.30.0.1", false: "10.128.1.1"}[c.name == "early"])
			}
			hostReaches(t, at(shopDB), "db2", "10.128.1.1")
			if out, err := dial(at(empty), 20*time.Second); err == nil || !strings.Contains(err.Error(), "refused") {
				t.Errorf("host dials an app without instances: %q, %v", out, err)
			}
		}
		verify()

		outside.ip("route add 10.128.0.0/10 via " + hostIP)
		outside.cannotReach(db1.direct())
		outside.cannotReach(at(db))
		outside.ip("addr add 10.140.1.1/32 dev lo")
		outside.ip("route replace 10.128.0.0/10 via " + hostIP + " src 10.140.1.1")
		outside.cannotReach(db1.direct())

		rules := run(t, "nft -a list ruleset")
		check(t, n.SetPrivateNetwork(t.Context(), p))
		check(t, n.Repair(t.Context()))
		if now := run(t, "nft -a list ruleset"); now != rules {
			t.Errorf("without a difference, the table changed from\n%s\nto\n%s", rules, now)
		}
		run(t, "nft flush ruleset")
		check(t, n.Repair(t.Context()))
		verify()

		// The process starts again, and the brain is away.
		check(t, n.Close())
		web1.reaches(at(db), "db1", web1.attachment.IP.String())
		n = newNetwork(t, Config{Dir: dir}, early.attachment, db1.attachment, web1.attachment, db2.attachment, web2.attachment)
		verify()

		// Host ports are for nodes only.
		p.Nodes = nil
		check(t, n.SetPrivateNetwork(t.Context(), p))
		outside.cannotReach(db2.at(hostIP))
		hostReaches(t, db2.at(hostIP), "db2", hostIP)
		p.Nodes = privateNetwork().Nodes
		check(t, n.SetPrivateNetwork(t.Context(), p))
		outside.reaches(db2.at(hostIP), "db2", outsideIP)

		p.Services = slices.Clone(p.Services)
		p.Services[1].Clients = []string{"default"}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web1.reaches(at(shopDB), "db2", web1.attachment.IP.String())
		web2.refused(at(db))
		web1.holds("tcp", db2.attachment.IP.String()+":7", "db2")
		p.Services = slices.Clone(p.Services)
		p.Services[1].Clients = nil
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web1.refused(at(shopDB))
		web1.lost("tcp", db2.attachment.IP.String()+":7")

		// A single app, which runs already.
		p.Services = slices.Clone(p.Services)
		p.Services[1].Clients = []string{"web.default"}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		check(t, n.checkTable())
		web1.reaches(at(shopDB), "db2", web1.attachment.IP.String())
		web1.reaches(at(db), "db1", web1.attachment.IP.String())
		db1.refused(at(shopDB))
		web1.holds("tcp", db2.attachment.IP.String()+":7", "db2")

		// It goes on by a shared network, which connects both ways.
		p.Services = slices.Clone(p.Services)
		p.Services[1].Clients = nil
		p.Services[1].Networks = []string{"proxy"}
		p.Services[2].Networks = []string{"proxy"}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		check(t, n.checkTable())
		web1.reaches(at(shopDB), "db2", web1.attachment.IP.String())
		web1.stillHolds("tcp", db2.attachment.IP.String()+":7", "db2")
		db2.reaches(at(web), "web1", db2.attachment.IP.String())
		db1.refused(at(shopDB))
		web2.refused(at(web))
		web2.reaches(at(shopDB), "db2", web2.attachment.IP.String())
		p.Services = slices.Clone(p.Services)
		p.Services[2].Networks = nil
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web1.refused(at(shopDB))
		web1.lost("tcp", db2.attachment.IP.String()+":7")
	})
}

// hostListens is node.listen for the host itself.
func hostListens(t testing.TB, addr string) {
	t.Helper()
	check(t, serve("host", addr))
}

// holds opens a connection that stays open, and checks who answers.
func (c *node) holds(network, addr, server string) {
	c.t.Helper()
	_, err := c.ask("hold", network+" "+addr)
	check(c.t, err)
	c.stillHolds(network, addr, server)
}

func (c *node) stillHolds(network, addr string, servers ...string) {
	c.t.Helper()
	if out, err := c.ask("use", network+" "+addr); !slices.Contains(servers, out) {
		c.t.Errorf("%s uses its %s connection to %s: got %q, %v; want %q", c.name, network, addr, out, err, servers)
	}
}

// lost fails the test unless the connection was reset.
func (c *node) lost(network, addr string) {
	c.t.Helper()
	if out, err := c.ask("use", network+" "+addr); err == nil || !strings.Contains(err.Error(), "reset") {
		c.t.Errorf("%s uses its %s connection to %s: got %q, %v; want a reset", c.name, network, addr, out, err)
	}
}

func TestInstancesComeAndGo(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		client := newAppContainer(t, n, "client", "client")

		var cs []testContainer
		for i := range 3 {
			cs = append(cs, newAppContainer(t, n, fmt.Sprint("db", i), "db"))
		}

		set := func(change func(*cells.Service)) {
			t.Helper()
			db := service("db", 1, cs...)
			change(&db)
			p.Services = []cells.Service{db}
			check(t, n.SetPrivateNetwork(t.Context(), p))
		}

		const db, echo = "10.191.0.1:8080", "10.191.0.1:7"
		who := func() map[string]int {
			t.Helper()
			got := map[string]int{}
			for range 60 {
				out, err := client.ask("dial", db)
				check(t, err)
				got[strings.Fields(out)[0]]++
			}
			return got
		}

		// A UDP client that is there first finds the app as soon as it is up.
		_, err := client.ask("hold", "udp "+echo)
		check(t, err)
		if out, err := client.ask("try-use", "udp "+echo); err == nil {
			t.Errorf("got %q without an instance", out)
		}
		set(func(s *cells.Service) { s.Instances = s.Instances[:1] })
		client.stillHolds("udp", echo, "db0")
		client.holds("tcp", echo, "db0")

		set(func(*cells.Service) {})
		if got := who(); len(got) != 3 || got["db0"] < 5 || got["db1"] < 5 || got["db2"] < 5 {
			t.Errorf("60 connections went to %v", got)
		}
		set(func(s *cells.Service) { s.Instances[0].Unready = true })
		if got := who(); len(got) != 2 || got["db0"] > 0 {
			t.Errorf("60 connections without the first instance went to %v", got)
		}
		client.stillHolds("tcp", echo, "db0")
		client.stillHolds("udp", echo, "db0")

		check(t, n.Release(t.Context(), "db0")) // without a last word, as when its machine dies
		set(func(s *cells.Service) { s.Instances = s.Instances[1:] })
		client.lost("tcp", echo)
		client.stillHolds("udp", echo, "db1", "db2")

		set(func(s *cells.Service) { s.Instances = nil })
		client.refused(db)
		rules := run(t, "nft list ruleset")
		if strings.Contains(rules, "10.191.0.1") {
			t.Errorf("an app without instances is still in the table:\n%s", rules)
		}
		check(t, n.checkTable())
	})
}

// Addresses that users have chosen reach apps of the same project only.
func TestChosenAddresses(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		dir := t.TempDir()
		n := newNetwork(t, Config{Dir: dir})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		db := newAppContainer(t, n, "db", "db.shop")
		db2 := newAppContainer(t, n, "db2", "db.shop")
		web := newAppContainer(t, n, "web", "web.shop")
		blog := newAppContainer(t, n, "blog", "db.blog")
		other := newAppContainer(t, n, "other", "web.blog")
		shop := service("db.shop", 1, db)
		same := service("db.blog", 2, blog)
		chosen := []netip.Addr{netip.MustParseAddr("172.20.0.3")}
		shop.Addresses = chosen
		same.Addresses = chosen
		p.Services = []cells.Service{shop, same}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		const at = "172.20.0.3:8080"
		web.reaches(at, "db", web.attachment.IP.String())
		db.reaches(at, "db", "10.128.1.1") // itself
		other.reaches(at, "blog", other.attachment.IP.String())
		late := newAppContainer(t, n, "late", "late.shop")
		late.reaches(at, "db", late.attachment.IP.String())

		p.Services = []cells.Service{service("db.shop", 1, db2), same}
		p.Services[0].Addresses = chosen
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web.reaches(at, "db2", web.attachment.IP.String())
		check(t, n.checkTable())
		check(t, n.Close())
		n = newNetwork(t, Config{Dir: dir}, db.attachment, db2.attachment, web.attachment, blog.attachment, other.attachment, late.attachment)
		web.reaches(at, "db2", web.attachment.IP.String())

		p.Services[0].Instances = nil
		p.Services = slices.Clone(p.Services)
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web.refused(at)
		check(t, n.checkTable())
	})
}

// An instance of two apps, one of which uses the network of the other, stays reachable when one goes.
func TestAppsShareANetwork(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		n := newNetwork(t, Config{})
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		vpn := newAppContainer(t, n, "vpn", "vpn")
		web := newAppContainer(t, n, "web", "web")
		far := cells.Service{
			App: "far", Address: netip.MustParseAddr("10.191.0.9"), Instances: []cells.ServiceInstance{{IP: netip.MustParseAddr("10.129.0.5")}},
		}
		guest := far
		guest.App = "guest"
		guest.Address = netip.MustParseAddr("10.191.0.8")
		p.Services = []cells.Service{service("vpn", 1, vpn), service("torrent", 2, vpn), far, guest}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web.reaches("10.191.0.1:8080", "vpn", web.attachment.IP.String())
		web.reaches("10.191.0.2:8080", "vpn", web.attachment.IP.String())
		p.Services = []cells.Service{p.Services[0], far}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web.reaches("10.191.0.1:8080", "vpn", web.attachment.IP.String())
		web.refused("10.191.0.2:8080")
		check(t, n.checkTable())

		// What VPN clients look for.
		if routes := run(t, fmt.Sprintf("nsenter -t %d -n ip route", web.pid)); !strings.Contains(routes, "10.128.0.0/10 dev eth0 scope link") {
			t.Errorf("no local network among the routes of a container:\n%s", routes)
		}
	})
}

func TestHostPortsOpenAndClose(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		outside := newOutside(t)
		dir := t.TempDir()
		n := newNetwork(t, Config{Dir: dir})
		early := newAppContainer(t, n, "early", "early") // before there is a private network
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		web := newAppContainer(t, n, "web", "web")
		l, err := n.Reserve("echo", "echo", []int{7})
		check(t, err)
		echo := testContainer{newNode(t, "echo", 0), l}
		check(t, n.Attach(t.Context(), l, echo.pid))
		_, err = echo.ask("echo", ":7")
		check(t, err)
		outside.holds("tcp", echo.at(hostIP), "echo")

		p.NoHostPorts = true
		check(t, n.SetPrivateNetwork(t.Context(), p))
		late := newAppContainer(t, n, "late", "late")
		closed := func() {
			t.Helper()
			for _, c := range []testContainer{web, late} {
				outside.cannotReach(c.at(hostIP))
				if out, err := dial(c.at("127.0.0.1"), 20*time.Second); err == nil || !strings.Contains(err.Error(), "refused") {
					t.Errorf("the host port of %s answers on loopback: %q, %v", c.name, out, err)
				}
				hostReaches(t, c.direct(), c.name, "10.128.1.1")
			}

			outside.reaches(early.at(hostIP), "early", outsideIP) // its address works on this host only
			outside.stillHolds("tcp", echo.at(hostIP), "echo")
			check(t, n.checkTable())
		}

		closed()
		check(t, n.Close())
		n = newNetwork(t, Config{Dir: dir}, early.attachment, web.attachment, echo.attachment, late.attachment)
		closed()

		p.NoHostPorts = false
		check(t, n.SetPrivateNetwork(t.Context(), p))
		for _, c := range []testContainer{early, web, late} {
			outside.reaches(c.at(hostIP), c.name, outsideIP)
			hostReaches(t, c.at("127.0.0.1"), c.name, map[bool]string{true: "172.30.0.1", false: "10.128.1.1"}[c.name == "early"])
		}
		check(t, n.Release(t.Context(), "late"))
		check(t, n.SetPrivateNetwork(t.Context(), p))
		outside.cannotReach(late.at(hostIP))
	})
}

func TestPrivateNetworkBesideAnotherFirewall(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		newOutside(t)
		run(t, "iptables -P FORWARD DROP")
		n := newNetwork(t, Config{})
		check(t, n.SetForwardBlocked(true))
		check(t, n.SetPrivateNetwork(t.Context(), privateNetwork()))
		a := newAppContainer(t, n, "a", "a")
		b := newAppContainer(t, n, "b", "b")
		other := newAppContainer(t, n, "other", "b.shop")
		hostReaches(t, b.at(hostIP), "b", "10.128.1.1") // through the proxy, which would hide who a container is
		a.refused(b.at(hostIP))
		a.refused(other.at(hostIP))
		run(t, "iptables -A FORWARD -i lat-+ -j ACCEPT")
		check(t, n.SetForwardBlocked(false))
		a.reaches(b.direct(), "b", a.attachment.IP.String())
		a.refused(other.direct())
	})
}

// The other host stands for another cell and a container there; a plain link
// takes the place of the tunnel.
func TestAppsOnAnotherCell(t *testing.T) {
	tier.Integration(t)
	onHost(t, func(t *testing.T) {
		const farIP = "10.129.0.5"
		peer := newOutside(t)
		peer.listen(":8080")
		peer.ip("addr add " + farIP + "/32 dev lo")
		peer.ip("route add 10.128.1.0/24 via " + hostIP + " src " + farIP)
		n := newNetwork(t, Config{})
		n.SetMTU(1320)
		p := privateNetwork()
		check(t, n.SetPrivateNetwork(t.Context(), p))
		a := newAppContainer(t, n, "a", "a")
		other := newAppContainer(t, n, "other", "a.shop")
		far := service("far", 1)
		far.Instances = []cells.ServiceInstance{{IP: netip.MustParseAddr(farIP)}}
		p.Services = []cells.Service{far, service("a", 2, a)}
		check(t, n.SetPrivateNetwork(t.Context(), p))
		a.refused(at(far)) // and nothing leaves the host by the default route

		ip(t, "route add 10.129.0.0/24 via "+outsideIP+" src 10.128.1.1")
		a.reaches(at(far), "outside", a.attachment.IP.String())
		a.reaches(farIP+":8080", "outside", a.attachment.IP.String())
		other.refused(at(far))
		other.refused(farIP + ":8080")
		hostReaches(t, at(far), "outside", "10.128.1.1")
		peer.reaches(a.direct(), "a", farIP)
		if link := run(t, "ip link show "+n.linkName(a.attachment.IP)); !strings.Contains(link, "mtu 1320 ") {
			t.Errorf("MTU is not as set: %s", link)
		}
	})
}
