package probe

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestIsBroken(t *testing.T) {
	failing := func(code int, d time.Duration) attempt { return attempt{code: code, elapsed: d, failedFor: d} }
	silent := func(d time.Duration, o outlook) attempt { return attempt{elapsed: d, outlook: o} }
	for name, c := range map[string]struct {
		rules   Rules
		attempt attempt
		want    bool
	}{
		"first error":               {attempt: failing(500, 0)},
		"first error after a start": {attempt: attempt{code: 500, elapsed: time.Hour}},
		"lasting error":             {attempt: failing(500, errorPatience), want: true},
		"proxy at a start":          {attempt: failing(502, time.Minute)},
		"proxy for good":            {attempt: failing(502, gatewayPatience), want: true},
		"overload":                  {attempt: failing(503, time.Minute)},
		"unavailable for good":      {attempt: failing(503, gatewayPatience), want: true},
		"full pool":                 {attempt: attempt{code: 500, failedFor: time.Minute, wasBusy: true}},
		"broken and busy":           {attempt: attempt{code: 500, failedFor: gatewayPatience, wasBusy: true}, want: true},
		"database restarts":         {attempt: attempt{code: 500, elapsed: gatewayPatience, failedFor: gatewayPatience, isExcused: true}},
		"database stays down":       {attempt: attempt{code: 500, elapsed: startPatience, isExcused: true}, want: true},
		"slow start":                {attempt: silent(4*time.Minute, outlook{})},
		"silent for good":           {attempt: silent(startPatience, outlook{}), want: true},
		"long start timeout":        {attempt: silent(startPatience, outlook{startTimeout: time.Hour})},
		"at work":                   {attempt: silent(time.Hour, outlook{isStarting: true})},
		"wrong port":                {attempt: silent(errorPatience, outlook{isHopeless: true}), want: true},
		"silence in a report":       {Rules{OnlyReports: true}, attempt{}, true},
		"overload in a report":      {Rules{OnlyReports: true}, failing(503, errorPatience), true},
	} {
		if got := c.rules.isBroken(c.attempt); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// service returns an app with one instance, which listens on the ports in open.
func service(name string, routing app.Routing, ports []int, open ...int) app.Status {
	in := app.Instance{State: app.Running}
	for _, port := range ports {
		in.Ports = append(in.Ports, app.PortMapping{Container: port})
	}
	for _, port := range open {
		in.Listeners = append(in.Listeners, app.Listener{Address: netip.AddrPortFrom(netip.IPv4Unspecified(), uint16(port))})
	}

	a := app.App{Name: name, Spec: app.Spec{Image: "web", Ports: ports}, Scale: app.Scale{Instances: 1}, Routing: routing}
	return app.Status{App: a, Instances: []app.Instance{in}}
}

func published(pairs ...int) (r app.Routing) {
	for pair := range slices.Chunk(pairs, 2) {
		r.PortRoutes = append(r.PortRoutes, app.PortRoute{ExternalPort: pair[0], Port: pair[1], Protocol: app.TCP})
	}
	return r
}

func routed(routes ...app.Route) app.Routing { return app.Routing{Routes: routes} }

func TestOutlook(t *testing.T) {
	page := Page{App: "web", Host: "shop", Path: "/", Port: 80}
	misrouted := service("web", routed(app.Route{Host: "shop", Port: 81}), []int{80, 81}, 80)
	if o := outlookOf(misrouted, page, time.Now()); !o.isHopeless || !strings.Contains(o.reason, "nothing listens on port 81") {
		t.Errorf("a route to the wrong port has %+v", o)
	}

	starting := service("web", routed(app.Route{Host: "shop", Port: 81}), []int{81})
	if o := outlookOf(starting, page, time.Now()); o.isHopeless || o.isStarting {
		t.Errorf("an app that doesn't listen yet has %+v", o)
	}

	starting.Instances[0].Cause = app.CauseAtWork
	if o := outlookOf(starting, page, time.Now()); !o.isStarting {
		t.Errorf("an app that is at work has %+v", o)
	}
}

func TestSuccessors(t *testing.T) {
	two := routed(app.Route{Host: "shop"}, app.Route{Host: "admin", Port: 81})
	for name, c := range map[string]struct {
		before, after app.Status
		want          string
	}{
		"moved port": {
			service("web", published(8081, 80), []int{80}), service("web", published(8081, 81), []int{81}),
			"[web: GET / on web web: the published port 8081]",
		},
		"removed first port": {
			service("web", published(8081, 80, 8082, 81), []int{80, 81}), service("web", published(8082, 81), []int{81}),
			"[web: the published port 8082]",
		},
		"renamed service": {
			service("web", published(8081, 80), []int{80}), service("site", published(8081, 80), []int{80}),
			"[site: the published port 8081]",
		},
		"renamed host": {
			service("web", app.Routing{}, []int{80}), service("web", routed(app.Route{Host: "shop"}), []int{80}),
			"[web: GET / on shop]",
		},
		"removed route": {
			service("web", two, []int{80, 81}), service("web", routed(app.Route{Host: "new"}, two.Routes[0]), []int{80, 81}),
			"[web: GET / on shop]",
		},
		"no routes": {service("web", two, []int{80, 81}), service("web", app.Routing{NoRoutes: true}, []int{80}), "[]"},
	} {
		var got []string
		for _, page := range successors(pagesOf(c.before), pagesOf(c.after)) {
			got = append(got, page.App+": "+page.String())
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func TestRequestIsLikeTheRouters(t *testing.T) {
	routing := published(8081, 3000)
	routing.Routes = []app.Route{
		{Host: "shop", Path: "/api"}, {Host: "*.example.com", Port: 81}, {Host: "other", Path: "/api"}, {Host: "admin"},
	}
	s := service("web", routing, []int{3000, 81})
	s.URLs = []string{"http://shop.example.test:8080/api"}

	groups := byTarget(pagesOf(s), func(page Page) int { return portNow(s, page) })
	if len(groups) != 3 || len(groups[0]) != 3 {
		t.Fatalf("got %v", groups)
	}
	for i, want := range []struct {
		port  int
		start string
	}{{3000, "GET /api HTTP/1.1\r\nHost: shop.example.test\r\n"}, {81, "GET / HTTP/1.1\r\nHost: www.example.com\r\n"}} {
		page := groups[i][0]
		if request := requestFor(s, page); page.Port != want.port || !strings.HasPrefix(string(request), want.start) {
			t.Errorf("got %q for port %d", request, page.Port)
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
