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

func TestRefreshAfterTheParentHasMovedADirectory(t *testing.T) {
	mounted := app.Volume{Source: "/srv/shop/data", Path: "/data", Grant: app.Grant{Dir: "/srv/shop"}}
	elsewhere := app.Volume{Source: "/opt/shop/data", Path: "/data", Grant: app.Grant{Dir: "/opt/shop"}}
	code := app.Volume{Source: "/srv/shop/src", Path: "/src", ReadOnly: true, Grant: mounted.Grant}
	codeElsewhere := app.Volume{Source: "/opt/shop/src", Path: "/src", ReadOnly: true, Grant: elsewhere.Grant}
	converted := app.Volume{Source: "data", Path: "/data", Shared: true, CopyOf: "./data"}
	ofHost := app.Volume{Source: "/srv/db", Path: "/data"}
	convertedOfHost := app.Volume{Source: "db", Path: "/data", Shared: true, CopyOf: "/srv/db"}
	named := app.Volume{Source: "rows", Path: "/data", Shared: true}
	renamed := app.Volume{Source: "tables", Path: "/data", Shared: true}

	for name, tt := range map[string]struct {
		before, now app.Volume
		isRefused   bool
	}{
		"still mounted":      {mounted, mounted, false},
		"still converted":    {converted, converted, false},
		"to a volume":        {mounted, converted, true},
		"back":               {converted, mounted, true},
		"another checkout":   {mounted, elsewhere, true},
		"read-only code":     {code, codeElsewhere, false},
		"a host path":        {ofHost, convertedOfHost, true},
		"other data":         {mounted, named, false},
		"between two others": {named, renamed, false},
	} {
		p := app.Project{Name: "staging", Fork: &app.Fork{Parent: "shop"}}
		parent := readerAndUser(tt.before)
		earlier := PlanData(p, parent, nil)
		p.Fork.Data = earlier
		reader, _ := Derive(p, parent[0])
		user, _ := Derive(p, parent[1])

		parent = readerAndUser(tt.now)
		p.Fork.Data = PlanData(p, parent, nil)
		for _, own := range [][]app.App{{reader, user}, {reader}, nil} {
			if err := CheckRefresh(p, earlier, own, parent); (err != nil) != tt.isRefused {
				t.Errorf("%s, if the fork has %d of its apps: got %v", name, len(own), err)
			}
		}

		user.Volumes = nil
		if err := CheckRefresh(p, earlier, []app.App{user}, parent); err != nil {
			t.Errorf("%s, if the fork no longer uses the data: got %v", name, err)
		}
	}
}

// readerAndUser returns an app that mounts v read-only, and one that mounts it as it is.
func readerAndUser(v app.Volume) []app.App {
	readOnly := v
	readOnly.ReadOnly = true
	return []app.App{
		{Name: "backup.shop", Spec: app.Spec{Volumes: []app.Volume{readOnly}}},
		{Name: "db.shop", Spec: app.Spec{Volumes: []app.Volume{v}}},
	}
}
