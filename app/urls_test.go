package app_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"lattice/app"
)

// routed returns the app web.shop with routes such as "www.example.com/api:80,redirect".
func routed(t *testing.T, routes string) app.App {
	t.Helper()
	a := app.App{Name: "web.shop", Spec: app.Spec{Ports: []int{80, 9090}}}
	for text := range strings.FieldsSeq(routes) {
		text, option, hasOption := strings.Cut(text, ",")
		r, err := app.ParseRoute(text)
		if hasOption {
			r.Options = &app.RouteOptions{}
			err = cmp.Or(r.Options.Set(option, "true"), err)
		}
		if err != nil {
			t.Fatal(err)
		}
		a.Routes = append(a.Routes, r)
	}
	return a
}

func TestURLs(t *testing.T) {
	plain := app.Routers{Domain: "lab.org", HTTPSPort: 443}
	files := app.Routers{Domain: "lab.org", HTTPPort: 8080, HTTPSPort: 8443, Certified: []string{"*.lab.org", "a.com"}}
	acme := app.Routers{Domain: "lab.org", HTTPPort: 80, HTTPSPort: 443, ACME: true}
	for _, c := range []struct {
		routers      app.Routers
		routes, want string
	}{
		{plain, "", "http://web-shop.lab.org http://web-shop-9090.lab.org"},
		{plain, "web-shop web-shop-80:80", "http://web-shop.lab.org"},
		{plain, "web-shop-80:80", "http://web-shop-80.lab.org"},
		{plain, "w/a w/a/:80", "http://w.lab.org/a"},
		{plain, "web-shop a.com:80 b.com", "http://a.com http://web-shop.lab.org http://b.com"},
		{plain, "web-shop www.lab.org", "http://www.lab.org http://web-shop.lab.org"},
		{plain, "web-shop metrics.a.com:9090", "http://web-shop.lab.org http://metrics.a.com"},
		{plain, "web-shop web.localhost other-shop.lab.org", "http://web-shop.lab.org http://web.localhost http://other-shop.lab.org"},
		{plain, "www.a.com,redirect a.com", "http://a.com http://www.a.com"},
		{plain, "web-shop,redirect a.com,redirect", "http://a.com http://web-shop.lab.org"},
		{plain, "*.a.com web-shop", "http://web-shop.lab.org http://*.a.com"},
		{plain, "a.com,redirect-https", "https://a.com"},
		{files, "web-shop a.com b.com x.y.lab.org", "https://a.com:8443 https://web-shop.lab.org:8443 http://b.com:8080 http://x.y.lab.org:8080"},
		{acme, "a.com nas.local *.a.com", "https://a.com http://nas.local http://*.a.com"},
		{app.Routers{Domain: "lattice.localhost", HTTPSPort: 443, ACME: true}, "w", "http://w.lattice.localhost"},
		{app.Routers{Domain: "lab.org", ACME: true}, "a.com", "http://a.com"},
	} {
		s := app.Status{App: routed(t, c.routes)}
		got := c.routers.URLs(&s)
		if strings.Join(got, " ") != c.want || c.routers.PrimaryURL(&s.App) != got[0] {
			t.Errorf("%q: got %v with the primary URL %s, want %s", c.routes, got, c.routers.PrimaryURL(&s.App), c.want)
		}
	}

	private := app.Status{App: app.App{Name: "db", Routing: app.Routing{NoRoutes: true}}}
	if got := plain.URLs(&private); got == nil || len(got) > 0 {
		t.Errorf("without routes: got %#v", got)
	}
}

func TestURLsOfPublishedDatabases(t *testing.T) {
	published := app.Routing{PortRoutes: []app.PortRoute{{Protocol: app.TCP}}}
	withHost := published
	withHost.Routes = []app.Route{{Host: "a.com"}}
	for _, c := range []struct {
		name    string
		routing app.Routing
		ports   []int
		want    int
	}{
		{"PostgreSQL", published, []int{5432}, 0},
		{"MySQL", published, []int{3306, 33060}, 0},
		{"a web server", published, []int{8080}, 1},
		{"a database with a console", published, []int{8080, 6379}, 1},
		{"unknown ports", published, nil, 1},
		{"a route that the user has asked for", withHost, []int{5432}, 1},
		{"no published port", app.Routing{}, []int{5432}, 0},
	} {
		s := app.Status{App: app.App{Name: "db", Routing: c.routing}}
		s.App.Ports = c.ports
		if got := (app.Routers{Domain: "lab.org"}).URLs(&s); got == nil || len(got) != c.want {
			t.Errorf("%s: got %#v, want %d URLs", c.name, got, c.want)
		}
	}
}

func TestRedirectHost(t *testing.T) {
	for routes, want := range map[string]string{
		"www.a.com,redirect web-shop a.com":            "[a.com  ]",
		"www.a.com,redirect web-shop":                  "[web-shop.lab.org ]",
		"web-shop,redirect a.com,redirect":             "[a.com ]",
		"*.a.com,redirect a.com":                       "[a.com ]",
		"*.a.com,redirect":                             "[]",
		"a.com/old,redirect a.com":                     "[ ]",
		"a.com m.a.com:9090,redirect":                  "[ ]",
		"a.com m.a.com:9090,redirect stats.a.com:9090": "[ stats.a.com ]",
	} {
		a := routed(t, routes)
		var got []string
		for _, r := range a.Routes {
			got = append(got, a.RedirectHost(r, "lab.org"))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got %q, want %s", routes, got, want)
		}
	}
}

func TestAProjectOnlySeesItsCertificates(t *testing.T) {
	r := app.Routers{Domain: "lab.org", Certified: []string{"*.a.com", "*.lab.org", "other.com", "secret.lab.org", "www.b.com"}}
	if got := fmt.Sprint(r.VisibleTo([]string{"web", "www.a.com"}, []string{"b.com"}).Certified); got != "[*.a.com *.lab.org www.b.com]" {
		t.Errorf("got %s", got)
	}
}
