package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"lattice/app"
)

// changedApp is what a backend returns of an app that it was asked to change.
func changedApp(name string) app.App {
	return app.App{Name: name, AppStatus: app.AppStatus{Revision: 9}}
}

func (b *fakeBackend) Update(_ context.Context, a app.App, o app.RolloutOptions, _ bool) (app.App, error) {
	return changedApp(a.Name), b.change("update", a, o)
}
func (b *fakeBackend) DryRunCreate(_ context.Context, a app.App) (app.DryRun, error) {
	return app.DryRun{App: a, Keep: 1}, b.change("rehearse create", a.Name)
}
func (b *fakeBackend) DryRunUpdate(_ context.Context, a app.App, o app.RolloutOptions) (app.DryRun, error) {
	return app.DryRun{App: a, Keep: 2}, b.change("rehearse update", a.Name, o)
}
func (b *fakeBackend) DryRunScale(_ context.Context, name string, n int) (app.DryRun, error) {
	return app.DryRun{App: app.App{Name: name}, Keep: 3}, b.change("rehearse scale", name, n)
}
func (b *fakeBackend) Rollback(_ context.Context, name string, revision uint64) (app.App, error) {
	return changedApp(name), b.change("rollback", name, revision)
}
func (b *fakeBackend) Restart(_ context.Context, name string, index int) (app.App, error) {
	return changedApp(name), b.change("restart", name, index)
}
func (b *fakeBackend) SetStopped(_ context.Context, name string, stopped bool) (app.App, error) {
	return changedApp(name), b.change("stopped", name, stopped)
}
func (b *fakeBackend) SetClient(_ context.Context, name, client string, connected bool) (app.App, error) {
	return changedApp(name), b.change("client", name, client, connected)
}
func (b *fakeBackend) Order(_ context.Context, name string, o app.Order) (app.App, error) {
	return b.SetStopped(context.Background(), name, o.Stops())
}

func (b *fakeBackend) Promote(_ context.Context, name string) (app.App, error) {
	return changedApp(name), b.change("promote", name)
}
func (b *fakeBackend) Features() []app.Feature { return app.DefaultFeatures() }
func (b *fakeBackend) SetFeature(_ context.Context, name string, enabled bool) (app.Feature, error) {
	return app.Feature{Name: name, Enabled: enabled}, b.change("feature", name, enabled)
}
func (b *fakeBackend) Revisions(name string) ([]app.Revision, error) {
	return nil, b.change("revisions", name)
}
func (b *fakeBackend) Drain(_ context.Context, cell string, n int) error {
	return b.change("drain", cell, n)
}
func (b *fakeBackend) RebalanceStatus() app.RebalanceStatus {
	_ = b.change("balance")
	return app.RebalanceStatus{Running: true, Moves: []app.RebalanceMove{{App: "web"}}}
}
func (b *fakeBackend) Rebalance(_ context.Context, n int) (app.RebalanceStatus, error) {
	return app.RebalanceStatus{Moves: []app.RebalanceMove{}}, b.change("rebalance", n)
}
func (b *fakeBackend) Domains() []string { return []string{"example.com"} }
func (b *fakeBackend) SetDomain(_ context.Context, domain string, added bool) error {
	return b.change("domain", domain, added)
}
func (b *fakeBackend) StopRebalance(context.Context) error          { return b.change("stop rebalance") }
func (b *fakeBackend) Undrain(_ context.Context, cell string) error { return b.change("undrain", cell) }
func (b *fakeBackend) Adopt(_ context.Context, name string) ([]app.Instance, error) {
	return []app.Instance{{App: "web", Cell: "c"}}, b.change("adopt", name)
}
func (b *fakeBackend) Discard(_ context.Context, name string) ([]app.Instance, error) {
	return nil, b.change("discard", name)
}

func TestChangesReachBackend(t *testing.T) {
	var got []any
	b := start(t, &fakeBackend{change: func(what string, args ...any) error {
		got = append([]any{what}, args...)
		return nil
	}})
	ctx := contextWithin(t, 20*time.Second)
	web := app.App{
		Name: "web", Spec: app.Spec{Image: "nginx"},
		AppStatus: app.AppStatus{Revision: 3, Stopped: true, CreatedAt: time.Unix(1, 0), Rollout: &app.Rollout{To: 3}},
		Scale:     app.Scale{Instances: 0},
	}
	sent := app.App{Name: "web", Spec: app.Spec{Image: "nginx"}, AppStatus: app.AppStatus{Revision: 3}}.WithDefaults()
	careful := app.RolloutOptions{Strategy: app.Canary, MaxInFlight: 2}
	none := []app.Instance{}

	for _, tt := range []struct {
		call     func() (any, error)
		answer   any
		received []any
	}{
		{func() (any, error) { return b.user.UpdateApp(ctx, web, careful, false) }, changedApp("web"), []any{"update", sent, careful}},
		{func() (any, error) { return b.user.Revisions(ctx, "a?b") }, []app.Revision{}, []any{"revisions", "a?b"}},
		{func() (any, error) { return b.user.Rollback(ctx, "web", 0) }, changedApp("web"), []any{"rollback", "web", uint64(0)}},
		{func() (any, error) { return b.user.Rollback(ctx, "web", 7) }, changedApp("web"), []any{"rollback", "web", uint64(7)}},
		{func() (any, error) { return b.user.Restart(ctx, "web", -1) }, changedApp("web"), []any{"restart", "web", -1}},
		{func() (any, error) { return b.user.Restart(ctx, "web", 0) }, changedApp("web"), []any{"restart", "web", 0}},
		{func() (any, error) { return b.user.SetStopped(ctx, "web", true) }, changedApp("web"), []any{"stopped", "web", true}},
		{func() (any, error) { return b.user.SetStopped(ctx, "web", false) }, changedApp("web"), []any{"stopped", "web", false}},
		{func() (any, error) { return b.user.SetClient(ctx, "db.shop", "web", true) },
			changedApp("db.shop"), []any{"client", "db.shop", "web", true}},
		{func() (any, error) { return b.user.SetClient(ctx, "db.shop", "web", false) },
			changedApp("db.shop"), []any{"client", "db.shop", "web", false}},
		{func() (any, error) { return b.user.Promote(ctx, "web") }, changedApp("web"), []any{"promote", "web"}},
		{func() (any, error) { return b.user.SetFeature(ctx, "docker-images", false) },
			app.Feature{Name: "docker-images"}, []any{"feature", "docker-images", false}},
		{func() (any, error) { return nil, b.user.AddDomain(ctx, "example.com") }, nil, []any{"domain", "example.com", true}},
		{func() (any, error) { return nil, b.user.RemoveDomain(ctx, "example.com") }, nil, []any{"domain", "example.com", false}},
		{func() (any, error) { return nil, b.user.Drain(ctx, "c", 3) }, nil, []any{"drain", "c", 3}},
		{func() (any, error) { return nil, b.user.Undrain(ctx, "c") }, nil, []any{"undrain", "c"}},
		{func() (any, error) { return nil, b.cell.Drain(ctx, "c", 0) }, nil, []any{"drain", "c", 0}},
		{func() (any, error) { return b.user.RebalanceStatus(ctx) },
			app.RebalanceStatus{Running: true, Moves: []app.RebalanceMove{{App: "web"}}}, []any{"balance"}},
		{func() (any, error) { return b.user.Rebalance(ctx, 2) }, app.RebalanceStatus{Moves: []app.RebalanceMove{}}, []any{"rebalance", 2}},
		{func() (any, error) { return nil, b.user.StopRebalance(ctx) }, nil, []any{"stop rebalance"}},
		{func() (any, error) { return b.user.AdoptStrays(ctx, "") }, []app.Instance{{App: "web", Cell: "c"}}, []any{"adopt", ""}},
		{func() (any, error) { return b.user.DiscardStrays(ctx, "web") }, none, []any{"discard", "web"}},
	} {
		got = nil
		answer, err := tt.call()
		if err != nil || !reflect.DeepEqual(answer, tt.answer) {
			t.Errorf("%v: got %+v, %v, want %+v", tt.received[0], answer, err, tt.answer)
		}
		if !reflect.DeepEqual(got, tt.received) {
			t.Errorf("the backend got %+v, want %+v", got, tt.received)
		}
	}
}

func TestInvalidChanges(t *testing.T) {
	b := start(t, &fakeBackend{}) // whatever reaches the backend panics
	ok := `"image":"nginx","revision":3`
	for _, tt := range []struct {
		method, path, body string
		status             int
		want               string // a part of the message
	}{
		{"PUT", "/apps/web", `{}`, 422, "missing revision of the app"},
		{"PUT", "/apps/web", `{"app":{` + ok + `,"name":"other"}}`, 422, `can't rename the app "web" to "other"`},
		{"PUT", "/apps/web", `{"app":{` + ok + `,"instances":-1},"strategy":"blue"}`, 422,
			"can't run -1 instances: an app can have 0 to 1000, and 0 stops it\nunknown strategy \"blue\""},
		{"PUT", "/apps/web", `{"app":{` + ok + `},"max_in_flight":-1}`, 422, "can't replace -1 instances at the same time"},
		{"PUT", "/apps/web", `{"app":{"image":"Nginx","revision":3}}`, 422, "has upper-case"},
		{"PUT", "/apps/web", `{"app":{` + ok + `},"rollout":{}}`, 400, `unknown field "rollout"`},
		{"POST", "/apps/web/rollback", `{"revision":-1}`, 400, "must be a whole number"},
		{"POST", "/apps/web/rollback", ``, 400, "the request body is empty: send an object"},
		{"POST", "/apps/web/restart", `{"index":-1}`, 422, "invalid instance index -1"},
		{"PUT", "/cells/c/drain", `{"max_in_flight":1001}`, 422, "1 to 1000"},
		{"POST", "/rebalance", `{"max_in_flight":-1}`, 422, "1 to 1000"},
		{"PUT", "/features/docker-images", `{}`, 422, "missing field \"enabled\""},
		{"PUT", "/cells/c/drain", `{"timeout":1}`, 400, `unknown field "timeout"`},
		{"POST", "/strays/adopt", `{"app":["a"]}`, 400, `"app" must be a text in quotes`},
	} {
		resp, text := b.request(t, tt.method, "/api/v1"+tt.path, userToken, strings.NewReader(tt.body))
		var body struct {
			Error struct{ Code, Message string }
		}
		if err := json.Unmarshal([]byte(text), &body); err != nil {
			t.Errorf("%s %s %.60s: %v in %q", tt.method, tt.path, tt.body, err, text)
		}
		if resp.StatusCode != tt.status || !strings.Contains(body.Error.Message, tt.want) {
			t.Errorf("%s %s %.60s: got %s %q, want %d and %q", tt.method, tt.path, tt.body, resp.Status, body.Error.Message, tt.status, tt.want)
		}
	}
}

func statusOfAnyApp(name string) (app.Status, error) {
	return app.Status{App: app.App{Name: name}}, nil
}

func TestUpdateConflict(t *testing.T) {
	conflict := func(string, ...any) error { return fmt.Errorf("app \"web\" %w", app.ErrConflict) }
	b := start(t, &fakeBackend{status: statusOfAnyApp, change: conflict})
	_, err := b.user.UpdateApp(t.Context(),
		app.App{Name: "web", Spec: app.Spec{Image: "nginx"}, AppStatus: app.AppStatus{Revision: 1}}, app.RolloutOptions{}, false)
	if err == nil || err.Error() != `app "web" changed by somebody else` {
		t.Errorf("got %v", err)
	}

	resp, _ := b.request(t, "POST", "/api/v1/apps/web/promote", userToken, http.NoBody)
	if resp.StatusCode != http.StatusConflict {
		t.Errorf("got %s, want 409", resp.Status)
	}
}
