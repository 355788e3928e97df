package api_test

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/server"
	"lattice/app"
)

// fakeUsers are Users in memory, whose passwords are their names backwards.
type fakeUsers struct {
	server.Accounts // nil: the cluster tests cover invitations and named tokens

	mu  sync.Mutex
	all map[string]app.Principal
}

func newFakeUsers() *fakeUsers {
	return &fakeUsers{all: map[string]app.Principal{"vic": {Name: "vic", Role: app.RoleViewer, CredentialsSince: time.Unix(1, 0)}}}
}

func (f *fakeUsers) Users() []api.UserStatus                      { return nil }
func (f *fakeUsers) AddUser(api.UserRequest) (api.NewUser, error) { return api.NewUser{}, nil }

func (f *fakeUsers) ChangeUser(_ context.Context, name string, _ api.UserChange, _ bool) (api.NewUser, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c := f.all[name]
	c.CredentialsSince = c.CredentialsSince.Add(time.Hour)
	f.all[name] = c
	return api.NewUser{UserStatus: api.UserStatus{Name: name}}, nil
}

func (f *fakeUsers) RemoveUser(_ context.Context, name string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.all, name)
	return nil
}

func (f *fakeUsers) Login(name, password string) (app.Principal, error) {
	c, ok := f.UserByName(name)
	if !ok || password != "the right one" {
		return c, app.Unauthorized("wrong")
	}
	return c, nil
}

func (f *fakeUsers) UserByToken(token string) (app.Principal, error) {
	name, ok := strings.CutPrefix(token, "token-of-")
	c, known := f.UserByName(name)
	if !ok || !known {
		return c, app.Unauthorized("not known")
	}
	return c, nil
}

func (f *fakeUsers) UserByName(name string) (app.Principal, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	c, ok := f.all[name]
	return c, ok || name == app.AdminName
}

// secretApp is an app with what a viewer must not see.
func secretApp() app.Status {
	return app.Status{App: app.App{Name: "web", Spec: app.Spec{Env: map[string]string{"KEY": "top-secret"}}, Routing: app.Routing{
		Routes: []app.Route{{Host: "x", Options: &app.RouteOptions{BasicAuth: []string{"ann:top-secret"}}}},
	}}}
}

func startWithUsers(t *testing.T) (*testServer, *fakeUsers) {
	t.Helper()
	p := newFakeUsers()
	b := &fakeBackend{
		statuses: func() []app.Status { return []app.Status{secretApp()} },
		status:   func(string) (app.Status, error) { return secretApp(), nil },
		cells:    func() []app.Cell { return nil },
		scale:    func(string, int) (app.App, error) { return app.App{}, nil },
	}
	return start(t, b, func(c *server.Config) { c.Users = p }), p
}

// browserRequest sends a request with headers, given as "Name: value".
func (s *testServer) browserRequest(t *testing.T, method, path, body string, headers ...string) *http.Response {
	t.Helper()
	req, err := http.NewRequest(method, s.url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}

	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
	}

	resp, err := s.user.Transport().RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

const csrf = "X-Lattice: 1"

// login returns the header with the token of a session.
func (s *testServer) login(t *testing.T, body string) string {
	t.Helper()
	resp := s.browserRequest(t, "POST", "/api/v1/session", body, csrf)
	var session api.LoginSession
	if err := json.NewDecoder(resp.Body).Decode(&session); err != nil || session.Token == "" || len(resp.Cookies()) > 0 {
		t.Fatalf("login with %s: %s, %v, %v", body, resp.Status, resp.Cookies(), err)
	}
	return "Authorization: Bearer " + session.Token
}

func TestLoginSessions(t *testing.T) {
	b, p := startWithUsers(t)
	admin := b.login(t, `{"token":"`+userToken+`"}`)
	viewer := b.login(t, `{"name":"vic","password":"the right one"}`)
	const scale = "/api/v1/apps/web/instances"

	for _, tt := range []struct {
		session, method, path, body string
		want                        int
	}{
		{admin, "GET", "/api/v1/apps", "", 200}, {admin, "PUT", scale, `{"instances":2}`, 200},
		{viewer, "GET", "/api/v1/apps", "", 200}, {viewer, "PUT", scale, `{"instances":2}`, 403}, {viewer, "GET", "/api/v1/users", "", 403},
		{admin + "x", "GET", "/api/v1/apps", "", 401},
		{strings.Replace(admin, "Authorization: Bearer ", "Cookie: __Host-lattice=", 1), "GET", "/api/v1/apps", "", 401},
		{strings.Replace(admin, "Authorization: Bearer ", "Sec-WebSocket-Protocol: lattice, ", 1), "GET", "/api/v1/apps", "", 200},
	} {
		if got := b.browserRequest(t, tt.method, tt.path, tt.body, tt.session, csrf).StatusCode; got != tt.want {
			t.Errorf("%s %s with %.20s: got %d, want %d", tt.method, tt.path, tt.session, got, tt.want)
		}
	}

	if _, err := p.ChangeUser(t.Context(), "vic", api.UserChange{}, false); err != nil {
		t.Fatal(err)
	}
	if got := b.browserRequest(t, "GET", "/api/v1/apps", "", viewer).StatusCode; got != 401 {
		t.Errorf("after the password was changed: got %d, want 401", got)
	}
	if got := b.browserRequest(t, "DELETE", "/api/v1/session", "", admin, csrf).StatusCode; got != 204 {
		t.Errorf("log out: %d", got)
	}
	if got := b.browserRequest(t, "GET", "/api/v1/apps", "", admin).StatusCode; got != 401 {
		t.Errorf("after the log out: got %d, want 401", got)
	}
}

func TestCrossSiteLoginsRefused(t *testing.T) {
	b, _ := startWithUsers(t)
	for _, tt := range []struct {
		headers []string
		want    int
	}{
		{[]string{csrf, "Origin: " + b.url, "Sec-Fetch-Site: same-origin"}, 200},
		{nil, 403},
		{[]string{csrf, "Origin: https://evil.example"}, 403},
		{[]string{csrf, "Origin: null"}, 403},
		{[]string{csrf, "Sec-Fetch-Site: cross-site"}, 403},
		{[]string{csrf, "Sec-Fetch-Site: same-site"}, 403},
	} {
		if got := b.browserRequest(t, "POST", "/api/v1/session", `{"token":"`+userToken+`"}`, tt.headers...).StatusCode; got != tt.want {
			t.Errorf("with %q: got %d, want %d", tt.headers, got, tt.want)
		}
	}
}

func TestLoginLinkWorksOnce(t *testing.T) {
	b, _ := startWithUsers(t)
	l, err := b.client(t, "token-of-vic").LoginLink(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	session := b.login(t, `{"code":"`+l.Code+`"}`)
	if got := b.browserRequest(t, "GET", "/api/v1/users", "", session).StatusCode; got != 403 {
		t.Errorf("a viewer's link opened %d", got)
	}
	if got := b.browserRequest(t, "POST", "/api/v1/session", `{"code":"`+l.Code+`"}`, csrf).StatusCode; got != 401 {
		t.Errorf("the link a second time: got %d, want 401", got)
	}
}

func TestLoginRateLimit(t *testing.T) {
	b, _ := startWithUsers(t)
	const wrong = `{"name":"vic","password":"wrong"}`
	codes := map[int]int{}
	for range 30 {
		codes[b.browserRequest(t, "POST", "/api/v1/session", wrong, csrf).StatusCode]++
	}

	if codes[401] > 15 || codes[401]+codes[429] != 30 {
		t.Errorf("30 wrong logins at once: %v", codes)
	}

	resp := b.browserRequest(t, "POST", "/api/v1/session", `{"name":"vic","password":"the right one"}`, csrf)
	if resp.StatusCode != 429 || resp.Header.Get("Retry-After") == "" {
		t.Errorf("the right one after that: %s", resp.Status)
	}
}

func TestViewersSeeRedactedSecrets(t *testing.T) {
	b, _ := startWithUsers(t)
	for _, path := range []string{"/api/v1/apps", "/api/v1/apps/web"} {
		if _, text := b.request(t, "GET", path, "token-of-vic", nil); strings.Contains(text, "top-secret") ||
			!strings.Contains(text, "KEY") || !strings.Contains(text, app.RedactedValue) {
			t.Errorf("%s: %s", path, text)
		}
		if _, text := b.request(t, "GET", path, userToken, nil); !strings.Contains(text, "top-secret") {
			t.Errorf("%s as an admin: %s", path, text)
		}
	}

	for _, token := range []string{"token-of-vic", userToken} {
		resp := b.browserRequest(t, "GET", "/api/v1/live", "", "Authorization: Bearer "+token)
		for lines := bufio.NewScanner(resp.Body); lines.Scan() && !strings.Contains(lines.Text(), `"complete"`); {
			if strings.Contains(lines.Text(), "top-secret") {
				t.Errorf("the live state has a secret: %s", lines.Text())
			}
		}
	}
}

func TestLiveSendsChanges(t *testing.T) {
	var mu sync.Mutex
	now := []app.Status{{App: app.App{Name: "web"}, Instances: []app.Instance{
		{ID: "a", App: "web", State: app.Running}, {ID: "b", App: "web", Index: 1, State: app.Claimed},
	}}}
	b := start(t, &fakeBackend{statuses: func() []app.Status { mu.Lock(); defer mu.Unlock(); return now }, cells: func() []app.Cell {
		return []app.Cell{{ID: "c1"}}
	}})
	resp := b.browserRequest(t, "GET", "/api/v1/live", "", "Authorization: Bearer "+userToken)
	lines := bufio.NewScanner(resp.Body)

	next := func() (s api.LiveState) {
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				if err := json.Unmarshal([]byte(data), &s); err != nil {
					t.Fatal(err)
				}
				return s
			}
		}

		t.Fatalf("the stream ended: %v", lines.Err())
		return s
	}

	if s := next(); !s.Reset || len(s.Apps) != 1 || len(s.Cells) != 1 {
		t.Errorf("first: %+v", s)
	}
	if s := next(); len(s.Instances) != 2 {
		t.Errorf("instances: %+v", s)
	}
	if s := next(); !s.Complete {
		t.Errorf("last of the first: %+v", s)
	}

	mu.Lock()
	now = []app.Status{{App: app.App{Name: "web"}, Instances: []app.Instance{{ID: "b", App: "web", Index: 1, State: app.Running}}}}
	mu.Unlock()

	b.notifyChanged()
	s := next()
	if s.Reset || len(s.Apps) != 0 || len(s.Instances) != 1 || s.Instances[0].ID != "b" ||
		s.Removed == nil || len(s.Removed.Instances) != 1 || s.Removed.Instances[0] != "a" {
		t.Errorf("the change: %+v, gone %+v", s, s.Removed)
	}
}

func (f *fakeUsers) DryRunRemoveUser(name string) (api.RemovedUser, error) {
	return api.RemovedUser{Name: name}, nil
}
