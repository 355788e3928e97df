package l4proxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"lattice/app"
	"lattice/router"
	"lattice/router/http1"
	"lattice/router/httpproxy"
	"lattice/test/porttest"
)

// startRouter runs an HTTP router with a route for routed.lab and *.wild.lab, whose app answers "routed". serve gets the
// connections that are passed through.
func startRouter(t *testing.T, serve func(*net.TCPConn)) router.Ports {
	t.Helper()
	var listeners [2]net.Listener
	for i := range listeners {
		var err error
		if listeners[i], err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}
	ports := router.Ports{HTTP: listeners[0].Addr().(*net.TCPAddr).Port, HTTPS: listeners[1].Addr().(*net.TCPAddr).Port}
	r := router.New(router.Options{Ports: ports})
	p := New(Config{Host: netip.MustParseAddr("127.0.0.1"), Ports: ports, ServesHost: r.ServesHost})
	r.Passthrough = p
	runTCPProxy(t, p)

	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "routed") }))
	t.Cleanup(web.Close)
	routed := tcpApp(app.PortRoute{}, web.Listener.Addr().String())
	routed.App.Routing = app.Routing{Routes: []app.Route{{Host: "routed.lab"}, {Host: "*.wild.lab"}}}
	table := router.NewTableBuilder("lab", ports, nil)
	table.Set(routed)
	r.Swap(table.Table())

	proxy := tcpApp(app.PortRoute{ExternalPort: ports.HTTP, Passthrough: true}, startTCPServer(t, serve))
	proxy.App.PortRoutes = append(proxy.App.PortRoutes, app.PortRoute{ExternalPort: ports.HTTPS, Passthrough: true})
	p.Set(proxy)

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	secure := &tls.Config{Certificates: []tls.Certificate{selfSigned(t, "routed.lab")}, NextProtos: []string{"h2", "http/1.1"}}
	go func() { done <- http1.Serve(ctx, listeners[0], httpproxy.New(r), testTimeout) }()
	go func() { done <- http1.ServeTLS(ctx, listeners[1], secure, httpproxy.New(r), testTimeout) }()
	t.Cleanup(func() {
		cancel()
		for range listeners {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	})
	return ports
}

func echo(conn *net.TCPConn) {
	defer conn.Close()
	_, _ = io.Copy(conn, conn)
}

func TestPassthrough(t *testing.T) {
	t.Parallel()
	ports := startRouter(t, echo)
	for _, sent := range []string{
		"GET / HTTP/1.1\r\nhOST:  other.lab \r\nX-Forwarded-For: 1.2.3.4\r\n\r\n",
		"GET /.well-known/acme-challenge/x HTTP/1.1\r\nHost: routed.lab.example\r\n\r\n",
		"GET http://other.lab/ HTTP/1.1\r\nHost: routed.lab\r\n\r\n",
		"POST / HTTP/1.0\r\n\r\nHost: routed.lab\r\n",
		"GET / HTTP/1.1\r\nCookie: " + strings.Repeat("x", 2*maxOpening),
		"GET key\r\n", "PING", "hello", "\x00", "SSH-2.0-x\r\n", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
		string(clientHello(t, "other.lab")), string(clientHello(t, "127.0.0.1")),
	} {
		for _, port := range []int{ports.HTTP, ports.HTTPS} {
			conn := dialRoute(t, port)
			go func() { _, _ = io.WriteString(conn, sent) }()
			got := make([]byte, len(sent))
			if _, err := io.ReadFull(conn, got); err != nil || string(got) != sent {
				t.Errorf("sent %.60q to %d of %+v: got %.60q, %v", sent, port, ports, got, err)
			}
		}
	}
}

func TestPassthroughLeavesRoutesAlone(t *testing.T) {
	t.Parallel()
	ports := startRouter(t, echo)
	for _, c := range []struct {
		url   string
		http2 bool
	}{{"http://routed.lab", false}, {"http://a.b.WILD.lab:80", false}, {"http://routed.lab", true}, {"https://routed.lab", false},
		{"https://routed.lab", true}} {
		var protocols http.Protocols
		protocols.SetHTTP1(!c.http2)
		protocols.SetHTTP2(c.http2)
		protocols.SetUnencryptedHTTP2(c.http2)

		port := ports.HTTP
		if strings.HasPrefix(c.url, "https") {
			port = ports.HTTPS
		}

		via := &http.Transport{Protocols: &protocols, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
			DialContext: func(context.Context, string, string) (net.Conn, error) { return dialRoute(t, port), nil }}
		req, _ := http.NewRequest(http.MethodGet, c.url, nil)
		req.Header.Set("Cookie", strings.Repeat("x", 9000))

		resp, err := via.RoundTrip(req)
		if err != nil {
			t.Errorf("%+v: %v", c, err)
			continue
		}
		if body, err := io.ReadAll(resp.Body); string(body) != "routed" {
			t.Errorf("%+v: got %q, %v", c, body, err)
		}
		resp.Body.Close()
	}
}

func TestPassthroughOfSilentClients(t *testing.T) {
	t.Parallel()
	ports := startRouter(t, func(conn *net.TCPConn) {
		_, _ = io.WriteString(conn, "220 hello\r\n")
		upperCaseAfterEOF(conn)
	})
	conn := dialRoute(t, ports.HTTPS)
	r := bufio.NewReader(conn)
	greeting, _ := r.ReadString('\n')
	_, _ = io.WriteString(conn, "quit")
	_ = conn.CloseWrite()
	if rest, err := io.ReadAll(r); greeting+string(rest) != "220 hello\r\nQUIT" {
		t.Errorf("got %q and %q, %v", greeting, rest, err)
	}

	// A browser connects before it has a request.
	accepted := make(chan bool, 1)
	heard := make(chan []byte, 1)
	ports = startRouter(t, func(conn *net.TCPConn) {
		defer conn.Close()
		accepted <- true
		b, _ := io.ReadAll(conn)
		heard <- b
	})

	conn = dialRoute(t, ports.HTTP)
	<-accepted
	_, _ = io.WriteString(conn, "GET / HTTP/1.0\r\nHost: routed.lab\r\n\r\n")
	if got, err := io.ReadAll(conn); !bytes.HasSuffix(got, []byte("routed")) {
		t.Errorf("got %q, %v", got, err)
	}
	if b := <-heard; len(b) > 0 {
		t.Errorf("the proxy has heard %q", b)
	}
}

func FuzzOpeningHost(f *testing.F) {
	f.Add([]byte("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), false)
	f.Add([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x03\x01\x05\x00\x00\x00\x01\x41\x01a"), false)
	f.Add(clientHello(f, "fuzz.lab"), true)
	f.Add([]byte{22}, true)

	f.Fuzz(func(t *testing.T, data []byte, https bool) {
		o := &opening{Conn: fixedConn{r: bytes.NewReader(data)}}
		o.host(context.Background(), https)
		if len(o.data) > maxOpening || !bytes.HasPrefix(data, o.data) {
			t.Fatalf("kept %d bytes that were not sent", len(o.data))
		}
	})
}

func TestComposeServiceThatListensLate(t *testing.T) {
	t.Parallel()
	p := startTCPProxy(t)
	port := porttest.Reserve(t)
	at := "127.0.0.1:" + strconv.Itoa(porttest.Reserve(t))
	s := tcpApp(app.PortRoute{ExternalPort: port}, at)
	s.App.Compose = true
	s.Instances[0].Since = time.Now().Add(time.Hour)
	p.Set(s)
	conn := dialRoute(t, port)
	waitUntil(t, "the connection is held", func() bool { return p.Counts()[0].Open == 1 })

	ln, err := net.Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()

	go func() {
		if conn, err := ln.Accept(); err == nil {
			upperCaseAfterEOF(conn.(*net.TCPConn))
		}
	}()

	_, _ = io.WriteString(conn, "late")
	_ = conn.CloseWrite()
	if got, err := io.ReadAll(conn); string(got) != "LATE" {
		t.Errorf("got %q, %v", got, err)
	}

	s.PortsClosed = true
	p.Set(s)
	if conn, err := net.Dial("tcp", conn.RemoteAddr().String()); err == nil {
		conn.Close()
		t.Error("the port of a stopped service is open")
	}
}
