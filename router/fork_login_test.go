package router_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"lattice/app/wire"
	"lattice/router"
)

// A forkSite is a router with the apps web, api and admin of the fork staging, and one app of another project. admin has its own
// password. The router trusts its client, so that X-Forwarded-For chooses the visitor's address.
type forkSite struct {
	t       *testing.T
	router  *router.Router
	builder *router.TableBuilder
	client  *http.Client
	backend string
}

func newForkSite(t *testing.T) *forkSite {
	s := &forkSite{t: t, builder: router.NewTableBuilder("apps.test", router.Ports{}, nil)}
	s.backend = addr(startInstance(t, "", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "app got %q %q", r.Header.Get("Authorization"), r.Header["Cookie"])
	}))
	s.router = router.New(router.Options{TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}})
	s.client = serveWithClient(t, s.router)
	s.builder.Set(new(appStatus("web.blog", s.backend)))
	s.setPassword("sesame")
	return s
}

func (s *forkSite) hash(user, password string) []string {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		s.t.Fatal(err)
	}
	return []string{user + ":" + string(hash)}
}

func (s *forkSite) setPassword(password string) {
	auth := s.hash("fork", password)
	for _, name := range []string{"web", "api", "admin"} {
		status := appStatus(name+".staging", s.backend)
		status.ForkOf = "shop"
		status.ForkAuth = auth
		status.ForkKey = "key"
		if name == "admin" {
			status.App.Access.BasicAuth = s.hash("ann", "own")
		}
		s.builder.Set(new(wire.NewRouteConfig(status).Status(nil)))
	}
	s.router.Swap(s.builder.Table())
}

// visit returns the response to a request such as "GET web-staging", and its body.
func (s *forkSite) visit(request string, header ...string) (*http.Response, string) {
	s.t.Helper()
	method, host, _ := strings.Cut(request, " ")
	req, _ := http.NewRequestWithContext(s.t.Context(), method, "http://"+host+".apps.test/", nil)
	for i := 0; i < len(header); i += 2 {
		req.Header.Add(header[i], header[i+1])
	}

	res, err := s.client.Do(req)
	if err != nil {
		s.t.Fatal(err)
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return res, string(body)
}

func basic(credentials string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))
}

// logIn returns the cookie of a visitor at a host, as NAME=VALUE.
func (s *forkSite) logIn(host string) string {
	s.t.Helper()
	res, _ := s.visit("GET "+host, "Authorization", basic("fork:sesame"))
	cookies := res.Cookies()
	if len(cookies) != 1 || cookies[0].Domain != "apps.test" || !cookies[0].HttpOnly {
		s.t.Fatalf("the login at %s gives %s with the cookies %v", host, res.Status, cookies)
	}
	return cookies[0].Name + "=" + cookies[0].Value
}

func TestForkLogin(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		s := newForkSite(t)
		cookie := s.logIn("web-staging")
		name, ticket, _ := strings.Cut(cookie, "=")
		_, signature, _ := strings.Cut(ticket, ".")
		const (
			refused   = "log in as fork"
			ownPage   = "http://web-staging.apps.test"
			otherPage = "http://web-blog.apps.test"
		)

		for what, c := range map[string]struct {
			request string
			header  []string
			want    string
		}{
			"a stranger":                {"GET web-staging", nil, refused},
			"a wrong password":          {"GET web-staging", []string{"Authorization", basic("fork:guess")}, refused},
			"a token alone":             {"GET api-staging", []string{"Authorization", "Bearer x", "Origin", ownPage}, `credentials: "include"`},
			"the password":              {"GET web-staging", []string{"Authorization", basic("fork:sesame")}, `app got "" []`},
			"the password and a cookie": {"GET web-staging", []string{"Authorization", basic("fork:sesame"), "Cookie", cookie}, `app got "" []`},
			"a token at the second host": {
				"PUT api-staging", []string{"Authorization", "Bearer x", "Cookie", "a=1; " + cookie + "; b=2", "Origin", ownPage},
				`app got "Bearer x" ["a=1; b=2"]`,
			},
			"the app's own password":    {"GET api-staging", []string{"Authorization", basic("a:b"), "Cookie", cookie}, basic("a:b")},
			"a cookie of the same name": {"GET api-staging", []string{"Cookie", name + "=tossed; " + cookie}, `app got "" []`},
			"a later expiry":            {"GET api-staging", []string{"Cookie", name + "=9999999999." + signature}, refused},
			"another address":           {"GET api-staging", []string{"Cookie", cookie, "X-Forwarded-For", "192.0.2.1"}, refused},
			"another project's page":    {"GET api-staging", []string{"Cookie", cookie, "Origin", otherPage}, refused},
			"another project's port":    {"GET api-staging", []string{"Cookie", cookie, "Origin", ownPage + ":20000"}, refused},
			"a form without a referrer": {
				"POST api-staging", []string{"Cookie", cookie, "Origin", "null", "Sec-Fetch-Site", "same-origin"}, "app got",
			},
			"a sandboxed page":           {"POST api-staging", []string{"Cookie", cookie, "Origin", "null", "Sec-Fetch-Site", "same-site"}, refused},
			"another project's app":      {"GET web-blog", []string{"Cookie", cookie + "; a=1"}, `app got "" ["a=1"]`},
			"OPTIONS without preflight":  {"OPTIONS api-staging", []string{"Origin", ownPage}, refused},
			"a foreign preflight":        {"OPTIONS api-staging", []string{"Origin", otherPage, "Access-Control-Request-Method", "PUT"}, refused},
			"the route's password alone": {"GET admin-staging", []string{"Authorization", basic("ann:own")}, refused},
			"the fork's login alone":     {"GET admin-staging", []string{"Cookie", cookie}, "a user name and password are required"},
			"both logins": {
				"GET admin-staging", []string{"Authorization", basic("ann:own"), "Cookie", s.logIn("admin-staging")}, "app got",
			},
		} {
			res, body := s.visit(c.request, c.header...)
			if !strings.Contains(body, c.want) || (c.want == refused && len(res.Cookies()) > 0) {
				t.Errorf("%s: got %s %q with the cookies %v, want %q", what, res.Status, body, res.Cookies(), c.want)
			}
		}
	})
}

func TestRouterAnswersPreflightsOfAFork(t *testing.T) {
	onBothDataPaths(t, func(t *testing.T) {
		const origin = "https://web-staging.apps.test"
		res, body := newForkSite(t).visit("OPTIONS api-staging",
			"Origin", origin, "Access-Control-Request-Method", "PUT", "Access-Control-Request-Headers", "authorization")

		var got []string
		for _, name := range []string{"Origin", "Credentials", "Methods", "Headers"} {
			got = append(got, res.Header.Get("Access-Control-Allow-"+name))
		}
		if strings.Join(got, " ") != origin+" true PUT authorization" || res.StatusCode != http.StatusOK || strings.Contains(body, "app got") {
			t.Errorf("got %s %q with %q", res.Status, body, got)
		}
	})
}

func TestNewPasswordEndsTheLoginsOfAFork(t *testing.T) {
	s := newForkSite(t)
	cookie := s.logIn("web-staging")
	res, _ := s.visit("GET web-staging", "Cookie", cookie)
	if res.StatusCode != http.StatusOK || res.Header.Get("Cache-Control") != "private" {
		t.Fatalf("got %s with %v", res.Status, res.Header)
	}

	s.setPassword("new")
	res, _ = s.visit("GET web-staging", "Cookie", cookie, "Authorization", basic("fork:sesame"))
	if res.StatusCode != http.StatusUnauthorized {
		t.Errorf("got %s", res.Status)
	}
}
