package source

import (
	"testing"

	"lattice/app"
)

func TestDownDeletesTheAnonymousVolumesThatAServiceWouldGet(t *testing.T) {
	dir := writeFiles(t, map[string]string{"compose.yaml": "services: {db: {image: x}, web: {image: x}, jobs: {image: x, profiles: [jobs]}}"})
	f, err := Load(t.Context(), Source{Dir: dir, Project: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	volumeOf := func(name string) app.StoredVolume {
		return app.StoredVolume{ID: "1", VolumeKey: app.VolumeKey{App: name, Name: app.PathVolume("/data")}}
	}

	for name, tt := range map[string]struct {
		volume   app.StoredVolume
		users    []string
		services []string
		want     bool
	}{
		"of a removed service": {volume: volumeOf("db.shop"), want: true},
		"of a named service":   {volume: volumeOf("db.shop"), services: []string{"db"}, want: true},
		"of another service":   {volume: volumeOf("db.shop"), services: []string{"web"}},
		"in use":               {volume: volumeOf("db.shop"), users: []string{"db.shop"}},
		"detached":             {volume: volumeOf("db.shop").Detached()},
		"of another profile":   {volume: volumeOf("jobs.shop")},
		"of an app by hand":    {volume: volumeOf("cache.shop")},
		"of another project":   {volume: volumeOf("db.blog")},
	} {
		v := app.VolumeStatus{StoredVolume: tt.volume, Apps: tt.users}
		if got, _ := f.Compose.JudgeVolume(v, nil, tt.services); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
		if got, _ := (ComposeProject{Name: "shop"}).JudgeVolume(v, nil, tt.services); got {
			t.Errorf("%s: it's deleted without files that say whose it is", name)
		}
	}
}
