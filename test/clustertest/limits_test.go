package clustertest_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

// beginRequest sends the head of a request on a new connection, which stays open until the test ends.
func beginRequest(t *testing.T, c *clustertest.Cluster, request, token string, length int) net.Conn {
	t.Helper()
	raw := must(clustertest.Net(t).Dialer(net.Dialer{})(t.Context(), "tcp", c.Brain.API))(t)
	conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
	if err := conn.Handshake(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })

	conn.SetDeadline(time.Now().Add(2 * time.Minute))
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: x\r\nX-Lattice: 1\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n", request, token, length)
	if length > 0 {
		fmt.Fprint(conn, "Expect: 100-continue\r\n")
	}
	fmt.Fprint(conn, "\r\n")
	return conn
}

// firstStatus returns the status of the first response on a connection; 100 if the server waits for the body.
func firstStatus(t *testing.T, conn net.Conn) int {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode
}

func TestStrangersDisplaceOnlyAnonymousConnections(t *testing.T) {
	clustertest.Virtual(t, testStrangersDisplaceOnlyAnonymousConnections)
}

func testStrangersDisplaceOnlyAnonymousConnections(t *testing.T) {
	c := clustertest.New(t)
	viewer := addUser(t, c, "viewer", "shop")
	stream := beginRequest(t, c, "GET /api/v1/events?follow=true", viewer.token, 0)
	firstStatus(t, stream)

	var held []net.Conn
	for i := range 300 {
		held = append(held, beginRequest(t, c, []string{"POST /api/v1/session", "POST /uaa/oauth/token"}[i%2], "", 1000))
		firstStatus(t, held[i])
	}

	if rest, err := io.ReadAll(held[70]); len(rest) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("an old unfinished login: got %q and %v, want its connection closed", rest, err)
	}
	if _, err := c.ClientWithToken(viewer.token).Apps(t.Context()); err != nil {
		t.Errorf("a new connection from the same address: %v", err)
	}

	c.Create("web.shop", 0, app.Spec{})
	for lines := bufio.NewReader(stream); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatalf("the stream of a user has ended: %v", err)
		}
		if strings.Contains(line, "web.shop") {
			break
		}
	}

	login := beginRequest(t, c, "POST /api/v1/session", "", 100_000)
	firstStatus(t, login)
	fmt.Fprintf(login, `{"name":"%s`, strings.Repeat("x", 20_000))
	if got := firstStatus(t, login); got != http.StatusRequestEntityTooLarge {
		t.Errorf("a login of 20 KB: got %d", got)
	}
}

func TestOpenRequestsAreLimitedForEachUser(t *testing.T) {
	clustertest.Virtual(t, testOpenRequestsAreLimitedForEachUser)
}

func testOpenRequestsAreLimitedForEachUser(t *testing.T) {
	c := clustertest.New(t)
	for _, tt := range []struct {
		request               string
		length, limit         int
		accepted, refusedWith int
	}{
		{"GET /api/v1/apps?watch=true", 0, 512, http.StatusOK, http.StatusTooManyRequests},
		{"POST /api/v1/apps", 1 << 20, 8, http.StatusContinue, http.StatusTooManyRequests},
		{"POST /v3/apps", 1 << 20, 16, http.StatusContinue, http.StatusServiceUnavailable},
	} {
		greedy := addUser(t, c, "editor", fmt.Sprint("a", tt.limit))
		other := addUser(t, c, "editor", fmt.Sprint("b", tt.limit))
		send := func(who caller) int { return firstStatus(t, beginRequest(t, c, tt.request, who.token, tt.length)) }
		for i := range tt.limit {
			if got := send(greedy); got != tt.accepted {
				t.Fatalf("%s, number %d: got %d", tt.request, i, got)
			}
		}

		if own, others := send(greedy), send(other); own != tt.refusedWith || others != tt.accepted {
			t.Errorf("%s: got %d beyond the limit and %d for another user, want %d and %d", tt.request, own, others, tt.refusedWith, tt.accepted)
		}
	}
}

func TestUnreadResponsesAreLimitedForEachUser(t *testing.T) {
	clustertest.Virtual(t, testUnreadResponsesAreLimitedForEachUser)
}

func testUnreadResponsesAreLimitedForEachUser(t *testing.T) {
	c := clustertest.New(t)
	for i := range 40 { // more than fits into the buffers of a connection
		a := app.App{Name: fmt.Sprint("app", i, ".shop"), Spec: app.Spec{Image: clustertest.Image, Env: map[string]string{}}}
		for j := range 10 {
			a.Env[fmt.Sprint("K", j)] = strings.Repeat("x", 25_000)
		}
		if _, err := c.CreateApp(t.Context(), a); err != nil {
			t.Fatal(err)
		}
	}

	ann := addUser(t, c, "editor", "shop")
	other := addUser(t, c, "editor", "bank")
	for _, request := range []string{"GET /api/v1/apps", "GET /api/v1/apps?watch=true"} {
		var unread []net.Conn
		for i := range 4 {
			unread = append(unread, beginRequest(t, c, request, ann.token, 0))
			if _, err := io.CopyN(io.Discard, unread[i], 1000); err != nil {
				t.Fatal(err)
			}
		}

		short, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		if _, err := ann.Projects(short); err == nil {
			t.Errorf("%s: a fifth request didn't wait", request)
		}

		cancel()
		if _, err := other.Projects(t.Context()); err != nil {
			t.Errorf("%s: another user: %v", request, err)
		}

		for _, conn := range unread {
			conn.Close()
		}
	}
}

// As with 'ltc compose logs -f' in a large project.
func TestManyStreamsAtOnce(t *testing.T) { clustertest.Virtual(t, testManyStreamsAtOnce) }

func testManyStreamsAtOnce(t *testing.T) {
	c := clustertest.New(t)
	ann := addUser(t, c, "editor", "shop")
	for _, path := range []string{"events?follow=true", "live", "logs?follow=true", "apps?watch=true"} {
		for range 5 { // none of these keeps its turn
			firstStatus(t, beginRequest(t, c, "GET /api/v1/"+path, ann.token, 0))
		}
	}

	results := make(chan error, 800)
	for range 400 {
		go func() { results <- ann.WatchApps(t.Context(), func([]app.Status) error { results <- nil; return nil }) }()
	}

	for range 400 {
		if err := <-results; err != nil {
			t.Fatal(err)
		}
	}
}

func TestUploadsWaitForTheirTurn(t *testing.T) { clustertest.Virtual(t, testUploadsWaitForTheirTurn) }

func testUploadsWaitForTheirTurn(t *testing.T) {
	c := clustertest.New(t)
	ann := addUser(t, c, "editor", "shop")
	var uploads []net.Conn
	for i := range 17 {
		uploads = append(uploads, beginRequest(t, c, "POST /v3/resource_matches", ann.token, 1<<20))
		if i < 16 {
			firstStatus(t, uploads[i])
		}
	}

	if _, err := ann.Apps(t.Context()); err != nil {
		t.Fatal(err)
	}

	uploads[0].Close()
	if got := firstStatus(t, uploads[16]); got != http.StatusContinue {
		t.Errorf("got %d after another upload has ended", got)
	}
}

func TestLoginsDisplaceOnlyTheirUser(t *testing.T) {
	clustertest.Virtual(t, testLoginsDisplaceOnlyTheirUser)
}

func testLoginsDisplaceOnlyTheirUser(t *testing.T) {
	c := clustertest.New(t)
	viewer := addUser(t, c, "viewer", "shop")
	post := func(path, body, session string) (status int, token string) {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, c.Ready.API+"/api/v1"+path, strings.NewReader(body))
		req.Header.Set("X-Lattice", "1")
		req.Header.Set("Authorization", "Bearer "+session)
		resp, err := c.Transport().RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()

		var out api.LoginSession
		text, _ := io.ReadAll(resp.Body)
		_ = json.Unmarshal(text, &out) // only the response to a login has a token
		return resp.StatusCode, out.Token
	}

	login := func(token string) string {
		time.Sleep(time.Millisecond) // the oldest login is displaced, so no two may have the same time
		body, _ := json.Marshal(api.LoginRequest{Token: token})
		_, session := post("/session", string(body), "")
		return session
	}

	admin, first := login(c.Ready.Token), login(viewer.token)
	var last string
	for range 500 {
		last = login(viewer.token)
	}

	for range 20 {
		post("/session/link", "", last)
	}

	statuses := map[string]int{admin: http.StatusCreated, first: http.StatusUnauthorized, last: http.StatusTooManyRequests}
	for session, want := range statuses {
		if got, _ := post("/session/link", "", session); got != want {
			t.Errorf("a login link: got %d, want %d", got, want)
		}
	}
}
