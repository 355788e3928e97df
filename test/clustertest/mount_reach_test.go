package clustertest_test

import (
	"cmp"
	"strings"
	"testing"

	"lattice/app"
	"lattice/test/clustertest"
)

func TestEditorsDoNotReachMountedDirectories(t *testing.T) {
	clustertest.Virtual(t, testEditorsDoNotReachMountedDirectories)
}

func testEditorsDoNotReachMountedDirectories(t *testing.T) {
	c := clustertest.New(t)
	ctx := t.Context()
	ann := addUser(t, c, "editor")
	create := func(who caller, name string, spec app.Spec) (app.App, error) {
		spec.Image = cmp.Or(spec.Image, clustertest.Image)
		return who.CreateApp(ctx, app.App{Name: name, Spec: spec, Routing: app.Routing{NoRoutes: true}})
	}
	refused := func(_ any, err error) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), "ltc project allow shop directories") {
			t.Errorf("got %v, want a refusal", err)
		}
	}

	must(0, c.PushImage("cluster/shop/vpn", ann.token))(t)
	must(ann.SetSecret(ctx, "key.shop", []byte("1"), false))(t)
	must(ann.SetService(ctx, "db.shop", app.ServiceSpec{}))(t)
	vpn := must(create(ann, "vpn.shop", app.Spec{Image: "cluster/shop/vpn", Services: []app.ServiceBinding{{Service: "db"}}}))(t)
	vpn.Env = map[string]string{"A": "1"}
	vpn = must(ann.UpdateApp(ctx, vpn, app.RolloutOptions{}, false))(t)

	granted := []app.Volume{{Source: "/srv/shop/data", Path: "/d", Grant: app.Grant{Dir: "/srv/shop", Proof: "x"}}}
	must(create(caller{c.Client, c.Ready.Token}, "web.shop", app.Spec{NetworkOf: "vpn", Volumes: granted}))(t)
	nightly := app.Task{App: app.App{Spec: app.Spec{Image: clustertest.Image, Volumes: granted, Secrets: []app.SecretFile{{Secret: "key"}}}}}
	must(c.CreateSchedule(ctx, app.Schedule{Name: "nightly.shop", Cron: "@yearly", Task: nightly}))(t)

	refused(create(ann, "guest.shop", app.Spec{NetworkOf: "vpn"}))
	refused(ann.UpdateApp(ctx, vpn, app.RolloutOptions{}, false))
	refused(ann.Rollback(ctx, vpn.Name, 0))
	refused(ann.SetSecret(ctx, "key.shop", []byte("2"), false))
	refused(ann.SetService(ctx, "db.shop", app.ServiceSpec{Tags: []string{"changed"}}))
	refused(nil, c.PushImage("cluster/shop/vpn:latest", ann.token))

	must(create(ann, "other.shop", app.Spec{}))(t)
	must(ann.SetSecret(ctx, "key.shop", []byte("1"), false))(t)
	must(0, c.PushImage("cluster/shop/vpn:next", ann.token))(t)
}
