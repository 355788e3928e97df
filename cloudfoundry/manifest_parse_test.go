package cloudfoundry

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"lattice/app"
)

func TestManifestSizes(t *testing.T) {
	for text, want := range map[string]int{
		"512M": 512, "512mb": 512, " 1G ": 1024, "1.5GB": 1536, "2Gi": 2048, "64MiB": 64, "1T": 1 << 20, "2048K": 2, "3145728B": 3, "1 G": 1024,
		"0M": 0, "1K": 1, "99999G": 99999 << 10,
		"512": -1, "-1G": -1, "G": -1, "1e3M": -1, "NaNM": -1, "1IB": -1, "999999999999999T": -1,
	} {
		if got, err := megabytes(text); (err != nil) != (want < 0) || (err == nil && got != want) {
			t.Errorf("%q: got %d, %v, want %d", text, got, err, want)
		}
	}
}

func TestManifestErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                                                   "no applications",
		"name: web":                                          "no applications",
		"applications: {name: web}":                          "applications must be a list",
		"applications: [{memory: 1G}]":                       "has no name",
		"applications: [web]":                                "expected a mapping",
		"version: 2\napplications: [{name: a}]":              "schema version",
		"applications: [{name: a}":                           "invalid YAML",
		"applications: [{timeout: x, name: a}]":              "For application 'a': timeout must be a whole number",
		"applications: [{name: a, env: [A]}]":                "For application 'a': env must be a mapping",
		"applications: [{name: a, command: [x]}]":            "For application 'a': command must be a string",
		"applications: [{name: a, env: {A: {[1]: secret}}}]": "For application 'a': the variable A must be a string",
	} {
		if _, _, err := parseManifest([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestManifestWarnings(t *testing.T) {
	for fields, want := range map[string]string{
		"instances: '2', no_route: yes, path: ., timeout: 1, timeout: 2":   "",
		"sidecars: [], features: {revisions: true}":                        "",
		"colour: red, '': x, docker: {image: a, password: b}":              "are ignored: , colour, docker.password.",
		"processes: [{type: web, replicas: 2}]":                            "are ignored: processes.replicas.",
		"services: [{name: db, plan: small}]":                              "of services are not supported, and are ignored: plan.",
		"docker: {image: a}, buildpack: go_buildpack":                      "Buildpacks are ignored",
		"buildpack: a, buildpacks: [b]":                                    "buildpack is ignored",
		"no-route: true, routes: [{route: a}]":                             "routes are ignored",
		"no-hostname: true, host: a":                                       "hosts are ignored",
		"a: 1, b: 1, c: 1, d: 1, e: 1, f: 1, g: 1, h: 1, i: 1, j: 1, k: 1": "i, j, ….",
		"health-check-type: port, health-check-http-endpoint: /":           "endpoint is ignored",
	} {
		_, got, err := parseManifest([]byte("applications: [{name: web, " + fields + "}]"))
		if err != nil || len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("%s: got %q, %v, want %q", fields, got, err, want)
		}
	}

	_, got, _ := parseManifest([]byte("applications:\n" + strings.Repeat("- {name: web, colour: red}\n", maxManifestWarnings+5)))
	if len(got) != maxManifestWarnings+1 || !strings.Contains(got[maxManifestWarnings], "5 more") {
		t.Errorf("got %q", got)
	}
}

func TestRouteParts(t *testing.T) {
	for want, parts := range map[string]routeParts{
		"www.test":                  {Host: "WWW"},
		"web.a.org":                 {Domain: "a.org"},
		"a.org b.org":               {Host: "www", Domains: []string{"a.org", "b.org"}, NoHostname: true},
		"x.a.org *.a.org y.z.a.org": {Host: "x", Hosts: []string{"*", "y.z"}, Domain: "a.org"},
		"my-app-word.test":          {Host: "my app-${random-word}"},
	} {
		var got []string
		for _, r := range parts.routes("web", "test", "word") {
			got = append(got, r.Route)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %q, want %q", parts, got, want)
		}
	}
}

// FuzzManifest looks for input that causes a panic, or warnings that don't fit into a header.
func FuzzManifest(f *testing.F) {
	files, _ := filepath.Glob("testdata/manifests/*.yml")
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		apps, warnings, _ := parseManifest(data)
		if text := fmt.Sprint(warnings); len(text) > 100<<10 {
			t.Errorf("got %d bytes of warnings", len(text))
		}

		for _, m := range apps {
			m.applyTo(&appRecord{}, app.App{})
			new(manifestDiff).app("", m, appState{})
			for _, r := range append(m.routeParts.routes("web", "test", "word"), m.Routes...) {
				r.parse([]domainRecord{{Name: "test"}, {Name: app.AppsDomain, Internal: true}})
			}
		}
	})
}
