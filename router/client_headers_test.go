package router_test

import (
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"lattice/app"
	"lattice/router"
)

// forgedHeaders are claims about the client, in the spellings that some server reads as the usual one.
var forgedHeaders = strings.Fields(`X-Real-IP x-real-ip X_Real_IP X.Real.IP X-Forwarded-Port X-Forwarded-Prefix X-Forwarded-Ssl X-Forwarded
	X_Forwarded_For X_Forwarded_Proto X-Forwarded-User X-Forwarded-Client-Cert-With-A-Very-Long-Name Forwarded-For Client-IP X-Client-IP
	True-Client-IP CF-Connecting-IP X-Original-URL X-Rewrite-URL X-Url-Scheme Proxy X-Request-Start X_CF_InstanceID`)

// forwardedHeaders sends all forgedHeaders through a router, and returns what the app gets.
func forwardedHeaders(t *testing.T, o router.Options, routeOptions string, more ...string) http.Header {
	s, got := startRecordingInstance(t)
	r := router.New(o)
	r.Swap(withOptions(t, routeOptions, addr(s)))

	for _, name := range forgedHeaders {
		more = append(more, name, "forged")
	}
	get(t, serveWithClient(t, r), "http://web.lab/", append(more, "X_Own", "kept", "X-Forward", "kept")...)
	return (<-got).Header
}

func TestVisitorsCannotSpeakForTheRouter(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		got := forwardedHeaders(t, router.Options{}, "retries=1")
		for name, values := range got {
			if strings.Contains(strings.Join(values, " "), "forged") {
				t.Errorf("the app got the visitor's %s", name)
			}
		}
		if got.Get("X-Real-IP") != "127.0.0.1" || got.Get("X_Own") != "kept" || got.Get("X-Forward") != "kept" {
			t.Errorf("got %v", got)
		}
	})
}

func TestTrustedProxySpeaksForItsClient(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		trusting := router.Options{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}}
		got := forwardedHeaders(t, trusting, "retries=1", "X-Forwarded-For", "192.0.2.1, 192.0.2.2")

		// Proxies pass on the headers that they don't know, so these may still be the visitor's.
		for name, want := range map[string]string{
			"X-Forwarded-Port": "forged", "X-Forwarded-User": "forged", "CF-Connecting-IP": "forged", "X-Request-Start": "forged",
			"X-Real-IP": "192.0.2.2", "X_Real_IP": "", "X_Forwarded_For": "", "Proxy": "",
		} {
			if value := strings.Join(got.Values(name), "|"); value != want {
				t.Errorf("%s: got %q, want %q", name, value, want)
			}
		}
	})
}

func TestRouteDecidesAboutRealIP(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		for options, want := range map[string]string{"set-request-header=X-Real-IP: own": "own", "remove-request-header=x-real-ip": ""} {
			if got := strings.Join(forwardedHeaders(t, router.Options{}, options).Values("X-Real-IP"), "|"); got != want {
				t.Errorf("%s: got %q, want %q", options, got, want)
			}
		}
	})
}

func TestDashboardHostRedirects(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		s := startInstance(t, "app", nil)
		const dashboard = "https://dashboard.lab:7443/"
		for host, want := range map[string]string{"other": dashboard, "*.lab": dashboard, "dashboard": ""} {
			r, client := startRouter(t, tableWithHost(host, addr(s)))
			r.SetDashboardURL("https://dashboard.lab:7443")
			if res, _ := get(t, client, "http://Dashboard.lab/login"); res.Header.Get("Location") != want || !r.ServesHost("dashboard.lab") {
				t.Errorf("beside the route %s: got %s to %q, want %q", host, res.Status, res.Header.Get("Location"), want)
			}
		}
	})
}

func tableWithHost(host, addr string) *router.Table {
	s := appStatus("web", addr)
	s.App.Routes = []app.Route{{Host: host}}
	return router.BuildTable([]app.Status{s}, "lab", nil)
}
