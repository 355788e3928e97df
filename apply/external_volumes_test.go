package apply

import (
	"testing"

	"lattice/app"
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
