package app_test

import (
	"errors"
	"strings"
	"testing"

	"lattice/app"
	"lattice/app/redact"
)

func TestLogDrain(t *testing.T) {
	for _, tt := range []struct {
		url, format, shown, problem string
	}{
		{"syslog://h", "syslog", "syslog://h", ""},
		{"syslog-udp://h:1514", "syslog", "syslog-udp://h:1514", ""},
		{"https://h/loki/api/v1/push", "loki", "https://h/(hidden)", ""},
		{"http://h:4318/v1/logs/", "otlp", "http://h:4318/(hidden)", ""},
		{"https://me:secret@h", "json", "https://h/(hidden)", ""},
		{"https://h?key=secret", "json", "https://h/(hidden)", ""},
		{"https://h", "json", "https://h", ""},
		{"syslog://h/path", "syslog", "syslog://h/(hidden)", "must be only syslog://HOST:PORT"},
		{"tcp://h", "json", "tcp://h", `unknown scheme "tcp"`},
		{"h:514", "json", "(hidden)", "invalid URL"},
		{"https://secret\x00", "", "(hidden)", "invalid URL"},
	} {
		d := app.LogDrain{Name: "x", LogReceiver: app.LogReceiver{URL: tt.url, Headers: map[string]string{"A": "secret"}}}
		if strings.HasPrefix(tt.url, "syslog") {
			d.Headers = nil
		}
		d = d.WithDefaults()
		err := d.Validate()
		if (tt.problem == "" && err != nil) || (tt.problem != "" &&
			(!errors.Is(err, app.ErrInvalid) || !strings.Contains(err.Error(), tt.problem) || strings.Contains(err.Error(), "secret"))) {
			t.Errorf("%q: got %v, want %q", tt.url, err, tt.problem)
		}
		if shown := redact.HideSecrets(d); string(d.Format) != tt.format ||
			shown.URL != tt.shown || shown.Headers["A"] == "secret" || d.URL != tt.url {
			t.Errorf("%q: got %+v", tt.url, shown)
		}
	}

	for _, tt := range []struct {
		drain     app.LogDrain
		forwarded string
	}{
		{app.LogDrain{Name: "x.shop"}, "web.shop db.shop"},
		{app.LogDrain{Name: "x.shop", Apps: []string{"db.shop"}}, "db.shop"},
		{app.LogDrain{Name: "x"}, "web"},
		{app.LogDrain{Name: "x.lattice"}, ""},
		{app.LogDrain{Name: "x.shop", AllProjects: true}, "web web.shop db.shop"},
	} {
		var got []string
		for _, name := range []string{"web", "web.shop", "db.shop", app.DebugLogApp} {
			if tt.drain.Forwards(name) {
				got = append(got, name)
			}
		}
		if strings.Join(got, " ") != tt.forwarded {
			t.Errorf("%+v forwards %v, want %s", tt.drain, got, tt.forwarded)
		}
	}
}
