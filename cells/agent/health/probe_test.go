package health

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/cells"
)

// serve starts an HTTP server and returns a lease that points to it.
func serve(t *testing.T, h http.HandlerFunc) cells.Attachment {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	at := netip.MustParseAddrPort(s.Listener.Addr().String())
	return cells.Attachment{IP: at.Addr(), Ports: []app.PortMapping{{Container: int(at.Port())}}}
}

func TestProbeHTTP(t *testing.T) {
	l := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/slow":
			<-r.Context().Done()
		case "/moved":
			http.Redirect(w, r, "/gone", http.StatusFound)
		case "/gone":
			w.WriteHeader(http.StatusGone)
		case "/teapot":
			w.WriteHeader(http.StatusTeapot)
		}
	})

	port := l.Ports[0].Container
	p := NewProber(nil, nil)
	for _, c := range []struct {
		path, statuses, want string
	}{
		{"/", "", "<nil>"},
		{"/moved", "", "<nil>"}, // redirects are not followed
		{"/moved", "200-299", fmt.Sprintf("GET /moved on port %d: answered 302, wanted 200-299", port)},
		{"/gone", "", fmt.Sprintf("GET /gone on port %d: answered 410, wanted 200-399", port)},
		{"/teapot", "200,418", "<nil>"},
		{"/slow", "", fmt.Sprintf("GET /slow on port %d: no answer in time", port)},
	} {
		check := app.Check{Type: app.CheckHTTP, Path: c.path, StatusCodes: c.statuses, Timeout: app.Duration(time.Minute)}
		if c.path == "/slow" {
			check.Timeout = app.Duration(200 * time.Millisecond)
		}
		if got := fmt.Sprint(p.Probe(t.Context(), check, &app.App{}, l, "")); got != c.want {
			t.Errorf("GET %s: got %s, want %s", c.path, got, c.want)
		}
	}
}

func TestOnlyAClosedPortRefuses(t *testing.T) {
	l := serve(t, http.NotFound)
	open := l.Ports[0].Container
	p := NewProber(nil, nil)
	if p.Refuses(t.Context(), l.IP, open) {
		t.Error("an open port refuses")
	}
	if !p.Refuses(t.Context(), l.IP, 0) { // nothing can listen on port 0
		t.Error("a closed port doesn't refuse")
	}

	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if p.Refuses(expired, l.IP, open) {
		t.Error("a timeout counts as a refusal")
	}
}

func TestProbePort(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	at := netip.MustParseAddrPort(ln.Addr().String())
	l := cells.Attachment{IP: at.Addr(), Ports: []app.PortMapping{{Container: int(at.Port())}}}
	p := NewProber(nil, nil)
	check := app.Check{Type: app.CheckPort, Timeout: app.Duration(time.Minute)}
	if err := p.Probe(t.Context(), check, &app.App{}, l, ""); err != nil {
		t.Errorf("open port: %v", err)
	}

	ln.Close()
	want := fmt.Sprintf("port %d: connection refused", at.Port())
	if got := fmt.Sprint(p.Probe(t.Context(), check, &app.App{}, l, "")); got != want {
		t.Errorf("closed port: got %s, want %s", got, want)
	}
	if err := p.Probe(t.Context(), app.Check{Type: app.CheckNone}, &app.App{}, l, ""); err != nil {
		t.Errorf("no check: %v", err)
	}
}

// TestSlowProbesDoNotBlockOthers probes a healthy instance while more probes
// hang than may start at the same time.
func TestSlowProbesDoNotBlockOthers(t *testing.T) {
	hang := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	good := serve(t, func(http.ResponseWriter, *http.Request) {})
	p := NewProber(nil, nil)
	check := app.Check{Type: app.CheckHTTP, Path: "/", Timeout: app.Duration(5 * time.Minute)}
	ctx, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for range 2 * maxProbes {
		all.Go(func() { p.Probe(ctx, check, &app.App{}, hang, "") })
	}

	start := time.Now()
	for range 10 {
		if err := p.Probe(t.Context(), check, &app.App{}, good, ""); err != nil {
			t.Fatal(err)
		}
	}

	if took := time.Since(start); took > time.Minute { // the others hang for five
		t.Errorf("ten probes took %[2]v while %[1]d others were hanging", 2*maxProbes, took)
	}

	stop()
	all.Wait()
	if len(p.probeSlots) != 0 {
		t.Errorf("%d slots were not released", len(p.probeSlots))
	}
}

// TestRoutedRequest checks what an app sees of a check: the host and protocol of its route, as if a
// client had used HTTPS.
func TestRoutedRequest(t *testing.T) {
	seen := make(chan string, 1)
	answer := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen <- fmt.Sprint(r.Proto, " ", r.Host, " ", r.Header.Get("X-Forwarded-Proto"))
	})
	open := map[net.Conn]bool{}
	var mu sync.Mutex

	server := func(tls bool, set func(*http.Protocols, bool)) cells.Attachment {
		s := httptest.NewUnstartedServer(answer)
		s.Config.Protocols = new(http.Protocols)
		set(s.Config.Protocols, true)

		s.Config.ConnState = func(c net.Conn, state http.ConnState) {
			mu.Lock()
			defer mu.Unlock()
			open[c] = true
			if state == http.StateClosed {
				delete(open, c)
			}
		}

		if tls {
			s.StartTLS()
		} else {
			s.Start()
		}
		t.Cleanup(s.Close)
		at := netip.MustParseAddrPort(s.Listener.Addr().String())
		return cells.Attachment{IP: at.Addr(), Ports: []app.PortMapping{{Container: int(at.Port())}}}
	}

	http1 := server(false, (*http.Protocols).SetHTTP1)
	h2c := server(false, (*http.Protocols).SetUnencryptedHTTP2)
	https := server(true, (*http.Protocols).SetHTTP1)
	asH2C := &app.RouteOptions{Protocol: app.ProtocolH2C}

	for _, tt := range []struct {
		name   string
		at     cells.Attachment
		check  app.Check
		routes []app.Route
		domain string
		want   string
	}{
		{"no route of its own", http1, app.Check{}, nil, "lab.test", "HTTP/1.1 web-shop.lab.test https"},
		{"the first route", http1, app.Check{}, []app.Route{{Host: "a.example.com"}, {Host: "b.example.com"}},
			"lab.test", "HTTP/1.1 a.example.com https"},
		{"a short one", http1, app.Check{}, []app.Route{{Host: "a"}}, "lab.test", "HTTP/1.1 a.lab.test https"},
		{"a wildcard", http1, app.Check{}, []app.Route{{Host: "*.example.com"}}, "lab.test", "HTTP/1.1 www.example.com https"},
		{"one to the port", http1, app.Check{}, []app.Route{{Host: "a.x", Port: 1}, {Host: "b.x"}}, "lab.test", "HTTP/1.1 b.x https"},
		{"none to the port", http1, app.Check{},
			[]app.Route{{Host: "a.x", Port: 1, Options: asH2C}, {Host: "b.x", Port: 2}}, "lab.test", "HTTP/1.1 a.x https"},
		{"as told", http1, app.Check{Host: "c.x"}, []app.Route{{Host: "a.x"}}, "lab.test", "HTTP/1.1 c.x https"},
		{"HTTP/2", h2c, app.Check{}, []app.Route{{Host: "a.x", Options: asH2C}}, "lab.test", "HTTP/2.0 a.x https"},
		{"TLS", https, app.Check{HTTPS: true}, []app.Route{{Host: "a.x"}}, "lab.test", "HTTP/1.1 a.x https"},
		{"started while the domain was unknown",
			http1, app.Check{}, []app.Route{{Host: "a.x"}}, "", fmt.Sprintf("HTTP/1.1 %s:%d ", http1.IP, http1.Ports[0].Container)},
	} {
		tt.check.Type = app.CheckHTTP
		tt.check.Timeout = app.Duration(time.Minute)
		a := app.App{Name: "web.shop", Routing: app.Routing{Routes: tt.routes}}
		if err := NewProber(nil, nil).Probe(t.Context(), tt.check, &a, tt.at, tt.domain); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		} else if got := <-seen; got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}

	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		mu.Lock()
		left := len(open)
		mu.Unlock()
		if left == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d connections are still open", left)
		}
	}
}
