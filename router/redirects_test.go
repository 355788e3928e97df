package router_test

import (
	"net/http"
	"testing"
	"time"

	"lattice/app"
	"lattice/router"
)

func TestRedirectToThePrimaryHost(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		web := appStatus("web", addr(startInstance(t, "app", nil)))
		web.App.Routes = []app.Route{{Host: "web"}, {Host: "www.a.com", Options: &app.RouteOptions{Redirect: true}}}
		r := router.New(router.Options{Ports: router.Ports{HTTPS: 8443}, HasCertificate: func(host string) bool { return host == "b.com" }})
		client := serveWithClient(t, r)
		b := router.NewTableBuilder("lab", router.Ports{}, nil)

		for _, c := range []struct{ domain, url, proto, want string }{
			{"other", "http://www.a.com/a%2Fb?c", "", "http://web.lab/a%2Fb?c"},
			{"a.com", "http://www.a.com:8080//evil.com", "", "http://a.com:8080//evil.com"},
			{"a.com", "http://www.a.com/", "https", "https://a.com/"},
			{"a.com", "http://a.com/", "", ""},
			{"b.com", "http://www.a.com:8080/", "", "https://b.com:8443/"},
		} {
			web.App.Routes = append(web.App.Routes[:2:2], app.Route{Host: c.domain})
			b.Set(&web)
			r.Swap(b.Table())
			if res, _ := get(t, client, c.url, "X-Forwarded-Proto", c.proto); res.Header.Get("Location") != c.want {
				t.Errorf("%+v: got %s to %q", c, res.Status, res.Header.Get("Location"))
			}
		}
	})
}

func TestAProxyIsReportedUntilItIsTrusted(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		for options, before := range map[string]int{"redirect-https=true": http.StatusForbidden, "sticky=": http.StatusOK} {
			r, client := startRouter(t, withOptions(t, options, addr(startInstance(t, "app", nil))))
			trust := func(text string) {
				proxies, _ := app.ParseProxies(text)
				r.SetProxies(proxies)
			}

			trust("cloudflare")
			get(t, client, "http://web.lab/")
			if problems := r.ProxyProblems(time.Now()); len(problems) > 0 {
				t.Errorf("%s: a visitor is taken for a proxy: %v", options, problems)
			}

			res, _ := get(t, client, "http://web.lab/", "X-Forwarded-Proto", "https")
			problems := r.ProxyProblems(time.Now())
			if res.StatusCode != before || len(problems) != 1 || problems[0].Command != "cluster set --proxies cloudflare,localhost" {
				t.Errorf("%s: got %s and %+v", options, res.Status, problems)
			}
			if problems := r.ProxyProblems(time.Now().Add(2 * time.Hour)); len(problems) > 0 {
				t.Errorf("%s: it's never forgotten: %v", options, problems)
			}

			trust("cloudflare,localhost")
			res, _ = get(t, client, "http://web.lab/", "X-Forwarded-Proto", "https") // on the same connection
			if problems := r.ProxyProblems(time.Now()); res.StatusCode != http.StatusOK || len(problems) > 0 {
				t.Errorf("%s: once it's trusted, got %s and %v", options, res.Status, problems)
			}
		}
	})
}
