package router_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/wire"
	"lattice/router"
	"lattice/test/porttest"
)

// stopsWhenIdle returns s as routers get it if its instances stop when they are idle.
func stopsWhenIdle(s app.Status) app.Status {
	for i := range s.Instances {
		s.Instances[i].Sleep = &app.SleepStatus{SleepPolicy: app.SleepPolicy{Stop: true}, State: app.SleepAsleep}
	}
	return wire.NewRouteConfig(s).Status(nil)
}

func tableOfApps(all ...app.Status) *router.Table { return router.BuildTable(all, "lab", nil) }

// startStoppedInstance returns the table of an app whose instance answers no connection until wake is called. Its route has
// timeouts that are over by then, and allows no retries.
func startStoppedInstance(t *testing.T) (table *router.Table, wake func()) {
	ln, wake := porttest.Silent(t)
	s := &httptest.Server{Listener: ln, Config: &http.Server{Handler: http.HandlerFunc(echo)}}
	s.Start()
	t.Cleanup(s.Close)
	status := appStatus("web", addr(s))
	limit := app.Duration(router.DialTimeout)
	status.App.Routes = []app.Route{{Host: "web", Options: &app.RouteOptions{HeaderTimeout: limit, TotalTimeout: limit, Retries: new(0)}}}
	return tableOfApps(stopsWhenIdle(status)), wake
}

// postText sends a request that can't be repeated, and returns a function that waits for the status and body of the response.
func postText(t *testing.T, front string) func() string {
	conn := dial(t, front)
	io.WriteString(conn, "POST / HTTP/1.1\r\nHost: web.lab\r\nContent-Length: 4\r\n\r\ntext")
	return func() string {
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return err.Error()
		}
		body, _ := io.ReadAll(res.Body)
		return fmt.Sprint(res.StatusCode, " ", string(body))
	}
}

func TestRequestsWaitForAStoppedInstance(t *testing.T) {
	t.Parallel()
	next := addr(startInstance(t, "", echo))
	awaited := appStatus("web")
	awaited.Awaited = true

	var all sync.WaitGroup // each takes seconds
	for name, tt := range map[string]struct {
		then func(r *router.Router, wake func())
		want string
	}{
		"wakes":       {func(_ *router.Router, wake func()) { wake() }, "200 text"},
		"is replaced": {func(r *router.Router, _ func()) { r.Swap(tableFor("web", next)) }, "200 text"},
		"is lost":     {func(r *router.Router, _ func()) { r.Swap(tableFor("web")) }, "503 the app at"},
		"is removed":  {func(r *router.Router, _ func()) { r.Swap(tableOfApps()) }, "404 no app has"},
		"is replaced later": {func(r *router.Router, _ func()) {
			r.Swap(tableOfApps(awaited))
			eventually(t, func() bool { return len(r.Draining()) == 0 })
			r.Swap(tableFor("web", next))
		}, "200 text"},
	} {
		for _, w := range []dataPath{viaEventLoop, viaNetHTTP} {
			table, wake := startStoppedInstance(t)
			front, r := serveTableVia(t, w, table)
			response := postText(t, front)
			all.Go(func() {
				eventually(t, func() bool { return r.HeldRequests() == 1 })
				tt.then(r, wake)
				if got := response(); !strings.HasPrefix(got, tt.want) {
					t.Errorf("the instance %s, data path %d: got %q, want %q", name, w, got, tt.want)
				}

				eventually(t, func() bool { return r.HeldRequests() == 0 })
				if c := r.Counts(); c.Requests != 1 || c.ConnectFailures != 0 {
					t.Errorf("the instance %s, data path %d: got %+v", name, w, c)
				}
			})
		}
	}
	all.Wait()
}

func TestRequestsForAStoppedInstanceAreLimited(t *testing.T) {
	t.Parallel()
	var responses []func() string
	for _, w := range []dataPath{viaEventLoop, viaNetHTTP} {
		table, _ := startStoppedInstance(t)
		front, r := serveTableVia(t, w, table)
		for held := true; held; {
			req := r.NewRequest(r.Now())
			held = req.FindRoute(router.Target{Host: "web.lab"}) == nil && req.Hold(0)
		}
		responses = append(responses, postText(t, front))
	}

	for _, response := range responses {
		if got := response(); !strings.HasPrefix(got, "503 the app is waking up") {
			t.Errorf("got %q", got)
		}
	}
}

func TestStillWaking(t *testing.T) {
	timeout := &net.OpError{Op: "dial", Err: syscall.ETIMEDOUT}
	for name, tt := range map[string]struct {
		stops bool
		age   time.Duration
		err   error
		want  bool
	}{
		"no answer":        {true, 30 * time.Second, timeout, true},
		"for too long":     {true, app.DefaultStartTimeout, timeout, false},
		"never stopped":    {false, 0, timeout, false},
		"refused":          {true, 0, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, false},
		"after connecting": {true, 0, &net.OpError{Op: "read", Err: syscall.ETIMEDOUT}, false},
	} {
		b := router.NewBalancer(nil, nil)
		ups := b.Retain([]*app.Backend{{Instance: "a", StopsWhenIdle: tt.stops}, {Instance: "b"}})
		a := b.NewAssignment(nil, 0, "")
		a.Pick(ups)
		a.Arrived -= tt.age
		if got := a.StillWaking(tt.err); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
		if tt.want && !a.Pick(ups) {
			t.Errorf("%s: waiting has used up the time for retries", name)
		}
	}
}

func TestTableFollowsSleepSettingsButNotSleep(t *testing.T) {
	b := router.NewTableBuilder("lab", router.Ports{}, nil)
	s := appStatus("web", "127.0.0.1:1")
	changes := func() bool {
		before := b.Table()
		b.Set(&s)
		return b.Table() != before
	}

	changes()
	s = stopsWhenIdle(s)
	if !changes() || !b.Table().Routes()[0].Backends[0].StopsWhenIdle {
		t.Error("the table doesn't know that the instance stops when idle")
	}

	s.App.SleepPaths = []string{"/up"}
	if !changes() {
		t.Error("the table lacks the sleep path")
	}

	awake := s.Instances[0]
	s.Instances[0].Sleep = &app.SleepStatus{SleepPolicy: app.SleepPolicy{Stop: true}, State: app.SleepAsleep, Since: time.Now()}
	if changes() || !awake.SameRoutes(&s.Instances[0]) {
		t.Error("falling asleep has changed the routes")
	}
}

// Any connection would wake an app.
func TestRouterAnswersWithoutConnecting(t *testing.T) {
	line, login := basicAuthLine(t, "anna", "secret")
	onBothDataPaths(t, func(t *testing.T) {
		var conns atomic.Int32
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) }))
		s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				conns.Add(1)
			}
		}

		s.Config.SetKeepAlivesEnabled(false)
		s.Start()
		defer s.Close()

		web := appStatus("web", addr(s))
		sick := appStatus("sick", addr(s))
		down := appStatus("down")
		sick.Instances[0].Unready = true
		sick.Instances[0].Health = "unhealthy"

		web.App.Routes = []app.Route{
			{Host: "web", Options: &app.RouteOptions{ErrorPages: map[string]string{"error": "oops"}}},
			{Host: "allow", Options: &app.RouteOptions{AllowedIPs: []string{"10.0.0.0/8"}}},
			{Host: "password", Options: &app.RouteOptions{BasicAuth: []string{line}}},
			{Host: "rate", Options: &app.RouteOptions{RateLimit: "1/h", RateBurst: 1}},
			{Host: "client", Options: &app.RouteOptions{ClientRateLimit: "1/h", ClientRateBurst: 1}},
			{Host: "https", Options: &app.RouteOptions{RedirectHTTPS: true}},
		}

		all := []app.Status{web, sick, down}
		for i := range all {
			all[i].App.SleepPaths = []string{"/up"}
			all[i] = stopsWhenIdle(all[i])
		}

		_, client := startRouter(t, tableOfApps(all...))
		var forwarded int32
		for _, tt := range []struct {
			method, url, login string
			want               int
		}{
			{"GET", "web.lab/up", "", 200}, {"HEAD", "web.lab/up", "", 200}, {"GET", "web.lab/%75p?t=1", "", 200},
			{"GET", "unknown.lab/", "", 404}, {"GET", "unknown.lab/up", "", 404}, {"GET", "down.lab/up", "", 503},
			{"GET", "allow.lab/", "", 403}, {"GET", "allow.lab/up", "", 403},
			{"GET", "password.lab/", "", 401}, {"GET", "password.lab/up", "", 401}, {"GET", "password.lab/up", login, 200},
			{"GET", "password.lab/", "Basic YW5uYTp3cm9uZw==", 401},
			{"GET", "rate.lab/up", "", 200}, {"GET", "rate.lab/", "", 429}, {"GET", "client.lab/up", "", 200}, {"GET", "client.lab/", "", 429},
			{"GET", "https.lab/", "", 308}, {"GET", "https.lab/up", "", 308},
			// The instance accepts connections in order, so these show any that the others have opened.
			{"POST", "web.lab/up", "", 202}, {"GET", "web.lab/up/", "", 202}, {"GET", "web.lab/UP", "", 202}, {"GET", "sick.lab/up", "", 202},
		} {
			req, _ := http.NewRequest(tt.method, "http://"+tt.url, nil)
			req.Header = http.Header{"Accept": {"text/html"}, "Authorization": {tt.login}}
			res, err := client.Do(req)
			if err != nil {
				t.Fatal(err)
			}

			body, _ := io.ReadAll(res.Body)
			res.Body.Close()
			if tt.want == http.StatusAccepted {
				forwarded++
			}
			if res.StatusCode != tt.want || conns.Load() != forwarded {
				t.Errorf("%s %s: got %d after %d connections, want %d after %d", tt.method, tt.url, res.StatusCode, conns.Load(), tt.want, forwarded)
			}
			if tt.want == http.StatusOK && ((tt.method == "GET" && string(body) != "OK\n") || res.Header.Get("Cache-Control") != "no-store" ||
				res.Header["X-Cf-Routererror"] != nil) {
				t.Errorf("%s %s: got %q with %v", tt.method, tt.url, body, res.Header)
			}
		}
	})
}

// The router neither checks instances nor connects in advance, also when its idle connection has been closed.
func TestRouterLeavesIdleInstancesAlone(t *testing.T) {
	t.Parallel()
	var opened, closed atomic.Int32
	s := httptest.NewUnstartedServer(http.HandlerFunc(echo))
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			opened.Add(1)
		case http.StateClosed:
			closed.Add(1)
		}
	}

	s.Start()
	defer s.Close()

	for _, w := range []dataPath{viaEventLoop, viaNetHTTP} {
		front, r := serveTableVia(t, w, tableFor("web", addr(s)))
		answerTo(t, front, "GET / HTTP/1.1\nHost: web.lab")
		r.Swap(tableFor("web", addr(s)))
	}

	eventually(t, func() bool { return closed.Load() >= 2 })
	get(t, s.Client(), s.URL)
	if opened.Load() != 3 {
		t.Errorf("got %d connections for 3 requests", opened.Load())
	}
}
