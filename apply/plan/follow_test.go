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
