package ratelimit

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

// dialer returns a function that connects from 127.0.0.host, and adds the server's end to l.
func dialer(t *testing.T, l *ConnLimiter) func(host byte) *Conn {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })

	return func(host byte) *Conn {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, host)}}
		client, err := d.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Skipf("can't connect from 127.0.0.%d: %v", host, err)
		}

		server, err := l.Listener(ln).Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close(); server.Close() })
		return server.(*Conn)
	}
}

func TestExtraConnections(t *testing.T) {
	dial := dialer(t, &ConnLimiter{PerAddress: 1, Anonymous: 2, Extra: func() int { return 4 }})
	var all []*Conn
	for range 6 {
		all = append(all, dial(1))
	}
	if open := slices.DeleteFunc(all, func(c *Conn) bool { return c.SetDeadline(time.Time{}) != nil }); len(open) != 5 {
		t.Errorf("got %d open connections, want 5", len(open))
	}
}

func TestConnLimiter(t *testing.T) {
	l := &ConnLimiter{PerAddress: 3, Anonymous: 5, PerUser: 2}
	dial := dialer(t, l)
	var all []*Conn
	add := func(hosts ...byte) *Conn {
		for _, host := range hosts {
			all = append(all, dial(host))
		}
		return all[len(all)-1]
	}

	want := func(what, open string) {
		t.Helper()
		var got strings.Builder
		for _, c := range all {
			got.WriteString(map[bool]string{true: "o", false: "-"}[c.SetDeadline(time.Time{}) == nil])
		}
		if got.String() != open {
			t.Fatalf("%s: got the open connections %s, want %s", what, &got, open)
		}
	}

	add(1).SetUser("ann")
	add(1).Exempt()
	add(2, 1, 1, 1, 1)
	want("an address loses an old anonymous connection, but not the oldest", "oooo-oo")
	add(3, 4)
	want("the address with the most makes room", "ooo--oooo")
	all[2].SetUser("ann")
	if add(5).SetUser("ann") || !add(5).SetUser("bob") {
		t.Error("want only the user with too many connections refused")
	}

	want("a user keeps the earlier connections", "ooo--oooo-o")
	for _, c := range all {
		c.Close()
	}

	if n := len(l.conns) + len(l.addresses) + len(l.users) + l.anonymous; n != 0 {
		t.Errorf("closed connections are still counted: %v %v %v %d", l.conns, l.addresses, l.users, l.anonymous)
	}
}

func TestHTTP2RequestsCount(t *testing.T) {
	l := &ConnLimiter{PerAddress: 5, Anonymous: 100, PerUser: 10}
	srv := httptest.NewUnstartedServer(l.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user := r.URL.Path[1:]; user != "" {
			ConnFromContext(r.Context()).SetUser(user)
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})))

	srv.Listener = l.Listener(srv.Listener)
	srv.EnableHTTP2 = true
	srv.StartTLS()
	defer srv.Close()
	defer srv.CloseClientConnections()

	for user, limit := range map[string]int{"": 5, "ann": 10} {
		transport := srv.Client().Transport.(*http.Transport).Clone()
		conn, err := transport.NewClientConn(t.Context(), "https", srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}

		open := 0
		for ; open < 50; open++ {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, srv.URL+"/"+user, nil)
			if _, err := conn.RoundTrip(req); err != nil {
				break
			}
		}
		conn.Close()
		if open != limit-1 {
			t.Errorf("user %q: got %d open requests on one connection, want %d", user, open, limit-1)
		}
	}
}

func TestSlots(t *testing.T) {
	s := Slots[string]{PerKey: 1}
	releaseA, _ := s.TryAcquire("a")
	releaseB, okB := s.TryAcquire("b")
	if _, okA := s.TryAcquire("a"); okA || !okB {
		t.Fatalf("got a second slot: %v, and one for another key: %v", okA, okB)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := s.Acquire(ctx, "a"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want the error of the context", err)
	}

	go releaseA()
	release, err := s.Acquire(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}

	release()
	releaseB()
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.byKey["b"] != nil {
		t.Errorf("got %v, want nothing for a key without slots", s.byKey)
	}
}

func TestUnfinishedRequestsCountByTheirSize(t *testing.T) {
	l := &ConnLimiter{PerAddress: 6, Anonymous: 100, PerUser: 1}
	receive := func(n int) *Conn {
		client, server := net.Pipe()
		c := l.Add(server)
		t.Cleanup(func() { client.Close(); c.Close() })
		go client.Write(make([]byte, n))
		if _, err := io.ReadFull(c, make([]byte, n)); err != nil {
			t.Fatal(err)
		}
		return c
	}

	first := receive(3 * bytesPerLoad)
	second := receive(3 * bytesPerLoad)
	if first.SetDeadline(time.Time{}) == nil || !second.SetUser("ann") {
		t.Error("want the first connection closed, and the second one to count as one for its user")
	}
}
