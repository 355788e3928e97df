package redact_test

import (
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/redact"
)

// withSecrets returns values of all types that have secrets. Each secret contains "marker".
func withSecrets() []any {
	headers := &app.HeaderRules{Set: map[string]string{"Authorization": "marker-1"}, Add: map[string]string{"X-Key": "marker: 2"}}
	options := &app.RouteOptions{BasicAuth: []string{"ann:marker-3"}, RequestHeaders: headers, ResponseHeaders: headers}
	a := app.App{Name: "web", Routing: app.Routing{Routes: []app.Route{{Host: "web", Options: options}}}, Spec: app.Spec{
		Env:         map[string]string{"KEY": "marker-4", "EMPTY": ""},
		ConfigFiles: []app.ConfigFile{{Path: "/a", Digest: "marker-digest"}}, Volumes: []app.Volume{{Files: "marker-digest"}, {}},
	}}
	task := app.Task{App: a, TaskOptions: app.TaskOptions{
		CallbackURL: "https://marker@example.com/marker", Build: &app.Build{Args: map[string]string{"KEY": "marker-5"}},
	}}

	return []any{
		a, &a, []app.Status{{App: a}}, map[string]any{"revision": app.Revision{App: a}}, task, app.Schedule{Task: task},
		app.RouteStatus{Options: options.KeyValues()}, app.Registry{Password: "marker-6"},
		app.LogReceiver{URL: "https://example.com#marker", Headers: map[string]string{"Key": "marker-7"}, ClientCert: "marker-8"},
		app.LogReceiver{URL: "marker\x7f"},
	}
}

func toJSON(v any) string {
	data, _ := json.Marshal(v)
	return string(data)
}

func TestRedact(t *testing.T) {
	for _, v := range withSecrets() {
		before := toJSON(v)
		if got := toJSON(redact.ForViewer(v)); strings.Contains(got, "marker") || !strings.Contains(got, app.RedactedValue) {
			t.Errorf("Redact(%T) = %s", v, got)
		}
		if got := toJSON(redact.HideSecrets(v)); strings.Count(got, "marker") != strings.Count(before, "marker-digest") {
			t.Errorf("HideSecrets(%T) = %s, want only the digests", v, got)
		}
		if !slices.ContainsFunc(redact.SecretsIn(v), func(s string) bool { return strings.Contains(s, "marker") }) {
			t.Errorf("SecretsIn(%T) = %q", v, redact.SecretsIn(v))
		}
		if after := toJSON(v); after != before {
			t.Errorf("the original was changed to %s", after)
		}
	}
}

func TestRedactKeepsTheRest(t *testing.T) {
	got := redact.ForViewer(withSecrets()[0].(app.App))
	if got.Name != "web" || got.Env["EMPTY"] != "****" || got.Volumes[1].Files != "" || got.Routes[0].Options.BasicAuth[0] != "ann:****" {
		t.Errorf("got %s", toJSON(got))
	}

	type tree struct {
		Children []tree
		App      *app.App
	}
	for _, v := range []any{
		nil, 1, "text", []app.App{}, app.App{}, tree{Children: []tree{{}}}, app.RouteStatus{Options: []string{"hash-on=a: b"}},
	} {
		if got := redact.ForViewer(v); !reflect.DeepEqual(got, v) {
			t.Errorf("Redact(%#v) = %#v", v, got)
		}
	}
}

// A field whose name suggests a secret has the tag, or is listed here as harmless.
func TestSuspiciousFieldsAreMarked(t *testing.T) {
	suspicious := regexp.MustCompile(`(?i)passw|token|secret|key|credential|auth|header|env|cert|url`)
	harmless := []string{
		"SecretFile.Secret", "Build.Secrets", "Fork.ReplacedSecrets", "ForkSettings.Secrets", // names of secrets
		"Spec.SecretVersions",            // keyed digests
		"Status.URLs", "Project.OwnURLs", // public
		"Spec.RemoveEnv", // names of variables
	}
	seen := map[reflect.Type]bool{}
	var check func(reflect.Type)

	check = func(typ reflect.Type) {
		if typ = elementType(typ); typ.Kind() != reflect.Struct || seen[typ] {
			return
		}

		seen[typ] = true
		for f := range typ.Fields() {
			name := typ.Name() + "." + f.Name
			isText := elementType(f.Type).Kind() == reflect.String
			switch tagged := f.Tag.Get("secret") != ""; {
			case tagged && !isText:
				t.Errorf("%s has the tag secret, but holds no strings", name)
			case !tagged && isText && suspicious.MatchString(f.Name) && !slices.Contains(harmless, name):
				t.Errorf("%s looks like a secret: give it the tag secret, or list it as harmless", name)
			}
			check(f.Type)
		}
	}

	for _, v := range []any{
		app.Status{}, app.Schedule{}, app.RouteStatus{}, app.LogDrainStatus{}, app.Registry{}, app.Project{}, app.Event{},
	} {
		check(reflect.TypeOf(v))
	}
}

func elementType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	return t
}
