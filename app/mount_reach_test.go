package app

import "testing"

func TestReach(t *testing.T) {
	granted := []Volume{{Source: "/srv/shop/data", Path: "/d", Grant: Grant{Dir: "/srv/shop"}}}
	spec := func(name string, s Spec) *App { return &App{Name: name + ".shop", Spec: s} }
	m := Mounts{Specs: []*App{
		spec("web", Spec{Volumes: granted, NetworkOf: "vpn"}),
		spec("proxy", Spec{NetworkOf: "vpn"}),
		spec("agent", Spec{Volumes: granted, HostNetwork: true}),
		spec("db", Spec{}),
	}}

	for a, want := range map[*App]bool{
		spec("web", Spec{}):                                                         true,
		spec("vpn", Spec{}):                                                         true,
		spec("guest", Spec{NetworkOf: "web"}):                                       true,
		spec("chained", Spec{NetworkOf: "proxy"}):                                   true,
		spec("on-host", Spec{HostNetwork: true}):                                    true,
		spec("around", Spec{Volumes: []Volume{{Source: "/srv", Path: "/d"}}}):       true,
		spec("beside", Spec{Volumes: []Volume{{Source: "/srv/media", Path: "/d"}}}): false,
		spec("db", Spec{}):                                                          false,
		spec("exporter", Spec{NetworkOf: "db"}):                                     false,
	} {
		if got := m.Reach(a); (got != "") != want {
			t.Errorf("%s reaches %q", a.Name, got)
		}
	}
}

func TestWhoReachesMounts(t *testing.T) {
	commit := ProjectPrincipal("shop")
	commit.Deploy = &DeployRights{OfAdmin: true, Release: Release{Trigger: TriggerGit, Repository: "r"}}
	closed := Project{Name: "shop"}
	open := closed.WithPermissions([]Permission{PermissionFolders}, nil)

	for name, tt := range map[string]struct {
		who     Principal
		project Project
		allowed bool
	}{
		"nobody":           {Principal{}, open, false},
		"admin":            {AdminToken(), closed, true},
		"editor":           {ProjectPrincipal("shop"), closed, false},
		"permitted editor": {ProjectPrincipal("shop"), open, true},
		"stranger":         {ProjectPrincipal("zebra"), open, false},
		"commit":           {commit, open, false},
		"permitted commit": {commit, closed.WithRepositoryPermissions("r", open.Allowed, nil), true},
	} {
		err := Mounts{Project: tt.project}.CheckBackup(tt.who, VolumeBackup{Directory: "/srv/shop"})
		if (err == nil) != tt.allowed {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
