package cloudfoundry

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"lattice/app"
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
