package router_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/router"
)

func TestProjectsShareNoRoute(t *testing.T) {
	for _, tt := range []struct{ host, winner, loser, losersRoute string }{
		{"web-bank-8080", "web.bank", "a.shop", "web-bank-8080"},
		{"web-8080", "web", "a.shop", "web-8080"},
		{"web-shop-8080", "web.shop-8080", "web.shop", ""},
		{"web-shop-8080", "web-shop-8080", "web.shop", ""},
	} {
		winner, loser := appStatus(tt.winner), appStatus(tt.loser)
		if tt.losersRoute != "" {
			loser.App.Routes = []app.Route{{Host: tt.losersRoute}}
		}

		for _, order := range [][]*app.Status{{&winner, &loser}, {&loser, &winner}} {
			b := router.NewTableBuilder("lab", router.Ports{}, nil)
			want := func(name string) {
				if got := b.Table().Lookup(tt.host+".lab", "/").Apps; !slices.Equal(got, []string{name}) {
					t.Errorf("%s is served by %v, want %s", tt.host, got, name)
				}
			}

			b.Set(order[0])
			b.Set(order[1])
			want(tt.winner)
			b.Remove(tt.winner)
			want(tt.loser)
		}
	}
}

// The app web of shop has the port 8080, and so a claim to the host of web in shop-8080.
func TestHostsStayReserved(t *testing.T) {
	running := appStatus("web.shop-8080")
	stopped := appStatus("web.shop-8080")
	onePath := appStatus("web.shop-8080")
	rival := appStatus("web.shop")
	stopped.App.Stopped = true
	onePath.App.Routes = []app.Route{{Host: "web-shop-8080", Path: "/api"}}
	b := router.NewTableBuilder("lab", router.Ports{}, nil)

	want := func(when string, apps ...string) {
		t.Helper()
		var got []string
		if r := b.Table().Lookup("web-shop-8080.lab", "/"); r != nil {
			got = r.Apps
		}
		if !slices.Equal(got, apps) {
			t.Errorf("%s: the host is served by %v, want %v", when, got, apps)
		}
	}

	b.Set(&stopped)
	b.Set(&rival)
	want("at first")
	b.Set(&running)
	want("after the start", "web.shop-8080")
	b.Set(&onePath)
	want("with a route for one path")
	b.Set(&stopped)
	want("after the stop")
	b.Remove("web.shop-8080")
	want("after the removal", "web.shop")
}

func TestSharedRouteHasTheRestrictionsOfAllApps(t *testing.T) {
	line, login := basicAuthLine(t, "anna", "secret")
	s := startInstance(t, "", func(http.ResponseWriter, *http.Request) {})
	withOptions := func(name string, o app.RouteOptions) app.Status {
		status := appStatus(name, addr(s))
		status.App.Routes = []app.Route{{Host: "web", Options: &o}}
		return status
	}

	for _, tt := range []struct {
		options app.RouteOptions
		want    string
	}{{nobody, "403"}, {app.RouteOptions{RedirectHTTPS: true}, "308"}, {app.RouteOptions{RateLimit: "1/h"}, "429"}} {
		for _, names := range [][2]string{{"a", "b"}, {"b", "a"}} {
			apps := []app.Status{withOptions(names[0], app.RouteOptions{BasicAuth: []string{line}}), withOptions(names[1], tt.options)}
			at, _, _ := startServing(t, router.BuildTable(apps, "lab", nil), 0)
			if got := answerTo(t, at, "GET / HTTP/1.1\nHost: web.lab"); strings.HasPrefix(got, "200") {
				t.Errorf("%+v without the password: got %q", tt.options, got)
			}
			if got := answerTo(t, at, "GET / HTTP/1.1\nHost: web.lab\nAuthorization: "+login); !strings.HasPrefix(got, tt.want) {
				t.Errorf("%+v with the password: got %q, want %s", tt.options, got, tt.want)
			}
		}
	}
}
