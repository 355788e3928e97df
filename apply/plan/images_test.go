package plan

import (
	"testing"
	"time"

	"lattice/app"
	"lattice/apply/manifest"
)

func TestWhenImagesArePulledAndBuilt(t *testing.T) {
	now := time.Now()
	none := app.ImageTag{}
	fresh := app.ImageTag{Image: "db", At: now}
	stale := app.ImageTag{Image: "db", At: now.Add(-2 * time.Hour)}
	named := func(policy string) manifest.Spec {
		return manifest.Spec{Pull: manifest.Pull{Named: true, Policy: policy, After: time.Hour}}
	}
	both := func(policy string) manifest.Spec { s := named(policy); s.Build = &manifest.Build{}; return s }

	for _, c := range []struct {
		name        string
		spec        manifest.Spec
		have        app.ImageTag
		o           ImageOptions
		pull, build bool
	}{
		{"missing", named(""), none, ImageOptions{}, true, false},
		{"present", named(""), stale, ImageOptions{}, false, false},
		{"always", named("always"), fresh, ImageOptions{}, true, false},
		{"never", named("never"), none, ImageOptions{}, false, false},
		{"not due", named("refresh"), fresh, ImageOptions{}, false, false},
		{"due", named("refresh"), stale, ImageOptions{}, true, false},
		{"--pull wins", named("always"), fresh, ImageOptions{Pull: "missing"}, false, false},
		{"--build without a build section", named("always"), fresh, ImageOptions{Build: true}, true, false},
		{"no name", manifest.Spec{Build: &manifest.Build{}}, none, ImageOptions{Pull: "always"}, false, true},
		{"pulled, or else built", both(""), none, ImageOptions{}, true, true},
		{"built before", both(""), stale, ImageOptions{}, false, false},
		{"pull_policy: build", both("build"), fresh, ImageOptions{}, false, true},
		{"--build wins", both("always"), fresh, ImageOptions{Build: true}, false, true},
		{"--no-build", both("build"), none, ImageOptions{NoBuild: true}, false, false},
	} {
		if pull, build := c.o.MustPull(c.spec, c.have, now), c.o.MustBuild(c.spec, c.have); pull != c.pull || build != c.build {
			t.Errorf("%s: got pull %t and build %t", c.name, pull, build)
		}
	}
}
