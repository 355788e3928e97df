package source

import (
	"testing"

	"lattice/app"
	"lattice/apply"
)

func TestExternalVolume(t *testing.T) {
	volume := func(project, name, composeName string, restricted bool) app.VolumeStatus {
		key := app.VolumeKey{Project: project, Name: name}
		return app.VolumeStatus{StoredVolume: app.StoredVolume{VolumeKey: key, ComposeName: composeName}, Restricted: restricted}
	}

	all := []app.VolumeStatus{
		volume("blog", "data", "blog_data", true), volume("blog", "planted", "planted", true), volume("wiki", "media", "media", false),
		volume("shop", "own", "", false), volume("wiki", "own", "own", false),
	}
	for name, want := range map[string]string{
		"blog_data": "data.blog", "media": "media.wiki", "own": "own",
		"data": "", "planted": "", // a user who is limited to blog must not get the data of shop
	} {
		if got, exists := externalVolume(all, name, name, "shop"); exists != (want != "") || (exists && got != want) {
			t.Errorf("%s: got %s, %v, want %q", name, got, exists, want)
		}
	}
}

func TestAnAmbiguousVolumeIsNeverGuessed(t *testing.T) {
	state := apply.State{Volumes: make([]app.VolumeStatus, 2)}
	state.Volumes[0].VolumeKey = app.VolumeKey{Project: "shop", Name: "admin_data"}
	state.Volumes[1].VolumeKey = app.VolumeKey{Project: "shop_admin", Name: "data"}
	f := &Files{External: []externalMount{{"backup.tools", "/d", "shop_admin_data", "shop_admin_data"}}}
	mounting := func(source string) app.App {
		return app.App{Name: "backup.tools", Spec: app.Spec{Volumes: []app.Volume{{Source: source, Path: "/d", Shared: true}}}}
	}

	if err := f.CheckExternalVolumes(mounting("shop_admin_data"), app.App{}, state); err == nil {
		t.Error("a new app gets one of the two volumes")
	}
	for _, had := range []string{"admin_data.shop", "data.shop_admin"} {
		a := mounting("shop_admin_data")
		err := f.CheckExternalVolumes(a, mounting(had), state)
		UseExternalVolumes(&a, mounting(had), f.External, state)
		if got := a.Volumes[0].Source; got != had || err != nil {
			t.Errorf("an app that had %s gets %s and %v", had, got, err)
		}
	}
}

func TestOtherProjectsDontFindTheVolumesOfAFork(t *testing.T) {
	state := apply.State{Projects: []app.Project{{Name: "staging", Fork: &app.Fork{Parent: "shop"}}}, Volumes: make([]app.VolumeStatus, 2)}
	state.Volumes[0].VolumeKey = app.VolumeKey{Project: "staging", Name: "data"}
	state.Volumes[1].VolumeKey = app.VolumeKey{Project: "shop", Name: "data"}
	for project, name := range map[string]string{"blog": "staging_data", "shop": "staging_data", "staging": "shop_data"} {
		if source, exists := externalVolume(state.VolumesFor(project), name, name, project); exists {
			t.Errorf("%s finds %s", project, source)
		}
	}
}
