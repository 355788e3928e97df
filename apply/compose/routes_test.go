package compose_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

func TestRoutesInTheFile(t *testing.T) {
	const guard = "labels: [traefik.http.routers.a.middlewares=sso@file], "
	for service, want := range map[string]string{
		"x-lattice: {routes: [WWW.example.com]}":                                   "www.example.com [] []",
		"expose: [80], x-lattice: {routes: [a, 'a/api:81']}":                       "a, a/api:81 [80 81] []",
		"x-lattice: {routes: [{host: a, port: '${P:-82}', options: {sticky: s}}]}": "a:82 (sticky=s) [82] []",
		"ports: ['80'], x-lattice: {route_options: {redirect_https: true}}":        "the default [80] [redirect-https=true]",
		"ports: ['80'], x-lattice: {routes: []}":                                   "none [80] []",
		"ports: ['80'], x-lattice: {route_options: {basicauth: [a]}}":              `unknown key "basicauth"`,
		"ports: ['80'], x-lattice: {route_options: {basic_auth: '${UNSET}'}}":      "must be a list",
		"x-lattice: {routes: [{host: a, basic_auth: [a]}]}":                        `unknown key "basic_auth"`,
		"x-lattice: {routes: a}":                                                   "routes must be a list",
		"x-lattice: {routes: ['${UNSET}']}":                                        "has no host",
		"x-lattice: {route_options: {sticky: true}}":                               "has no route",
		guard + "x-lattice: {routes: [a]}":                                         "nothing would apply the label",
		guard + "x-lattice: {routes: [a], route_options: {allow: [10.0.0.1]}}":     "a [] [allow=10.0.0.1]",
	} {
		p, err := load(t, "services: {web: {image: web, "+service+"}}", nil)
		if err != nil {
			t.Fatal(err)
		}

		s := p.Specs[0]
		got := cmp.Or(strings.Join(p.Unsupported, "\n"), fmt.Sprintln(s.App.RoutesText(), s.App.Ports, s.RouteOptions.KeyValues()))
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", service, got, want)
		}
		if len(p.Unsupported) > 0 && !s.App.NoRoutes {
			t.Errorf("%s: with --skip-unsupported, it would have the routes %s", service, s.App.RoutesText())
		}
	}
}

func TestSuggestionForTraefikWorksAsPrinted(t *testing.T) {
	const file = `services:
  proxy:
    image: traefik
    labels:
      - traefik.http.middlewares.my-auth.basicAuth.users=ann:s3cret
      - traefik.http.middlewares.lan.ipallowlist.sourcerange=10.0.0.0/8, ::1
      - traefik.http.middlewares.tls.redirectscheme.scheme=https
      - traefik.http.middlewares.slow.ratelimit.average=5
      - traefik.http.middlewares.sso.forwardauth.address=http://sso
      - traefik.http.middlewares.zip.compress=true
  web:
    image: web
    labels:
      - traefik.http.services.web.loadbalancer.server.port=81
      - traefik.http.routers.web.rule=%s
      - traefik.http.routers.web.middlewares=%s
`
	for _, tt := range []struct{ rule, middlewares, routes, note string }{
		{"Host(`a.org`) || Host(`b.org`,`c.org`)", "", "a.org:81, b.org:81, c.org:81", ""},
		{"(Host(`a`) || Host(`b`)) && PathPrefix(`/x`)", "", "a/x:81, b/x:81", ""},
		{"Host(`a`) || Host(`b`) && PathPrefix(`/x`)", "", "a:81, b/x:81", ""},
		{"Host(`a`)", "my-auth@docker, lan,tls", "a:81 (redirect-https=true, basic-auth=ann:****, allow=10.0.0.0/8,::1)", "USER_MY_AUTH"},
		{"Host(`a`)", "slow,sso@file", "a:81 (client-rate-limit=5/s, client-rate-burst=1, basic-auth=bob:****)", "ROUTE_USER"},
		{"Host(`a`)", "sso", "a:81 (basic-auth=bob:****)", `"sso" isn't translated`},
		{"Host(`a`)", "sso,my-auth", "a:81 (basic-auth=ann:****)", "USER_MY_AUTH"},
		{"Host(`a`)", "zip", "a:81", `"zip" isn't translated`},
		{"Host(`a`)", "\n      - traefik.http.routers.web.tls.options=mtls@file", "a:81 (basic-auth=bob:****)", "client certificates"},
		{"Host(`a`) && !PathPrefix(`/admin`)", "", "none", "no equivalent"},
		{"Host(`a`) && ClientIP(`10.0.0.1`)", "", "none", "no equivalent"},
	} {
		p, err := load(t, fmt.Sprintf(file, tt.rule, tt.middlewares), nil)
		notes := strings.Join(p.Notes, "\n")
		if err != nil || !strings.Contains(notes, tt.note) || strings.Contains(notes, "s3cret") {
			t.Fatalf("%s: got %v and the notes %s, want %q and no password", tt.rule, err, notes, tt.note)
		}

		_, suggestion, _ := strings.Cut(notes, "replace them with: ")
		suggestion, _, _ = strings.Cut(suggestion, "\n")
		p, err = load(t, "services:\n  web:\n    image: web\n    "+suggestion, map[string]string{"USER_MY_AUTH": "ann:x", "ROUTE_USER": "bob:x"})
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Specs[0].App.RoutesText(); got != tt.routes {
			t.Errorf("%s: got the routes %s, want %s", suggestion, got, tt.routes)
		}
	}
}
