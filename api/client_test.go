package api_test

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
)

func TestClientTrustsOnlyItsCA(t *testing.T) {
	b := start(t, &fakeBackend{})
	_, other := certificates(t, api.ServerName)
	sum := sha256.Sum256(other.Raw)
	otherPEM := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.Raw}))

	for _, tt := range []struct {
		name     string
		ca, hash string
		want     error
	}{
		{"the CA", b.ca, "", nil},
		{"one of two CAs", otherPEM + b.ca, "", nil},
		{"the CA's hash", "", b.hash, nil},
		{"the CA's hash, written otherwise", "", "SHA256:" + strings.ToUpper(b.hash[:2]) + ":" + b.hash[2:], nil},
		{"another CA of the same name", otherPEM, "", api.ErrUntrusted},
		{"another CA's hash", "", hex.EncodeToString(sum[:]), api.ErrUntrusted},
		{"the system's CAs", "", "", api.ErrUntrusted},
	} {
		c := b.client(t, "", func(cfg *client.Config) { cfg.CA, cfg.CAHash = tt.ca, tt.hash })
		if err := c.Ping(t.Context()); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", tt.name, err, tt.want)
		}
	}
}

func TestCAHashRejectsForeignCertificates(t *testing.T) {
	good, ca := certificates(t, api.ServerName)
	bad, _ := certificates(t, api.ServerName)
	wrongName, itsCA := certificates(t, "www.example.com")
	leafOnly, _ := certificates(t, api.ServerName)
	leafOnly.Certificate = leafOnly.Certificate[:1]
	hash := func(der []byte) string { s := sha256.Sum256(der); return hex.EncodeToString(s[:]) }

	for _, tt := range []struct {
		name  string
		hash  string
		chain [][]byte
		key   any
		ok    bool
	}{
		{"the right one", hash(ca.Raw), good.Certificate, good.PrivateKey, true},
		{"a foreign leaf beside the CA", hash(ca.Raw), [][]byte{bad.Certificate[0], ca.Raw}, bad.PrivateKey, false},
		{"a certificate of the CA for another name", hash(itsCA.Raw), wrongName.Certificate, wrongName.PrivateKey, false},
		{"the CA is not shown", hash(ca.Raw), leafOnly.Certificate, leafOnly.PrivateKey, false},
		{"the hash of the leaf", hash(good.Certificate[0]), good.Certificate, good.PrivateKey, false},
	} {
		srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "{}") }))
		srv.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: tt.chain, PrivateKey: tt.key}}}
		srv.Config.ErrorLog = nullLog()
		srv.StartTLS()

		c, err := client.New(client.Config{URL: srv.URL, CAHash: tt.hash})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Ping(t.Context()); (tt.ok && err != nil) || (!tt.ok && !errors.Is(err, api.ErrUntrusted)) {
			t.Errorf("%s: got %v", tt.name, err)
		}

		c.Close()
		srv.Close()
	}
}

func TestNewClientRefusesBadConfig(t *testing.T) {
	for _, tt := range []struct {
		cfg  client.Config
		want string
	}{
		{client.Config{URL: ""}, "invalid address"},
		{client.Config{URL: "https://"}, "invalid address"},
		{client.Config{URL: "https://:80"}, "invalid address"},
		{client.Config{URL: "https://a b"}, "invalid address"},
		{client.Config{URL: "http://brain:8443"}, "must start with https://"},
		{client.Config{URL: "https://user:s3cr3t@brain"}, "only https://HOST:PORT"},
		{client.Config{URL: "https://brain/api/v1"}, "only https://HOST:PORT"},
		{client.Config{URL: "brain", CA: "what"}, "use PEM"},
		{client.Config{URL: "brain", CAHash: "12"}, "invalid CA hash"},
	} {
		_, err := client.New(tt.cfg)
		if !errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "s3cr3t") {
			t.Errorf("%+v: got %v, want %q", tt.cfg, err, tt.want)
		}
	}

	if _, err := client.New(client.Config{URL: "10.0.0.1:8443/"}); err != nil {
		t.Error(err)
	}
}

func TestUnreachableBrain(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	addr := ln.Addr().String()
	mute := make(chan net.Conn, 2) // accepted and never answered
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				close(mute)
				return
			}
			mute <- conn
		}
	}()

	c, err := client.New(client.Config{URL: addr, Timeout: 100 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}

	for name, call := range map[string]func() error{
		"a call":   func() error { return c.Ping(t.Context()) },
		"a stream": func() error { return c.WatchDesiredState(t.Context(), "c", nil) },
	} {
		if err := call(); !errors.Is(err, app.ErrUnavailable) || !strings.Contains(err.Error(), "did not respond within 100ms") {
			t.Errorf("%s to who never answers: got %v", name, err)
		}
	}

	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.Ping(gone); !errors.Is(err, context.Canceled) || errors.Is(err, app.ErrUnavailable) {
		t.Errorf("a call that nobody waits for: got %v", err)
	}

	ln.Close()
	for conn := range mute {
		conn.Close()
	}

	patient, err := client.New(client.Config{URL: addr})
	if err != nil {
		t.Fatal(err)
	}
	if err := patient.Ping(t.Context()); !errors.Is(err, app.ErrUnavailable) ||
		!strings.Contains(err.Error(), "can't reach the brain at https://"+addr+": check that it is running") {
		t.Errorf("nobody listens: got %v", err)
	}

	lost, err := client.New(client.Config{URL: "brain.invalid"})
	if err != nil {
		t.Fatal(err)
	}
	if err := lost.Ping(t.Context()); !errors.Is(err, app.ErrUnavailable) || !strings.Contains(err.Error(), "can't resolve the address") {
		t.Errorf("no such host: got %v", err)
	}
}

// startForeignServer serves what handle says as if it were a brain.
func startForeignServer(t *testing.T, handle http.HandlerFunc) *client.Client {
	t.Helper()
	cert, ca := certificates(t, api.ServerName)
	srv := httptest.NewUnstartedServer(handle)
	srv.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	srv.Config.ErrorLog = nullLog()
	srv.StartTLS()
	t.Cleanup(srv.Close)

	c, err := client.New(client.Config{
		URL: srv.URL, Token: userToken, CA: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestUnexpectedResponses(t *testing.T) {
	var elsewhere atomic.Bool
	for name, tt := range map[string]struct {
		handle http.HandlerFunc
		want   error
		text   string
	}{
		"a page": {func(w http.ResponseWriter, r *http.Request) { http.Error(w, "<html>", http.StatusBadGateway) },
			app.ErrUnavailable, `unexpected response "502 Bad Gateway"`},
		"a redirect": {func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/elsewhere" {
				elsewhere.Store(true)
			}
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		}, app.ErrUnavailable, "302 Found"},
		"a code of a later version": {func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(418)
			io.WriteString(w, `{"error":{"code":"teapot","message":"no coffee here"}}`)
		}, nil, "no coffee here"},
		"half an answer": {func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "100")
			io.WriteString(w, `{"version":`)
		}, app.ErrUnavailable, "can't reach the brain"},
		"no JSON": {func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "hello") },
			nil, "decode the response from"},
	} {
		_, err := startForeignServer(t, tt.handle).Info(t.Context())
		if err == nil || (tt.want != nil && !errors.Is(err, tt.want)) || !strings.Contains(err.Error(), tt.text) {
			t.Errorf("%s: got %v, want %q", name, err, tt.text)
		}
	}

	if elsewhere.Load() {
		t.Error("the token was sent to where a redirect pointed")
	}
}

func TestTruncatedStream(t *testing.T) {
	for name, handle := range map[string]http.HandlerFunc{
		"within a line": func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, `{"seq":1}`+"\n"+`{"seq":2}`)
		},
		"within the answer": func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, `{"seq":1}`+"\n")
			http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		},
	} {
		seen := 0
		err := startForeignServer(t, handle).Logs(t.Context(), "web", api.LogOptions{}, func(app.LogLine) error { seen++; return nil })
		if !errors.Is(err, app.ErrUnavailable) || seen != 1 {
			t.Errorf("%s: got %v after %d lines", name, err, seen)
		}
	}

	ended := startForeignServer(t, func(http.ResponseWriter, *http.Request) {})
	err := ended.Logs(t.Context(), "web", api.LogOptions{Follow: true}, nil)
	if !errors.Is(err, app.ErrUnavailable) {
		t.Errorf("a stream that follows and ends: got %v", err)
	}
	if err := ended.Logs(t.Context(), "web", api.LogOptions{}, nil); err != nil {
		t.Errorf("one that doesn't follow: got %v", err)
	}
}

func TestLongAndManyLines(t *testing.T) {
	const count = 100
	var got []app.LogLine
	requests := 0
	c := newCounter()
	c.pad = strings.Repeat("x", 3<<20)
	c.appendLogs = func(l []app.LogLine) { got = append(got, l...); requests++ }
	b := start(t, c.fakeBackend)

	lines := make([]app.LogLine, count)
	for i := range lines {
		lines[i] = app.LogLine{GUID: "g", Seq: uint64(i + 1), Text: strings.Repeat("\\", app.MaxLogPieceBytes)} // twice as long on the wire
	}

	if err := b.cell.SendLogs(t.Context(), "c", lines); err != nil {
		t.Fatal(err)
	}
	if len(got) != count || got[count-1] != lines[count-1] || requests < 3 || requests > 6 {
		t.Errorf("got %d lines in %d requests", len(got), requests)
	}

	err := b.user.WatchApp(contextWithin(t, 20*time.Second), "web", func(s app.Status) error {
		if s.URLs[0] != c.pad {
			t.Errorf("got %d bytes, want %d", len(s.URLs[0]), len(c.pad))
		}
		return io.EOF
	})
	if err != io.EOF {
		t.Error(err)
	}
}
