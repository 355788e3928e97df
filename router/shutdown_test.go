package router_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"lattice/router"
	"lattice/router/http1"
	"lattice/router/httpproxy"
)

// A client connects just before the router stops, and is slow with its handshake and its first request.
func TestShutdownServesNewConnections(t *testing.T) {
	for _, tt := range []struct {
		name, scheme string
		enable       func(*http.Protocols, bool)
	}{
		{"HTTP/1.1", "http", (*http.Protocols).SetHTTP1},
		{"HTTP/1.1 over TLS", "https", (*http.Protocols).SetHTTP1},
		{"HTTP/2", "http", (*http.Protocols).SetUnencryptedHTTP2},
		{"HTTP/2 over TLS", "https", (*http.Protocols).SetHTTP2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			conn, ended := connectAndStop(t, tt.scheme == "https", time.Hour)
			time.Sleep(500 * time.Millisecond) // longer than the grace period of idle connections

			transport := &http.Transport{
				Protocols:       new(http.Protocols),
				TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
				DialContext:     func(context.Context, string, string) (net.Conn, error) { return conn, nil },
			}
			tt.enable(transport.Protocols, true)
			res, err := (&http.Client{Transport: transport}).Get(tt.scheme + "://web.lab/")
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()

			if err := <-ended; err != nil || res.StatusCode != http.StatusOK {
				t.Errorf("got status %d, and Serve returned %v", res.StatusCode, err)
			}
		})
	}
}

func TestShutdownGivesUpOnUnusedConnections(t *testing.T) {
	_, ended := connectAndStop(t, false, 50*time.Millisecond)
	if err := <-ended; err != nil {
		t.Errorf("with a silent connection: %v", err)
	}

	conn, ended := connectAndStop(t, false, time.Hour)
	conn.Close()
	if err := <-ended; err != nil {
		t.Errorf("with a closed connection: %v", err)
	}
}

// connectAndStop starts a router, and tells it to stop once it has accepted conn. ended receives the result of Serve.
func connectAndStop(t *testing.T, secure bool, grace time.Duration) (conn net.Conn, ended <-chan error) {
	t.Helper()
	r := router.New(router.Options{FirstRequestGrace: grace})
	r.Swap(tableFor("web", addr(startInstance(t, "", func(http.ResponseWriter, *http.Request) {}))))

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

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	result := make(chan error, 1)
	go func() { result <- http1.ServeTLS(ctx, ln, cfg, httpproxy.New(r), time.Minute) }()

	conn = dial(t, ln.Addr().String())
	eventually(t, func() bool { return r.Counts().Connections == 1 })
	return conn, result
}
