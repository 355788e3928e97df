package probe

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestJudge(t *testing.T) {
	failing := func(code int, d time.Duration) attempt { return attempt{code: code, failedFor: d, hasFailed: true} }
	production := Rules{OpenRequests: func(string) int { return 0 }}
	for name, c := range map[string]struct {
		rules   Rules
		attempt attempt
		want    Verdict
		isFinal bool
	}{
		"not found":            {production, attempt{code: 404}, Works, true},
		"recovered":            {production, failing(200, time.Hour), Works, true},
		"first error":          {production, failing(500, 0), Broken, false},
		"lasting error":        {production, failing(500, errorPatience), Broken, true},
		"proxy at a start":     {production, failing(502, time.Minute), Broken, false},
		"proxy for good":       {production, failing(502, gatewayPatience), Broken, true},
		"overload":             {production, failing(503, time.Hour), Overloaded, true},
		"full pool":            {production, attempt{code: 500, failedFor: time.Hour, hasFailed: true, wasBusy: true}, Overloaded, true},
		"503 in a rehearsal":   {Rules{}, failing(503, gatewayPatience), Broken, true},
		"database is down":     {production, attempt{code: 500, failedFor: time.Hour, hasFailed: true, isExcused: true}, Unknown, true},
		"silence":              {production, attempt{}, Unknown, true},
		"silence in a watch":   {Rules{Silence: time.Minute}, attempt{elapsed: time.Second}, Unknown, false},
		"silence after errors": {production, failing(0, time.Second), Unknown, false},
	} {
		if got, isFinal := c.rules.judge(c.attempt); got != c.want || isFinal != c.isFinal {
			t.Errorf("%s: got %v and %t", name, got, isFinal)
		}
	}
}

func TestRequestIsLikeTheRouters(t *testing.T) {
	s := app.Status{URLs: []string{"http://shop.example.test:8080/api"}}
	s.App.Name = "web"
	s.App.Ports = []int{3000}
	s.App.Routes = []app.Route{{Host: "shop", Path: "/api"}, {Host: "*.example.com", Port: 81}, {Host: "other", Path: "/api"}, {Host: "admin"}}

	pages := pagesOf(s)
	if len(pages) != 3 {
		t.Fatalf("got %v", pages)
	}
	for i, want := range []struct {
		port  int
		start string
	}{{3000, "GET /api HTTP/1.1\r\nHost: shop.example.test\r\n"}, {81, "GET / HTTP/1.1\r\nHost: www.example.com\r\n"}} {
		if port, request := requestFor(s, pages[i]); port != want.port || !strings.HasPrefix(string(request), want.start) {
			t.Errorf("got %q for port %d", request, port)
		}
	}

	s.App.Image = "redis:8"
	if pages := pagesOf(s); pages != nil {
		t.Errorf("a database has the pages %v", pages)
	}
}

func FuzzStatusIn(f *testing.F) {
	for response, want := range map[string]int{
		"HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 500 Oops\r\n\r\n": 500, "HTTP/1.0 204 None\r\n\r\n": 204, "-ERR unknown command\r\n": 0, "": 0,
	} {
		if got := statusIn(strings.NewReader(response)); got != want {
			f.Errorf("%q: got %d", response, got)
		}
		f.Add(response)
	}

	f.Fuzz(func(t *testing.T, response string) {
		if got := statusIn(strings.NewReader(response)); got != 0 && (got < 200 || got > 999) {
			t.Errorf("got %d", got)
		}
	})
}
