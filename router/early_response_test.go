package router_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

func TestResponseBeforeEndOfUpload(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/early" {
			w.Header().Set("Connection", "close")
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
			return
		}
		io.Copy(io.Discard, req.Body)
	}))
	startWithH2C(t, s)

	for _, options := range []string{"protocol=http1", "protocol=h2c"} {
		ln, r := serveTable(t, withOptions(t, options, addr(s)))
		c := dial(t, ln)
		responses := bufio.NewReader(c)
		for _, tt := range []struct {
			path, rest string
			status     int
			isLast     bool
		}{
			{"/", "Content-Length: 5\r\n\r\nwhole", 200, false},
			{"/", "Transfer-Encoding: chunked\r\n\r\n5\r\nwhole\r\n0\r\n\r\n", 200, false},
			{"/early", "Content-Length: 100\r\n\r\nonly the beginning", 413, true},
		} {
			io.WriteString(c, "POST "+tt.path+" HTTP/1.1\r\nHost: web.lab\r\n"+tt.rest)
			res, err := http.ReadResponse(responses, nil)
			if err == nil {
				_, err = io.Copy(io.Discard, res.Body)
			}
			if err != nil || res.StatusCode != tt.status || res.Close != tt.isLast {
				t.Fatalf("%s, %q: got %+v, %v; want %d, closing: %v", options, tt.rest, res, err, tt.status, tt.isLast)
			}
		}
		eventually(t, func() bool { return r.Counts().Backends[0].InFlight == 0 })
	}
}

// The instance closes its connection with unread data, which resets it while the router is still writing.
func TestResponseBeforeResetOfUpload(t *testing.T) {
	heads := []string{"HTTP/1.1 413 Too Large\r\nContent-Length: 9", "HTTP/1.0 413 Too Large"}
	var served atomic.Int32
	s := startInstance(t, "", func(w http.ResponseWriter, req *http.Request) {
		io.CopyN(io.Discard, req.Body, 100_000)
		conn, _, _ := http.NewResponseController(w).Hijack()
		io.WriteString(conn, heads[int(served.Add(1))%len(heads)]+"\r\n\r\ntoo large")
		conn.Close()
	})

	ln, _ := serveTable(t, tableFor("web", addr(s)))
	upload := "POST / HTTP/1.1\r\nHost: web.lab\r\nContent-Length: 4000000\r\n\r\n" + strings.Repeat("x", 4_000_000)
	for range 30 {
		c := dial(t, ln)
		go io.WriteString(c, upload)
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(res.Body); res.StatusCode != 413 || string(body) != "too large" {
			t.Fatalf("got %s with %q, %v; want the instance's 413", res.Status, body, err)
		}
		c.Close()
	}
}

// A successful response without a length is only complete if the instance closes the connection in order, even if an upload is in progress.
func TestResetCutsResponseDuringUpload(t *testing.T) {
	arrived := make(chan struct{})
	s := startInstance(t, "", func(w http.ResponseWriter, req *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		io.CopyN(io.Discard, conn, 100_000)
		io.WriteString(conn, "HTTP/1.0 200 OK\r\n\r\nhalf")
		<-arrived
		if req.URL.Path == "/whole" {
			conn.(*net.TCPConn).CloseWrite()
			<-arrived
		}
	})
	defer close(arrived)

	ln, _ := serveTable(t, tableFor("web", addr(s)))
	rest := " HTTP/1.1\r\nHost: web.lab\r\nContent-Length: 32000000\r\n\r\n" + strings.Repeat("x", 32_000_000)
	for _, path := range slices.Repeat([]string{"/cut", "/whole"}, 10) {
		c := dial(t, ln)
		go io.Copy(c, io.MultiReader(strings.NewReader("POST "+path), strings.NewReader(rest)))
		res, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(err)
		}

		arrived <- struct{}{}
		body, err := io.ReadAll(res.Body)
		isWhole := path == "/whole"
		if (err == nil) != isWhole {
			t.Fatalf("%s: got %q, %v", path, body, err)
		}
		if isWhole {
			arrived <- struct{}{}
		}
		c.Close()
	}
}

func TestErrorBeforeEndOfUpload(t *testing.T) {
	s := startInstance(t, "", func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		t.Cleanup(func() { conn.Close() })
		io.WriteString(conn, "this isn't HTTP\r\n\r\n")
	})

	ln, _ := serveTable(t, tableFor("web", addr(s)))
	c := dial(t, ln)
	io.WriteString(c, "POST / HTTP/1.1\r\nHost: web.lab\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nbegin\r\nthis isn't a length\r\n")
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil || res.StatusCode < 400 || !res.Close {
		t.Errorf("got %+v, %v; want an error that closes the connection", res, err)
	}
}
