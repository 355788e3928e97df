package follow

import (
	"strings"
	"testing"
	"time"

	"lattice/app"
)

func TestHold(t *testing.T) {
	noon := time.Date(2026, 7, 3, 12, 0, 0, 0, time.UTC)
	migrate := []app.ComposeDependency{{Service: "migrate", Condition: "service_completed_successfully"}}
	for _, tt := range []struct {
		want   string // a part of the reason
		change func(s *app.Status, f *app.Follow, other *app.App)
	}{
		{"", func(*app.Status, *app.Follow, *app.App) {}},
		{"", func(_ *app.Status, f *app.Follow, _ *app.App) { f.Window = "11:00-13:00" }},
		{"window", func(_ *app.Status, f *app.Follow, _ *app.App) { f.Window = "Sat 11:00-13:00" }},
		{"until the app is running", func(s *app.Status, _ *app.Follow, _ *app.App) { s.App.Stopped = true }},
		{"until the app is running", func(s *app.Status, _ *app.Follow, _ *app.App) { s.Instances[0].State = app.Completed }},
		{"", func(s *app.Status, _ *app.Follow, _ *app.App) { s.Instances[0].State = app.Crashed }},
		{"has started", func(s *app.Status, _ *app.Follow, _ *app.App) {
			s.App.Unproven = true
			s.Instances[0].NotListening = true
		}},
		{"", func(s *app.Status, _ *app.Follow, _ *app.App) { s.App.Unproven = true }},
		{"", func(s *app.Status, _ *app.Follow, _ *app.App) {
			s.App.Unproven = true
			s.Instances[0] = app.Instance{Crashes: 1}
		}},
		{"", func(s *app.Status, _ *app.Follow, _ *app.App) {
			s.App.Unproven = true
			s.App.CreatedAt = noon.Add(-time.Hour)
			s.Instances[0].Unready = true
		}},
		{"a deploy", func(_ *app.Status, _ *app.Follow, o *app.App) { o.Stopped = true }}, // it stands for deploying
		{"another update", func(s *app.Status, _ *app.Follow, _ *app.App) { s.App.Rollout = &app.Rollout{State: app.RolloutPaused} }},
		{"another update", func(_ *app.Status, _ *app.Follow, o *app.App) { o.Rollout = &app.Rollout{State: app.RolloutRunning} }},
		{"the data", func(s *app.Status, _ *app.Follow, _ *app.App) {
			s.App.Rollout = &app.Rollout{State: app.RolloutFailed, Data: app.RolloutData{Guarded: true, Pending: []int{0}}}
		}},
		{"network of cells", func(s *app.Status, _ *app.Follow, _ *app.App) { s.App.HostNetwork = true }},
		{"/srv", func(s *app.Status, _ *app.Follow, _ *app.App) {
			s.App.Volumes = []app.Volume{{Source: "/srv", Path: "/data"}}
		}},
		{"", func(s *app.Status, f *app.Follow, _ *app.App) { s.App.HostNetwork, f.HostAccess = true, true }},
		{"", func(s *app.Status, _ *app.Follow, _ *app.App) {
			s.App.PortRoutes = []app.PortRoute{{ExternalPort: 5432}}
		}},
		{"rolled back in migrate", func(s *app.Status, _ *app.Follow, o *app.App) {
			s.App.Following.Available.Digest = "sha256:2"
			o.Following.Rejected = []app.ImageVersion{{Digest: "sha256:2"}}
		}},
		{"pre_start", func(s *app.Status, _ *app.Follow, _ *app.App) { s.App.PreStart = []app.Hook{{}} }},
		{"migrate has to run", func(s *app.Status, _ *app.Follow, _ *app.App) { s.App.Origin.DependsOn = migrate }},
		{"", func(s *app.Status, _ *app.Follow, o *app.App) { s.App.Origin.DependsOn, o.Image = migrate, "busybox" }},
	} {
		spec := app.Spec{Image: "shop:1", Compose: true}
		f := app.Follow{Tags: app.FollowTag}
		s := app.Status{App: app.App{Name: "web", Spec: spec, Scale: app.Scale{Instances: 1}}, Instances: []app.Instance{{State: app.Running}}}
		other := app.App{Name: "migrate", Spec: spec}
		s.App.CreatedAt = noon
		tt.change(&s, &f, &other)
		got, needsPerson := hold(s, f, []app.App{other}, other.Stopped, noon)
		if !strings.Contains(got, tt.want) || (tt.want == "" && got != "") {
			t.Errorf("got %q, want %q", got, tt.want)
		}
		if needsPerson != strings.Contains(got, "isn't deployed automatically") {
			t.Errorf("%q needs a person: %v", got, needsPerson)
		}
	}
}

func TestAFailedCheckIsRepeatedSoon(t *testing.T) {
	weekly := app.Follow{Interval: app.Duration(app.MaxFollowInterval)}
	often := app.Follow{Interval: app.Duration(time.Minute)}
	got := [...]time.Duration{interval(weekly, "web", false), interval(weekly, "web", true), interval(often, "web", true)}
	if want := [...]time.Duration{app.MaxFollowInterval, app.DefaultFollowInterval, time.Minute}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestIsAncient(t *testing.T) {
	now := time.Date(2026, 7, 3, 0, 0, 0, 0, time.UTC)
	for _, tt := range []struct {
		built, running string
		want           bool
	}{
		{"2020-06-01", "2025-06-01", true},
		{"2025-05-01", "2025-06-01", false},
		{"2026-06-01", "2025-06-01", false},
		{"1970-01-01", "2025-06-01", false},
		{"1980-01-01", "2025-06-01", false},
		{"", "2025-06-01", false},
		{"2020-06-01", "1980-01-01", false},
		{"2020-06-01", "", false},
		{"2026-06-01", "2099-01-01", false},
	} {
		built, _ := time.Parse(time.DateOnly, tt.built)
		running, _ := time.Parse(time.DateOnly, tt.running)
		if got := isAncient(built, running, now); got != tt.want {
			t.Errorf("%q after %q: got %v", tt.built, tt.running, got)
		}
	}
}

func TestIsCompanion(t *testing.T) {
	web := app.App{Name: "web", ApplySet: "shop", Spec: app.Spec{Image: "shop:1", Compose: true}, Scale: app.Scale{Instances: 1}}
	nightly := app.Follow{Tags: app.FollowTag, Window: "02:00-03:00"}
	for name, tt := range map[string]struct {
		change func(*app.App)
		want   bool
	}{
		"the same settings": {func(*app.App) {}, true},
		"no window":         {func(a *app.App) { a.Follow.Window = "" }, true},
		"another window":    {func(a *app.App) { a.Follow.Window = "04:00-05:00" }, false},
		"no updates":        {func(a *app.App) { a.Follow = app.Follow{} }, false},
		"notifications":     {func(a *app.App) { a.Follow.Notify = true }, false},
		"another tag":       {func(a *app.App) { a.Image = "shop:2" }, false},
		"stopped":           {func(a *app.App) { a.Stopped = true }, false},
		"a one-off":         {func(a *app.App) { a.Origin.OneOff = true }, false},
	} {
		worker := web
		worker.Name = "worker"
		worker.Follow = nightly
		tt.change(&worker)
		if got := isCompanion(&web, nightly, app.Status{App: worker}, worker.Follow); got != tt.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
