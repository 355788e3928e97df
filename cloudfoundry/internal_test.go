package cloudfoundry

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/api"
	"lattice/app"
	"lattice/internal/table"
	"lattice/store/storetest"
)

func TestUnusedSSHCodesAreLimitedForEachUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var codes sshCodes
		create := func(user string, want bool) {
			t.Helper()
			if _, err := codes.create(user, nil); (err == nil) != want {
				t.Fatalf("%s: got %v", user, err)
			}
		}

		for range maxSSHCodes {
			create("ann", true)
		}

		create("ann", false)
		create("bob", true)
		time.Sleep(sshCodeTTL + time.Second)
		create("ann", true)
	})
}

func TestQuotasOfTheFirstVersionAreAppliedOnce(t *testing.T) {
	cfg := Config{Records: storetest.Open(t), Log: slog.New(slog.DiscardHandler)}
	for key, row := range map[string]string{
		"quota/q1": `{"GUID":"q1","Org":"o","Limits":{"apps.total_memory_in_mb":64,"routes.total_routes":5}}`,
		"quota/q2": `{"GUID":"q2","Limits":{"apps.total_instances":3}}`,
		"org/o":    `{"GUID":"o","Quota":"q2"}`,
		"space/a":  `{"GUID":"a","Org":"o","Project":"shop","Quota":"q1"}`,
		"space/b":  `{"GUID":"b","Org":"o","Project":"bank"}`,
		"space/c":  `{"GUID":"c","Org":"other","Project":"blog"}`,
	} {
		if err := cfg.Records.Write(table.Batch{"records/" + key: []byte(row)}); err != nil {
			t.Fatal(err)
		}
	}

	shared := app.SharedQuota{Name: "o", Quota: app.Quota{Instances: new(3)}}
	first := map[string]app.Project{"shop": {Quota: app.Quota{MemoryMB: new(64)}, SharedQuota: shared}, "bank": {SharedQuota: shared}}
	for start, want := range []map[string]app.Project{first, {}} {
		got := map[string]app.Project{}
		s, err := New(cfg)
		if err == nil {
			err = s.ApplyOldQuotas(func(project string, c api.ProjectChange) error {
				p := c.Apply(app.Project{})
				got[project] = app.Project{Quota: p.Quota, SharedQuota: p.SharedQuota}
				return nil
			})
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("start %d: got %+v and %v, want %+v", start, got, err, want)
		}
	}
}

func TestSelector(t *testing.T) {
	labels := map[string]*string{"env": new("prod"), "x.io/tier": new("web")}
	for text, want := range map[string]bool{
		"env": true, "!env": false, "!old": true, "env=prod": true, "env==dev": false, "env!=dev": true, "old!=x": true,
		"x.io/tier in (db, web),env": true, "env notin (dev,prod)": false, "env,old": false,
	} {
		if s, err := parseSelector(text); err != nil || s.matches(labels) != want {
			t.Errorf("%s: got %+v, %v, want it to be %v", text, s, err, want)
		}
	}

	for _, text := range []string{"a in (", "!a=b", ",", "a b"} {
		if _, err := parseSelector(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
}

func TestReceptorNeedsTLSFromOtherMachines(t *testing.T) {
	var s Server
	s.addReceptorRoutes()
	for https, want := range map[bool]int{false: http.StatusForbidden, true: http.StatusUnauthorized} {
		w := httptest.NewRecorder()
		s.ServeReceptor(w, httptest.NewRequest("GET", "/v1/cells", nil), https)
		if w.Code != want {
			t.Errorf("https %v: got %d, want %d", https, w.Code, want)
		}
	}
}

func TestBuildUsage(t *testing.T) {
	for want, task := range map[string]app.Task{
		"[STAGING_STARTED]":                                 {},
		"[STAGING_STARTED STAGING_STOPPED]":                 {State: app.Completed, Failed: true},
		"[STAGING_STARTED STAGING_STOPPED BUILDPACK_SETgo]": {State: app.Completed},
	} {
		var got []string
		for _, e := range buildUsage(usageApp{}, buildRecord{Task: "build", Buildpacks: []string{"go"}}, task) {
			got = append(got, e.state+e.buildpack)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzCommand(f *testing.F) {
	for _, text := range []string{"", "./app -port=80", "exit 1", "A=1 ./app $PORT", "/bin/echo 'a  b'", "/bin/sh -c x"} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		for _, l := range []launcher{launchPlain, launchBash, launchCNB, launchProfile} {
			if got := startCommand(app.App{Spec: app.Spec{Command: l.command(text)}}); got != text {
				t.Errorf("launcher %q: got %q, want %q", l, got, text)
			}
		}
	})
}

// FuzzParsers looks for input that makes one of them panic.
func FuzzParsers(f *testing.F) {
	for _, text := range []string{
		"a in (b),!c", "10.0.0.0/8", jwtHeader + "..",
	} {
		f.Add(text)
	}

	f.Fuzz(func(t *testing.T, text string) {
		parseSelector(text)
		sessionOf(text)
		usageTime(text)
		dropletCommand(strings.NewReader(text))
		securityRule{Protocol: "all", Destination: text}.egress()
	})
}

func TestManifestSize(t *testing.T) {
	for _, n := range []int{maxManifestApps, maxManifestApps + 1} {
		if _, _, err := parseManifest([]byte("applications:\n" + strings.Repeat("- name: web\n", n))); (err != nil) != (n > maxManifestApps) {
			t.Errorf("%d apps: got %v", n, err)
		}
	}
}
