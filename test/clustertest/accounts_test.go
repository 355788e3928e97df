package clustertest_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/auth"
	"lattice/test/clustertest"
)

const goodPassword = "correct horse battery"

func expectError(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: got %v, want %v", what, err, want)
	}
}

func errorOf[T any](_ T, err error) error { return err }

// logIn returns a browser's session, or false if the password is refused.
func logIn(t *testing.T, c *clustertest.Cluster, name, password string) (caller, bool) {
	t.Helper()
	request := encoded(api.LoginRequest{Name: name, Password: password})
	status, text := caller{Client: c.Client}.send(t, c, http.MethodPost, api.Prefix+"/session", request, "X-Lattice", "1", "Authorization", "")
	var session api.LoginSession
	if status >= http.StatusBadRequest || json.Unmarshal([]byte(text), &session) != nil {
		return caller{}, false
	}
	return caller{c.ClientWithToken(session.Token), session.Token}, true
}

func TestInvitations(t *testing.T) { clustertest.Virtual(t, testInvitations) }

func testInvitations(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	anyone := c.ClientWithToken("")
	accept := func(i api.Invitation, password string) (api.NewUser, error) {
		return anyone.AcceptInvitation(ctx, api.Acceptance{Code: i.Code, Password: password})
	}

	replaced := must(c.Invite(ctx, api.InvitationRequest{Name: "ann", Projects: []string{"shop"}}))(t)
	invitation := must(c.Invite(ctx, api.InvitationRequest{Name: "ann"}))(t)
	expectError(t, "a replaced invitation", errorOf(accept(replaced, "")), app.ErrUnauthorized)
	expectError(t, "an invitation as a token", errorOf(c.ClientWithToken(invitation.Code).Apps(ctx)), app.ErrUnauthorized)
	expectError(t, "a short password", errorOf(accept(invitation, "short")), app.ErrInvalid)

	c.Brain.Stop()
	c.Brain.Start()
	var accepted atomic.Int32
	var ann api.NewUser
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			if user, err := accept(invitation, goodPassword); err == nil && accepted.Add(1) == 1 {
				ann = user
			}
		})
	}
	wg.Wait()
	if accepted.Load() != 1 {
		t.Fatalf("the invitation worked %d times", accepted.Load())
	}

	time.Sleep(time.Hour) // the failed attempts are forgotten
	if who := must(c.ClientWithToken(ann.Token).Session(ctx))(t); who.Role != "editor" || strings.Join(who.Projects, ",") != "shop" {
		t.Errorf("ann is %+v", who)
	}
	if _, ok := logIn(t, c, "ann", goodPassword); !ok {
		t.Error("her password doesn't work")
	}
	expectError(t, "inviting a user", errorOf(c.Invite(ctx, api.InvitationRequest{Name: "ann"})), app.ErrConflict)

	reset := must(c.Invite(ctx, api.InvitationRequest{Name: "ann", Reset: true}))(t)
	must(c.ClientWithToken(ann.Token).Apps(ctx))(t)
	must(accept(reset, ""))(t)
	expectError(t, "her token after a reset", errorOf(c.ClientWithToken(ann.Token).Apps(ctx)), app.ErrUnauthorized)
	if _, ok := logIn(t, c, "ann", goodPassword); ok {
		t.Error("her password works after a reset")
	}

	removed := must(c.Invite(ctx, api.InvitationRequest{Name: "bob"}))(t)
	must(0, c.RemoveUser(ctx, "bob"))(t)
	expectError(t, "the invitation of a removed user", errorOf(accept(removed, "")), app.ErrUnauthorized)
	if time.Until(removed.InvitedUntil).Round(time.Minute) != auth.InvitationLife {
		t.Errorf("it works until %v", removed.InvitedUntil)
	}
}

func TestOwnPassword(t *testing.T) { clustertest.Virtual(t, testOwnPassword) }

func testOwnPassword(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	viewer := addUser(t, c, "viewer", "shop")
	must(viewer.ChangeAccount(ctx, api.AccountChange{Password: goodPassword}))(t)
	browser, ok := logIn(t, c, "shop-viewer", goodPassword)
	if !ok {
		t.Fatal("the password doesn't work")
	}

	change := api.AccountChange{Password: "another long password"}
	expectError(t, "a browser without the password", errorOf(browser.ChangeAccount(ctx, change)), app.ErrForbidden)
	change.CurrentPassword = goodPassword
	must(browser.ChangeAccount(ctx, change))(t)
	expectError(t, "the session after the change", errorOf(browser.Apps(ctx)), app.ErrUnauthorized)

	renewed := must(viewer.ChangeAccount(ctx, api.AccountChange{NewToken: true}))(t)
	expectError(t, "the old token", errorOf(viewer.Apps(ctx)), app.ErrUnauthorized)
	must(c.ClientWithToken(renewed.Token).Apps(ctx))(t)
	expectError(t, "the admin token", errorOf(c.ChangeAccount(ctx, change)), app.ErrInvalid)
}

func TestTokensForPasswords(t *testing.T) { clustertest.Virtual(t, testTokensForPasswords) }

func testTokensForPasswords(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	anyone := c.ClientWithToken("")
	main := must(c.AddUser(ctx, api.UserRequest{Name: "ann", Role: "editor", Password: goodPassword}))(t).Token
	newLogin := func() string {
		return must(anyone.LogInWithPassword(ctx, api.PasswordLogin{Name: "ann", Password: goodPassword}))(t).Token
	}
	works := func(token string) bool { return errorOf(c.ClientWithToken(token).Apps(ctx)) == nil }

	oldest := newLogin()
	laptop := newLogin()
	desktop := newLogin()
	for range 18 {
		newLogin()
	}
	must(0, c.ClientWithToken(laptop).LogOut(ctx))(t)
	must(0, c.ClientWithToken(main).LogOut(ctx))(t)
	c.Brain.Stop()
	c.Brain.Start()
	if works(oldest) || works(laptop) || !works(desktop) || !works(main) {
		t.Errorf("oldest: %v, logged out: %v, other: %v, main: %v", works(oldest), works(laptop), works(desktop), works(main))
	}

	for what, change := range map[string]func(){
		"a new password": func() { must(c.ChangeUser(ctx, "ann", api.UserChange{Password: goodPassword}))(t) },
		"a new token":    func() { must(c.ChangeUser(ctx, "ann", api.UserChange{}))(t) },
		"a reset": func() {
			code := must(c.Invite(ctx, api.InvitationRequest{Name: "ann", Reset: true}))(t).Code
			must(anyone.AcceptInvitation(ctx, api.Acceptance{Code: code, Password: goodPassword}))(t)
		},
	} {
		token := newLogin()
		change()
		if works(token) {
			t.Errorf("a login outlasts %s", what)
		}
	}

	guess := api.PasswordLogin{Name: "ann", Password: "a wrong password"}
	for range 10 {
		expectError(t, "a guess", errorOf(anyone.LogInWithPassword(ctx, guess)), app.ErrUnauthorized)
	}
	expectError(t, "too many guesses", errorOf(anyone.LogInWithPassword(ctx, guess)), api.ErrTooManyRequests)
}

func TestNamedTokens(t *testing.T) { clustertest.Virtual(t, testNamedTokens) }

func testNamedTokens(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	ann := addUser(t, c, "editor", "bank", "shop")
	add := func(r api.NamedTokenRequest) caller {
		token := must(ann.AddNamedToken(ctx, r))(t).Token
		return caller{c.ClientWithToken(token), token}
	}
	setVariable := func(who caller, project string) error {
		return errorOf(who.ChangeVariables(ctx, project, app.VariablesChange{Set: map[string]string{"A": "1"}, NoDeploy: true}))
	}

	ci := add(api.NamedTokenRequest{Name: "ci", Projects: []string{"shop"}, TTL: app.Duration(time.Hour)})
	reader := add(api.NamedTokenRequest{Name: "reader", Role: app.RoleViewer})
	bank := add(api.NamedTokenRequest{Name: "bank", Projects: []string{"bank"}})
	must(0, setVariable(ci, "shop"))(t)
	must(0, c.PushImage("cluster/shop/web", ci.token))(t)
	must(ci.CreateApp(ctx, app.App{Name: "web.shop", Spec: app.Spec{Image: "cluster/shop/web"}, Scale: app.Scale{Instances: 1}}))(t)
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Allow: []app.Permission{app.PermissionHostNetwork}}))(t)
	must(ci.PutLogDrain(ctx, app.LogDrain{Name: "out.shop", LogReceiver: app.LogReceiver{URL: "https://logs.invalid"}}, false))(t)
	if setVariable(ci, "bank") == nil || c.PushImage("cluster/bank/web", ci.token) == nil || setVariable(reader, "shop") == nil {
		t.Error("a token has more rights than it was given")
	}

	for what, err := range map[string]error{
		"a project of others":    errorOf(ann.AddNamedToken(ctx, api.NamedTokenRequest{Name: "more", Projects: []string{"zebra"}})),
		"a token's own token":    errorOf(ci.AddNamedToken(ctx, api.NamedTokenRequest{Name: "forever"})),
		"a token's new password": errorOf(ci.ChangeAccount(ctx, api.AccountChange{Password: goodPassword})),
		"a token's own SSH key":  errorOf(ci.AddSSHKey(ctx, api.SSHKeyRequest{Name: "key", Key: sshKey})),
	} {
		expectError(t, what, err, app.ErrForbidden)
	}

	ofAdmin := must(c.AddNamedToken(ctx, api.NamedTokenRequest{Name: "short", TTL: app.Duration(time.Minute)}))(t)
	backDoor := errorOf(c.ClientWithToken(ofAdmin.Token).AddUser(ctx, api.UserRequest{Name: "door", Role: "admin"}))
	expectError(t, "an admin's token that adds an admin", backDoor, app.ErrForbidden)
	must(0, c.RemoveNamedToken(ctx, ofAdmin.ID))(t)

	other := addUser(t, c, "editor")
	all := must(c.NamedTokens(ctx))(t)
	if len(all) != 3 || len(must(other.NamedTokens(ctx))(t)) != 0 {
		t.Fatalf("the admin sees %v, and another editor shouldn't see any", all)
	}
	expectError(t, "removing another user's token", other.RemoveNamedToken(ctx, all[0].ID), app.ErrNotFound)

	rights := &api.UserRights{Role: "editor", Projects: []string{"shop"}}
	must(c.ChangeUser(ctx, "bank-shop-editor", api.UserChange{Rights: rights}))(t)
	expectError(t, "a token for a project that its user has lost", errorOf(bank.Apps(ctx)), app.ErrUnauthorized)

	time.Sleep(time.Hour)
	expectError(t, "an expired token", errorOf(ci.Apps(ctx)), app.ErrUnauthorized)
	c.Wait("its log drain has ended", func() bool { return len(must(c.LogDrains(ctx))(t)) == 0 })
	c.WaitRunning("web.shop", 1)

	must(reader.Apps(ctx))(t)
	must(0, c.RemoveUser(ctx, "bank-shop-editor"))(t)
	addUser(t, c, "editor", "bank", "shop")
	expectError(t, "the token of a former user with the same name", errorOf(reader.Apps(ctx)), app.ErrUnauthorized)
}
