package accesslog_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/accesslog"
)

var parsed = []struct{ line, want string }{
	{`1.2.3.4 "GET Web.lab:8080/a/7?key=x HTTP/1.1" 200 512 0.0015s to - agent="me"`, "{GET web.lab /a/7 /a/:id 200 0.0015 1.2.3.4}"},
	{`::1 "POST [::1]:80/ HTTP/2.0" 502 - 30.0000s to -`, "{POST ::1 / / 502 30 ::1}"},
	{`::1 "OPTIONS web.lab* HTTP/1.1" 204 0 0.0001s to -`, "{OPTIONS web.lab * * 204 0.0001 ::1}"},
	{`::1 "GET web.lab/\x1b[2Jé x HTTP/1.1" 404 0 0.0001s to -`, "{GET web.lab /%1B[2J%C3%A9%20x /%1B[2J%C3%A9%20x 404 0.0001 ::1}"},
	{`::1 "GET web.lab/cut"… 414 0 0.0001s to -`, "{GET web.lab /cut /cut 414 0.0001 ::1}"},
	{`{"client":"::1","method":"GET","host":"web.lab","target":"/a#b","code":500,"took":0.7}`, "{GET web.lab /a /a 500 0.7 ::1}"},
	{`::1 - - [02/Jan/2026:03:04:05 +0000] "GET /pay?x HTTP/1.1" 404 9 "-" "-"`, "{GET  /pay /pay 404 -1 ::1}"},
	{`::1 "TCP :7100" 5 received 9 sent 1.0000s to 0@10.0.0.2:80`, "connection"},
	{`::1 " :53 UDP" 0 9 1.0000s to 0@10.0.0.2:53`, "connection"},
	{`::1 GET /a 200 0.1`, "unreadable"},
	{`::1 "GET web.lab/ HTTP/1.1" 200 0 NaNs to -`, "unreadable"},
	{`::1 "GET web.lab/ HTTP/1.1" 2000 0 1s to -`, "unreadable"},
	{`{"level":"info"}`, "unreadable"},
	{``, "unreadable"},
}

func TestParse(t *testing.T) {
	for _, tt := range parsed {
		r, ok := accesslog.Parse(tt.line)
		got := fmt.Sprint(r)
		switch {
		case !ok:
			got = "unreadable"
		case r == app.LoggedRequest{}:
			got = "connection"
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.line, got, tt.want)
		}
	}
}

func TestPatterns(t *testing.T) {
	for path, want := range map[string]string{
		"/":                      "/",
		"/orders/17/items/3/":    "/orders/:id/items/:id/",
		"/api/v2/oauth2/sha256":  "/api/v2/oauth2/sha256",
		"/blog/how-to-sleep":     "/blog/how-to-sleep",
		"/photos/123.jpg":        "/photos/:id.jpg",
		"/users/ann@example.com": "/users/:id",
		"/@ann":                  "/@ann",
		"/caf%C3%A9%C3%A9":       "/caf%C3%A9%C3%A9",
		"/a/b/c/d/e/f/g/h/i/j":   "/a/b/c/d/e/f/g/h/*",

		"/u/3f2b8c1e-9d4a-4b6f-8a7e-1c2d3e4f5a6b": "/u/:id",
		"/reset/aBcDeFgHiJkLmNoPqRsTuV":           "/reset/:id",
		"/a/" + strings.Repeat("x", 200):          "/a/*",
	} {
		if r, _ := accesslog.Parse(request("web", path, 200, 1).Text); r.Pattern != want {
			t.Errorf("%s: got %s, want %s", path, r.Pattern, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, tt := range parsed {
		f.Add(tt.line)
	}

	f.Fuzz(func(t *testing.T, line string) {
		r, _ := accesslog.Parse(line)
		isPrintable := !strings.ContainsFunc(r.Method+r.Host+r.Path+r.Pattern+r.Client, func(c rune) bool { return c <= ' ' || c > '~' })
		if !isPrintable || len(r.Pattern) > 130 || strings.Contains(r.Path, "?") {
			t.Errorf("got %#v", r)
		}

		var s accesslog.Summarizer
		s.Add(app.LogLine{Stream: app.Platform, Source: app.SourceRouter, Text: line})
		if sum := s.Summary(false); (sum.Requests == 1) != (r.Status != 0) {
			t.Errorf("got %+v for %+v", sum, r)
		}
	})
}
