package plan

import (
	"fmt"
	"testing"

	"lattice/app"
	"lattice/apply"
)

func TestFollowWarnings(t *testing.T) {
	for name, tt := range map[string]struct {
		web, worker, project string
		warnings             int
	}{
		"left behind":         {web: "true", worker: "image: blog", warnings: 1},
		"another image":       {web: "true", worker: "image: queue"},
		"both follow":         {web: "true", worker: "image: blog, x-lattice: {follow: true}"},
		"turned off":          {web: "true", worker: "image: blog, x-lattice: {follow: false}"},
		"the project follows": {web: "true", worker: "image: blog", project: app.FollowTag},
		"only notified":       {web: "{tags: tag, notify: true}", worker: "image: blog"},
	} {
		file := fmt.Sprintf("services: {web: {image: blog, x-lattice: {follow: %s}}, worker: {%s}}", tt.web, tt.worker)
		d, _ := planOn(t, loadCompose(t, t.TempDir(), file), nil, Options{})

		state := apply.State{Projects: []app.Project{{Name: "shop", Follow: app.Follow{Tags: tt.project}}}}
		if got := d.FollowWarnings(state); len(got) != tt.warnings {
			t.Errorf("%s: got %q, want %d warnings", name, got, tt.warnings)
		}
	}
}

func TestNoOlderVersionAfterDown(t *testing.T) {
	data := []app.Volume{{Source: "data", Path: "/data"}}
	pattern := app.Follow{Tags: "17.x"}
	db := func(image string, f app.Follow) app.App {
		return app.App{Name: "db.shop", Compose: true, Image: image, Volumes: data, Follow: f}
	}
	volume := []app.VolumeStatus{{VolumeKey: data[0].Key("db.shop", 0)}}

	for name, c := range map[string]struct {
		removed, next app.App
		volumes       []app.VolumeStatus
		isRefused     bool
	}{
		"the file's older tag":  {db("postgres:17.5", pattern), db("postgres:17.2", app.Follow{}), volume, true},
		"without its data":      {db("postgres:17.5", pattern), db("postgres:17.2", app.Follow{}), nil, false},
		"the tag that it had":   {db("postgres:17.5", pattern), db("postgres:17.5", app.Follow{}), volume, false},
		"a pattern in the file": {db("postgres:17.5", pattern), db("postgres:17.2", pattern), volume, false},
		"the user's own choice": {db("postgres:17.5", app.Follow{}), db("postgres:17.2", app.Follow{}), volume, false},
	} {
		p := app.Project{Name: "shop"}.AfterRemovalOf(c.removed, func(app.VolumeKey) bool { return true })
		err := checkDowngradeAfterDown(c.next, apply.State{Projects: []app.Project{p}, Volumes: c.volumes})
		if (err != nil) != c.isRefused {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
