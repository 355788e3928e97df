package app_test

import (
	"reflect"
	"testing"
	"time"

	"lattice/app"
	"lattice/app/human"
)

// TestHealthcheck checks what the HEALTHCHECK of an image, or a Compose file's healthcheck, becomes.
func TestHealthcheck(t *testing.T) {
	const usual = app.Duration(30 * time.Second)
	for _, tt := range []struct {
		name  string
		in    app.Healthcheck
		shell []string
		want  app.Check
	}{
		{"a list", app.Healthcheck{Test: []string{"CMD", "/app", "-check"}}, []string{"/bin/bash", "-c"},
			app.Check{Type: app.CheckCommand, Exec: []string{"/app", "-check"}, Interval: usual, Timeout: usual}},
		{"a text", app.Healthcheck{Test: []string{"CMD-SHELL", "exit 0"}, Retries: 5}, nil,
			app.Check{Type: app.CheckCommand, Command: "exit 0", Interval: usual, Timeout: usual, Failures: 5}},
		{"another shell", app.Healthcheck{Test: []string{"CMD-SHELL", "exit 0"}}, []string{"/bin/bash", "-c"},
			app.Check{Type: app.CheckCommand, Exec: []string{"/bin/bash", "-c", "exit 0"}, Interval: usual, Timeout: usual}},
		{"none", app.Healthcheck{Test: []string{"NONE"}, Interval: time.Second}, nil,
			app.Check{Type: app.CheckNone, Timeout: app.Duration(app.DefaultCheckTimeout)}},
		{"unknown", app.Healthcheck{Test: []string{"curl", "x"}}, nil,
			app.Check{Type: app.CheckNone, Timeout: app.Duration(app.DefaultCheckTimeout)}},
		{"the image's, more often", app.Healthcheck{Interval: time.Second}, nil,
			app.Check{Type: app.CheckImage, Interval: app.Duration(time.Second)}},
		{"out of range", app.Healthcheck{Test: []string{"CMD", "x"}, Interval: 1, Timeout: 24 * time.Hour, Retries: 1e6}, nil,
			app.Check{Type: app.CheckCommand, Exec: []string{"x"}, Interval: app.Duration(app.MinCheckInterval),
				Timeout: app.Duration(app.MaxCheckTimeout), Failures: app.MaxCheckFailures}},
	} {
		got := tt.in.Check(tt.shell)
		if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
		a := app.App{Name: "x", Spec: app.Spec{Image: "x", Readiness: &got}}.WithDefaults()
		if err := a.Validate(); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

// TestReadinessCheck checks which of the image's and the app's own check decides.
func TestReadinessCheck(t *testing.T) {
	image := &app.Check{Type: app.CheckCommand, Command: "x", Interval: 30, Failures: 2}
	own := &app.Check{Type: app.CheckHTTP, Path: "/"}
	often := &app.Check{Type: app.CheckImage, Interval: 1}
	for _, tt := range []struct {
		name              string
		image, own, wants *app.Check
	}{
		{"neither", nil, nil, nil},
		{"the image's check", image, nil, image},
		{"its own", image, own, own},
		{"turned off", image, &app.Check{Type: app.CheckNone}, nil},
		{"the image's check, more often", image, often, &app.Check{Type: app.CheckCommand, Command: "x", Interval: 1, Failures: 2}},
		{"the image has none", nil, often, nil},
	} {
		if got := (app.Spec{ImageCheck: tt.image, Readiness: tt.own}).ReadinessCheck(); !reflect.DeepEqual(got, tt.wants) {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.wants)
		}
	}
}

func TestCommandText(t *testing.T) {
	if got, want := human.Command([]string{"sh", "-c", "echo 'x'", ""}), `sh -c 'echo '\''x'\''' ''`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
