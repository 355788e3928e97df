package app_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/redact"
)

func deployedApp(name string, volumes ...app.Volume) app.App {
	a := app.App{Name: name, Spec: app.Spec{Image: "web", Volumes: volumes}}
	a.Routes = []app.Route{{Host: "web", Options: &app.RouteOptions{AllowedIPs: []string{"10.0.0.0/8"}, StickyCookie: "at"}}}
	a.Declared = app.Declare(a)
	return a
}

func TestAProjectOnlyRemembersWhatADeployNeeds(t *testing.T) {
	exists := func(k app.VolumeKey) bool { return k.Name != "deleted" }
	with := func(change func(*app.App)) app.App {
		a := deployedApp("web.shop", app.Volume{Source: "data", Path: "/d", Shared: true})
		change(&a)
		return a
	}

	for name, tt := range map[string]struct {
		app  app.App
		fork *app.Fork
		want bool
	}{
		"a volume":            {app: with(func(*app.App) {}), want: true},
		"a deleted volume":    {app: with(func(a *app.App) { a.Volumes[0].Source = "deleted" })},
		"a read-only volume":  {app: with(func(a *app.App) { a.Volumes[0].ReadOnly = true })},
		"a directory":         {app: with(func(a *app.App) { a.Volumes[0].CopyOf = "./data" })},
		"an anonymous volume": {app: deployedApp("web.shop", app.Volume{Source: "path_d", Path: "/d"})},
		"the file's list":     {app: deployedApp("web.shop")},
		"made by hand":        {app: with(func(a *app.App) { a.Declared = nil })},
		"compose run":         {app: with(func(a *app.App) { a.Origin.OneOff = true })},
		"in a drill":          {app: with(func(*app.App) {}), fork: &app.Fork{Purpose: app.ForkDrill}},
	} {
		p := app.Project{Name: "shop", Fork: tt.fork}.AfterRemovalOf(tt.app, exists)
		if got := len(p.RemovedApps) > 0; got != tt.want {
			t.Errorf("%s: got the records %+v, want one: %v", name, p.RemovedApps, tt.want)
		}
		if p = p.AfterCreationOf("web.shop"); p.RemovedApps != nil {
			t.Errorf("%s: the record outlasts the app's return", name)
		}
	}
}

func TestARemovedAppOnlyHasTheProtectionsSetByHand(t *testing.T) {
	a := deployedApp("web.shop")
	a.Routes[0].Options.BasicAuth = []string{"me:hash"}
	a.Access.BasicAuth = []string{"you:hash"}
	p := app.Project{Name: "shop"}.AfterRemovalOf(a, nil)

	got := p.RemovedApp("web.shop")
	if o := got.Routes[0].Options; len(o.BasicAuth) != 1 || len(o.AllowedIPs) != 0 || o.StickyCookie != "" || len(got.Access.BasicAuth) != 1 {
		t.Errorf("got %+v and %+v", o, got.Access)
	}
	if p.HasSettings() {
		t.Error("the record counts as a setting")
	}

	shown := redact.ForViewer(p).RemovedApps[0]
	if text := fmt.Sprint(shown.BasicAuth, shown.Routes[0].Options.BasicAuth); strings.Contains(text, "hash") {
		t.Errorf("a viewer sees %s", text)
	}
}
