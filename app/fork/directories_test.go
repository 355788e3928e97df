package fork

import (
	"strings"
	"testing"

	"lattice/app"
)

func TestDirectoriesThatAForkLacksOrCannotSkip(t *testing.T) {
	grant := app.Grant{Dir: "/srv/shop"}
	parent := []app.App{{Name: "web.shop", Spec: app.Spec{Volumes: []app.Volume{
		{Source: "/srv/shop/src", Path: "/src", ReadOnly: true, Grant: grant},
		{Source: "/srv/shop/src/uploads", Path: "/uploads", Grant: grant},
		{Source: "/srv/shop/conf", Path: "/conf", ReadOnly: true, Grant: grant},
	}}}}

	p := app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop"}}
	for skip, isRefused := range map[string]bool{"./conf": false, "./src/uploads": true, "./src ./src/uploads": false} {
		p.Fork.Data = PlanData(p, parent, strings.Fields(skip))
		if err := CheckSkipped(p, parent, strings.Fields(skip)); (err != nil) != isRefused {
			t.Errorf("skipping %s: got %v", skip, err)
		}
	}

	p.Fork.Source.NoData = true
	p.Fork.Data = PlanData(p, parent, nil)
	if notes := EmptyDirectoryNotes(p, parent); len(notes) != 1 || !strings.HasPrefix(notes[0], "./src is empty") {
		t.Errorf("got the notes %q", notes)
	}
}
