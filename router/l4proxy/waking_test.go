package l4proxy

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"lattice/app"
	"lattice/router"
	"lattice/test/porttest"
)

func TestTCPWaitsForAStoppedInstance(t *testing.T) {
	t.Parallel()
	type client struct {
		*net.TCPConn
		p     *Proxy
		route app.PortRoute
		wake  func()
	}

	greet := func(conn net.Conn) {
		defer conn.Close()
		_, _ = io.WriteString(conn, "hello")
	}

	connect := func() client {
		ln, answer := porttest.Silent(t)
		go func() {
			if conn, err := ln.Accept(); err == nil {
				greet(conn)
			}
		}()

		c := client{p: startTCPProxy(t), route: app.PortRoute{ExternalPort: porttest.Reserve(t)}, wake: answer}
		s := tcpApp(c.route, ln.Addr().String())
		s.Instances[0].Sleep = &app.SleepStatus{SleepPolicy: app.SleepPolicy{Stop: true}}
		c.p.Set(s)
		c.TCPConn = dialRoute(t, c.route.ExternalPort)
		waitUntil(t, "it connects", func() bool { return c.p.OpenRequests("g0").Total() == 1 })
		return c
	}

	woken := connect()
	replaced := connect()
	removed := connect()
	awaited := tcpApp(replaced.route)
	awaited.Awaited = true
	replaced.p.Set(awaited)
	removed.p.Remove("db")
	time.Sleep(router.DialTimeout + router.DialTimeout/4)
	woken.wake()
	waitUntil(t, "the old instance is free to stop", func() bool { return len(replaced.p.Draining()) == 0 })
	replaced.p.Set(tcpApp(replaced.route, startTCPServer(t, func(conn *net.TCPConn) { greet(conn) })))

	for name, c := range map[string]client{"woken": woken, "replaced": replaced} {
		if got, err := io.ReadAll(c); string(got) != "hello" {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}

	if _, err := io.ReadAll(removed); err == nil || router.IsTimeout(err) {
		t.Errorf("removed: got %v, want a reset", err)
	}
}

// Any connection would wake the app.
func TestUnknownServerNameOpensNoConnection(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	p := startTCPProxy(t)
	port := porttest.Reserve(t)
	p.Set(sniApp("a.lab", port, ln.Addr().String()))
	if err := tls.Client(dialRoute(t, port), &tls.Config{ServerName: "b.lab"}).Handshake(); err == nil {
		t.Error("an unknown name was accepted")
	}

	own := dialRoute(t, ln.Addr().(*net.TCPAddr).Port)
	first, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()

	if first.RemoteAddr().String() != own.LocalAddr().String() {
		t.Error("the proxy has connected to the instance")
	}
}
