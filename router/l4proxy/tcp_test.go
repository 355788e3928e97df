package l4proxy

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/router/connlimit"
	"lattice/test/porttest"
)

const testTimeout = 30 * time.Second

// startTCPServer returns a listener that hands each connection to serve, which
// must end by itself.
func startTCPServer(t *testing.T, serve func(*net.TCPConn)) (addr string) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })

	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go serve(conn.(*net.TCPConn))
		}
	}()
	return ln.Addr().String()
}

// tcpApp returns an app "db" with a route and an instance at each address.
func tcpApp(r app.PortRoute, addrs ...string) *app.Status {
	s := &app.Status{App: app.App{Name: "db", Routing: app.Routing{PortRoutes: []app.PortRoute{r}}}}
	for i, addr := range addrs {
		to := netip.MustParseAddrPort(addr)
		s.Instances = append(s.Instances, app.Instance{
			App: "db", Index: i, GUID: "g" + strconv.Itoa(i), State: app.Running, Host: to.Addr().String(),
			Ports: []app.PortMapping{{Container: 6379, Host: int(to.Port())}},
		})
	}
	return s
}

// startTCPProxy runs a TCPProxy until the test ends.
func startTCPProxy(t *testing.T) *Proxy {
	t.Helper()
	p := New(Config{Host: netip.MustParseAddr("127.0.0.1")})
	runTCPProxy(t, p)
	return p
}

func runTCPProxy(t *testing.T, p *Proxy) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		select {
		case err := <-done:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(testTimeout):
			t.Error("Run goes on")
		}
	})
}

// waitUntil waits until ok returns true. what describes the condition.
func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timeout while waiting until %s", what)
		}
	}
}

// dialRoute connects to a route, which may not listen yet.
func dialRoute(t *testing.T, port int) *net.TCPConn {
	t.Helper()
	var conn net.Conn
	waitUntil(t, "the route listens", func() bool {
		var err error
		conn, err = net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		return err == nil
	})
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	return conn.(*net.TCPConn)
}

// upperCaseAfterEOF reads until EOF and sends everything back in upper case.
func upperCaseAfterEOF(conn *net.TCPConn) {
	defer conn.Close()
	b, _ := io.ReadAll(conn)
	_, _ = io.WriteString(conn, strings.ToUpper(string(b)))
}

func TestTCPHalfClose(t *testing.T) {
	r := app.PortRoute{ExternalPort: porttest.Reserve(t)}
	p := startTCPProxy(t)
	gone := porttest.Reserve(t) // its instance takes no connection
	p.Set(tcpApp(r, "127.0.0.1:"+strconv.Itoa(gone), startTCPServer(t, upperCaseAfterEOF)))

	for range 4 {
		c := dialRoute(t, r.ExternalPort)
		if _, err := io.WriteString(c, "hello"); err != nil {
			t.Fatal(err)
		}
		if err := c.CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(c); err != nil || string(b) != "HELLO" {
			t.Errorf("answer %q, %v", b, err)
		}
	}

	s := p.RouteStatuses()
	if len(s) != 1 || !s[0].Backends[0].Ejected || s[0].Backends[1].Ejected {
		t.Errorf("the instance that takes no connection is not ejected, or the other is: %+v", s)
	}
}

// TestTCPLeastConnections also checks that connections to a draining instance are counted
// until they are closed.
func TestTCPLeastConnections(t *testing.T) {
	r := app.PortRoute{ExternalPort: porttest.Reserve(t)}
	p := startTCPProxy(t)
	a := startTCPServer(t, upperCaseAfterEOF)
	b := startTCPServer(t, upperCaseAfterEOF)
	both := tcpApp(r, a, b)
	p.Set(both)

	var conns []*net.TCPConn
	for n := range 4 {
		conns = append(conns, dialRoute(t, r.ExternalPort))
		waitUntil(t, "the connection is counted", func() bool { return p.OpenRequests("g0").Total()+p.OpenRequests("g1").Total() == n+1 })
	}

	if x, y := p.OpenRequests("g0").Total(), p.OpenRequests("g1").Total(); x != 2 || y != 2 {
		t.Errorf("%d and %d connections, want 2 each", x, y)
	}

	both.Instances[0].Draining = true
	p.Set(both)
	conns = append(conns, dialRoute(t, r.ExternalPort))
	waitUntil(t, "the next one goes to the other", func() bool { return p.OpenRequests("g1").Total() == 3 })
	if n := p.OpenRequests("g0").Total(); n != 2 {
		t.Errorf("the draining instance has %d connections, want its 2", n)
	}

	for _, c := range conns {
		_, _ = io.WriteString(c, "bye")
		_ = c.CloseWrite()
		if b, err := io.ReadAll(c); err != nil || string(b) != "BYE" {
			t.Errorf("answer %q, %v", b, err)
		}
	}
	waitUntil(t, "all are gone", func() bool { return p.OpenRequests("g0").Total()+p.OpenRequests("g1").Total() == 0 })

	p.Remove("db")
	waitUntil(t, "nobody listens", func() bool {
		c, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(r.ExternalPort)))
		if err == nil {
			c.Close()
		}
		return err != nil
	})
}

func TestTCPIdleTimeout(t *testing.T) {
	r := app.PortRoute{ExternalPort: porttest.Reserve(t), IdleTimeout: app.Duration(200 * time.Millisecond)}
	p := startTCPProxy(t)
	p.Set(tcpApp(r, startTCPServer(t, upperCaseAfterEOF)))
	c := dialRoute(t, r.ExternalPort)
	if _, err := c.Read(make([]byte, 1)); err == nil || strings.Contains(err.Error(), "timeout") {
		t.Errorf("the connection was not ended: %v", err)
	}
	waitUntil(t, "it counts no more", func() bool { return p.OpenRequests("g0").Total() == 0 })
}

func TestTCPProxyHeader(t *testing.T) {
	r := app.PortRoute{ExternalPort: porttest.Reserve(t), ProxyProtocol: true}
	p := startTCPProxy(t)
	p.Set(tcpApp(r, startTCPServer(t, func(c *net.TCPConn) {
		defer c.Close()
		b := make([]byte, 28)
		_, _ = io.ReadFull(c, b)
		_, _ = c.Write(b)
	})))

	c := dialRoute(t, r.ExternalPort)
	b, err := io.ReadAll(c)
	if err != nil || len(b) != 28 || string(b[:12]) != "\r\n\r\n\x00\r\nQUIT\n" || b[12] != 0x21 || b[13] != 0x11 {
		t.Fatalf("header %q, %v", b, err)
	}
	if port := binary.BigEndian.Uint16(b[24:]); int(port) != c.LocalAddr().(*net.TCPAddr).Port {
		t.Errorf("the header says port %d, the client has %s", port, c.LocalAddr())
	}
}

// TestTCPPortInUse checks that the error is reported and that the proxy retries.
func TestTCPPortInUse(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	r := app.PortRoute{ExternalPort: ln.Addr().(*net.TCPAddr).Port}
	p := startTCPProxy(t)
	p.Set(tcpApp(r, startTCPServer(t, upperCaseAfterEOF)))
	waitUntil(t, "the problem is told", func() bool { return strings.Contains(p.Problem(r), "address already in use") })
	ln.Close()
	waitUntil(t, "the port is open", func() bool { return p.Problem(r) == "" })
}

func TestTCPLimits(t *testing.T) {
	conns := connlimit.New(connlimit.Limits{Total: 3, PerClient: 3})
	p := New(Config{Host: netip.MustParseAddr("127.0.0.1"), Conns: conns})
	runTCPProxy(t, p)
	r := app.PortRoute{ExternalPort: porttest.Reserve(t), Port: 6379}

	p.Set(tcpApp(r, startTCPServer(t, func(conn *net.TCPConn) {
		defer conn.Close()
		io.WriteString(conn, "+")
		<-t.Context().Done() // it doesn't hang up when the client does
	})))

	isServed := func(from string) bool {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		conn, err := d.Dial("tcp", "127.0.0.1:"+strconv.Itoa(r.ExternalPort))
		if err != nil {
			return false
		}
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
		return err == nil
	}

	for range 3 {
		waitUntil(t, "a client is served", func() bool { return isServed("127.0.0.2") })
	}
	if isServed("127.0.0.2") {
		t.Error("a client has exceeded its limit")
	}
	if !isServed("127.0.0.3") {
		t.Error("one client has locked out another")
	}
	waitUntil(t, "the evicted connection has ended", func() bool { return p.Counts()[0].Open == 3 })
}

func TestNewInstancesLeaveOtherRoutesAlone(t *testing.T) {
	p := New(Config{})
	port := app.PortRoute{ExternalPort: 5000, Port: 6379, Protocol: app.TCP}
	rival := func(addr string) *app.Status {
		s := tcpApp(port, addr)
		s.App.Name = "rival"
		return s
	}
	served := func() route { return p.listeners[listenerOf(port)].routes[routeMatch{}] }

	p.Set(tcpApp(port, "10.0.0.1:1"))
	p.Set(rival("10.0.0.2:1"))
	old, reconciled := served(), p.changes

	p.Set(tcpApp(port, "10.0.0.3:1", "10.0.0.4:1"))
	p.Set(rival("10.0.0.5:1"))
	if now := served(); now.appName != "db" || len(now.upstreams) != 2 || !old.upstreams[0].Removed.Load() {
		t.Errorf("the port had %+v, and has %+v", old, now)
	}
	if p.changes != reconciled {
		t.Error("all routes were set up again")
	}

	p.Remove("db")
	if now := served(); now.appName != "rival" || !reflect.DeepEqual(now.backends, p.newRoute(rival("10.0.0.5:1"), port).backends) {
		t.Errorf("after the removal, the port has %+v", now)
	}
}
