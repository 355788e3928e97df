package cli

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"lattice/api"
	"lattice/api/client"
)

// A browser gets to the brain through the proxy, and nobody else does.
func TestLoopbackProxy(t *testing.T) {
	_, url, ca := startFakeBrain(t, t.Cleanup)
	c, err := client.New(client.Config{URL: url, Token: testToken, CA: ca})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	l, err := c.LoginLink(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	srv := httptest.NewUnstartedServer(nil)
	own := srv.Listener.Addr().(*net.TCPAddr).String()
	if srv.Config.Handler, err = loopbackProxy(url, own, c.Transport()); err != nil {
		t.Fatal(err)
	}

	srv.Start()
	defer srv.Close()

	ask := func(method, path, body string, headers ...string) *http.Response {
		t.Helper()
		req, err := http.NewRequest(method, srv.URL+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}

		for _, h := range headers {
			name, value, _ := strings.Cut(h, ": ")
			req.Header.Set(name, value)
			if name == "Host" {
				req.Host = value
			}
		}

		resp, err := srv.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { resp.Body.Close() })
		return resp
	}

	if got := ask("GET", "/api/v1/apps", "").StatusCode; got != 401 {
		t.Errorf("without a session: got %d, want 401", got)
	}

	resp := ask("POST", "/api/v1/session", `{"code":"`+l.Code+`"}`, "X-Lattice: 1", "Origin: "+srv.URL, "Sec-Fetch-Site: same-origin")
	var login api.LoginSession
	if err := json.NewDecoder(resp.Body).Decode(&login); err != nil || login.Token == "" || len(resp.Cookies()) > 0 {
		t.Fatalf("log in: %s, %v, %v", resp.Status, resp.Cookies(), err)
	}

	session := "Authorization: Bearer " + login.Token
	if got := ask("GET", "/api/v1/apps", "", session).StatusCode; got != 200 {
		t.Errorf("with the session: got %d, want 200", got)
	}
	if got := ask("GET", "/api/v1/apps", "", session, "Host: evil.example").StatusCode; got != 421 {
		t.Errorf("by another name: got %d, want 421", got)
	}

	direct, err := client.New(client.Config{URL: url, Token: login.Token, CA: ca})
	if err != nil {
		t.Fatal(err)
	}
	defer direct.Close()
	if _, err := direct.Session(t.Context()); err == nil {
		t.Error("what the browser has works without the proxy, and so for the next program at its port")
	}
}
