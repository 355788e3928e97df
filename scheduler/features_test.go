package scheduler_test

import (
	"errors"
	"testing"
	"time"

	"lattice/app"
	"lattice/store/storetest"
)

// Disabling docker-images stops only the apps that need an external registry. They start
// again when it is enabled, also after a restart of the brain.
func TestDisabledFeatureStopsApps(t *testing.T) {
	ctx := asAdmin(t)
	st := storetest.Open(t)
	g := newFakeMembers(aliveCell("a", 4096))
	s := start(t, st, g, time.Minute)
	const digest = "sha256:aaaa"

	for _, a := range []app.App{
		{Name: "other", Spec: app.Spec{Image: "nginx", Digest: digest}, Scale: app.Scale{Instances: 2}},
		{Name: "pushed", Spec: app.Spec{Image: app.ClusterImagePrefix + "web:1", Digest: digest}, Scale: app.Scale{Instances: 1}},
		{Name: "bundled", Spec: app.Spec{Image: "lattice/hello"}, Scale: app.Scale{Instances: 1}},
	} {
		if _, err := s.Create(ctx, a.WithDefaults()); err != nil {
			t.Fatal(err)
		}
	}

	placed := func(name string, n int) func() bool {
		return func() bool {
			got, err := s.Status(name)
			return err == nil && len(got.Instances) == n
		}
	}
	until(t, s, "all are placed", func() bool { return placed("other", 2)() && placed("pushed", 1)() && placed("bundled", 1)() })

	f, err := s.SetFeature(app.WithPrincipal(ctx, app.Principal{Name: "ann", Role: app.RoleAdmin}), app.FeatureDockerImages, false)
	if err != nil || f.Enabled || f.ChangedBy != "ann" {
		t.Fatalf("disable: %+v %v", f, err)
	}

	until(t, s, "the app of the external registry stops", placed("other", 0))
	if !placed("pushed", 1)() || !placed("bundled", 1)() {
		t.Errorf("other apps stopped, too: %+v", s.Statuses())
	}
	if a, err := s.Create(ctx, app.App{
		Name: "late", Spec: app.Spec{Image: "redis", Digest: digest}, Scale: app.Scale{Instances: 1},
	}.WithDefaults()); err != nil || a.DisabledBy != app.FeatureDockerImages {
		t.Errorf("an app that was created while it is disabled: %+v %v", a, err)
	}
	if a, err := s.Scale(ctx, "other", 3); err != nil || a.DesiredInstances() != 0 {
		t.Errorf("after scaling %d are wanted: %v", a.DesiredInstances(), err)
	}
	if _, err := s.SetFeature(ctx, "nix", true); !errors.Is(err, app.ErrNotFound) {
		t.Errorf("an unknown feature: %v", err)
	}

	s = start(t, st, g, time.Minute)
	if f := s.Features(); len(f) != 1 || f[0].Enabled || f[0].Description == "" {
		t.Errorf("after a restart: %+v", f)
	}
	if _, err := s.SetFeature(ctx, app.FeatureDockerImages, true); err != nil {
		t.Fatal(err)
	}
	until(t, s, "they run again", func() bool { return placed("other", 3)() && placed("late", 1)() })
}
