package agent

import (
	"fmt"
	"testing"

	"lattice/app"
)

func TestDependents(t *testing.T) {
	before := func(name string, others ...string) app.App {
		return app.App{Name: name, Scale: app.Scale{StopBefore: others}}
	}
	for _, tt := range []struct {
		name string
		apps []app.App
		want string
	}{
		{"unrelated", []app.App{before("web"), before("db")}, "map[]"},
		{"a chain", []app.App{before("proxy", "web"), before("web", "db"), before("db")}, "map[db:[proxy web] web:[proxy]]"},
		{"within the project", []app.App{before("web.shop", "db"), before("db.shop"), before("db")}, "map[db.shop:[web.shop]]"},
		{"two revisions", []app.App{before("web", "db"), before("web", "cache")}, "map[cache:[web] db:[web]]"},
		{"a circle", []app.App{before("a", "b"), before("b", "a", "db"), before("web", "a")}, "map[a:[web] b:[web] db:[a b web]]"},
		{"a shared network", []app.App{{Name: "torrent", Spec: app.Spec{NetworkOf: "vpn"}}, before("vpn")}, "map[vpn:[torrent]]"},
		{"clients", []app.App{
			{Name: "db.data", Routing: app.Routing{Clients: []string{"web.shop:5432/tcp", "blog"}}},
			before("web.shop"), before("other.shop"), before("site.blog"),
		}, "map[db.data:[site.blog web.shop]]"},
	} {
		if got := fmt.Sprint(dependents(tt.apps)); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
