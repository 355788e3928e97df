package cloudfoundry_test

import (
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cloudfoundry/go-cfclient/v3/resource"

	"lattice/test/tier"
)

// applyManifestAs returns the status and body of the answer, and its warnings.
func (p platform) applyManifestAs(token, space, manifest string) (status int, answer, warnings string) {
	p.t.Helper()
	target := p.Ready.API + "/v3/spaces/" + space + "/actions/apply_manifest"
	req := try(http.NewRequestWithContext(p.t.Context(), http.MethodPost, target, strings.NewReader(manifest))).or(p.t)
	req.Header.Set("Authorization", "bearer "+token)
	resp := try(p.Transport().RoundTrip(req)).or(p.t)
	defer resp.Body.Close()
	return resp.StatusCode, string(try(io.ReadAll(resp.Body)).or(p.t)), try(url.QueryUnescape(resp.Header.Get("X-Cf-Warnings"))).or(p.t)
}

// manifestOf returns the manifest of the first app with a name.
func (p platform) manifestOf(name string) string {
	p.t.Helper()
	apps := try(p.cf.Applications.ListAll(p.t.Context(), nil)).or(p.t)
	i := slices.IndexFunc(apps, func(a *resource.App) bool { return a.Name == name })
	if i < 0 {
		p.t.Fatalf("there is no app %q", name)
	}
	return p.expect(200, "GET /v3/apps/"+apps[i].GUID+"/manifest", "")
}

// TestSampleManifests pushes the kinds of manifests that people have, as a space developer. Comments in each file name
// the services and variables that it needs, a part of its warning or refusal, and parts of its first app's manifest afterwards.
func TestSampleManifests(t *testing.T) {
	tier.Integration(t)
	p := newPlatform(t)
	_, space := p.newSpace("agency")
	for _, name := range []string{"example.com", "example.gov"} {
		try(p.cf.Domains.Create(t.Context(), resource.NewDomainCreate(name))).or(t)
	}

	ann := p.addUser("ann", "editor", "agency")
	files := try(filepath.Glob("../../cloudfoundry/testdata/manifests/*.yml")).or(t)
	if len(files) < 30 {
		t.Fatalf("got only %d manifests", len(files))
	}

	for _, file := range files {
		text := string(try(os.ReadFile(file)).or(t))
		notes := map[string]string{}
		for _, m := range regexp.MustCompile(`(?m)^# (\w+): (.*)$`).FindAllStringSubmatch(text, -1) {
			notes[m[1]] = m[2]
		}

		for name := range strings.FieldsSeq(notes["services"]) {
			p.newService(space, name, "{}")
		}
		for pair := range strings.FieldsSeq(notes["vars"]) {
			name, value, _ := strings.Cut(pair, "=")
			text = strings.ReplaceAll(text, "(("+name+"))", value)
		}

		pushed := regexp.MustCompile(`(?m)^( *)(- |  )name: .*$`).FindStringSubmatch(text[strings.Index(text, "\napplications:"):])
		_, name, _ := strings.Cut(pushed[0], "name: ")
		text = strings.Replace(text, pushed[0], pushed[0]+"\n"+pushed[1]+"  default-route: true", 1) // as cf push does
		status, answer, warnings := p.applyManifestAs(ann, space, text)

		if refusal := notes["refused"]; refusal != "" || status != http.StatusAccepted {
			if status != http.StatusUnprocessableEntity || refusal == "" || !strings.Contains(answer, refusal) {
				t.Errorf("%s: got %d %s", file, status, answer)
			}
			continue
		}
		if !strings.Contains(warnings, notes["warns"]) || (notes["warns"] == "" && strings.Contains(warnings, "These settings")) {
			t.Errorf("%s: got the warnings %q, want %q", file, warnings, notes["warns"])
		}

		shown := p.manifestOf(name)
		for part := range strings.SplitSeq(notes["shows"], " | ") {
			if !strings.Contains(shown, part) {
				t.Errorf("%s: %q is missing in\n%s", file, part, shown)
			}
		}

		if diff := p.expect(201, "POST /v3/spaces/"+space+"/manifest_diff", shown); diff != "{\"diff\":[]}\n" {
			t.Errorf("%s: the app differs from its own manifest: %s", file, diff)
		}
		for _, again := range []string{text, shown} {
			if status, answer, _ := p.applyManifestAs(ann, space, again); status != http.StatusAccepted || p.manifestOf(name) != shown {
				t.Errorf("%s: applying\n%s\ngot %d %s, and\n%s", file, again, status, answer, p.manifestOf(name))
			}
		}
	}

	for fields, want := range map[string]string{
		"routes: [{route: 'web.apps.internal:8080'}]":                       "can't have a port",
		"routes: [{route: web.apps.internal/api}]":                          "Paths are not supported",
		"routes: [{route: 'a.example.com:x'}]":                              "must be HOST, HOST/PATH or HOST:PORT",
		"routes: [{route: a.example.com, protocol: tcp}]":                   "must be http1 or http2",
		"routes: [{route: a.example.com, options: {loadbalancing: hash}}]":  "need each other",
		"routes: [{route: a.example.com, options: {loadbalancing: guess}}]": "must be round-robin",
		"routes: [{route: a.example.org}]":                                  "ltc project add-domain",
		"hosts: [" + strings.Repeat("a,", 101) + "]":                        "100 routes",
		"services: [{binding_name: a}]":                                     "must be a name",
		"services: [missing]":                                               "cf create-user-provided-service",
	} {
		if status, answer, _ := p.applyManifestAs(ann, space, "applications: [{name: bad, "+fields+"}]"); status/100 != 4 ||
			!strings.Contains(answer, want) {
			t.Errorf("%s: got %d %s, want %q", fields, status, answer, want)
		}
	}

	if status, answer, _ := p.applyManifestAs(p.Ready.Token, p.space, "applications: [{name: a, host: guests-2015}]"); status != 422 {
		t.Errorf("the host of another space: got %d %s", status, answer)
	}

	p.applyManifestAs(ann, space, "applications: [{name: helpdesk, no-route: true}]")
	if shown := p.manifestOf("helpdesk"); !strings.Contains(shown, "no-route: true") {
		t.Errorf("after no-route: got %s", shown)
	}
}
