package appform

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"lattice/app"
)

const password = " basic-auth=me:x"

// routed returns an app with routes such as "web, web/admin:81 basic-auth=me:x".
func routed(t *testing.T, routes string) app.App {
	t.Helper()
	a := app.App{Name: "web", Spec: app.Spec{Image: "web", Ports: []int{80, 81}}}
	for text := range strings.SplitSeq(routes, ",") {
		words := strings.Fields(text)
		if len(words) == 0 {
			continue
		}

		r, err := app.ParseRoute(words[0])
		if err != nil {
			t.Fatal(err)
		}
		r.Options = &app.RouteOptions{}
		for _, option := range words[1:] {
			key, value, _ := strings.Cut(option, "=")
			if err := r.Options.Set(key, value); err != nil {
				t.Fatal(err)
			}
		}
		a.Routes = append(a.Routes, r)
	}
	return a.WithDefaults()
}

func expectRoutes(t *testing.T, got app.App, want string) {
	t.Helper()
	if got, want := got.WithDefaults().RoutesText(), routed(t, want).RoutesText(); got != want {
		t.Errorf("got the routes %s, want %s", got, want)
	}
}

func TestNewRoutesInheritProtections(t *testing.T) {
	const (
		lan      = " allow=10.0.0.0/8"
		loopback = " allow=127.0.0.0/8 allow=::1"
		admin    = "a, a/admin" + password
	)
	for name, tt := range map[string]struct{ have, add, remove, want string }{
		"a password":              {have: "a" + password, add: "b", want: "a" + password + ", b" + password},
		"an allow list":           {have: "a" + lan + " sticky=x", add: "b", want: "a" + lan + " sticky=x, b" + lan},
		"a protected path":        {have: admin, add: "b", want: admin + ", b, b/admin" + password},
		"a new path":              {have: "a" + password, add: "a/x", want: "a" + password + ", a/x" + password},
		"another path":            {have: admin, add: "b/shop", want: admin + ", b/shop"},
		"another port":            {have: "a" + password, add: "b:81", want: "a" + password + ", b:81"},
		"a host changes its port": {have: "a" + password + ", b:81", add: "b", want: "a" + password + ", b" + password},
		"what was open":           {have: "a" + password + ", a/x, b", add: "b", want: "a" + password + ", a/x, b"},
		"one host for another":    {have: "a" + password, add: "b", remove: "a", want: "b" + password},
		"only for this machine":   {have: "a" + loopback, add: "b", want: "a" + loopback + ", b"},
		"a removed path":          {have: admin, remove: "a/admin", want: "a"},
		"a removed host":          {have: admin + ", b, b/admin" + password, remove: "b", want: admin},
		"a host with its path":    {have: admin + ", b, b/admin" + password, remove: "b b/admin", want: admin},
		"the only such path":      {have: admin + ", b", remove: "a", want: "a/admin" + password + ", b"},
	} {
		t.Run(name, func(t *testing.T) {
			a := routed(t, tt.have)
			set := RouteSet{Status: app.Status{App: routed(t, tt.have)}, Domain: "test"}
			if err := set.Change(&a, strings.Fields(tt.add), strings.Fields(tt.remove)); err != nil {
				t.Fatal(err)
			}
			expectRoutes(t, a, tt.want)
		})
	}
}

func TestReplacedRoutesKeepProtections(t *testing.T) {
	for _, tt := range []struct{ have, next, want string }{
		{"a" + password, "b", "b" + password},
		{"a, a/admin" + password, "a", "a, a/admin" + password},
		{"a" + password, "", "web" + password + ", web-80:80" + password + ", web-81:81" + password},
		{"a", "", ""},
	} {
		a := routed(t, tt.next)
		RouteSet{Status: app.Status{App: routed(t, tt.have)}}.KeepProtections(&a)
		expectRoutes(t, a, tt.want)
	}
}

func TestAFormsNewHostInheritsAndRedirectsAsAWhole(t *testing.T) {
	const have = "a, a/admin" + password
	form := UpdateForm{Values: texts{"add-route": "b", "add-redirect": "b"}}
	draft := Update(app.Status{App: routed(t, have)}, app.Project{}, "test", form, func(app.App) error { return nil })
	if draft.App == nil {
		t.Fatal(draft.Errors)
	}
	expectRoutes(t, *draft.App, have+", b redirect=true, b/admin redirect=true"+password)
}

func TestNoNewHostServesAProtectedPageOpenly(t *testing.T) {
	paths := []string{"", "/x", "/x/y", "/z"}
	serving := func(a app.App, host, page string) (found app.Route) {
		for _, r := range a.Routes {
			if r.Host == host && app.IsWithin(page, r.Path) && len(r.Path) >= len(found.Path) {
				found = r
			}
		}
		return found
	}

	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		var routes, added []string
		for _, path := range paths {
			routes = append(routes, []string{"", "a" + path, "a" + path + password}[random.IntN(3)])
			if random.IntN(2) == 0 {
				added = append(added, "b"+path)
			}
		}

		before := routed(t, strings.Join(routes, ","))
		after := before.WithDefaults()
		if err := (RouteSet{Status: app.Status{App: before}}).Change(&after, added, nil); err != nil {
			t.Fatal(err)
		}

		for _, page := range paths {
			was, now := serving(before, "a", page), serving(after, "b", page)
			isOpened := was.IsProtected() && now.Host != "" && !now.IsProtected()
			if isOpened || serving(after, "a", page).IsProtected() != was.IsProtected() {
				t.Fatalf("seed %d: %s with %s gives %s", seed, before.RoutesText(), fmt.Sprint(added), after.RoutesText())
			}
		}
		if slices.ContainsFunc(before.Routes, func(r app.Route) bool { return r.Host == "b" }) {
			t.Fatalf("seed %d: the former app was modified", seed)
		}
	}
}
