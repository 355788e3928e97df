package l4proxy

import (
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/router/connlimit"
	"lattice/test/porttest"
)

// startUDPServer answers each packet with name and the packet. It returns its port.
func startUDPServer(t *testing.T, at, name string) int {
	t.Helper()
	conn, err := net.ListenPacket("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })

	go func() {
		b := make([]byte, maxPacketBytes)
		for {
			n, from, err := conn.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(append([]byte(name+" "), b[:n]...), from)
		}
	}()
	return conn.LocalAddr().(*net.UDPAddr).Port
}

// udpApp returns an app "dns" with a route and an instance at each address.
func udpApp(r app.PortRoute, addrs ...string) *app.Status {
	s := &app.Status{App: app.App{Name: "dns", Routing: app.Routing{PortRoutes: []app.PortRoute{r}}}}
	for i, ip := range addrs {
		s.Instances = append(s.Instances, app.Instance{
			App: "dns", Index: i, GUID: "g" + strconv.Itoa(i), State: app.Running, Cell: "here", IP: ip,
		})
	}
	return s
}

// startUDPProxy runs a Proxy that listens on all the given addresses of this machine.
func startUDPProxy(t *testing.T, all ...string) *Proxy {
	t.Helper()
	p := New(Config{Local: func(cell string) bool { return cell == "here" }})
	p.localAddresses = func() ([]netip.Addr, error) {
		var ips []netip.Addr
		for _, a := range all {
			ips = append(ips, netip.MustParseAddr(a))
		}
		return ips, nil
	}
	runTCPProxy(t, p)
	return p
}

// ask sends a packet until there is an answer: before the route listens, packets are lost.
// It skips late answers to other questions.
func ask(t *testing.T, conn net.Conn, question string) (answer string) {
	t.Helper()
	b := make([]byte, maxPacketBytes)
	waitUntil(t, "there is an answer to "+question, func() bool {
		_, _ = conn.Write([]byte(question))
		_ = conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		for {
			n, err := conn.Read(b)
			if answer = string(b[:n]); err != nil || strings.HasSuffix(answer, " "+question) {
				return err == nil
			}
		}
	})
	return answer
}

func dialUDP(t *testing.T, to string, port int) *net.UDPConn {
	t.Helper()
	conn, err := net.Dial("udp", net.JoinHostPort(to, strconv.Itoa(port)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn.(*net.UDPConn)
}

// TestUDP checks that clients are spread over the instances and stay with theirs, that the
// answer comes from the address that was asked, and that clients move on when an instance ends.
func TestUDP(t *testing.T) {
	port := startUDPServer(t, "127.0.7.1:0", "a")
	startUDPServer(t, netip.AddrPortFrom(netip.MustParseAddr("127.0.7.2"), uint16(port)).String(), "b")
	r := app.PortRoute{ExternalPort: porttest.Reserve(t), Port: port, Protocol: app.UDP}
	p := startUDPProxy(t, "127.0.7.3", "127.0.7.4")
	both := udpApp(r, "127.0.7.1", "127.0.7.2")
	p.Set(both)

	answers := map[string][]*net.UDPConn{}
	for i := range 40 {
		conn := dialUDP(t, []string{"127.0.7.3", "127.0.7.4"}[i%2], r.ExternalPort) // a connected socket only hears the address it asks
		first := ask(t, conn, "x")
		answers[first] = append(answers[first], conn)
		if again := ask(t, conn, "x"); again != first {
			t.Errorf("the client's instance changed: %s, then %s", first, again)
		}
	}

	if len(answers["a x"]) == 0 || len(answers["b x"]) == 0 || len(answers) != 2 {
		t.Fatalf("%d clients went to a and %d to b", len(answers["a x"]), len(answers["b x"]))
	}
	if s := p.RouteStatuses(); len(s) != 1 || s[0].Connections.Open != 40 || s[0].Connections.Sent < 80*3 || s[0].Protocol != app.UDP {
		t.Errorf("got %+v", s)
	}
	if n := p.OpenRequests("g0").Total(); n != 0 {
		t.Errorf("a drain would wait for %d clients, which never say goodbye", n)
	}

	both.Instances[0].State = app.Crashed
	p.Set(both)
	if got := ask(t, answers["a x"][0], "y"); got != "b y" {
		t.Errorf("after the end of its instance a client got %q", got)
	}
	p.Remove("dns")
	waitUntil(t, "all sessions have ended", func() bool { return len(p.Counts()) == 0 })
}

// TestUDPRefused checks that the packets of a client go to another instance if the port of
// the first is closed.
func TestUDPRefused(t *testing.T) {
	port := startUDPServer(t, "127.0.7.5:0", "a")
	r := app.PortRoute{ExternalPort: porttest.Reserve(t), Port: port, Protocol: app.UDP}
	p := startUDPProxy(t, "127.0.7.6")
	p.Set(udpApp(r, "127.0.7.7", "127.0.7.5", "127.0.7.8"))
	for range 8 {
		if got := ask(t, dialUDP(t, "127.0.7.6", r.ExternalPort), "x"); got != "a x" {
			t.Errorf("got %q", got)
		}
	}
}

// TestUDPLimit checks that a new client takes the place of the one that has been idle the longest.
func TestUDPLimit(t *testing.T) {
	t.Run("total", func(t *testing.T) { testUDPLimit(t, connlimit.Limits{Total: 2}) })
	t.Run("client", func(t *testing.T) { testUDPLimit(t, connlimit.Limits{Total: 100, PerClient: 2}) })
}

func testUDPLimit(t *testing.T, limits connlimit.Limits) {
	r := app.PortRoute{ExternalPort: porttest.Reserve(t), Port: startUDPServer(t, "127.0.7.11:0", "a"), Protocol: app.UDP}
	p := New(Config{Host: netip.MustParseAddr("127.0.7.12"), Local: func(string) bool { return true }, Conns: connlimit.New(limits)})
	runTCPProxy(t, p)
	p.Set(udpApp(r, "127.0.7.11"))

	for i := range 5 {
		ask(t, dialUDP(t, "127.0.7.12", r.ExternalPort), "x")
		waitUntil(t, "there are no more than two sessions", func() bool {
			c := p.Counts()[0]
			return c.Open == min(i+1, 2) && c.Failed == 0
		})
	}
}

func TestUDPIdleTimeout(t *testing.T) {
	r := app.PortRoute{ExternalPort: porttest.Reserve(t), Port: startUDPServer(t, "127.0.7.9:0", "a"),
		Protocol: app.UDP, IdleTimeout: app.Duration(200 * time.Millisecond)}
	p := startUDPProxy(t, "127.0.7.10")
	p.Set(udpApp(r, "127.0.7.9"))
	conn := dialUDP(t, "127.0.7.10", r.ExternalPort)
	ask(t, conn, "x")
	waitUntil(t, "the session has ended", func() bool { return p.Counts()[0].Open == 0 })
	ask(t, conn, "again")
	if c := p.Counts()[0]; c.Total < 2 || c.Failed != 0 {
		t.Errorf("got %+v", c)
	}
}

// TestAddresses checks that a port is opened at each address by itself: beside another program at
// one of them, also at addresses that come later, and not at others than the route names.
func TestAddresses(t *testing.T) {
	other, err := net.ListenPacket("udp", "127.0.8.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	external := other.LocalAddr().(*net.UDPAddr).Port
	port := startUDPServer(t, "127.0.8.2:0", "a")
	all := app.PortRoute{ExternalPort: external, Port: port, Protocol: app.UDP}
	p := startUDPProxy(t, "127.0.8.1", "127.0.8.3")
	p.Set(udpApp(all, "127.0.8.2"))
	ask(t, dialUDP(t, "127.0.8.3", external), "x")
	if why := p.Problem(all); why == "" {
		t.Error("the address that is in use is not reported")
	}

	one := all
	one.Address = netip.MustParseAddr("127.0.8.4")
	p.Set(udpApp(one, "127.0.8.2"))
	ask(t, dialUDP(t, "127.0.8.4", external), "x")
	if why := p.Problem(one); why != "" {
		t.Error(why)
	}

	one.Address = netip.MustParseAddr("192.0.2.1") // of no machine
	p.Set(udpApp(one, "127.0.8.2"))
	waitUntil(t, "the address is missed", func() bool { return p.Problem(one) == app.NoSuchAddress })

	free, err := net.ListenPacket("udp", net.JoinHostPort("127.0.8.3", strconv.Itoa(external)))
	if err != nil {
		t.Errorf("the port is still open at another address: %v", err)
	} else {
		free.Close()
	}
}

// The address of the cell's name server isn't for apps, even while nothing listens there.
func TestNoRoutesAtLinkLocalAddresses(t *testing.T) {
	for _, address := range []string{"169.254.1.1", "fe80::1"} { // without a zone, the kernel would give another error for the second
		r := app.PortRoute{ExternalPort: 53, Port: 53, Protocol: app.UDP, Address: netip.MustParseAddr(address)}
		p := startUDPProxy(t, "127.0.8.1")
		p.Set(udpApp(r, "127.0.8.2"))
		waitUntil(t, address+" is refused", func() bool { return p.Problem(r) == app.NoSuchAddress })
	}
}
