package router_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// startForgetfulInstance starts an instance that promises to keep its connections open, and closes
// each as soon as a second request arrives there, without having read it. This is what a server
// does whose idle timeout ends at that moment, or whose process is replaced after some requests.
// It echoes the bodies it receives, and counts its connections.
func startForgetfulInstance(t *testing.T) (addr string, conns *atomic.Int32) {
	t.Helper()
	conns = new(atomic.Int32)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })

	serve := func(c net.Conn) {
		defer c.Close()
		in := bufio.NewReader(c)
		req, err := http.ReadRequest(in)
		if err != nil {
			return
		}

		if req.Header.Get("Expect") != "" {
			io.WriteString(c, "HTTP/1.1 100 Continue\r\n\r\n")
		}
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return
		}

		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		raw, err := c.(*net.TCPConn).SyscallConn()
		if err != nil {
			return
		}

		_ = raw.Read(func(fd uintptr) (arrived bool) {
			_, _, err := syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
			return err != syscall.EAGAIN
		})
	}

	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			conns.Add(1)
			go serve(c)
		}
	}()
	return ln.Addr().String(), conns
}

// No request is lost because an instance closes a connection while it arrives, whatever its method
// and body.
func TestNoRequestIsLostToAClosingConnection(t *testing.T) {
	instance, conns := startForgetfulInstance(t)
	_, client := startRouter(t, tableFor("web", instance))
	requests := []struct {
		method, body string
		header       []string // and its value
	}{
		{"GET", "", nil}, {"POST", "text", nil}, {"POST", "", nil}, {"DELETE", "", nil},
		{"PUT", "text", nil}, {"PATCH", strings.Repeat("long ", 20_000), nil},
		{"POST", "text", []string{"Expect", "100-continue"}},
		{"POST", "text", []string{"Idempotency-Key", "1"}}, {"POST", "", []string{"Idempotency-Key", "1"}},
	}

	for i := range 500 {
		r := requests[i%len(requests)]
		req, err := http.NewRequest(r.method, "http://web.lab/", strings.NewReader(r.body))
		if err != nil {
			t.Fatal(err)
		}
		if r.header != nil {
			req.Header.Set(r.header[0], r.header[1])
		}
		if i%2 == 0 && r.body != "" {
			req.ContentLength = -1 // chunked
		}

		res, err := client.Do(req)
		if err != nil {
			t.Fatalf("request %d, %s %v: %v", i, r.method, r.header, err)
		}

		got, err := io.ReadAll(res.Body)
		res.Body.Close()
		if res.StatusCode != 200 || string(got) != r.body || err != nil {
			t.Errorf("request %d, %s %v: got %d with %d bytes, %v", i, r.method, r.header, res.StatusCode, len(got), err)
		}
	}

	if n := conns.Load(); n < 500 {
		t.Errorf("there were %d connections, want at least one for each request", n)
	}
}

// After 100,000 requests without a closed connection, a POST may use one that was in use a moment
// ago. It no longer may once the instance has closed one.
func TestUnsafeRequestsReuseConnectionsOfSteadyApps(t *testing.T) {
	var conns atomic.Int32
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			conns.Add(1)
		}
	}

	s.Start()
	t.Cleanup(s.Close)

	ln, r := serveTable(t, tableFor("web", addr(s)))
	c := dial(t, ln)
	in := bufio.NewReader(c)
	send := func(method string, count int) (made int32) {
		t.Helper()
		before := conns.Load()
		go io.WriteString(c, strings.Repeat(method+" / HTTP/1.1\r\nHost: web.lab\r\nContent-Length: 0\r\n\r\n", count))

		for i := range count {
			_ = c.SetDeadline(time.Now().Add(time.Minute))
			if res, err := http.ReadResponse(in, nil); err != nil || res.StatusCode != 200 {
				t.Fatalf("%s %d: %v, %v", method, i, res, err)
			}
		}
		return conns.Load() - before
	}

	if n := send("POST", 100); n < 99 {
		t.Errorf("a new app got 100 POSTs over %d connections, want one for each", n)
	}

	r.CountRequests("web", 99_000)
	send("GET", 1000)
	if n := send("POST", 100); n > 50 {
		t.Errorf("a steady app got 100 POSTs over %d connections, want few", n)
	}

	s.CloseClientConnections()
	if n := send("POST", 100); n < 99 {
		t.Errorf("an app that has closed a connection got 100 POSTs over %d connections, want one for each", n)
	}
	if n := r.Counts().ConnectFailures; n != 0 {
		t.Errorf("%d connections failed", n)
	}
}
