package clustertest_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"lattice/api"
	"lattice/app"
	"lattice/app/appform"
	"lattice/apply/control"
	"lattice/test/clustertest"
)

func TestAPasswordOutlastsDown(t *testing.T) { clustertest.Virtual(t, testAPasswordOutlastsDown) }

func testAPasswordOutlastsDown(t *testing.T) {
	const (
		file = "services: {web: {image: cluster/test, expose: [8080], x-lattice: {routes: [site]}}}"
		hash = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="
	)
	s := newShop(t)
	ctx := t.Context()
	setUsers := func(users ...string) {
		a := s.Status("web.shop").App
		for i := range a.Routes {
			a.Routes[i].Options = &app.RouteOptions{BasicAuth: users}
		}
		must(s.UpdateApp(ctx, a, app.RolloutOptions{}, false))(t)
	}
	expect := func(host string, want int) {
		t.Helper()
		s.Wait(host+" answers with "+http.StatusText(want), func() bool {
			status, _ := s.Get(host, "/")
			return status == want
		})
	}

	s.must(s.up(file))
	setUsers("ann:" + hash)
	draft := must(s.DraftAppUpdate(ctx, "web.shop", appform.UpdateForm{Values: map[string]string{"add-route": "second"}}))(t)
	must(s.UpdateApp(ctx, *draft.App, app.RolloutOptions{}, false))(t)
	expect("second", http.StatusUnauthorized)

	s.must(control.Down(ctx, s.engine, s.project(), control.DownOptions{}))
	viewer := s.ClientWithToken(must(s.AddUser(ctx, api.UserRequest{Name: "bob", Role: "viewer"}))(t).Token)
	all := must(viewer.Projects(ctx))(t)
	record := all[slices.IndexFunc(all, func(p app.Project) bool { return p.Name == "shop" })].RemovedApps[0]
	if user := record.Routes[0].Options.BasicAuth[0]; strings.Contains(user, hash) {
		t.Errorf("a viewer sees %s", user)
	}

	s.must(s.up(file))
	expect("site", http.StatusUnauthorized)

	setUsers()
	s.must(control.Down(ctx, s.engine, s.project(), control.DownOptions{}))
	s.must(s.up(file))
	expect("site", http.StatusOK)
}

func TestARenamedVolumeIsRefusedAfterDown(t *testing.T) {
	clustertest.Virtual(t, testARenamedVolumeIsRefusedAfterDown)
}

func testARenamedVolumeIsRefusedAfterDown(t *testing.T) {
	const file = "services: {db: {image: cluster/test, volumes: [old:/data]}}\nvolumes: {old: }"
	renamed := strings.ReplaceAll(file, "old", "new")
	s := newShop(t)
	ctx := t.Context()

	s.must(s.up(file))
	s.must(control.Down(ctx, s.engine, s.project(), control.DownOptions{}))
	if err := s.up(renamed); err == nil || !strings.Contains(err.Error(), "without the data in volume old.shop") {
		t.Fatalf("got %v, want a refusal", err)
	}

	s.must(s.up(file))
	s.must(control.Down(ctx, s.engine, s.project(), control.DownOptions{Volumes: true}))
	if slices.ContainsFunc(must(s.Projects(ctx))(t), func(p app.Project) bool { return p.Name == "shop" }) {
		t.Error("the project is still listed after down -v")
	}
	s.must(s.up(renamed))
}
