package fork_test

import (
	"errors"
	"slices"
	"testing"

	"lattice/app"
	"lattice/app/fork"
)

func TestConfineBuild(t *testing.T) {
	p := app.Project{Name: "x", Fork: &app.Fork{Parent: "shop", Purpose: app.ForkPreview}}
	for _, image := range []string{"cluster/shop/web", "cluster/x-web", "cluster/x/../shop/web"} {
		if _, err := fork.ConfineBuild(p, app.Build{Image: image}); !errors.Is(err, app.ErrForbidden) {
			t.Errorf("%s: got %v", image, err)
		}
	}

	caches := []string{"", "shop", "shop+common"}
	for _, p.Fork.Source.Empty = range []bool{false, true} {
		for _, projects := range [][]string{nil, {"shop"}} {
			b, err := fork.ConfineBuild(p, app.Build{Image: "cluster/x/web:1", Projects: projects, ForkCache: "shop"})
			if err != nil || !slices.Equal(b.Projects, []string{"x"}) || slices.Contains(caches, b.CacheName("x")) {
				t.Errorf("got %+v, %v", b, err)
			}
			caches = append(caches, b.CacheName("x"))
		}
	}

	if b, _ := fork.ConfineBuild(app.Project{Name: "bank"}, app.Build{ForkCache: "shop"}); b.ForkCache != "" {
		t.Error("a client has chosen its cache")
	}
}
