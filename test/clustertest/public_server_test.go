package clustertest_test

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
)

// postLogin returns the status and the body of a login.
func postLogin(t *testing.T, c *clustertest.Cluster, r api.LoginRequest) (status int, body string) {
	t.Helper()
	return caller{Client: c.Client}.send(t, c, http.MethodPost, api.LogIn.Pattern, encoded(r), "X-Lattice", "1", "Authorization", "")
}

func TestAdminTokenCanBeReplaced(t *testing.T) { clustertest.Virtual(t, testAdminTokenCanBeReplaced) }

func testAdminTokenCanBeReplaced(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	ctx := t.Context()
	old := c.Ready.Token
	_, body := postLogin(t, c, api.LoginRequest{Token: old})
	session := api.SessionTokenPrefix + strings.Split(strings.Split(body, api.SessionTokenPrefix)[1], `"`)[0]

	if _, err := c.ClientWithToken(session).ChangeAccount(ctx, api.AccountChange{NewToken: true}); !errors.Is(err, app.ErrForbidden) {
		t.Errorf("an unattended browser: got %v", err)
	}

	stream := make(chan error, 1)
	began := make(chan bool, 100)
	go func() {
		stream <- c.ClientWithToken(old).Events(ctx, app.EventQuery{Limit: 1}, true, func(app.Event) error {
			began <- true
			return nil
		})
	}()
	<-began

	invitation := must(c.Invite(ctx, api.InvitationRequest{Name: "back-door", Role: "admin"}))(t)
	admin := c.ClientWithToken(must(c.ChangeAccount(ctx, api.AccountChange{NewToken: true}))(t).Token)
	if _, err := admin.AcceptInvitation(ctx, api.Acceptance{Code: invitation.Code, Password: goodPassword}); err == nil {
		t.Error("the old token's invitation still works")
	}
	if err := <-stream; !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("an open stream ends with %v", err)
	}

	for _, when := range []string{"at once", "after a restart"} {
		for what, token := range map[string]string{"token": old, "session": session} {
			if _, err := c.ClientWithToken(token).Apps(ctx); !errors.Is(err, app.ErrUnauthorized) {
				t.Errorf("%s, the old %s gives %v", when, what, err)
			}
		}
		c.Wait("the cell is there", func() bool {
			cells, _ := admin.Cells(ctx)
			return len(cells) == 1 && cells[0].State == app.CellAlive
		})
		c.Brain.Stop()
		c.Brain.Start()
	}
}

func TestInvitationEndsWithItsAdmin(t *testing.T) {
	clustertest.Virtual(t, testInvitationEndsWithItsAdmin)
}

func testInvitationEndsWithItsAdmin(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	hers := must(addAdmin(t, c, "ann").Invite(ctx, api.InvitationRequest{Name: "back-door", Role: "admin"}))(t)
	other := must(c.Invite(ctx, api.InvitationRequest{Name: "bob"}))(t)
	must(0, c.RemoveUser(ctx, "ann"))(t)

	if _, err := c.AcceptInvitation(ctx, api.Acceptance{Code: hers.Code}); !errors.Is(err, app.ErrUnauthorized) {
		t.Errorf("her invitation gives %v", err)
	}
	if _, err := c.AcceptInvitation(ctx, api.Acceptance{Code: other.Code, Password: "Password2027"}); !errors.Is(err, app.ErrInvalid) {
		t.Errorf("a common password gives %v", err)
	}
	must(c.AcceptInvitation(ctx, api.Acceptance{Code: other.Code}))(t)
}

func TestGuessingRaisesAnAlert(t *testing.T) { clustertest.Virtual(t, testGuessingRaisesAnAlert) }

func testGuessingRaisesAnAlert(t *testing.T) {
	c := clustertest.New(t)
	must(c.AddUser(t.Context(), api.UserRequest{Name: "ann", Role: "admin", Password: "dragon-tulip-ferry"}))(t)

	var alerts []app.Alert
	for guess := 0; guess < 100 && len(alerts) == 0; guess++ {
		postLogin(t, c, api.LoginRequest{Name: []string{"ann", "typed-my-password-here"}[guess%2], Password: "guess"})
		time.Sleep(10 * time.Second)
		alerts = slices.DeleteFunc(must(c.Alerts(t.Context()))(t), func(a app.Alert) bool { return a.Rule != app.AlertFailedLogins })
	}
	if text := fmt.Sprint(alerts); !strings.Contains(text, "for ann") || strings.Contains(text, "typed") {
		t.Errorf("got %s", text)
	}
}

func TestViewersSeeNoCommands(t *testing.T) { clustertest.Virtual(t, testViewersSeeNoCommands) }

func testViewersSeeNoCommands(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	check := app.Check{Type: app.CheckCommand, Exec: []string{"exit", "0", "-pmarker"}}
	spec := app.Spec{Compose: true, Command: []string{"serve", "marker"}, Args: []string{"--requirepass", "marker"}, Readiness: &check}
	c.Create("cache.shop", 1, spec)
	c.Wait("it runs", func() bool { return c.Status("cache.shop").RunningCount() == 1 })
	must(c.ChangeVariables(ctx, "shop", app.VariablesChange{Set: map[string]string{"PASSWORD": "marker"}, NoDeploy: true}))(t)

	viewer, editor := addUser(t, c, "viewer", "shop"), addUser(t, c, "editor", "shop")
	const paths = "apps apps/cache.shop apps/cache.shop/revisions apps/cache.shop/settings apps/cache.shop/explanation events"
	for path := range strings.FieldsSeq(paths) {
		if status, text := viewer.request(t, c, "GET "+api.Prefix+"/"+path); status != http.StatusOK || strings.Contains(text, "marker") {
			t.Errorf("%s gives a viewer %d %s", path, status, text)
		}
	}
	if got := must(editor.App(ctx, "cache.shop"))(t).App.Args; !slices.Equal(got, spec.Args) {
		t.Errorf("an editor gets %q", got)
	}

	must(editor.VariableValues(ctx, "shop"))(t)
	if _, text := viewer.request(t, c, "GET "+api.Prefix+"/variables/shop"); strings.Contains(text, "marker") {
		t.Errorf("a viewer reads %s", text)
	}

	var readers []string
	must(0, c.Events(ctx, app.EventQuery{Kind: app.EventAuditRead, Limit: -1}, false, func(e app.Event) error {
		readers = append(readers, e.Actor)
		return nil
	}))(t)
	if !slices.Equal(readers, []string{"shop-editor"}) {
		t.Errorf("the events say that %q have read the variables", readers)
	}
}

func TestDashboardHostIsReserved(t *testing.T) { clustertest.Virtual(t, testDashboardHostIsReserved) }

func testDashboardHostIsReserved(t *testing.T) {
	c := clustertest.New(t)
	cell := c.AddCell("a", "--router")
	a := app.App{Name: "blog", Spec: app.Spec{Image: clustertest.Image}, Routing: app.Routing{Routes: []app.Route{{Host: "dashboard"}}}}
	if _, err := c.CreateApp(t.Context(), a); !strings.Contains(fmt.Sprint(err), "belongs to Lattice itself") {
		t.Errorf("an app at the dashboard's host: got %v", err)
	}

	_, port, _ := net.SplitHostPort(c.Brain.API)
	for _, n := range []*clustertest.Node{c.Brain, cell} {
		c.Wait("the router at "+n.HTTP+" redirects", func() bool {
			req := must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTP, nil))(t)
			req.Host = "dashboard." + c.Ready.Domain
			res, err := clustertest.HTTPClient(t).Transport.RoundTrip(req)
			return err == nil && res.Body.Close() == nil && res.Header.Get("Location") == "https://"+req.Host+":"+port+"/"
		})
	}
}
