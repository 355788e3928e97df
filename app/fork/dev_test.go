package fork

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestDevForkBelongsToAUserAndNotToAName(t *testing.T) {
	projects := []app.Project{
		{Name: "shop"},
		{Name: "dev-ann-shop", Fork: &app.Fork{Parent: "shop", User: "bob"}},
		{Name: "staging", Fork: &app.Fork{Parent: "shop", User: "ann"}},
		{Name: "dev-ann-blog", Fork: &app.Fork{Parent: "blog", User: "ann", DeveloperID: "1"}},
		{Name: "dev2-ann-shop", Fork: &app.Fork{Parent: "shop", User: "ann", DeveloperID: "1"}},
	}
	for _, c := range []struct{ about, id, name, want string }{
		{"the owner", "1", "ann", "dev2-ann-shop"},
		{"a new user with her name", "3", "ann", ""},
		{"her token for CI", "1", "ann/ci", ""},
		{"the creator of an ordinary fork", "2", "bob", ""},
		{"no user", "", "ann", ""},
	} {
		if got, _ := DevFork(app.Principal{ID: c.id, Name: c.name}, "shop", projects); got.Name != c.want {
			t.Errorf("%s: got %q, want %q", c.about, got.Name, c.want)
		}
	}
}

func TestDevNamesSuitLimitedUsers(t *testing.T) {
	who := app.Principal{Role: app.RoleEditor, Projects: []string{"shop"}}
	for _, user := range []string{"ann", "Ann.Lee@example.com/ci", strings.Repeat("a", 100)} {
		names := DevNames("shop", user)
		for _, name := range names {
			if got, err := Name(who, "shop", name); got != name {
				t.Errorf("%s becomes %q: %v", name, got, err)
			}
		}
		if len(slices.Compact(slices.Sorted(slices.Values(names)))) != len(names) {
			t.Errorf("a name is there twice: %q", names)
		}
	}
}

func statusesNamed(names string) (all []app.Status) {
	for name := range strings.FieldsSeq(names) {
		all = append(all, app.Status{App: app.App{Name: name}})
	}
	return all
}

func TestDevParent(t *testing.T) {
	forks := []app.ForkStatus{{Name: "staging", Fork: app.Fork{Parent: "shop"}}}
	for _, c := range []struct {
		about, project, apps string
		isCompose            bool
		want                 string
	}{
		{about: "not deployed", apps: "other", want: "site"},
		{about: "chosen", project: "shop", apps: "site", want: "shop"},
		{about: "in the default project", apps: "site", want: "default"},
		{about: "in both", apps: "site web.site", want: "site"},
		{about: "a namesake of a Compose project", apps: "site", isCompose: true, want: "site"},
		{about: "a fork is chosen", project: "staging", want: "shop"},
	} {
		if got := DevParent("site", c.project, c.isCompose, statusesNamed(c.apps), forks); got != c.want {
			t.Errorf("%s: got %q, want %q", c.about, got, c.want)
		}
	}
}

func TestMainApp(t *testing.T) {
	database := app.Status{App: app.App{Name: "site.f", AppStatus: app.AppStatus{ServiceTemplate: "postgres"}}}
	built := app.Status{App: app.App{Name: "api.f", Spec: app.Spec{Image: "cluster/f/api"}}}
	proxy := app.Status{App: app.App{Name: "proxy.f"}, URLs: []string{"http://proxy"}}
	for want, apps := range map[string][]app.Status{
		"":        {database},
		"web.f":   statusesNamed("cache.f web.f worker.f"),
		"site.f":  append(statusesNamed("web.f site.f"), built),
		"api.f":   {proxy, built, database},
		"proxy.f": append(statusesNamed("cache.f"), proxy),
	} {
		if got, found := MainApp("site", apps); got.Name != want || found != (want != "") {
			t.Errorf("got %q and %v, want %q", got.Name, found, want)
		}
	}
}

func TestMountsOf(t *testing.T) {
	mounting := func(name string, volumes ...app.Volume) app.Status {
		return app.Status{App: app.App{Name: name, Spec: app.Spec{Volumes: volumes}}}
	}
	apps := []app.Status{
		mounting("web.shop", app.Volume{Source: "/srv/shop/src", ReadOnly: true}, app.Volume{Source: "/srv/shop/data"}),
		mounting("worker.shop", app.Volume{Source: "/srv/shop/src", ReadOnly: true}, app.Volume{Source: "named"}),
		mounting("monitor.shop", app.Volume{Source: "/", ReadOnly: true}),
		mounting("web.blog", app.Volume{Source: "/srv"}, app.Volume{Source: "/srv/blog/site"}),
	}
	for _, c := range []struct{ dir, mounts, beside string }{
		{"/srv/shop", "{[/srv/shop/data /srv/shop/src] [/srv/shop/data] [shop]}", "/srv/shop-dev"},
		{"/srv/shop/src/site", "{[/srv/shop/src] [] [shop]}", "/srv/shop/src-dev"},
		{"/srv/blog", "{[/srv/blog/site] [/srv/blog/site] [blog]}", "/srv/blog-dev"},
		{"/srv/shop-dev", "{[] [] []}", "/srv/shop-dev-dev"},
	} {
		m := MountsOf("shop", apps, c.dir)
		if fmt.Sprint(m) != c.mounts || m.Beside(c.dir) != c.beside {
			t.Errorf("got %+v and %s, want %+v", m, m.Beside(c.dir), c)
		}
	}
}

func TestCheckNotLost(t *testing.T) {
	web := []string{"web.f"}
	for _, c := range []struct {
		volume app.VolumeStatus
		want   string // empty: no error
	}{
		{app.VolumeStatus{State: app.VolumeInUse, Apps: web}, ""},
		{app.VolumeStatus{State: app.VolumeLost}, ""},
		{app.VolumeStatus{State: app.VolumeLost, Apps: web}, "is missing"},
		{app.VolumeStatus{State: app.VolumeInUse, Apps: web, CellUnavailable: true}, "doesn't respond"},
	} {
		err := CheckNotLost("f", []app.VolumeStatus{c.volume}, time.Hour)
		if errors.Is(err, app.ErrConflict) != (c.want != "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: got %v, want %q", c.volume, err, c.want)
		}
	}
}
