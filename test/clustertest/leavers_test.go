package clustertest_test

import (
	"crypto/ed25519"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"lattice/api"
	"lattice/app"
	"lattice/test/clustertest"
	"lattice/test/gittest"
	"lattice/test/tier"
)

// setUpWork has a user store work of every kind in the project shop.
func setUpWork(t *testing.T, c *clustertest.Cluster, who caller) {
	t.Helper()
	ctx := t.Context()
	outside := newInbox(t).URL
	public, _, _ := ed25519.GenerateKey(nil)
	key := ssh.MarshalAuthorizedKey(must(ssh.NewPublicKey(public))(t))
	must(who.AddSSHKey(ctx, api.SSHKeyRequest{Name: "laptop", Key: string(key)}))(t)

	repo := gittest.New(t)
	commit := repo.Commit("compose.yaml", shopFile("1"))
	must(0, c.PushImage("cluster/shop/web", who.token))(t)
	must(who.PutRepository(ctx, repositoryOf(repo, "shop")))(t)
	expectShop(t, c, commit, "1", "none")

	task := `"spec": {"image": "cluster/shop/web"}, "callback_url": "` + outside + `"`
	for _, line := range []string{
		`POST /tokens {}`,
		`POST /named-tokens {"name": "ci"}`,
		`PUT /log-drains/out.shop {"url": "` + outside + `"}`,
		`POST /alert-receivers {"url": "` + outside + `"}`,
		`POST /tasks {"name": "job.shop", ` + task + `}`,
		`POST /schedules {"name": "yearly.shop", "cron": "@yearly", "task": {` + task + `}}`,
		`POST /apps {"name": "tool.shop", "image": "cluster/shop/web", "follow": {"tags": "tag"}}`,
		`POST /invitations {"name": "bob"}`,
		`POST /projects/shop/forks {"name": "staging", "source": {"empty": true}}`,
		`PUT /projects/shop/follow {"tags": "tag"}`,
	} {
		words := strings.SplitN(line, " ", 3)
		if status, text := who.send(t, c, words[0], api.Prefix+words[1], words[2]); status >= http.StatusBadRequest {
			t.Fatalf("%s: %s", line, text)
		}
	}
}

func expectWork(t *testing.T, when string, work []app.Work, want ...app.WorkKind) {
	t.Helper()
	var got []app.WorkKind
	for _, w := range work {
		got = append(got, w.Kind)
	}

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", when, got, want)
	}
}

func addAdmin(t *testing.T, c *clustertest.Cluster, name string) caller {
	t.Helper()
	u := must(c.AddUser(t.Context(), api.UserRequest{Name: name, Role: "admin"}))(t)
	return caller{c.ClientWithToken(u.Token), u.Token}
}

func TestUserLeaves(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	setUpWork(t, c, addAdmin(t, c, "ann"))
	demotion := api.UserChange{Rights: &api.UserRights{Role: "editor", Projects: []string{"shop"}}}
	ofAdmins := []app.WorkKind{
		app.WorkJoinToken, app.WorkLogDrain, app.WorkReceiver, app.WorkCallback, app.WorkSchedule, app.WorkScheduleCallback, app.WorkInvitation,
	}

	expectWork(t, "a new token", must(c.ChangeUser(ctx, "ann", api.UserChange{}))(t).Work)
	expectWork(t, "a dry run of her demotion", must(c.DryRunChangeUser(ctx, "ann", demotion))(t).Work, ofAdmins...)
	expectWork(t, "a dry run of her removal", must(c.DryRunRemoveUser(ctx, "ann"))(t).Work, slices.Collect(maps.Keys(app.WorkRules))...)
	expectWork(t, "her demotion", must(c.ChangeUser(ctx, "ann", demotion))(t).Work, ofAdmins...)

	schedule := must(c.Schedule(ctx, "yearly.shop"))(t).Task
	isHerValidToken := func(j api.JoinTokenStatus) bool { return j.Owner.Name == "ann" && j.State == "valid" }
	for what, wrong := range map[string]bool{
		"her log drain is left":      len(must(c.LogDrains(ctx))(t)) > 0,
		"her receiver is left":       len(must(c.AlertReceivers(ctx))(t)) > 0,
		"her join token is left":     slices.ContainsFunc(must(c.JoinTokens(ctx))(t), isHerValidToken),
		"a callback is left":         schedule.CallbackURL+must(c.Task(ctx, "job.shop"))(t).CallbackURL != "",
		"her schedule is still hers": schedule.Owner != app.Owner{Project: "shop"} || !schedule.Restricted,
		"her SSH key is gone":        len(must(c.SSHKeys(ctx))(t)) == 0,
	} {
		if wrong {
			t.Errorf("after her demotion, %s", what)
		}
	}

	must(0, c.RemoveUser(ctx, "ann"))(t)
	if keys := must(c.SSHKeys(ctx))(t); len(keys) > 0 {
		t.Errorf("after her removal, there are the keys %v", keys)
	}
	addAdmin(t, c, "ann")
	expectWork(t, "a namesake", must(c.DryRunRemoveUser(ctx, "ann"))(t).Work)

	if n := strings.Count(fmt.Sprint(must(c.Diagnose(ctx))(t)), "ann set up"); n != 3 {
		t.Errorf("the doctor names %d records, want the repository and two automatic updates", n)
	}
	if found := fmt.Sprint(must(addUser(t, c, "editor", "bank").Diagnose(ctx))(t)); strings.Contains(found, "shop") {
		t.Errorf("the doctor tells an editor of bank: %s", found)
	}
}

func TestRemovedUserCannotFinishARequest(t *testing.T) {
	clustertest.Virtual(t, testRemovedUserCannotFinishARequest)
}

func testRemovedUserCannotFinishARequest(t *testing.T) {
	c := clustertest.New(t)
	body, rest := io.Pipe()
	finish := func() {
		if err := c.RemoveUser(t.Context(), "ann"); err != nil {
			t.Error(err)
		}
		fmt.Fprint(rest, `{"name": "back", "role": "admin"}`)
		rest.Close()
	}

	// The brain asks for the body once it has accepted the token.
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got100Continue: func() { go finish() }})
	req := must(http.NewRequestWithContext(ctx, http.MethodPost, c.URL()+api.AddUser.Pattern, body))(t)
	req.Header.Set("Authorization", "Bearer "+addAdmin(t, c, "ann").token)
	req.Header.Set("Expect", "100-continue")
	resp := must(c.Transport().RoundTrip(req))(t)
	resp.Body.Close()

	if users := must(c.Users(t.Context()))(t); resp.StatusCode != http.StatusUnauthorized || len(users) > 0 {
		t.Errorf("got %s and the users %v", resp.Status, users)
	}
}

func TestCommitOnlyHasWhatWasGranted(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	repo := gittest.New(t)
	ann := addAdmin(t, c, "ann")
	must(0, c.PushImage("cluster/shop/web", ann.token))(t)
	ports := fmt.Sprintf("    ports: ['%d:%d']\n", clustertest.Port(t), clustertest.Port(t))
	commit := repo.Commit("compose.yaml", shopFile("1")+ports)
	must(ann.PutRepository(ctx, repositoryOf(repo, "shop")))(t)
	if st := waitForCommit(t, c, commit); !strings.Contains(st.Error, "ltc project allow shop ports") {
		t.Fatalf("a port without a grant: got %+v", st)
	}

	permission := []app.Permission{app.PermissionPorts}
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Repository: repo.URL, Allow: permission}))(t)
	expectShop(t, c, syncCommit(t, c, repo, shopFile("2")+ports), "2", "none")

	// An upgraded cluster can be in this state.
	must(c.ChangeProject(ctx, "shop", api.ProjectChange{Repository: repo.URL, Disallow: permission}))(t)
	expectShop(t, c, syncCommit(t, c, repo, shopFile("3")+ports), "3", "none")
	if found := fmt.Sprint(must(c.Diagnose(ctx))(t)); !strings.Contains(found, "allow shop ports --repository "+repo.URL) {
		t.Errorf("the doctor doesn't name the grant: %s", found)
	}
}

func TestAddingADrainAgainTakesItOver(t *testing.T) {
	clustertest.Virtual(t, testAddingADrainAgainTakesItOver)
}

func testAddingADrainAgainTakesItOver(t *testing.T) {
	c := clustertest.NewWithCell(t)
	ctx := t.Context()
	drain := app.LogDrain{Name: "out", LogReceiver: app.LogReceiver{URL: newInbox(t).URL}}
	must(addAdmin(t, c, "ann").PutLogDrain(ctx, drain, false))(t)
	must(c.PutLogDrain(ctx, drain, false))(t)

	expectWork(t, "her removal", must(c.DryRunRemoveUser(ctx, "ann"))(t).Work)
}
