package router_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"lattice/router"
	"lattice/router/connlimit"
	"lattice/router/http1"
	"lattice/router/httpproxy"
)

// startLimited serves an app whose responses to /hold never end. When the test ends, all slots must be free.
func startLimited(t *testing.T, o router.Options, secure bool) (*router.Router, string) {
	t.Helper()
	instance := startInstance(t, "", func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/hold" {
			http.NewResponseController(w).Flush()
			<-req.Context().Done()
		}
	})
	r := router.New(o)
	r.Swap(tableFor("web", addr(instance)))

	var cfg *tls.Config
	if secure {
		s := httptest.NewTLSServer(nil)
		s.Close()
		cfg = &tls.Config{Certificates: s.TLS.Certificates, NextProtos: []string{"h2", "http/1.1"}}
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan error)
	go func() { ended <- http1.ServeTLS(t.Context(), ln, cfg, httpproxy.New(r), 0) }()
	t.Cleanup(func() {
		<-ended
		eventually(t, func() bool { return r.Counts().Connections == 0 })
	})
	return r, ln.Addr().String()
}

func TestConnectionLimitsOfEachProtocol(t *testing.T) {
	for _, tt := range []struct {
		name, scheme string
		enable       func(*http.Protocols, bool)
	}{
		{"http", "http", (*http.Protocols).SetHTTP1},
		{"https", "https", (*http.Protocols).SetHTTP1},
		{"h2", "https", (*http.Protocols).SetHTTP2},
		{"h2c", "http", (*http.Protocols).SetUnencryptedHTTP2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r, at := startLimited(t, router.Options{ConnLimits: connlimit.Limits{Total: 4, PerClient: 3}}, tt.scheme == "https")
			from := func(ip string) *http.Transport {
				d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
				client := &http.Transport{DialContext: d.DialContext, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
				client.Protocols = new(http.Protocols)
				tt.enable(client.Protocols, true)
				return client
			}

			cut := make(chan bool, 10)
			isServed := func(client *http.Transport, path string) bool {
				req, _ := http.NewRequestWithContext(t.Context(), "GET", tt.scheme+"://"+at+path, nil)
				req.Host = "web.lab"
				res, err := client.RoundTrip(req)
				if err != nil {
					return false
				}

				go func() {
					if _, err := io.Copy(io.Discard, res.Body); err != nil {
						cut <- true
					}
				}()
				return res.StatusCode == http.StatusOK
			}

			greedy := from("127.0.0.2")
			if !isServed(from("127.0.0.2"), "/") || !isServed(greedy, "/hold") || !isServed(greedy, "/hold") {
				t.Fatal("a client is refused below its limit")
			}
			time.Sleep(2 * time.Second) // until the first connection counts as idle
			eventually(t, func() bool { return isServed(greedy, "/hold") })
			if isServed(greedy, "/hold") || len(cut) > 0 {
				t.Fatal("a client has exceeded its limit, or lost a request to it")
			}

			if !isServed(from("127.0.0.3"), "/hold") || !isServed(from("127.0.0.4"), "/hold") {
				t.Fatal("one client has locked out another")
			}
			eventually(t, func() bool { return len(cut) > 0 })
			if c := r.Counts(); c.Reclaimed != 1 || c.DroppedAtClientLimit == 0 || c.DroppedAtTotalLimit != 1 {
				t.Errorf("got %+v", c)
			}
		})
	}
}

func TestConnectionLimitsBehindAProxy(t *testing.T) {
	o := router.Options{ConnLimits: connlimit.Limits{PerClient: 1}, TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}}
	_, plain := startLimited(t, o, false)
	o.ProxyProtocol = true
	_, withHeader := startLimited(t, o, false)

	for i, tt := range []struct {
		at, header string
		served     bool
	}{
		{plain, "", true},
		{plain, "", true},
		{withHeader, "PROXY TCP4 192.0.2.1 192.0.2.9 1000 80\r\n", true},
		{withHeader, "PROXY TCP4 192.0.2.1 192.0.2.9 1001 80\r\n", false},
		{withHeader, "PROXY TCP4 192.0.2.2 192.0.2.9 1000 80\r\n", true},
		{withHeader, "not a header\r\n\r\n", false},
	} {
		c := dial(t, tt.at)
		io.WriteString(c, tt.header+"GET /hold HTTP/1.1\r\nHost: web.lab\r\n\r\n")
		if _, err := http.ReadResponse(bufio.NewReader(c), nil); (err == nil) != tt.served {
			t.Errorf("connection %d: got %v, want served: %v", i, err, tt.served)
		}
	}
}
