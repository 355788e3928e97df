package router_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/router"
	"lattice/router/http1"
	"lattice/router/httpproxy"
)

// startServing starts a router. stop stops it, and ended then receives the result of
// Serve.
func startServing(t *testing.T, table *router.Table, drain time.Duration) (addr string, stop func(), ended <-chan error) {
	t.Helper()
	r := router.New(router.Options{})
	r.Swap(table)

	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	t.Cleanup(stop)

	result := make(chan error, 1)
	path := testedPath
	go func() { result <- serveVia(ctx, path, r, ln, drain) }()
	return ln.Addr().String(), stop, result
}

func TestServeDrainsRequests(t *testing.T) {
	started, finish := make(chan bool), make(chan bool)
	s := startInstance(t, "", func(w http.ResponseWriter, _ *http.Request) {
		started <- true
		<-finish
		io.WriteString(w, "whole")
	})

	ln, stop, ended := startServing(t, tableFor("web", addr(s)), 10*time.Second)
	c := dial(t, ln)
	io.WriteString(c, "GET / HTTP/1.1\r\nHost: web.lab\r\n\r\n")
	<-started
	stop()

	eventually(t, func() bool {
		c, err := net.Dial("tcp", ln)
		if err == nil {
			c.Close()
		}
		return err != nil
	})
	close(finish)
	if got, err := io.ReadAll(c); err != nil || !strings.HasSuffix(string(got), "whole") {
		t.Errorf("got %q, %v", got, err)
	}
	if err := <-ended; err != nil {
		t.Errorf("Serve: %v", err)
	}
}

func TestServeAbortsLateRequests(t *testing.T) {
	started, told := make(chan bool), make(chan bool)
	s := startInstance(t, "", func(_ http.ResponseWriter, req *http.Request) {
		started <- true
		<-req.Context().Done()
		close(told)
	})

	ln, stop, ended := startServing(t, tableFor("web", addr(s)), 50*time.Millisecond)
	io.WriteString(dial(t, ln), "GET / HTTP/1.1\r\nHost: web.lab\r\n\r\n")
	<-started
	stop()
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "drain http on "+ln) {
		t.Errorf("Serve: got %v, want it to say that something was cut", err)
	}
	<-told
}

func TestServeClosesTunnels(t *testing.T) {
	s := startInstance(t, "", func(w http.ResponseWriter, _ *http.Request) {
		c, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n")
		io.Copy(io.Discard, c)
	})

	ln, stop, ended := startServing(t, tableFor("web", addr(s)), 10*time.Second)
	c := dial(t, ln)
	io.WriteString(c, "GET / HTTP/1.1\r\nHost: web.lab\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n")

	br := bufio.NewReader(c)
	if res, err := http.ReadResponse(br, nil); err != nil || res.StatusCode != 101 {
		t.Fatalf("got %v, %v", res, err)
	}

	stop()
	if _, err := br.ReadByte(); err == nil {
		t.Error("the tunnel is still open")
	} else if late, ok := err.(net.Error); ok && late.Timeout() {
		t.Error("the tunnel was not closed")
	}
	if err := <-ended; err != nil {
		t.Errorf("Serve: %v", err)
	}
}

func TestServeRejectsHugeHeaders(t *testing.T) {
	ln, _, _ := startServing(t, tableFor("web"), time.Second)
	c := dial(t, ln)
	go io.WriteString(c, "GET / HTTP/1.1\r\nHost: web.lab\r\nX: "+strings.Repeat("x", 1<<20)+"\r\n\r\n")
	if res, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil || res.StatusCode != 431 {
		t.Errorf("got %v, %v; want 431", res, err)
	}
}

func TestOnlyTheSizeOfHeadersIsLimited(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		const values = 2 * http.DefaultMaxHeaderValueCount
		instance := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			io.WriteString(w, strings.Join(req.Header.Values("X"), ""))
		}))
		instance.Config.MaxHeaderValueCount = 2 * values
		instance.Start()
		defer instance.Close()

		_, client := startRouter(t, tableFor("web", addr(instance)))
		res, body := get(t, client, "http://web.lab/", slices.Repeat([]string{"X", "x"}, values)...)
		if res.StatusCode != http.StatusOK || len(body) != values {
			t.Errorf("got status %d and %d bytes, want 200 and %d", res.StatusCode, len(body), values)
		}
	})
}

func TestUnfinishedLargeHeadersDisplaceOlderOnes(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // for one event loop
	ln, _, _ := startServing(t, tableFor("web"), time.Second)
	begin := func(size int) net.Conn {
		c := dial(t, ln)
		io.WriteString(c, "GET / HTTP/1.1\r\nHost: web.lab\r\nX: "+strings.Repeat("x", size))
		return c
	}

	small := begin(100)
	var large []net.Conn
	for range 300 {
		large = append(large, begin(20_000))
	}

	answered := func(c net.Conn) bool {
		io.WriteString(c, "\r\n\r\n")
		_, err := http.ReadResponse(bufio.NewReader(c), nil)
		return err == nil
	}
	if !answered(begin(20_000)) || !answered(small) {
		t.Error("a new request, or a small one, got no answer")
	}
	if n := len(slices.DeleteFunc(large, answered)); n != 128 {
		t.Errorf("%d of 300 connections were closed, want 128", n)
	}
}

func TestServeReportsListenerError(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ln.Close()
	if err := http1.Serve(t.Context(), ln, httpproxy.New(router.New(router.Options{})), time.Second); err == nil {
		t.Error("Serve on a closed listener returned nil")
	}
}

// TestNoDescriptorIsLeaked has clients that leave at any time, with and without TLS.
func TestNoDescriptorIsLeaked(t *testing.T) {
	count := func() (n int) {
		all, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Skip(err)
		}

		for _, e := range all {
			what, _ := os.Readlink("/proc/self/fd/" + e.Name())
			if !strings.HasPrefix(what, "pipe:") { // Go keeps some for later
				n++
			}
		}
		return n
	}

	s := startInstance(t, "", func(w http.ResponseWriter, req *http.Request) {
		if req.Header.Get("Upgrade") != "" {
			if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
				defer c.Close()
				io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n")
				io.Copy(c, c)
			}
			return
		}
		echo(w, req)
	})

	before := count()
	t.Run("requests", func(t *testing.T) {
		r := newRouter(t, tableFor("web", addr(s), refusingAddr(t)))
		plain := servePlain(t, r)
		secure, _, roots := serveTLS(t, r)
		for i := range 200 {
			var c net.Conn
			var err error
			if i%2 == 0 {
				c, err = net.Dial("tcp", plain)
			} else {
				c, err = tls.Dial("tcp", secure, &tls.Config{RootCAs: roots, ServerName: "web.lab"})
			}
			if err != nil {
				t.Fatal(err)
			}

			io.WriteString(c, []string{
				"GET / HTTP/1.1\r\nHost: web.lab\r\n\r\n",
				"GET / HTTP/1.1\r\nHost: web.lab\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\nhello",
				"POST / HTTP/1.1\r\nHost: web.lab\r\nContent-Length: 10000\r\n\r\nhello",
				"POST / HTTP/1.1\r\nHost: web.lab\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\nno chunk",
				"GET / HTTP/1.1\r\nHost: no",
			}[i/2%5])

			if i%3 > 0 {
				c.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
				c.Read(make([]byte, 10))
			}
			c.Close()
		}
	})
	s.CloseClientConnections()
	eventually(t, func() bool { return count() <= before })
}
