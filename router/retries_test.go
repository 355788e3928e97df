package router_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lattice/app"
	"lattice/router"
	"lattice/test/porttest"
)

func TestDeadInstanceIsEjected(t *testing.T) {
	a := startInstance(t, "a", nil)
	c := startInstance(t, "c", nil)
	dead := refusingAddr(t)
	var told atomic.Int32

	r := router.New(router.Options{OnUnreachable: func(b *app.Backend, times int) {
		told.Add(1)
		if b.Addr != dead || times < 1 {
			t.Errorf("OnUnreachable(%s, %d): the dead instance is %s", b.Addr, times, dead)
		}
	}})

	table := tableFor("web", addr(a), dead, addr(c))
	r.Swap(table)
	client := serveWithClient(t, r)
	seen := map[string]int{}
	start := time.Now()

	for range 1000 {
		res, body := get(t, client, "http://web.lab/")
		if res.StatusCode != 200 {
			t.Fatalf("got %d %s", res.StatusCode, body)
		}
		seen[body]++
		r.Swap(table) // must not make it forget
	}

	if d := seen["a"] - seen["c"]; d < -2 || d > 2 {
		t.Errorf("the requests for the dead instance were not spread evenly: %v", seen)
	}

	eventually(t, func() bool { return r.Counts().Apps["web"].StatusClasses == [6]uint64{2: 1000} })
	s := r.Counts()
	took := time.Since(start)
	rests := uint64(took/(500*time.Millisecond)) + 1
	tells := int32(took/(5*time.Second)) + 1

	if n := told.Load(); s.Retries == 0 || s.Retries > rests || s.ConnectFailures != s.Retries || s.Ejections != 1 || n == 0 || n > tells {
		t.Errorf("in %v: %d retries, %d failures to connect, %d ejections, %d calls of OnUnreachable; "+
			"want 1 ejection, at most one attempt every 0.5 s and one call every 5 s",
			took, s.Retries, s.ConnectFailures, s.Ejections, n)
	}
	if s.Requests != 1000 {
		t.Errorf("%d requests are counted, want 1000", s.Requests)
	}
	if !s.Backends[1].Ejected || s.Backends[0].Ejected || s.Backends[1].Addr != dead {
		t.Errorf("backends: %+v", s.Backends)
	}
}

func TestEjectedInstancesAreTriedWhenNoneIsLeft(t *testing.T) {
	first, second := refusingAddr(t), refusingAddr(t)
	r, client := startRouter(t, tableFor("web", first, second))
	if res, _ := get(t, client, "http://web.lab/"); res.StatusCode != 502 {
		t.Fatalf("got %d, want 502", res.StatusCode)
	}
	if s := r.Counts(); s.ConnectFailures != 2 || s.Retries != 1 {
		t.Errorf("tried %d instances with %d retries, want each once", s.ConnectFailures, s.Retries)
	}

	ln, err := net.Listen("tcp", second)
	if err != nil {
		t.Fatal(err)
	}

	back := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "back") })}
	go back.Serve(ln)
	defer back.Close()

	for range 3 {
		if res, body := get(t, client, "http://web.lab/"); res.StatusCode != 200 || body != "back" {
			t.Errorf("got %d %q, want the instance that is back", res.StatusCode, body)
		}
	}
}

func TestRetryUsesInstanceAddedMeanwhile(t *testing.T) {
	a := startInstance(t, "new", nil)
	var r *router.Router
	r = router.New(router.Options{OnUnreachable: func(*app.Backend, int) { r.Swap(tableFor("web", addr(a))) }})
	r.Swap(tableFor("web", refusingAddr(t)))
	if res, body := get(t, serveWithClient(t, r), "http://web.lab/"); res.StatusCode != 200 || body != "new" {
		t.Errorf("got %d %q, want the new instance", res.StatusCode, body)
	}
}

func TestConnectTimeoutIs504(t *testing.T) {
	silent, _ := porttest.Silent(t)
	_, client := startRouter(t, tableFor("web", silent.Addr().String()))
	start := time.Now()
	res, _ := get(t, client, "http://web.lab/")
	if res.StatusCode != 504 || time.Since(start) > 20*time.Second {
		t.Errorf("got %d after %v, want 504 within seconds", res.StatusCode, time.Since(start))
	}
}

func TestInstanceKilledUnderLoad(t *testing.T) {
	a := startInstance(t, "a", nil)
	b := startInstance(t, "b", nil)
	c := startInstance(t, "c", nil)
	r, client := startRouter(t, tableFor("web", addr(a), addr(b), addr(c)))
	var done atomic.Int32
	var wg sync.WaitGroup

	for range 8 {
		wg.Go(func() {
			for range 100 {
				res, body := get(t, client, "http://web.lab/")
				if res.StatusCode != 200 {
					t.Errorf("got %d %s", res.StatusCode, body)
				}
				if done.Add(1) == 300 {
					b.Listener.Close()
					b.CloseClientConnections()
				}
			}
		})
	}
	wg.Wait()
	eventually(t, func() bool { return r.Counts().Apps["web"].StatusClasses[2] == 800 })
	if r.Counts().Retries == 0 {
		t.Error("no retries are counted")
	}

	eventually(t, func() bool {
		for _, b := range r.Counts().Backends {
			if b.InFlight != 0 {
				return false
			}
		}
		return true
	})
}

// dropConn closes the connection, as if the process had died.
func dropConn(w http.ResponseWriter) {
	if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
		c.Close()
	}
}

// echo sends the request body back while reading it.
func echo(w http.ResponseWriter, req *http.Request) {
	rc := http.NewResponseController(w)
	rc.EnableFullDuplex()
	buf := make([]byte, 4096)
	for {
		n, err := req.Body.Read(buf)
		w.Write(buf[:n])
		rc.Flush()
		if err != nil {
			return
		}
	}
}

func TestOnlySafeRequestsAreRetried(t *testing.T) {
	cases := []struct {
		name, method string
		header       []string
		body         string
		read         bool // the first instance reads the body before it vanishes
		want         int
	}{
		{"GET", "GET", nil, "", false, 200},
		{"PUT without body", "PUT", nil, "", false, 200},
		{"POST without body", "POST", nil, "", false, 502},
		{"POST without body, with a key", "POST", []string{"Idempotency-Key", "1"}, "", false, 200},
		{"POST that was read", "POST", nil, "text", true, 502},
		{"GET with a body that was read", "GET", nil, "text", true, 502},
		{"POST that was not read", "POST", []string{"Expect", "100-continue"}, "text", false, 200},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			var hits atomic.Int32
			bad := startInstance(t, "", func(w http.ResponseWriter, req *http.Request) {
				hits.Add(1)
				if c.read {
					io.ReadAll(req.Body)
				}
				dropConn(w)
			})

			good := startInstance(t, "", echo)
			_, client := startRouter(t, tableFor("web", addr(bad), addr(good)))
			req, err := http.NewRequest(c.method, "http://web.lab/", strings.NewReader(c.body))
			if err != nil {
				t.Fatal(err)
			}

			for i := 0; i < len(c.header); i += 2 {
				req.Header.Set(c.header[i], c.header[i+1])
			}

			res, err := client.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()

			got, _ := io.ReadAll(res.Body)
			if res.StatusCode != c.want || (c.want == 200 && string(got) != c.body) {
				t.Errorf("got %d %q, want %d", res.StatusCode, got, c.want)
			}
			if hits.Load() != 1 {
				t.Errorf("the first instance had the request %d times", hits.Load())
			}
		})
	}
}

func TestRetryKeepsTheBody(t *testing.T) {
	good := startInstance(t, "", echo)
	_, client := startRouter(t, tableFor("web", refusingAddr(t), addr(good)))
	text := strings.Repeat("text ", 100_000)
	res, err := client.Post("http://web.lab/", "text/plain", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()

	if got, err := io.ReadAll(res.Body); err != nil || string(got) != text {
		t.Errorf("got %d bytes, %v; want %d", len(got), err, len(text))
	}
}
