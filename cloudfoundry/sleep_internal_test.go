package cloudfoundry

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"
	"testing"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/store/storetest"
)

// TestSleepIsShown has a fake of Lattice's API, because the cells of test clusters can't freeze containers.
func TestSleepIsShown(t *testing.T) {
	status := func(name string, state app.SleepState) app.Status {
		return app.Status{
			App:       app.App{Name: name, Scale: app.Scale{Instances: 1}},
			Instances: []app.Instance{{App: name, State: app.Running, Sleep: &app.SleepStatus{State: state, Since: time.Now()}}},
		}
	}

	wiki := status("wiki", app.SleepAsleep)
	answers := map[string]any{
		"session": api.LoginSession{Name: "admin", Role: "admin"}, "apps": []app.Status{status("web", app.SleepAwake), wiki}, "wiki": wiki,
	}
	s, err := New(Config{
		Records: storetest.Open(t), Log: slog.New(slog.DiscardHandler),
		API: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if answer, ok := answers[path.Base(r.URL.Path)]; ok {
				_ = json.NewEncoder(w).Encode(answer) // the request fails, then
			}
		}),
	})
	if err != nil {
		t.Fatal(err)
	}

	get := func(agent, target string, into any) (warnings string) {
		t.Helper()
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil)
		w := httptest.NewRecorder()
		r.Header.Set("Authorization", "bearer token")
		r.Header.Set("User-Agent", agent)
		s.ServeHTTP(w, r)
		if w.Code != http.StatusOK || json.Unmarshal(w.Body.Bytes(), into) != nil {
			t.Fatalf("%s: got %d %s", target, w.Code, w.Body)
		}
		return w.Header().Get("X-Cf-Warnings")
	}

	var list struct {
		Resources []struct{ GUID, State, Details string }
	}
	if got := get("cf/9.0.0", "/v3/apps", &list); got != url.QueryEscape("Sleeping until the next request: wiki") {
		t.Errorf("'cf apps' got the warnings %q, want one that only names wiki", got)
	}
	if got := get("terraform", "/v3/apps", &list) + get("cf/9.0.0", "/v3/apps?names=wiki", &list); got != "" {
		t.Errorf("other clients and commands got the warnings %q", got)
	}
	if len(list.Resources) != 1 || list.Resources[0].State != "STARTED" {
		t.Fatalf("got the apps %+v, want wiki to be started", list.Resources)
	}

	get("cf/9.0.0", "/v3/processes/"+list.Resources[0].GUID+"/stats", &list)
	if in := list.Resources; len(in) != 1 || in[0].State != "RUNNING" || !strings.HasPrefix(in[0].Details, "asleep for") {
		t.Errorf("'cf app' got the instances %+v, want one that is running and asleep", in)
	}
}
