package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"lattice/api"
	"lattice/app"
)

// TestEveryPathChecksRole walks what the engine really serves, so a
// path that is added without a thought of who may use it can't slip through.
func TestEveryPathChecksRole(t *testing.T) {
	const user, join = "token of a user", "token to join"
	s := New(Config{ // without backends: a request that gets past the check panics
		Auth: tokens{user: app.RoleAdmin, join: app.RoleJoin}, Users: viewers{},
		Log: slog.New(slog.DiscardHandler), Done: context.Background(),
	}).(*server)
	s.engine.GET("/api/v1/not/in/the/table", func(c *gin.Context) { panic("reached") })

	routes := s.engine.Routes()
	if want := len(api.Operations()) + 1; len(routes) != want {
		t.Fatalf("the engine has %d routes, want %d", len(routes), want)
	}

	own := []string{"POST /api/v1/session/link", "DELETE /api/v1/session", // what a viewer may do is about itself
		"PUT /api/v1/account", "POST /api/v1/named-tokens", "DELETE /api/v1/named-tokens/:id"}
	secret := []string{"/api/v1/users", "/api/v1/tokens", "/api/v1/support", "/api/v1/debug-logs", "/api/v1/store", "/api/v1/settings",
		"/api/v1/ssh-keys", "/api/v1/services/:name", "/api/v1/apps/:name/exec", "/api/v1/tasks/:name/exec",
		"/api/v1/deploys/:id/files", "/api/v1/deploys/:id/changes",
		"/api/v1/deploys/:id/output", "/api/v1/variables/:project", api.SendWebhook.Pattern, api.GetProfile.Pattern}
	forCells := []string{"/work", "/cells/:id/report", "/routing", "/cells/:id/router", "/apps-certificate", "/cells/:id/logs", "/acme",
		"/log-cursors", "/membership", "/ring", "/certificate", "/sessions", "/sessions/:session", "/cells/:id/secrets/:secret"}
	for _, r := range routes {
		if r.Path == "/api/v1/ping" || r.Path == "/api/v1/openapi.yaml" || r.Method+" "+r.Path == "POST /api/v1/session" ||
			r.Path == api.LogInWithPassword.Pattern || r.Path == "/api/v1/invitations/accept" || r.Path == "/api/v1/cells/:id/late-renewal" ||
			(r.Method == "POST" && r.Path == api.SendWebhook.Pattern) {
			continue
		}

		right := "Bearer " + user
		switch {
		case strings.HasPrefix(r.Path, "/api/v1/join"), r.Method+" "+r.Path == "POST /api/v1/brains":
			right = "Bearer " + join
		case slices.ContainsFunc(forCells, func(suffix string) bool { return strings.HasSuffix(r.Path, suffix) }):
			right = "cell :id"
		}

		too := "" // who may as well
		if strings.HasSuffix(r.Path, "/drain") {
			too = "cell :id"
			if got := ask(s, r.Method, r.Path, too); got == 401 || got == 403 {
				t.Errorf("%s %s as the cell: got %d", r.Method, r.Path, got)
			}
		}

		looks := (r.Method == "GET" && right == "Bearer "+user && !slices.Contains(secret, r.Path)) || slices.Contains(own, r.Method+" "+r.Path)
		if got, want := ask(s, r.Method, r.Path, "Bearer "+viewerToken), looks &&
			!strings.HasSuffix(r.Path, "/in/the/table"); (got != 403) != want {
			t.Errorf("%s %s as a viewer: got %d", r.Method, r.Path, got)
		}

		for _, tt := range []struct {
			caller string
			want   int
		}{
			{"", 401}, {"Bearer", 401}, {"Bearer ", 401}, {"Bearer guessed", 401}, {"Bearer " + user + "x", 401},
			{"Basic " + user, 401}, {user, 401}, {"Bearer " + user, 403}, {"Bearer " + join, 403},
			{"cell :id", 403}, {"cell other", 403}, {"cell ", 403},
		} {
			if got := ask(s, r.Method, r.Path, tt.caller); got != tt.want && tt.caller != right && tt.caller != too {
				t.Errorf("%s %s with %q: got %d, want %d", r.Method, r.Path, tt.caller, got, tt.want)
			}
		}

		got := ask(s, r.Method, r.Path, right)
		if open := got != 401 && got != 403; open == strings.HasSuffix(r.Path, "/in/the/table") {
			t.Errorf("%s %s as %q: got %d", r.Method, r.Path, right, got)
		}
	}
}

const viewerToken = "token of a viewer"

type noUsers = Users

// viewers implements Users. Everybody with the right token is a viewer.
type viewers struct{ noUsers }

func (viewers) UserByToken(token string) (app.Principal, error) {
	if token == viewerToken {
		return app.Principal{Name: "vic", Role: app.RoleViewer, CredentialsSince: time.Unix(1, 0)}, nil
	}
	return app.Principal{}, app.Unauthorized("no")
}

func (viewers) UserByName(string) (app.Principal, bool) { return app.Principal{}, false }

func TestUnknownPathsCheckRole(t *testing.T) {
	s := New(Config{
		Auth: tokens{"u": app.RoleAdmin, "c": app.RoleJoin},
		Log:  slog.New(slog.DiscardHandler), Done: context.Background(),
	}).(*server)
	for _, tt := range []struct {
		method, path, header string
		want                 int
	}{
		{"GET", "/api/v1/nothing", "", 401},
		{"GET", "/api/v1/nothing", "Bearer c", 403},
		{"GET", "/api/v1/nothing", "cell c", 403},
		{"GET", "/api/v1/nothing", "Bearer u", 404},
		{"DELETE", "/api/v1/apps", "", 401},
		{"DELETE", "/api/v1/apps", "Bearer c", 403},
		{"DELETE", "/api/v1/apps", "Bearer u", 405},
		{"GET", "/api/v1/ping", "", 200},
		{"GET", "/api/v1/ping", "Bearer wrong", 200},
	} {
		if got := ask(s, tt.method, tt.path, tt.header); got != tt.want {
			t.Errorf("%s %s with %q: got %d, want %d", tt.method, tt.path, tt.header, got, tt.want)
		}
	}
}

// tokens is an Auth like servertest.Tokens.
type tokens map[string]app.Role

func (t tokens) Role(token string) (app.Role, error) {
	if role, ok := t[token]; ok {
		return role, nil
	}
	return "", app.Unauthorized("no")
}

func (tokens) Cell(cert *x509.Certificate) (string, context.Context, error) {
	return cert.Subject.CommonName, context.Background(), nil
}

func TestRoleAllowsOnlyItsPaths(t *testing.T) {
	for _, role := range []app.Role{app.Role(api.Anyone), app.Role(api.AdminsOrOwnCell), "user"} {
		s := New(Config{Auth: tokens{"x": role}, Log: slog.New(slog.DiscardHandler), Done: context.Background()}).(*server)
		for _, path := range []string{"/api/v1/info", "/api/v1/nothing", "/api/v1/cells/x/work", "/api/v1/cells/x/drain"} {
			method := "GET"
			if strings.HasSuffix(path, "/drain") {
				method = "PUT"
			}
			if got := ask(s, method, path, "Bearer x"); got != 403 {
				t.Errorf("%s as %q: got %d, want 403", path, role, got)
			}
		}
	}
}

// ask returns the status of a request, or 500 where a backend was missing. The
// caller is an Authorization header, or "cell " and the ID in a certificate.
func ask(s http.Handler, method, path, caller string) int {
	req := httptest.NewRequest(method, path, strings.NewReader("{}"))
	if id, ok := strings.CutPrefix(caller, "cell "); ok {
		cert := &x509.Certificate{Subject: pkix.Name{CommonName: id}}
		req.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}, VerifiedChains: [][]*x509.Certificate{{cert}}}
	} else if caller != "" {
		req.Header.Set("Authorization", caller)
	}

	w := httptest.NewRecorder()
	s.ServeHTTP(w, req)
	return w.Code
}

func TestValidImage(t *testing.T) {
	const digest = "@sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	for ref, want := range map[string]string{ // want is a part of the sentence
		"":                        "", // said by app.App's Validate
		"nginx":                   "",
		"lattice/hello":           "",
		"nginx:1.27-ALPINE":       "",
		"localhost/x":             "",
		"127.0.0.1:5000/a/b:tag":  "",
		"[::1]:5000/a":            "",
		"reg.example.com/a_b/c-d": "",
		"nginx" + digest:          "",
		"nginx:1" + digest:        "",
		"Nginx":                   `use "nginx"`,
		"Library/Nginx:TAG":       `use "library/nginx:TAG"`,
		"Nginx" + digest:          `use "nginx` + digest + `"`,
		"http://reg:5000/x":       `starts with http://: use "reg:5000/x"`,
		"docker://nginx":          `use "nginx"`,
		"ng inx":                  "contains a space",
		"nginx@sha256:12":         `has an invalid digest "sha256:12"`,
		"nginx:":                  "invalid image name",
		"nginx:a:b":               "invalid image name",
		"/nginx":                  "invalid image name",
		digest[8:]:                "invalid image name",
		strings.Repeat("a", 300):  "maximum 255 characters",
	} {
		got := ""
		if err := validateImage(ref); err != nil {
			got = err.Error()
		}
		if (want == "" && got != "") || !strings.Contains(got, want) {
			t.Errorf("%.80s: got %q, want %q", ref, got, want)
		}
	}
}
