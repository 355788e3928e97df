package api_test

import (
	"fmt"
	"strings"
	"testing"

	"lattice/api/server"
	"lattice/app"
)

// A dry run is validated as the real thing is, reaches nothing that changes, and
// is no event.
func TestDryRun(t *testing.T) {
	var got []string
	j := fakeEvents{emitted: make(chan app.Event, 10)}
	b := start(t, &fakeBackend{status: statusOfAnyApp, change: func(what string, args ...any) error {
		got = append(got, fmt.Sprint(append([]any{what}, args...)...))
		return nil
	}}, func(c *server.Config) { c.Events = j })

	web := app.App{Name: "web", Spec: app.Spec{Image: "nginx"}, AppStatus: app.AppStatus{Revision: 3}, Scale: app.Scale{Instances: 2}}
	for want, call := range map[string]func() (app.DryRun, error){
		"rehearse createweb": func() (app.DryRun, error) { return b.user.DryRunCreate(t.Context(), web) },
		"rehearse updateweb{canary 1 false false}": func() (app.DryRun, error) {
			return b.user.DryRunUpdate(t.Context(), web, app.RolloutOptions{Strategy: app.Canary, MaxInFlight: 1})
		},
		"rehearse scaleweb7": func() (app.DryRun, error) { return b.user.DryRunScale(t.Context(), "web", 7) },
	} {
		got = nil
		r, err := call()
		if err != nil || r.App.Name != "web" || r.Keep == 0 ||
			strings.ReplaceAll(strings.Join(got, ";"), " ", "") != strings.ReplaceAll(want, " ", "") {
			t.Errorf("got %+v, %v, and %q; want %q", r, err, got, want)
		}
	}

	if _, err := b.user.DryRunCreate(t.Context(), app.App{Name: "WEB"}); err == nil || !strings.Contains(err.Error(), "upper-case") {
		t.Errorf("an app that is wrong: got %v", err)
	}

	resp, _ := b.request(t, "POST", "/api/v1/apps?dry_run=perhaps", userToken, strings.NewReader(`{"name":"web","image":"nginx"}`))
	if resp.StatusCode != 422 {
		t.Errorf("dry_run=perhaps: got %s", resp.Status)
	}
	if len(j.emitted) != 0 {
		t.Errorf("a dry run was told as %+v", <-j.emitted)
	}
}
