package deploys

import (
	"fmt"
	"testing"

	"lattice/app"
)

func TestDropRevoked(t *testing.T) {
	all := grants{[]app.Permission{app.PermissionPorts}, []string{"proxy"}, []string{"a.org"}}
	earlier := app.App{Routing: app.Routing{
		PortRoutes: []app.PortRoute{{ExternalPort: 81, Protocol: app.TCP}}, Routes: []app.Route{{Host: "www.a.org"}},
		Networks: []string{"own", "proxy"}, Aliases: []string{"site"}, AliasNetworks: map[string][]string{"site": {"proxy"}},
	}}
	const unchanged = "1 1 false [own proxy] [site]"

	for name, tt := range map[string]struct {
		now      app.App
		had, has grants
		want     string
	}{
		"still granted":     {had: all, has: all, want: unchanged},
		"given by an admin": {want: unchanged},
		"still in use":      {now: earlier, had: all, want: unchanged},
		"revoked":           {had: all, want: "0 0 true [own] []"},
		"a smaller domain":  {had: all, has: grants{Domains: []string{"www.a.org"}}, want: "0 1 false [own] []"},
		"a similar domain":  {had: grants{Domains: []string{"w.a.org"}}, want: unchanged},
	} {
		a, dropped := dropRevoked(earlier, tt.now, tt.had, tt.has)
		got := fmt.Sprint(len(a.PortRoutes), len(a.Routes), a.NoRoutes, a.Networks, a.Aliases)
		if got != tt.want || (got == unchanged) != (len(dropped) == 0) {
			t.Errorf("%s: got %s without %v, want %s", name, got, dropped, tt.want)
		}
	}
}

func TestUndoPolicy(t *testing.T) {
	plain := version("a")
	root := version("a", func(a *app.App) { a.Privileged = true })
	published := version("a", func(a *app.App) { a.PortRoutes = []app.PortRoute{{ExternalPort: 81}} })
	mounting := func(dir string) *app.App {
		return version("a", func(a *app.App) {
			a.Volumes = []app.Volume{{Source: dir, Path: "/d", Grant: app.Grant{Dir: "/srv", Proof: "x"}}}
		})
	}
	privileged := []app.Permission{app.PermissionPrivileged}
	shared := undoPolicy{ofAdmin: true, editorsCanFailIt: true}

	for name, tt := range map[string]struct {
		undoPolicy
		now, earlier *app.App
		want         bool
	}{
		"only admins":          {undoPolicy{ofAdmin: true}, plain, root, true},
		"revoked":              {undoPolicy{ofAdmin: true, revoked: privileged}, plain, root, false},
		"an editor's command":  {undoPolicy{isLocal: true}, plain, root, false},
		"with editors":         {shared, plain, root, false},
		"with trusted editors": {undoPolicy{project: app.Project{Allowed: privileged}, editorsCanFailIt: true}, plain, root, true},
		"the same access":      {shared, root, root, true},
		"a port":               {shared, plain, published, true},
		"another directory":    {shared, mounting("/srv/a"), mounting("/srv/b"), true},
		"its first directory":  {shared, plain, mounting("/srv/b"), false},
	} {
		if got := tt.allows(*tt.now, *tt.earlier); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
