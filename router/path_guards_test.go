package router_test

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"lattice/app"
	"lattice/router"
)

// guardedTable returns a table with routes such as web.lab/admin. Those that end with ! have the options.
func guardedTable(routes string, options app.RouteOptions, addrs ...string) *router.Table {
	s := appStatus("web", addrs...)
	for text := range strings.FieldsSeq(routes) {
		text, guarded := strings.CutSuffix(text, "!")
		host, _, _ := strings.Cut(text, "/")
		r := app.Route{Host: host, Path: text[len(host):]}
		if guarded {
			r.Options = &options
		}
		s.App.Routes = append(s.App.Routes, r)
	}
	return router.BuildTable([]app.Status{s}, "lab", nil)
}

var nobody = app.RouteOptions{AllowedIPs: []string{"192.0.2.1"}}

func TestSpellingsOfPaths(t *testing.T) {
	for _, tt := range []struct{ routes, guarded, open string }{
		{
			"web web/admin!",
			`/admin //admin /./admin/f /x/../admin /x/%2e%2e/admin /x/.%2E/admin /%61dmin /%2561dmin /%25%36%31dmin /admin%2ff /%2fadmin
			/x%2f..%2fadmin /x/..%252fadmin /\admin /admin\f /x\..\admin /admin;x /admin;x/f /;x/admin /;x%2fy/admin /x/..;/admin /ADMIN
			/adm%C4%B1n /admin#x /admin%3fx /admin%00.png /admin. /admin%20/f /%20admin /admin%0a /ad%09min /admin%a0 //host/admin
			/x/%c0%ae%c0%ae%c0%afadmin /../admin /x/.%09./admin /` + strings.Repeat("x/", 50) + strings.Repeat("../", 50) + "admin",
			`/ /x /administrator /admin-x /admin%20tools /x/admin /x//admin /x/admin;id=1 /a%2fb /x%2fadmin /x/../y //x /.admin /a..b/admin
			/` + strings.Repeat("x/", 50) + "admin",
		},
		{
			"web! web/public web/café",
			`/ /public/../x /public/%2e%2e/x /public/..%2fx /public/..;/x /public/..\x /public/%252e%252e/x /public%2fx /%70ublic /PUBLIC
			//public /public;x /x/../public /public/.. /public/..%20/x`,
			`/public /public/ /public/a%2fb /public/X;y /public//x /public/./x /public/a..b /public/wait... /caf%C3%A9/x`,
		},
		{"web web/a/b! web/a/b/c", `/a//b /a;x/b /a/./b /a/b/c/.. /a/b/%63 /A/B/c`, `/a /b /a/x/b /a/b/c /a/b/c/d`},
		{"web/public web/admin!", `/public/../admin`, `/public/../x`},
		{"web/public *.lab!", `/public/../x /public%2fx`, `/public/x`},
		{"web *.lab!", ``, `/x/../y`},
		{"*.lab web/admin!", `//admin /x/../admin`, `/x`},
		{"web web/Caf%C3%A9!", `/caf%c3%a9 /CAF%C3%89/x`, `/cafe`},
		{"web/admin web.lab/admin!", `/admin`, ``},
	} {
		table := guardedTable(tt.routes, nobody)
		for want, paths := range map[bool]string{true: tt.guarded, false: tt.open} {
			for raw := range strings.FieldsSeq(paths) {
				if got := table.Guards("web.lab", raw); len(got) > 0 != want {
					t.Errorf("with %s, %s has the guards %v", tt.routes, raw, got)
				}
			}
		}
	}
}

// pathSteps are what servers do to a path. Each does some of them, in some order.
var pathSteps = []func(string) string{
	func(p string) string {
		if plain, err := url.PathUnescape(p); err == nil {
			return plain
		}
		return p
	},
	strings.ToLower,
	path.Clean,
	func(p string) string { return strings.ReplaceAll(p, `\`, "/") },
	func(p string) string { return params.ReplaceAllString(p, "") },
	func(p string) string { return p[:strings.IndexAny(p+"#", "#?\x00")] },
	func(p string) string { return strings.ReplaceAll(p, "//", "/") },
	func(p string) string {
		if u, err := (&url.URL{Scheme: "http", Host: "web.lab"}).Parse(p); err == nil && u.Path != "" {
			return u.Path
		}
		return p
	},
}

var params = regexp.MustCompile(`;[^/]*`)

var fuzzedTables = sync.OnceValue(func() []*router.Table {
	return []*router.Table{
		guardedTable("web web/admin! web/a/b! web/a/b/open", nobody),
		guardedTable("web! web/open web/open/a! web/a/b", nobody),
		guardedTable("web/open web/a! *.lab! *.lab/b", nobody),
	}
})

// checkPathGuards checks that a request has to pass the guard of the route that a series of steps takes it to.
func checkPathGuards(t *testing.T, raw string, steps []byte) {
	if _, err := url.PathUnescape(raw); err != nil || !strings.HasPrefix(raw, "/") {
		return // the router refuses it
	}

	read := raw
	for _, step := range steps {
		read = pathSteps[int(step)%len(pathSteps)](read)
	}

	for i, table := range fuzzedTables() {
		if meant := table.Lookup("web.lab", read); meant.Policy != nil && !slices.Contains(table.Guards("web.lab", raw), meant.Host+meant.Path) {
			t.Fatalf("table %d: %q can be read as %q, but avoids the guard of %s%s", i, raw, read, meant.Host, meant.Path)
		}
	}
}

func FuzzPathGuards(f *testing.F) {
	for _, raw := range []string{"//admin", "/x/%2e%2e/admin/f", "/open/..;/x", `/A;x%2fy/b\c`, "/%2561/b/open/../d#e"} {
		f.Add(raw, []byte{4, 0, 3, 2, 1})
		f.Add(raw, []byte{0, 7, 5})
	}
	f.Fuzz(checkPathGuards)
}

// randomPath returns a path made of the pieces that servers disagree about.
func randomPath(rnd *rand.Rand) string {
	names := strings.Fields("admin admin open open a b x ADMIN %61 %2561dmin . .. .. %2e %2e%2E %252e. %20 %09")
	separators := strings.Fields(`/ / / / / / / / // %2f %252F \ %5c ; ;/ %3b # %23 %3f %00`)
	raw := "/"
	for range 1 + rnd.IntN(5) {
		if rnd.IntN(8) > 0 {
			raw += names[rnd.IntN(len(names))]
		}
		raw += separators[rnd.IntN(len(separators))]
	}
	return raw
}

func TestRandomPathsAvoidNoGuard(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 30_000 {
		checkPathGuards(t, randomPath(rnd), binary.BigEndian.AppendUint64(nil, rnd.Uint64())[rnd.IntN(8):])
	}
}

// answerTo sends a request line and header fields as they are, and returns the status and body of the response.
func answerTo(t *testing.T, addr, head string) string {
	t.Helper()
	c := dial(t, addr)
	defer c.Close()

	fmt.Fprintf(c, "%s\r\n\r\n", strings.ReplaceAll(head, "\n", "\r\n"))
	res, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}

	body, _ := io.ReadAll(res.Body)
	return fmt.Sprint(res.StatusCode, " ", string(body))
}

func basicAuthLine(t testing.TB, user, password string) (line, header string) {
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return user + ":" + string(hash), "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func TestGuardsApplyToOtherSpellings(t *testing.T) {
	line, login := basicAuthLine(t, "anna", "secret")
	s := startInstance(t, "", func(w http.ResponseWriter, req *http.Request) {
		io.WriteString(w, req.RequestURI+req.Header.Get("Upgrade")+".")
	})
	const routes, version = "web web/admin! *.lab admin!", " HTTP/1.1\nHost: web.lab"
	onBothDataPaths(t, func(t *testing.T) {
		for _, tt := range []struct {
			options app.RouteOptions
			want    [][2]string
		}{
			{app.RouteOptions{BasicAuth: []string{line}}, [][2]string{
				{"GET //admin" + version, "401"},
				{"GET http://web.lab/x/../admin HTTP/1.1\nHost: other.lab", "401"},
				{"GET /ADMIN" + version + "\nConnection: Upgrade\nUpgrade: websocket", "401"},
				{"GET //admin/a%2fb" + version + "\nAuthorization: " + login, "200 //admin/a%2fb."},
				{"GET //admin" + version, "401"},
				{"GET /a%2fb%2F" + version, "200 /a%2fb%2F."},
				{"GET //a%2fb{" + version, "200 //a%2fb"},
				{"GET /" + version + "\nConnection: Upgrade, HTTP2-Settings\nUpgrade: H2C\nHTTP2-Settings: ", "200 /."},
				{"GET / HTTP/1.1\nHost: ADMIN.lab.:80", "401"},
				{"GET / HTTP/1.1\nHost: %61dmin.lab", "400"},
				{"GET / HTTP/1.1\nHost: admin.lab,x.lab", "400"},
				{"GET / HTTP/1.1\nHost: admin..lab", "400"},
				{"GET / HTTP/1.1\nHost: web.lab:80,admin.lab", "400"},
			}},
			{nobody, [][2]string{{"GET /./admin" + version, "403"}}},
			{app.RouteOptions{RateLimit: "1/h"}, [][2]string{{"GET //admin" + version, "200"}, {"GET /Admin" + version, "429"}}},
			{app.RouteOptions{ClientRateLimit: "1/h"}, [][2]string{{"GET /admin" + version, "200"}, {"GET /admin;" + version, "429"}}},
		} {
			at, _, _ := startServing(t, guardedTable(routes, tt.options, addr(s)), 0)
			for _, x := range tt.want {
				if got := answerTo(t, at, x[0]); !strings.HasPrefix(got, x[1]) {
					t.Errorf("%q: got %q, want %s", x[0], got, x[1])
				}
			}
		}
	})
}

func TestGuardsApplyInHTTP2(t *testing.T) {
	at := servePlain(t, newRouter(t, guardedTable("web web/admin!", nobody, addr(startInstance(t, "app", nil)))))
	dial := func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", at) }
	tr := &http.Transport{Protocols: new(http.Protocols), DialContext: dial}
	tr.Protocols.SetUnencryptedHTTP2(true)
	defer tr.CloseIdleConnections()

	for raw, want := range map[string]int{"/x": 200, "/x/../admin": 403, "/admin#": 403, `/\admin`: 403, "/%2561dmin": 403, "/admin x": 400} {
		res, err := tr.RoundTrip(&http.Request{Method: "GET", URL: &url.URL{Scheme: "http", Host: "web.lab", Opaque: raw}, Header: http.Header{}})
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != want || res.ProtoMajor != 2 {
			t.Errorf("%s: got %s %d, want %d", raw, res.Proto, res.StatusCode, want)
		}
	}
}

func BenchmarkFindRoute(b *testing.B) {
	for name, routes := range map[string]string{"open": "web", "guarded": "web web/admin! web/api/v2!"} {
		b.Run(name, func(b *testing.B) {
			r := newRouter(b, guardedTable(routes, nobody, "127.0.0.1:1"))
			b.ReportAllocs()
			for b.Loop() {
				pr := r.NewRequest(0)
				pr.FindRoute(router.Target{Host: "web.lab:8080", Path: "/assets/main.css", RawPath: "/assets/main.css"})
			}
		})
	}
}
