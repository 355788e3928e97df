package clustertest_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/api/client"
	"lattice/app"
	"lattice/test/clustertest"
)

func TestViewersDontReadQueries(t *testing.T) { clustertest.Virtual(t, testViewersDontReadQueries) }

func testViewersDontReadQueries(t *testing.T) {
	c := clustertest.NewWithCell(t)
	c.Create("web", 1, app.Spec{})
	c.Get("web", "/reset?token=k7Qw9")
	time.Sleep(5 * time.Second)

	search := func(who *client.Client, pattern string) (found string) {
		options := api.LogOptions{Lines: -1, LogFilter: app.LogFilter{Grep: pattern}}
		must(0, who.Logs(t.Context(), "web", options, func(l app.LogLine) error {
			found += l.Text
			return nil
		}))(t)
		return found
	}
	as := func(role string) *client.Client {
		return c.ClientWithToken(must(c.AddUser(t.Context(), api.UserRequest{Name: role, Role: role}))(t).Token)
	}

	viewer := as("viewer")
	if got := search(viewer, "reset"); !strings.Contains(got, "/reset?token=**** ") || strings.Contains(got, "k7Qw9") {
		t.Errorf("a viewer reads %q", got)
	}
	if got := search(viewer, "token=k"); got != "" {
		t.Errorf("a viewer can guess the value: %q", got)
	}
	if got := search(as("editor"), "token=k"); !strings.Contains(got, "k7Qw9") {
		t.Errorf("an editor reads %q", got)
	}
}

func TestLosingRightsListsTokens(t *testing.T) { clustertest.Virtual(t, testLosingRightsListsTokens) }

func testLosingRightsListsTokens(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	ann := c.ClientWithToken(must(c.AddUser(ctx, api.UserRequest{Name: "ann", Role: "viewer"}))(t).Token)
	must(ann.AddNamedToken(ctx, api.NamedTokenRequest{Name: "ci", Projects: []string{"shop"}}))(t)
	must(ann.AddNamedToken(ctx, api.NamedTokenRequest{Name: "monitor"}))(t)
	must(ann.AddNamedToken(ctx, api.NamedTokenRequest{Name: "old", TTL: app.Duration(time.Second)}))(t)
	time.Sleep(time.Minute)

	expectWork(t, "her removal", must(c.DryRunRemoveUser(ctx, "ann"))(t).Work, app.WorkToken, app.WorkToken)
	moved := api.UserChange{Rights: &api.UserRights{Projects: []string{"blog"}}}
	if work := must(c.DryRunChangeUser(ctx, "ann", moved))(t).Work; len(work) != 1 || work[0].String() != "the token ann/ci" {
		t.Errorf("her move to another project: got %v", work)
	}
}

func TestBindKeepsCellsIn(t *testing.T) { clustertest.Virtual(t, testBindKeepsCellsIn) }

func testBindKeepsCellsIn(t *testing.T) {
	c := clustertest.New(t)
	c.AddCell("a")
	for _, value := range []string{"127.0.0.1", "", "192.0.2.77", "eth0"} {
		if _, err := c.ChangeSettings(t.Context(), api.Settings{"bind": value, "proxies": "localhost"}); !errors.Is(err, app.ErrInvalid) {
			t.Errorf("%q: got %v", value, err)
		}
	}
	if got := must(c.Settings(t.Context()))(t); got["bind"] != "0.0.0.0" || got["proxies"] != "" {
		t.Errorf("refused changes have left %v", got)
	}
}
