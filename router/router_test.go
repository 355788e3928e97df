package router_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/app"
	"lattice/router"
	"lattice/router/httpproxy"
	"lattice/test/porttest"
)

// startInstance starts an instance and returns its server. If h is nil it responds with name.
func startInstance(t testing.TB, name string, h http.HandlerFunc) *httptest.Server {
	t.Helper()
	if h == nil {
		h = func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) }
	}
	s := httptest.NewServer(h)
	t.Cleanup(func() { s.CloseClientConnections(); s.Close() })
	return s
}

func addr(s *httptest.Server) string { return s.Listener.Addr().String() }

// refusingAddr returns an address that refuses connections.
func refusingAddr(t testing.TB) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", porttest.Reserve(t))
}

// tableFor returns a table that routes name.lab to instances at addrs.
func tableFor(name string, addrs ...string) *router.Table {
	return router.BuildTable([]app.Status{appStatus(name, addrs...)}, "lab", nil)
}

func appStatus(name string, addrs ...string) app.Status {
	s := app.Status{App: app.App{Name: name, Spec: app.Spec{Ports: []int{8080}}}}
	for i, a := range addrs {
		ap, err := net.ResolveTCPAddr("tcp", a)
		if err != nil {
			panic(err)
		}
		s.Instances = append(s.Instances, app.Instance{
			App: name, Index: i, GUID: "guid-" + a, Cell: "a", State: app.Running,
			Host: ap.IP.String(), Ports: []app.PortMapping{{Container: 8080, Host: ap.Port}},
		})
	}

	return s
}

// serveWithClient serves r and returns a client that sends all requests to it,
// whatever their host.
func serveWithClient(t testing.TB, r *router.Router) *http.Client {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	path := testedPath
	go func() { ended <- serveVia(ctx, path, r, ln, time.Minute) }()

	tr := &http.Transport{
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, ln.Addr().String())
		},
		MaxIdleConnsPerHost: 100, DisableCompression: true, ExpectContinueTimeout: 5 * time.Second,
	}
	t.Cleanup(func() {
		tr.CloseIdleConnections()
		stop()
		if err := <-ended; err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return &http.Client{Transport: tr, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// startRouter starts a router with the table and returns it with a client for it.
func startRouter(t testing.TB, table *router.Table) (*router.Router, *http.Client) {
	t.Helper()
	r := router.New(router.Options{})
	r.Swap(table)
	return r, serveWithClient(t, r)
}

func get(t testing.TB, c *http.Client, url string, header ...string) (*http.Response, string) {
	t.Helper()
	req, err := http.NewRequest("GET", url, nil)
	if err != nil {
		t.Fatal(err)
	}

	for i := 0; i < len(header); i += 2 {
		req.Header.Add(header[i], header[i+1])
	}

	res, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()

	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res, string(body)
}

func TestRoundRobinIsEvenAcrossTableSwaps(t *testing.T) {
	a := startInstance(t, "a", nil)
	b := startInstance(t, "b", nil)
	c := startInstance(t, "c", nil)
	addrs := []string{addr(a), addr(b), addr(c)}
	r, client := startRouter(t, tableFor("web", addrs...))
	seen := map[string]int{}
	order := ""

	for range 30 {
		_, body := get(t, client, "http://web.lab/")
		seen[body]++
		order += body
		r.Swap(tableFor("web", addrs...))
	}

	if seen["a"] != 10 || seen["b"] != 10 || seen["c"] != 10 {
		t.Errorf("30 requests went to %v, in the order %s", seen, order)
	}

	r.Swap(tableFor("web", addrs[:2]...))
	if _, body := get(t, client, "http://web.lab/"); body == "c" {
		t.Error("an instance that left the table was used")
	}
}

func TestErrorResponses(t *testing.T) {
	live := startInstance(t, "a", nil)
	dead := refusingAddr(t)
	ss := []app.Status{appStatus("web", addr(live)), appStatus("dead", dead), appStatus("empty")}
	_, client := startRouter(t, router.BuildTable(ss, "lab", nil))

	cases := []struct {
		name, url string
		header    []string
		code      int
		cause     string
		body      string
	}{
		{"unknown host", "http://nobody.lab/", nil, 404, "unknown_route", `no app has a route for "nobody.lab"`},
		{"known app without instance", "http://empty.lab/", nil, 503, "no_endpoints", `the app at "empty.lab" has no healthy instance right now`},
		{"dead", "http://dead.lab/", nil, 502, "endpoint_failure", "no instance of the app could handle the request"},
		{"this instance", "http://web.lab/", []string{"X-Cf-App-Instance", "web:0"}, 200, "", "a"},
		{"no such instance", "http://web.lab/", []string{"X-Cf-App-Instance", "web:1"}, 400, "unknown_route",
			`X-Cf-App-Instance must be APP:INDEX of a healthy instance; there is no "web:1"`},
		{"instance of another app", "http://web.lab/", []string{"X-Cf-App-Instance", "dead:0"}, 400, "unknown_route", ""},
		{"no instance", "http://web.lab/", []string{"X-Cf-App-Instance", "web"}, 400, "unknown_route", ""},
	}
	for _, c := range cases {
		res, body := get(t, client, c.url, c.header...)
		if res.StatusCode != c.code || res.Header.Get("X-Cf-RouterError") != c.cause {
			t.Errorf("%s: got %d %q, want %d %q", c.name, res.StatusCode, res.Header.Get("X-Cf-RouterError"), c.code, c.cause)
		}
		if body = strings.TrimSpace(body); c.body != "" && body != c.body {
			t.Errorf("%s: got %q, want %q", c.name, body, c.body)
		}
		if wait := res.Header.Get("Retry-After"); (wait == "1") != (c.code == 503) {
			t.Errorf("%s: Retry-After is %q", c.name, wait)
		}
	}
}

func TestRejectsConnectAndMissingHost(t *testing.T) {
	r := router.New(router.Options{})
	for method, target := range map[string]string{"CONNECT": "x.org:443", "GET": "/"} {
		req := httptest.NewRequest(method, target, nil)
		w := httptest.NewRecorder()
		if method == "GET" {
			req.Host = ""
		}
		httpproxy.New(r).ServeHTTP(w, req)
		if w.Code != http.StatusBadRequest {
			t.Errorf("%s without host: got %d, want 400", method, w.Code)
		}
	}
}

func TestNewInstanceGetsNewConnections(t *testing.T) {
	var mu sync.Mutex
	var from, closed []string
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		from = append(from, req.RemoteAddr)
	}))

	gone := make(chan bool, 10)
	s.Config.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			mu.Lock()
			closed = append(closed, c.RemoteAddr().String())
			mu.Unlock()
			gone <- true
		}
	}

	s.Start()
	defer s.Close()

	now := appStatus("web", addr(s))
	r, client := startRouter(t, router.BuildTable([]app.Status{now}, "lab", nil))
	get(t, client, "http://web.lab/")
	get(t, client, "http://web.lab/")

	now.Instances[0].GUID = "another"
	r.Swap(router.BuildTable([]app.Status{now}, "lab", nil))
	<-gone
	get(t, client, "http://web.lab/")
	mu.Lock()
	defer mu.Unlock()
	if from[0] != from[1] || from[2] == from[0] || closed[0] != from[0] {
		t.Errorf("connections used: %v; closed: %v", from, closed)
	}
}

func TestSwapUnderLoad(t *testing.T) {
	a := startInstance(t, "a", nil)
	b := startInstance(t, "b", nil)
	c := startInstance(t, "c", nil)
	all := []string{addr(a), addr(b), addr(c)}
	r, client := startRouter(t, tableFor("web", all...))
	stop := make(chan struct{})
	var swaps, load sync.WaitGroup

	for range 2 {
		swaps.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
					r.Swap(tableFor("web", all[i%3], all[(i+1)%3]))
					r.Counts()
				}
			}
		})
	}

	for range 8 {
		load.Go(func() {
			for range 40 {
				if res, body := get(t, client, "http://web.lab/"); res.StatusCode != 200 {
					t.Errorf("got %d %s", res.StatusCode, body)
				}
			}
		})
	}
	load.Wait()
	close(stop)
	swaps.Wait()
}
