package clustertest_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

func eventsOf(t *testing.T, c *clustertest.Cluster, q app.EventQuery) (all []app.Event) {
	t.Helper()
	c.Wait("the journal can be read", func() bool {
		all = nil
		return c.Events(t.Context(), q, false, func(e app.Event) error {
			all = append(all, e)
			return nil
		}) == nil
	})
	return all
}

// expectAudit waits for an event that begins like "KIND by ACTOR: MESSAGE".
func expectAudit(t *testing.T, c *clustertest.Cluster, want string) {
	t.Helper()
	c.Wait("there is the event "+want, func() bool {
		return slices.ContainsFunc(eventsOf(t, c, app.EventQuery{Kind: app.EventAudit, Limit: -1}), func(e app.Event) bool {
			return strings.HasPrefix(e.Kind+" by "+e.Actor+": "+e.Message, want)
		})
	})
}

// watchAudit is called before a request of the tour. If that changes something, check waits for an event that names its sender.
func (a *apiTour) watchAudit(who caller, req *http.Request, id string) (check func()) {
	all := api.Operations()
	op := all[slices.IndexFunc(all, func(op *api.Operation) bool { return op.ID == id })]
	if op.Method == http.MethodGet || op.Audit == api.Unaudited || req.URL.Query().Get("dry_run") == "true" {
		return func() {}
	}

	var actor string // its beginning
	switch {
	case op == api.LogIn.Operation || op == api.LogInWithPassword.Operation || op == api.AcceptInvitation.Operation: // the body says who
	case op == api.SendWebhook.Operation:
		actor = "webhook of "
	case op.Role == api.JoinTokens:
		actor = "join token"
	case who.token == "" || op == api.RenewExpiredCertificate.Operation:
		actor = "cell "
	default:
		_, session := who.send(a.t, a.c, http.MethodGet, api.GetSession.URI(), "")
		actor = decoded[api.LoginSession](a.t, []byte(session)).Name
	}

	later := app.EventQuery{Since: eventsOf(a.t, a.c, app.EventQuery{Limit: 1})[0].Seq, Limit: -1}
	return func() {
		if a.t.Failed() {
			return
		}
		a.c.Wait(fmt.Sprintf("%s has an event by %q", op.Route(), actor), func() bool {
			return slices.ContainsFunc(eventsOf(a.t, a.c, later), func(e app.Event) bool {
				return e.Actor != "" && strings.HasPrefix(e.Actor, actor)
			})
		})
	}
}

func TestAuditOfDryRunsAndTheRegistry(t *testing.T) {
	clustertest.Virtual(t, testAuditOfDryRunsAndTheRegistry)
}

func testAuditOfDryRunsAndTheRegistry(t *testing.T) {
	c := clustertest.New(t)
	ann := addUser(t, c, "editor", "shop")
	must(0, c.PushImage("cluster/shop/web", ann.token))(t)

	const secret, tag = "/api/v1/secrets/key.shop", "/v2/shop/web/manifests/latest"
	want := []string{"audit.request PUT " + tag}
	for _, tt := range []struct {
		method, path string
		status       int
		event        string
	}{
		{"PUT", secret + "?dry_run=1", 200, ""},
		{"DELETE", secret, 404, "audit.failed DELETE " + secret + " failed: not found"},
		{"PUT", secret + "?dry_run=0", 200, "audit.request PUT " + secret + "?dry_run=false"},
		{"DELETE", secret + "?dry_run=true", 422, ""},
		{"DELETE", secret, 204, "audit.request DELETE " + secret},
		{"DELETE", tag + "?dry_run=true", 400, ""},
		{"DELETE", tag, 202, "audit.request DELETE " + tag},
		{"DELETE", tag, 404, "audit.failed DELETE " + tag + " failed: not found"},
	} {
		body := ""
		if tt.method == http.MethodPut {
			body = `{"content": "aHVzaA=="}`
		}
		if status, text := ann.send(t, c, tt.method, tt.path, body); status != tt.status {
			t.Fatalf("%s %s: got %d %s", tt.method, tt.path, status, text)
		}
		if tt.event != "" {
			want = append(want, tt.event)
		}
	}

	var got []string
	for _, e := range eventsOf(t, c, app.EventQuery{Limit: -1}) {
		if e.Actor == "shop-editor" {
			got = append(got, e.Kind+" "+e.Message)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChangesRefuseUnknownBodies(t *testing.T) {
	clustertest.Virtual(t, testChangesRefuseUnknownBodies)
}

func testChangesRefuseUnknownBodies(t *testing.T) {
	c := clustertest.New(t)
	ann := addUser(t, c, "editor", "shop")
	for _, tt := range []struct {
		method, body string
		status       int
	}{
		{"PUT", `{"content": "aHVzaA=="}`, 200},
		{"DELETE", `{"dry_run": true}`, 422},
		{"DELETE", "dry_run=true", 422},
		{"DELETE", "{}", 204},
	} {
		if status, text := ann.send(t, c, tt.method, "/api/v1/secrets/key.shop", tt.body); status != tt.status {
			t.Fatalf("%s with %s: got %d %s", tt.method, tt.body, status, text)
		}
	}
}
